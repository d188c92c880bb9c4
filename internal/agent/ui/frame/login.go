package frame

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// authenticate finds the session of a request and sets r.Client. Without a session it shows the login page and returns false.
func (u *UI) authenticate(w http.ResponseWriter, r *Request) bool {
	secret := logging.Secret("")
	if u.ACLs {
		id := ""
		if c, err := r.Cookie(cookieName(r.Request)); err == nil {
			id = c.Value
		}
		used := r.Header.Get("Lictor-Since") == "" || r.Header.Get("Lictor-Used") != "" // long polls do not extend the session
		if r.session = u.sessions.find(id, u.Now(), used); r.session != nil {
			secret = r.session.secret
			r.useTokenScope(r.session.scope)
		} else if id != anonymous {
			u.requireLogin(w, r, u.logoutReason(r, id))
			return false
		}
	}
	client, err := u.client(r, secret)
	if err != nil {
		u.showError(w, r, err)
		return false
	}
	r.Client = client
	return true
}

// useTokenScope adds the partition and the namespace of the token to an address without them, as the API does for requests.
// Links on the page then keep them.
func (r *Request) useTokenScope(token tenancy.Scope) {
	q := r.URL.Query()
	if partition := q.Get("partition"); partition != "" && !tenancy.SameName(partition, token.Partition) {
		return
	}
	for name, value := range map[string]string{"partition": token.Partition, "ns": token.Namespace} {
		if q.Get(name) == "" && value != "" && value != tenancy.DefaultName {
			q.Set(name, value)
		}
	}
	to := *r.URL
	to.RawQuery = q.Encode()
	r.Request = r.WithContext(r.Context())
	r.URL = &to
}

// logoutReason explains why the session in the browser's cookie has ended, "" without a cookie.
func (u *UI) logoutReason(r *Request, id string) string {
	why := "Your session has ended. A session ends after one hour of inactivity, 12 hours after login, or when the agent restarts."
	switch {
	case id == "" && r.Method == http.MethodPost:
		return "You are not logged in, so nothing was saved."
	case id == "":
		return ""
	case r.Method == http.MethodPost:
		return why + " Nothing was saved."
	}
	return why
}

// loginPage is the data of login.html.
type loginPage struct {
	Next      string // address after the login
	SavedForm string // encoded form that was sent to Next without a session
}

// formField is the form field for loginPage.SavedForm, and maxSavedForm its maximum length.
const (
	formField    = "kept"
	maxSavedForm = 64 << 10
)

// requireLogin shows the login page instead of a page that needs a session.
func (u *UI) requireLogin(w http.ResponseWriter, r *Request, why string) {
	if r.Header.Get("Sec-Fetch-Site") == "cross-site" {
		w.Header().Set("Refresh", "0") // browsers send no SameSite=Strict cookie after a link on another site, but do after a refresh
	}
	page := loginPage{Next: r.URL.RequestURI()} // the action of a form is the address of its own page
	if r.Method == http.MethodPost && (r.PostForm != nil || u.parseForm(r, maxSavedForm) == nil) {
		if page.SavedForm = r.PostForm.Encode(); len(page.SavedForm) > maxSavedForm {
			page.SavedForm = ""
		}
	}
	u.showLogin(w, r, http.StatusUnauthorized, page, why)
}

func (u *UI) showLogin(w http.ResponseWriter, r *Request, code int, page loginPage, problem string) {
	r.Title, r.Client = "Log in", nil // hides the menu
	u.render(w, r, code, "login.html", &View{Request: r, Data: page, Problem: problem})
}

