package aclapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) templateRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/acl/templated-policies", httpserver.OnServer, "acl:read", "acl.template.list", a.templateList),
		httpserver.Get("/v1/acl/templated-policy/name/{template_name...}", httpserver.OnServer, "acl:read", "acl.template.read", a.templateRead),
		httpserver.Post("/v1/acl/templated-policy/preview/{template_name...}", httpserver.OnServer, "acl:read", "acl.template.preview", a.templatePreview),
	}
}

// templateList handles GET /v1/acl/templated-policies.
func (a *API) templateList(r *httpserver.Request) (any, error) {
	return a.Templates.List(r.Context(), r.Caller, r.Scope)
}

// templateRead handles GET /v1/acl/templated-policy/name/:name.
func (a *API) templateRead(r *httpserver.Request) (any, error) {
	return a.Templates.Read(r.Context(), r.Caller, r.Scope, r.PathValue("template_name"))
}

// templatePreview handles POST /v1/acl/templated-policy/preview/:name. The body
// is the template's variables.
func (a *API) templatePreview(r *httpserver.Request) (any, error) {
	var variables *acl.TemplateVariables
	if err := r.Decode("Failed to decode request body", &variables); err != nil {
		return nil, err
	}
	return a.Templates.Preview(r.Context(), r.Caller, r.Scope, r.PathValue("template_name"), variables)
}
