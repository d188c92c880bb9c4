package operatorapi

import (
	"cmp"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

func (a *API) auditRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Post("/v1/operator/audit-hash", httpserver.Local, "operator:read", "operator.audit_hash", a.auditHash),
	}
}

var errNoAudit = errs.New(errs.Invalid, "Audit logging is not enabled on this agent")

// auditHash handles POST /v1/operator/audit-hash: the hash that replaces a text in this agent's audit log.
func (a *API) auditHash(r *httpserver.Request) (any, error) {
	if err := cmp.Or(r.Caller.Require(r.Scope, acl.OperatorRead, ""), r.Caller.RequireSecrets()); err != nil {
		return nil, err
	}
	var req struct{ Input logging.Secret }
	if err := r.Decode("Request decode failed", &req); err != nil {
		return nil, err
	}
	if r.API.Audit == nil {
		return nil, errNoAudit
	}
	return struct{ Hash string }{r.API.Audit.Hash(req.Input.Reveal())}, nil
}
