package frame

import (
	"bytes"
	"context"
	"errors"
	"html/template"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/model/reason"
)

// Config configures the UI.
type Config struct {
	Path       string            // path of the UI; begins and ends with a slash
	API        http.RoundTripper // the agent's API, with authentication and limits
	ACLs       bool              // require a login
	Datacenter string
	NodeName   string
	Dashboard  string // URL template for the dashboard of a service; "" is none
	MaxForm    int64  // maximum size of a form in bytes; 0 is 4 MiB
	Now        func() time.Time
	HasLeader  func() bool // nil is always; may take seconds
}

const (
	defaultMaxForm = 4 << 20
	maxLogin       = 256 << 10 // maximum size of a form in bytes before the login
)

// UI serves the pages. Templates are parsed at the first request.
type UI struct {
	Config
	base      string
	api       http.RoundTripper
	sets      []Set
	pages     map[string]*Page
	menu      []Group
	templates func() *template.Template
	sessions  sessions
	polls     polls
	leader    leaderState
	shared    sharedPages
	crossSite *http.CrossOriginProtection
}

// Group is a section of the menu.
type Group struct {
	Name  string
	Pages []*Page
}

// New returns a UI with the pages of sets. The menu has the same order.
func New(cfg Config, sets ...Set) *UI {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.MaxForm == 0 {
		cfg.MaxForm = defaultMaxForm
	}
	u := &UI{Config: cfg, base: cfg.Path, api: cfg.API, sets: sets, pages: map[string]*Page{}, crossSite: http.NewCrossOriginProtection()}
	for _, set := range sets {
		for i := range set.Pages {
			p := &set.Pages[i]
			u.pages[p.Path] = p
			u.addToMenu(p)
		}
	}
	u.templates = sync.OnceValue(u.parse)
	return u
}

func (u *UI) addToMenu(p *Page) {
	if p.Group == "" {
		return
	}
	for i := range u.menu {
		if u.menu[i].Name == p.Group {
			u.menu[i].Pages = append(u.menu[i].Pages, p)
			return
		}
	}
	u.menu = append(u.menu, Group{p.Group, []*Page{p}})
}

func (u *UI) parse() *template.Template {
	all := template.New("")
	for _, files := range append([]Set{{Templates: static}}, u.sets...) {
		_ = fs.WalkDir(files.Templates, ".", func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".html") {
				text, _ := files.Templates.ReadFile(path) // embedded, so it cannot fail
				template.Must(all.New(path[strings.LastIndexByte(path, '/')+1:]).Parse(string(text)))
			}
			return err
		})
	}
	return all
}

// ServeHTTP implements http.Handler.
func (u *UI) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	setSecurityHeaders(w.Header())
	path := strings.TrimPrefix(req.URL.Path, u.base)
	if name, ok := strings.CutPrefix(path, "static/"); ok {
		serveStatic(w, req, name)
		return
	}
	r := &Request{Request: req, ui: u}
	defer u.deleteLoginTokens(r)
	if err := u.crossSite.Check(req); err != nil {
		u.showProblem(w, r, http.StatusForbidden, "This form was sent by another site, so it was rejected."+hostHint(req), nil)
		return
	}
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost:
	default:
		w.Header().Set("Allow", "GET, HEAD, POST")
		u.showProblem(w, r, http.StatusMethodNotAllowed, "Method not allowed: use GET, HEAD or POST.", nil)
		return
	}
	switch path {
	case "login":
		u.login(w, r)
		return
	case callbackPath:
		u.callback(w, r)
		return
	case "logout":
		u.logout(w, r)
		return
	}
	if !u.authenticate(w, r) {
		return
	}
	if page := u.pages[path]; page != nil {
		u.serve(w, r, page)
		return
	}
	u.showProblem(w, r, http.StatusNotFound, "Page not found.", nil)
}

// hostHint returns a hint for users whose reverse proxy replaces the Host header. Browsers send Sec-Fetch-Site with
// HTTPS only; without that header, the Origin of a form is compared with the Host.
func hostHint(req *http.Request) string {
	origin := req.Header.Get("Origin")
	if origin == "" || req.Header.Get("Sec-Fetch-Site") != "" {
		return ""
	}
	return " Its origin is " + origin + ", but the request is for the host " + req.Host + ". If a reverse proxy is in between, " +
		"configure it to keep the Host header; for nginx: proxy_set_header Host $http_host;"
}

// setSecurityHeaders sets the security headers: no content from other sites, no inline scripts or styles, no frames.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
		"form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin") // browsers send Origin: null for forms with the policy no-referrer
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}

