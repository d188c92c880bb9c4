package connect

import (
	"context"
	"errors"
	"net/http"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/auth/denial"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

// Mesh sends requests for the service mesh to the servers.
type Mesh struct{ Servers Servers }

// SignLeaf requests the leaf of a service. It returns errs.Throttled or errs.Unavailable for temporary errors, and
// other errors of the server with their kind.
func (m Mesh) SignLeaf(ctx context.Context, token logging.Secret, req configapi.LeafRequest) (*configapi.LeafAnswer, error) {
	var answer configapi.LeafAnswer
	if err := m.Servers.requestAs(ctx, token, http.MethodPost, "/internal/connect/sign", req, &answer); err != nil {
		return nil, withKind(err)
	}
	return &answer, nil
}

// Authorize requests a decision about a connection (see mesh.ConnectAuthorizes).
func (m Mesh) Authorize(ctx context.Context, caller acl.Caller, token logging.Secret, c configapi.ConnectAuthorize) (*configapi.ConnectDecision, error) {
	if _, err := c.Check(); err != nil {
		return nil, err
	}
	if err := caller.Require(c.Scope, acl.ServiceWrite, c.Target); err != nil {
		return nil, err
	}
	var answer configapi.ConnectDecision
	if err := m.Servers.requestAs(ctx, token, http.MethodPost, "/internal/connect/authorize", c, &answer); err != nil {
		return nil, withKind(err)
	}
	return &answer, nil
}

// withKind converts the error response of a server to an error with a kind, and for an unknown token to acl.ErrNotFound.
func withKind(err error) error {
	if no := notFound(err); no != nil {
		return no
	}
	var no *denial.Error
	if !errors.As(err, &no) {
		return err
	}
	switch no.Code {
	case http.StatusBadRequest:
		return errs.New(errs.Invalid, no.Body)
	case http.StatusForbidden:
		return errs.New(errs.Denied, no.Body)
	case http.StatusTooManyRequests:
		return errs.New(errs.Throttled, no.Body)
	}
	return err
}
