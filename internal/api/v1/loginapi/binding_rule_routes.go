package loginapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/authmethod"
)

func (a *API) bindingRuleRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/acl/binding-rule", httpserver.OnLeader, "acl:write", "acl.binding_rule.create", a.bindingRuleCreate).
			Ignoring(httpserver.Indexes("")),
		httpserver.Get("/v1/acl/binding-rule/{binding_rule}", httpserver.OnServer, "acl:read", "acl.binding_rule.read", a.bindingRuleRead),
		httpserver.Put("/v1/acl/binding-rule/{binding_rule}", httpserver.OnLeader, "acl:write", "acl.binding_rule.update", a.bindingRuleUpdate).
			Ignoring(httpserver.Indexes("")),
		httpserver.Delete("/v1/acl/binding-rule/{binding_rule}", httpserver.OnLeader, "acl:write", "acl.binding_rule.delete", a.bindingRuleDelete),
		httpserver.Get("/v1/acl/binding-rules", httpserver.OnServer, "acl:read", "acl.binding_rule.list", a.bindingRuleList, httpserver.AnyNamespace),
	}
}

// bindingRuleCreate handles PUT /v1/acl/binding-rule.
func (a *API) bindingRuleCreate(r *httpserver.Request) (any, error) {
	var rule authmethod.BindingRule
	if err := r.DecodeScoped("BindingRule decoding failed", &rule, &rule.Scope); err != nil {
		return nil, err
	}
	if r.Query.Has(operation.KeepID) {
		return a.BindingRules.Import(r.Context(), r.Caller, rule)
	}
	return a.BindingRules.Create(r.Context(), r.Caller, rule)
}

// bindingRuleRead handles GET /v1/acl/binding-rule/:id.
func (a *API) bindingRuleRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.BindingRules.Read(r.Context(), r.Caller, BindingRuleRead{
		Scope: r.Scope, ID: r.PathValue("binding_rule"), Read: r.Read,
	}))
}

// bindingRuleUpdate handles PUT /v1/acl/binding-rule/:id.
func (a *API) bindingRuleUpdate(r *httpserver.Request) (any, error) {
	var rule authmethod.BindingRule
	if err := r.DecodeScoped("BindingRule decoding failed", &rule, &rule.Scope); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.BindingRules.Update(r.Context(), r.Caller, r.PathValue("binding_rule"), rule, cas)
}

// bindingRuleDelete handles DELETE /v1/acl/binding-rule/:id.
func (a *API) bindingRuleDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return true, a.BindingRules.Delete(r.Context(), r.Caller, r.Scope, r.PathValue("binding_rule"), cas)
}

// bindingRuleList handles GET /v1/acl/binding-rules.
func (a *API) bindingRuleList(r *httpserver.Request) (any, error) {
	return r.Answer(a.BindingRules.List(r.Context(), r.Caller, BindingRuleList{
		Scope: r.Scope, AuthMethod: r.Query.Get("authmethod"), Read: r.Read,
	}))
}
