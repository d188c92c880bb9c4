package frame

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"
)

// During a login at an OpenID provider, the browser keeps the state of the login in a cookie. The cookie has no secret.
// It binds the callback to the browser that started the login.

const (
	callbackPath    = "oidc/callback"
	providerTimeout = 600 // seconds for the login at the provider
	loginCookie     = "-login"
)

// redirectToProvider sends the browser to the OpenID provider of an auth method. The policy form-action 'self' forbids a
// redirect to another site after a form, so the browser follows a link.
func (u *UI) redirectToProvider(w http.ResponseWriter, r *Request, method, next string) error {
	own := url.Values{"method": {method}, "nonce": {rand.Text()}, "next": {next}, "partition": {r.Get("partition")}, "ns": {r.Get("ns")}}
	to, _, err := r.Client.ACL().OIDCAuthURL(&api.ACLOIDCAuthURLParams{
		AuthMethod: method, RedirectURI: r.Header.Get("Origin") + u.base + callbackPath, ClientNonce: own.Get("nonce"),
	}, nil)
	if err != nil {
		return err
	}
	if usesHTTPS(r.Request) { // the callback has no Origin header, which shows HTTPS if a proxy ends TLS before this agent
		own.Set("secure", "1")
	}
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r.Request) + loginCookie, Value: own.Encode(), Path: u.base + callbackPath, MaxAge: providerTimeout,
		HttpOnly: true, Secure: usesHTTPS(r.Request), SameSite: http.SameSiteLaxMode, // sent with the redirect from the provider
	})
	u.showRedirect(w, r, to)
	return nil
}

// showRedirect shows a page that opens the address by itself.
func (u *UI) showRedirect(w http.ResponseWriter, r *Request, to string) {
	r.Title, r.Client = "Log in", nil
	w.Header().Set("Refresh", "0; url="+to)
	u.render(w, r, http.StatusOK, "leave.html", &View{Request: r, Data: to})
}

// callback completes a login at an OpenID provider and starts the session.
func (u *UI) callback(w http.ResponseWriter, r *Request) {
	own := url.Values{}
	if c, err := r.Cookie(cookieName(r.Request) + loginCookie); err == nil {
		own, _ = url.ParseQuery(c.Value) // the API refuses missing values
	}
	query := r.URL.Query()
	page := loginPage{Next: u.ownAddress(own.Get("next"))}
	if said := query.Get("error"); said != "" {
		u.showLogin(w, r, http.StatusForbidden, page, "The provider refused the login: "+strings.TrimSpace(said+" "+query.Get("error_description")))
		return
	}
	if own.Get("nonce") == "" {
		u.showLogin(w, r, http.StatusForbidden, page, "This login was started in another browser, or has expired.")
		return
	}
	r.URL.RawQuery = url.Values{"partition": own["partition"], "ns": own["ns"]}.Encode()
	client, err := u.client(r, "")
	if err != nil {
		u.showError(w, r, err)
		return
	}
	t, _, err := client.ACL().OIDCCallback(&api.ACLOIDCCallbackParams{
		AuthMethod: own.Get("method"), State: query.Get("state"), Code: query.Get("code"), ClientNonce: own.Get("nonce"),
	}, nil)
	if err != nil {
		code, text := parseError(err)
		u.showLogin(w, r, code, page, text)
		return
	}
	session := u.cookie(r.Request, u.startLoginSession(r, t))
	session.Secure = session.Secure || own.Has("secure")
	http.SetCookie(w, session)
	u.showRedirect(w, r, page.Next) // after a redirect that began at the provider, the browser would not send a SameSite=Strict cookie
}

// usesHTTPS reports whether the browser uses HTTPS, with this agent or with a proxy before this agent.
func usesHTTPS(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")
}
