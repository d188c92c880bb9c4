package loginapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/authmethod"
)

func (a *API) authMethodRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/acl/auth-method", httpserver.OnLeader, "acl:write", "acl.auth_method.set", a.authMethodSet, httpserver.EntryBody).
			Ignoring(httpserver.Indexes("")),
		httpserver.Get("/v1/acl/auth-method/{auth_method}", httpserver.OnServer, "acl:read", "acl.auth_method.read", a.authMethodRead),
		httpserver.Put("/v1/acl/auth-method/{auth_method}", httpserver.OnLeader, "acl:write", "acl.auth_method.set", a.authMethodSet,
			httpserver.EntryBody).
			Ignoring(httpserver.Indexes("")),
		httpserver.Delete("/v1/acl/auth-method/{auth_method}", httpserver.OnLeader, "acl:write", "acl.auth_method.delete", a.authMethodDelete),
		httpserver.Get("/v1/acl/auth-methods", httpserver.OnServer, "acl:read", "acl.auth_method.list", a.authMethodList, httpserver.AnyNamespace),
	}
}

// authMethodSet handles PUT /v1/acl/auth-method and /v1/acl/auth-method/:name.
func (a *API) authMethodSet(r *httpserver.Request) (any, error) {
	var m authmethod.Method
	if err := r.DecodeScoped("AuthMethod decoding failed", &m, &m.Scope); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	stored, err := a.AuthMethods.Set(r.Context(), r.Caller, r.PathValue("auth_method"), m, cas)
	if err != nil {
		return nil, err
	}
	var warnings []string
	if _, err := stored.TokenName(); err != nil {
		warnings = append(warnings, "tokens of this auth method will have no name: invalid TokenNameFormat: "+err.Error())
	}
	m.Name, m.Type = stored.Name, stored.Type                                   // an update can leave them out
	verifier, _ := authmethod.ValidateMethod(&m, a.AuthMethods.Verifiers.Types) // Set has returned its errors
	if w, ok := verifier.(authmethod.Warner); ok {
		warnings = append(warnings, w.Warnings()...)
	}
	r.Warn(warnings)
	return stored, nil
}

// authMethodRead handles GET /v1/acl/auth-method/:name.
func (a *API) authMethodRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.AuthMethods.Read(r.Context(), r.Caller, AuthMethodRead{
		Scope: r.Scope, Name: r.PathValue("auth_method"), Read: r.Read,
	}))
}

// authMethodDelete handles DELETE /v1/acl/auth-method/:name.
func (a *API) authMethodDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.AuthMethods.Delete(r.Context(), r.Caller, r.Scope, r.PathValue("auth_method"), cas)
}

// authMethodList handles GET /v1/acl/auth-methods.
func (a *API) authMethodList(r *httpserver.Request) (any, error) {
	return r.Answer(a.AuthMethods.List(r.Context(), r.Caller, AuthMethodList{Scope: r.Scope, Read: r.Read}))
}
