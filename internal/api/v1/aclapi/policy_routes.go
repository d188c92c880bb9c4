package aclapi

import (
	"net/url"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) policyRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/acl/policy", httpserver.OnLeader, "acl:write", "acl.policy.create", a.policyCreate).
			Ignoring(httpserver.Indexes("", "Hash")),
		httpserver.Get("/v1/acl/policy/{policy_id}", httpserver.OnServer, "acl:read", "acl.policy.read", a.policyRead),
		httpserver.Put("/v1/acl/policy/{policy_id}", httpserver.OnLeader, "acl:write", "acl.policy.update", a.policyUpdate).
			Ignoring(httpserver.Indexes("", "Hash")),
		httpserver.Delete("/v1/acl/policy/{policy_id}", httpserver.OnLeader, "acl:write", "acl.policy.delete", a.policyDelete),
		httpserver.Get("/v1/acl/policy/name/{policy_name...}", httpserver.OnServer, "acl:read", "acl.policy.read", a.policyRead),
		httpserver.Get("/v1/acl/policies", httpserver.OnServer, "acl:read", "acl.policy.list", a.policyList, httpserver.AnyNamespace),
	}
}

// policyCreate handles PUT /v1/acl/policy.
func (a *API) policyCreate(r *httpserver.Request) (any, error) {
	var p acl.Policy
	if err := r.DecodeScoped("Policy decoding failed", &p, &p.Scope); err != nil {
		return nil, err
	}
	if r.Query.Has(operation.KeepID) {
		return a.Policies.Import(r.Context(), r.Caller, p)
	}
	stored, err := a.Policies.Create(r.Context(), r.Caller, p)
	if err == nil {
		warnOfRules(r, p.Rules)
	}
	return stored, err
}

// warnOfRules adds the warnings about the rules of a stored policy to the response.
func warnOfRules(r *httpserver.Request, text string) {
	if rules, err := acl.ParseRules(text); err == nil {
		r.Warn(rules.Warnings())
	}
}

// policyRead handles GET /v1/acl/policy/:id and /v1/acl/policy/name/:name.
func (a *API) policyRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.Policies.Read(r.Context(), r.Caller, PolicyRead{
		Scope: r.Scope, ID: r.PathValue("policy_id"), Name: unescape(r.PathValue("policy_name")), Read: r.Read,
	}))
}

// unescape reverts the second escaping of names in paths by the published client. Names never contain a percent sign.
func unescape(name string) string {
	if plain, err := url.QueryUnescape(name); err == nil {
		return plain
	}
	return name
}

// policyUpdate handles PUT /v1/acl/policy/:id.
func (a *API) policyUpdate(r *httpserver.Request) (any, error) {
	var p acl.Policy
	if err := r.DecodeScoped("Policy decoding failed", &p, &p.Scope); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	stored, err := a.Policies.Update(r.Context(), r.Caller, r.PathValue("policy_id"), p, cas)
	if err == nil {
		warnOfRules(r, p.Rules)
	}
	return stored, err
}

// policyDelete handles DELETE /v1/acl/policy/:id.
func (a *API) policyDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.Policies.Delete(r.Context(), r.Caller, r.Scope, r.PathValue("policy_id"), cas)
}

// policyList handles GET /v1/acl/policies.
func (a *API) policyList(r *httpserver.Request) (any, error) {
	return r.Answer(a.Policies.List(r.Context(), r.Caller, PolicyList{Scope: r.Scope, Read: r.Read}))
}
