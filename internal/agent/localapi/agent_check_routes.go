package localapi

import (
	checks "github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Kinds of check owners, for the permission.
const (
	readsCheck  = "service:read or node:read"
	writesCheck = "service:write or node:write"
)

func (a *API) agentCheckRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/agent/checks", httpserver.Local, readsCheck, "agent.checks", a.agentChecks, httpserver.LocalNamespace|httpserver.AnyNamespace|httpserver.LocalRead),
		httpserver.Put("/v1/agent/check/register", httpserver.Local, writesCheck, "agent.check.register", a.agentCheckRegister,
			httpserver.LocalNamespace).
			Ignoring(httpserver.Fields("", "Shell")),
		httpserver.Put("/v1/agent/check/deregister/{agent_check...}", httpserver.Local, writesCheck, "agent.check.deregister", a.agentCheckDeregister, httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/check/pass/{agent_check...}", httpserver.Local, writesCheck, "agent.check.pass", a.reports(checks.Passing), httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/check/warn/{agent_check...}", httpserver.Local, writesCheck, "agent.check.warn", a.reports(checks.Warning), httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/check/fail/{agent_check...}", httpserver.Local, writesCheck, "agent.check.fail", a.reports(checks.Critical), httpserver.LocalNamespace),
		httpserver.Put("/v1/agent/check/update/{agent_check...}", httpserver.Local, writesCheck, "agent.check.update", a.agentCheckUpdate, httpserver.LocalNamespace|httpserver.OutputBody),
		httpserver.Get("/v1/agent/health/service/id/{agent_service...}", httpserver.Local, "service:read", "agent.health.id", a.agentHealthID, httpserver.LocalNamespace),
		httpserver.Get("/v1/agent/health/service/name/{agent_service_name...}", httpserver.Local, "service:read", "agent.health.name", a.agentHealthName, httpserver.LocalNamespace),
	}
}

func agentChecks(list []catalog.Check) []*catalog.APICheck {
	out := make([]*catalog.APICheck, len(list))
	for n := range list {
		out[n] = list[n].API()
	}
	return out
}

// agentChecks handles GET /v1/agent/checks.
func (a *API) agentChecks(r *httpserver.Request) (any, error) {
	expression, err := r.Filter(catalog.Check{})
	if err != nil {
		return nil, err
	}
	return a.onHash(r, func() (any, error) {
		out := map[string]*catalog.APICheck{}
		for _, c := range a.Local.Checks(r.Caller, r.Scope) {
			if expression.Match(c) {
				out[localName(r, c.Scope, c.CheckID)] = c.API()
			}
		}
		return out, expression.Err()
	})
}

// agentCheckRegister handles PUT /v1/agent/check/register.
func (a *API) agentCheckRegister(r *httpserver.Request) (any, error) {
	var body checks.Definition
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	in := tenancy.Scope{Namespace: body.Namespace, Partition: body.Partition}
	if err := r.LocalScope(&in); err != nil {
		return nil, err
	}
	return httpserver.Empty{}, refusedCheck(a.Local.RegisterCheck(r.Caller, body, in, r.OwnToken()))
}

// agentCheckDeregister handles PUT /v1/agent/check/deregister/:check_id.
func (a *API) agentCheckDeregister(r *httpserver.Request) (any, error) {
	return httpserver.Empty{}, a.Local.DeregisterCheck(r.Caller, r.Scope, r.PathValue("agent_check"))
}

// reports returns the handler of PUT /v1/agent/check/pass, warn and fail.
func (a *API) reports(status string) httpserver.Handler {
	return func(r *httpserver.Request) (any, error) {
		return httpserver.Empty{}, a.Local.Report(r.Caller, r.Scope, r.PathValue("agent_check"), checks.Status{Status: status, Output: r.Query.Get("note")})
	}
}

// agentCheckUpdate handles PUT /v1/agent/check/update/:check_id.
func (a *API) agentCheckUpdate(r *httpserver.Request) (any, error) {
	var body checks.Status
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	return httpserver.Empty{}, a.Local.Report(r.Caller, r.Scope, r.PathValue("agent_check"), body)
}
