package aclapi

import (
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) usesRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/acl/uses", httpserver.OnServer, "acl:read", "acl.uses", a.localUses),
		httpserver.Get("/v1/acl/token/{accessor}/suggestion", httpserver.OnServer, "acl:read", "acl.token.suggestion", a.suggestion),
		httpserver.Post("/v1/acl/policy-preview/{policy_id}", httpserver.OnServer, "acl:write", "acl.policy.preview", a.policyPreview).
			Ignoring(httpserver.Indexes("", "Hash", "ID", "Name", "Description")),
	}
}

// localUses handles GET /v1/acl/uses?accessor=…: the uses recorded by this server.
func (a *API) localUses(r *httpserver.Request) (any, error) {
	return a.Uses.Local(r.Context(), r.Caller, r.Scope, r.Query["accessor"])
}

// suggestion handles GET /v1/acl/token/:accessor/suggestion?since=…
func (a *API) suggestion(r *httpserver.Request) (any, error) {
	since := time.Now().Add(-time.Hour)
	if text := r.Query.Get("since"); text != "" {
		var err error
		if since, err = time.Parse(time.RFC3339, text); err != nil {
			return nil, errs.Errorf(errs.Invalid, "since: %q is not an RFC 3339 time such as 2026-01-02T15:04:05Z", text)
		}
	}
	return a.Uses.Suggest(r.Context(), r.Caller, r.Scope, r.PathValue("accessor"), since)
}

// policyPreview handles POST /v1/acl/policy-preview/:id.
func (a *API) policyPreview(r *httpserver.Request) (any, error) {
	var p acl.Policy
	if err := r.DecodeScoped("Policy decoding failed", &p, &p.Scope); err != nil {
		return nil, err
	}
	return a.Uses.Preview(r.Context(), r.Caller, r.PathValue("policy_id"), p)
}