// serve handles the form of a POST request, and shows the page.
func (u *UI) serve(w http.ResponseWriter, r *Request, page *Page) {
	r.Title, r.page = page.Title, page
	r.wasLeaderless = u.leaderless()
	if r.wasLeaderless == (r.Header.Get(leaderlessHeader) != "") { // otherwise the content in the browser is outdated
		r.since, _ = strconv.ParseUint(r.Header.Get("Lictor-Since"), 10, 64)
	}
	if u.refuseUnknownScope(w, r) {
		return
	}
	code, view := http.StatusOK, &View{Request: r}
	if r.Method == http.MethodPost {
		next, err := u.handleForm(w, r, page)
		if err == nil && next != "" {
			http.Redirect(w, r.Request, r.markUnsaved(next), http.StatusSeeOther)
			return
		}
		if err != nil {
			if u.handleTokenError(w, r, err) {
				return
			}
			code, view.Problem = parseError(err)
			view.cause = err
		}
	}
	defer u.polls.add(r)()
	if page.Shared && !r.wasLeaderless && r.since > 0 && r.Method == http.MethodGet && u.serveUpdate(w, r, page) {
		return
	}
	data, err := page.Show(r)
	if context.Cause(r.Context()) == errTooManyPolls {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if err != nil {
		switch {
		case u.handleTokenError(w, r, err):
		case view.Problem != "": // the page cannot show its form any more
			r.Title = "The form has failed"
			if code < http.StatusInternalServerError {
				r.Title = "Nothing was saved"
			}
			u.render(w, r, code, "problem.html", view)
		default:
			u.showError(w, r, err)
		}
		return
	}
	view.Data = data
	u.render(w, r, code, page.template(), view)
}

var errNoForm = Invalid("This page does not accept POST requests.")

func (u *UI) handleForm(w http.ResponseWriter, r *Request, page *Page) (next string, err error) {
	if page.Do == nil {
		return "", errNoForm
	}
	if err := u.parseForm(r, u.MaxForm); err != nil {
		return "", err
	}
	if form := r.PostForm.Get(formField); form != "" {
		r.PostForm, _ = url.ParseQuery(form) // an invalid form is empty
		return "", Conflict("Your session had ended, so nothing was saved. Check the form and submit it again.")
	}
	return page.Do(r)
}

func (u *UI) parseForm(r *Request, most int64) error {
	r.Body = http.MaxBytesReader(nil, r.Body, most) // with w, net/http would close the connection before the client has sent the form
	err := r.ParseForm()
	var long *http.MaxBytesError
	switch {
	case errors.As(err, &long):
		return Invalid("Nothing was saved: the submitted form exceeds the limit of " + strconv.FormatInt(long.Limit, 10) + " bytes.")
	case err != nil:
		return Invalid("The submitted form could not be parsed. Reload the page and try again.")
	}
	return nil
}

// handleTokenError ends the session and shows the login page if err says that the token does not exist any more.
func (u *UI) handleTokenError(w http.ResponseWriter, r *Request, err error) bool {
	if r.session == nil || !reason.TokenUnknown(err) {
		return false
	}
	u.clearSession(w, r)
	u.requireLogin(w, r, "Your token has expired or was deleted.")
	return true
}

// showError shows an API error instead of a page.
func (u *UI) showError(w http.ResponseWriter, r *Request, err error) {
	code, text := parseError(err)
	u.showProblem(w, r, code, text, err)
}

func (u *UI) showProblem(w http.ResponseWriter, r *Request, code int, text string, cause error) {
	if r.Title = http.StatusText(code); code == http.StatusForbidden {
		r.Title = "Permission denied"
	}
	u.render(w, r, code, "problem.html", &View{Request: r, Problem: text, cause: cause})
}

// render renders a page. For a long poll it renders only the content without the layout.
func (u *UI) render(w http.ResponseWriter, r *Request, code int, name string, v *View) {
	content := u.withBanner(r, u.execute(name, v))
	if r.Method == http.MethodPost {
		r.index.Store(0) // no live updates: they would replace the result of the form
	}
	if r.Header.Get("Lictor-Since") == "" {
		layout := &layout{View: v, Content: template.HTML(content), Index: r.index.Load()} //nolint:gosec // a template wrote it
		content = u.execute("layout.html", layout)
	}
	u.write(w, r, code, content)
}

// execute returns the output of a template.
func (u *UI) execute(name string, data any) []byte {
	var out bytes.Buffer
	if err := u.templates().ExecuteTemplate(&out, name, data); err != nil {
		panic(err) // the API's recovery handler logs the panic and returns an error with its ID
	}
	return out.Bytes()
}

// write sends a page, or for a long poll its content, with the index of the content.
func (u *UI) write(w http.ResponseWriter, r *Request, code int, html []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Lictor-Index", strconv.FormatUint(r.index.Load(), 10))
	h.Set("Content-Length", strconv.Itoa(len(html)))
	limit.StartResponse(w)
	w.WriteHeader(code)
	_, _ = w.Write(html) // fails only if the browser has closed the connection
}

// layout is the data of layout.html.
type layout struct {
	*View
	Content template.HTML
	Index   uint64
}

// Menu returns the sections of the menu.
func (l *layout) Menu() []Group { return l.ui.menu }

// IsCurrent reports whether p is the current page, or the list that it belongs to.
func (l *layout) IsCurrent(p *Page) bool {
	return l.page != nil && (l.page == p || l.page.Parent != "" && l.page.Parent == p.Path)
}

// TokenName returns the name of the session's token, "" without a login.
func (l *layout) TokenName() string {
	switch {
	case l.session == nil:
		return ""
	case l.session.name != "":
		return l.session.name
	}
	return l.session.accessor[:min(8, len(l.session.accessor))] // first group of the UUID
}

// OwnToken returns the address of the session's token, in the partition and namespace of the token.
func (l *layout) OwnToken() string {
	own := Service(l.session.scope.Partition, l.session.scope.Namespace, "")
	return l.Link("token", "id", l.Accessor(), "partition", own.Partition, "ns", own.Namespace)
}

// ACLs reports whether the UI requires a login.
func (l *layout) ACLs() bool { return l.ui.ACLs }

// Agent returns the node name and the datacenter.
func (l *layout) Agent() string { return l.ui.NodeName + " in " + l.ui.Datacenter }

// Static returns the address of a static file, with a version for the browser's cache.
func (r *Request) Static(name string) string { return r.ui.base + "static/" + name + "?" + version() }
