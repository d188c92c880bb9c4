package connect

import (
	"crypto/rand"
	"crypto/subtle"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

// uiLink is a secret address that logs a browser in to the web UI. The browser gets a session, never the token, and the
// tunnel itself adds no credentials. The first browser claims the link, since history and process lists then reveal it.
type uiLink struct {
	ui, secret string
	path       string
	browser    string // the cookie of the browser that has claimed the link
	claimed    atomic.Bool
	closed     <-chan struct{} // of the tunnel
}

const browserCookie = "lictor-connect"

// serveUILink returns the address of a new uiLink.
func serveUILink(t *tunnel, secret string) (address string, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // cookies apply to all ports of a host
	if err != nil {
		return "", nil, err
	}
	link := &uiLink{closed: t.closed, ui: t.URL + "/ui/", secret: secret, path: "/" + rand.Text(), browser: rand.Text()}
	server, done := &http.Server{Handler: link, ReadHeaderTimeout: 10 * time.Second}, make(chan struct{})
	go func() { _ = server.Serve(listener); close(done) }()
	return "http://" + listener.Addr().String() + link.path, func() { _ = server.Close(); <-done }, nil
}

func (l *uiLink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	equal := func(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
	if r.Method != http.MethodGet || !equal(r.URL.Path, l.path) {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if c, err := r.Cookie(browserCookie); l.claimed.Swap(true) && (err != nil || !equal(c.Value, l.browser)) {
		http.Error(w, "This link was opened in another browser. Run lictor connect again for a new one.", http.StatusForbidden)
		return
	}
	//nolint:gosec // the tunnel is plain HTTP on the loopback
	http.SetCookie(w, &http.Cookie{Name: browserCookie, Value: l.browser, Path: l.path, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	select {
	case <-l.closed:
		http.Error(w, "The tunnel has closed. Run lictor connect again.", http.StatusBadGateway)
		return
	default:
	}
	client := http.Client{Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	res, err := client.PostForm(l.ui+"login", url.Values{"secret": {l.secret}})
	if err != nil {
		http.Error(w, "The server does not respond. Run lictor connect again.", http.StatusBadGateway)
		return
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusSeeOther {
		http.Error(w, "The login at the web UI failed with "+res.Status+". Run lictor connect again.", http.StatusBadGateway)
		return
	}
	for _, cookie := range res.Cookies() {
		http.SetCookie(w, cookie)
	}
	http.Redirect(w, r, l.ui, http.StatusSeeOther)
}