// login starts a session with the secret of a token, or with a login at an auth method.
func (u *UI) login(w http.ResponseWriter, r *Request) {
	if r.Method != http.MethodPost {
		u.showLogin(w, r, http.StatusOK, loginPage{Next: r.Link("")}, "")
		return
	}
	if err := u.parseForm(r, maxLogin); err != nil {
		u.showError(w, r, err)
		return
	}
	next := u.ownAddress(r.PostForm.Get("next"))
	id, err := u.startSession(r)
	if method := strings.TrimSpace(r.PostForm.Get("method")); err == nil && id == "" {
		if err = u.redirectToProvider(w, r, method, next); err == nil {
			return
		}
	}
	if err != nil {
		code, text := parseError(err)
		u.showLogin(w, r, code, loginPage{next, r.PostForm.Get(formField)}, text)
		return
	}
	u.endSession(r)
	http.SetCookie(w, u.cookie(r.Request, id))
	if form := r.PostForm.Get(formField); form != "" {
		r.Title, r.Client = "Log in", nil
		u.render(w, r, http.StatusOK, "kept.html", &View{Request: r, Data: loginPage{next, form}})
		return
	}
	http.Redirect(w, r.Request, next, http.StatusSeeOther)
}

// ownAddress returns address if the address belongs to the UI, else the start page. This prevents redirects to other
// sites.
func (u *UI) ownAddress(address string) string {
	to, err := url.Parse(address)
	if err != nil || to.IsAbs() || to.Host != "" || !strings.HasPrefix(to.Path, u.base) || strings.Contains(to.Path, "..") || strings.Contains(to.Path, `\`) {
		return u.base
	}
	return to.RequestURI()
}

// startSession starts the session for a login form and returns the session ID, "" if the browser has to visit an OpenID
// provider first.
func (u *UI) startSession(r *Request) (string, error) {
	secret := logging.Secret(strings.TrimSpace(r.PostForm.Get("secret")))
	var err error
	if r.Client, err = u.client(r, secret); err != nil {
		return "", err
	}
	if method, bearer := strings.TrimSpace(r.PostForm.Get("method")), strings.TrimSpace(r.PostForm.Get("bearer")); method != "" {
		if bearer == "" {
			return "", nil
		}
		t, _, err := r.Client.ACL().Login(&api.ACLLoginParams{
			AuthMethod: method, BearerToken: bearer, Meta: map[string]string{"ui": u.NodeName},
		}, nil)
		if err != nil {
			return "", err
		}
		return u.startLoginSession(r, t), nil
	}
	if secret == "" {
		return anonymous, nil
	}
	t, _, err := r.Client.ACL().TokenReadSelf(nil)
	if err != nil {
		return "", err
	}
	t.SecretID = secret.Reveal()
	return u.sessions.start(t, false, u.Now()), nil
}

// startLoginSession starts a session for a token that was created by this login. A timer deletes the token after the session has
// expired.
func (u *UI) startLoginSession(r *Request, t *api.ACLToken) string {
	id := u.sessions.start(t, true, u.Now())
	browser := r.WithContext(context.WithoutCancel(r.Context()))
	browser.Body, browser.Form, browser.PostForm = nil, nil, nil // may contain a secret
	var look func()
	look = func() {
		if u.sessions.find(id, u.Now(), false) != nil {
			time.AfterFunc(expiryInterval, look)
		}
		u.deleteLoginTokens(&Request{Request: browser, ui: u})
	}
	time.AfterFunc(expiryInterval, look)
	return id
}

// deleteLoginTokens deletes the login tokens of ended sessions. It does not retry: a token that cannot be deleted exists until its
// expiration.
func (u *UI) deleteLoginTokens(r *Request) {
	for _, secret := range u.sessions.takeUnusedTokens() {
		detached := &Request{Request: r.WithContext(context.WithoutCancel(r.Context()))} // outlasts the browser's connection
		if client, err := u.client(detached, secret); err == nil {
			_, _ = client.ACL().Logout(nil)
		}
	}
}

// logout ends the session, and deletes a token that was created by the login.
func (u *UI) logout(w http.ResponseWriter, r *Request) {
	if r.Method != http.MethodPost || !u.ACLs {
		http.Redirect(w, r.Request, u.base, http.StatusSeeOther)
		return
	}
	u.clearSession(w, r)
	http.Redirect(w, r.Request, u.base+"login", http.StatusSeeOther)
}

func (u *UI) endSession(r *Request) {
	if c, err := r.Cookie(cookieName(r.Request)); err == nil {
		u.sessions.end(c.Value)
	}
}

func (u *UI) clearSession(w http.ResponseWriter, r *Request) {
	u.endSession(r)
	r.session = nil
	http.SetCookie(w, u.cookie(r.Request, ""))
}
