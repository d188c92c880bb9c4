package loginapi

import (
	"errors"
	"strings"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) loginRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Post("/v1/acl/login", httpserver.OnLeader, "none: no ACL permission is needed; the bearer token authenticates the caller",
			"acl.login", a.login,
			httpserver.BigBody|httpserver.NoWait),
		httpserver.Post("/v1/acl/login/explain", httpserver.OnLeader, "acl:write", "acl.login.explain",
			a.loginExplain, httpserver.BigBody|httpserver.NoWait),
		httpserver.Put("/v1/acl/login/explain", httpserver.OnLeader, "acl:write", "acl.login.explain",
			a.loginExplain, httpserver.BigBody|httpserver.NoWait),
		httpserver.Get("/v1/acl/login-audience/{auth_method}", httpserver.OnLeader,
			"none: no ACL permission is needed; clients request the audience before they log in", "acl.login.audience",
			a.loginAudience),
		httpserver.Get("/v1/acl/login-proof/{accessor}", httpserver.OnServer,
			"none: no ACL permission is needed; clients request the proof before they send a stored token", "acl.login.proof", a.loginProof),
		httpserver.Get("/v1/acl/login-tasks", httpserver.OnLeader, "acl:read", "acl.login.tasks", a.loginTasks, httpserver.AnyNamespace),
		httpserver.Get("/v1/acl/login/{login}", httpserver.OnLeader, "acl:read", "acl.login.refused", a.loginRefused),
		httpserver.Post("/v1/acl/oidc/auth-url", httpserver.OnLeader, "none: no ACL permission is needed; the request starts a browser login",
			"acl.login.auth_url", a.authURL,
			httpserver.BigBody|httpserver.NoWait),
		httpserver.Post("/v1/acl/oidc/callback", httpserver.OnLeader,
			"none: no ACL permission is needed; the OIDC provider's authorization code authenticates the caller", "acl.login",
			a.callback, httpserver.BigBody|httpserver.NoWait),
		httpserver.Post("/v1/acl/logout", httpserver.OnLeader, "token: any valid ACL token is accepted; logging out deletes that token",
			"acl.logout", a.logout,
			httpserver.NoDefaultToken|httpserver.NoNamespace|httpserver.TaskWrite),
	}
}

// loginIDHeader has the ID of a denied login. The response text cannot contain the ID, because clients match it.
const loginIDHeader = "X-Lictor-Login-Id"

// login handles POST /v1/acl/login.
func (a *API) login(r *httpserver.Request) (any, error) {
	var req LoginRequest
	if err := r.DecodeScoped("Failed to decode request body", &req, &req.Scope); err != nil {
		return nil, err
	}
	req.Source = r.Source()
	return loginResponse(r, req.AuthMethod, req.Scope, func(proven func(string, string)) (*acl.Token, error) {
		req.Verified = proven
		return a.Logins.Login(r.Context(), req)
	})
}

// authURL handles POST /v1/acl/oidc/auth-url.
func (a *API) authURL(r *httpserver.Request) (any, error) {
	var req AuthURLRequest
	if err := r.DecodeScoped("Failed to decode request body", &req, &req.Scope); err != nil {
		return nil, err
	}
	req.Source = r.Source()
	url, err := a.Logins.AuthURL(r.Context(), req)
	return struct{ AuthURL string }{url}, err
}

// callback handles POST /v1/acl/oidc/callback.
func (a *API) callback(r *httpserver.Request) (any, error) {
	var req CallbackRequest
	if err := r.DecodeScoped("Failed to decode request body", &req, &req.Scope); err != nil {
		return nil, err
	}
	req.Source = r.Source()
	return loginResponse(r, req.AuthMethod, req.Scope, func(proven func(string, string)) (*acl.Token, error) {
		req.Verified = proven
		return a.Logins.Callback(r.Context(), req)
	})
}

// loginResponse calls login and returns its token. It adds the verified principal to the audit event, and the ID of a
// denied login to the response.
func loginResponse(r *httpserver.Request, method string, s tenancy.Scope,
	login func(proven func(principal, session string)) (*acl.Token, error),
) (any, error) {
	noted := audit.Login{AuthMethod: method}
	token, err := login(func(principal, session string) { noted.Principal, noted.Session = principal, session })
	if err == nil {
		noted.AccessorID = token.AccessorID
		noted.Granted = strings.Join(granted(token), ", ")
	}
	httpserver.SetLogin(r, noted)
	var refused *DeniedError
	if errors.As(err, &refused) {
		r.Reply.Set(loginIDHeader, refused.ID)
		r.API.Log.Info("login refused", "login_id", refused.ID, "partition", s.Partition, "namespace", s.Namespace, "from", r.RemoteAddr)
	}
	return token, err
}

// granted describes the links of a login's token for the audit log.
func granted(t *acl.Token) (links []string) {
	for _, role := range t.Roles {
		links = append(links, "role "+role.Name)
	}
	for _, policy := range t.Policies {
		links = append(links, "policy "+policy.Name)
	}
	for _, service := range t.ServiceIdentities {
		links = append(links, "service "+service.ServiceName)
	}
	for _, node := range t.NodeIdentities {
		links = append(links, "node "+node.NodeName)
	}
	for _, template := range t.TemplatedPolicies {
		link := "template " + template.TemplateName
		if template.TemplateVariables != nil {
			link += " " + template.TemplateVariables.Name
		}
		links = append(links, link)
	}
	return links
}

// loginExplain handles POST and PUT /v1/acl/login/explain.
func (a *API) loginExplain(r *httpserver.Request) (any, error) {
	var req LoginExplain
	if err := r.DecodeScoped("Failed to decode request body", &req, &req.Scope); err != nil {
		return nil, err
	}
	return a.Logins.Explain(r.Context(), r.Caller, req)
}

// loginRefused handles GET /v1/acl/login/:id.
func (a *API) loginRefused(r *httpserver.Request) (any, error) {
	return a.Logins.DeniedLogin(r.Context(), r.Caller, r.Scope, r.PathValue("login"))
}

// loginTasks handles GET /v1/acl/login-tasks.
func (a *API) loginTasks(r *httpserver.Request) (any, error) {
	return a.Logins.RunningTasks(r.Context(), r.Caller, r.Scope)
}

// loginAudience handles GET /v1/acl/login-audience/:name.
func (a *API) loginAudience(r *httpserver.Request) (any, error) {
	return a.Logins.Audience(r.Context(), LoginRequest{Scope: r.Scope, AuthMethod: r.PathValue("auth_method"), Source: r.Source()})
}

// loginProof handles GET /v1/acl/login-proof/:accessor.
func (a *API) loginProof(r *httpserver.Request) (any, error) {
	return a.Logins.Prove(r.PathValue("accessor"), r.URL.Query().Get("nonce"))
}

// logout handles POST /v1/acl/logout. The agent's default token is not used for a request without a token.
func (a *API) logout(r *httpserver.Request) (any, error) {
	return true, a.Logins.Logout(r.Context(), r.Caller, r.Token)
}
