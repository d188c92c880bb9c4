// Package connect is an agent's part in the service mesh: its caches of roots and leaves, the configuration streams of its
// proxies, and its own certificate from auto_encrypt.
package connect

import (
	"context"
	"net/http"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

// Mesh sends requests for the service mesh to the servers.
type Mesh struct{ Servers servers.Pool }

// SignLeaf requests the leaf of a service. It returns errs.Throttled or errs.Unavailable for temporary errors, and
// other errors of the server with their kind.
func (m Mesh) SignLeaf(ctx context.Context, token logging.Secret, req caapi.LeafRequest) (*caapi.LeafAnswer, error) {
	var answer caapi.LeafAnswer
	if err := m.Servers.RequestAs(ctx, token, http.MethodPost, "/internal/connect/sign", req, &answer); err != nil {
		return nil, servers.WithKind(err)
	}
	return &answer, nil
}

// Authorize requests a decision about a connection (see configapi.ConnectAuthorizes).
func (m Mesh) Authorize(ctx context.Context, caller acl.Caller, token logging.Secret, c configapi.ConnectAuthorize) (*configapi.ConnectDecision, error) {
	if _, err := c.Check(); err != nil {
		return nil, err
	}
	if err := caller.Require(c.Scope, acl.ServiceWrite, c.Target); err != nil {
		return nil, err
	}
	var answer configapi.ConnectDecision
	if err := m.Servers.RequestAs(ctx, token, http.MethodPost, "/internal/connect/authorize", c, &answer); err != nil {
		return nil, servers.WithKind(err)
	}
	return &answer, nil
}
