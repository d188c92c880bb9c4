package deployments

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/reason"
)

const (
	requestTimeout = 20 * time.Second
	// connectTimeout ends the retries while nothing has responded yet, since the address is then probably wrong.
	connectTimeout = 30 * time.Second
)

func (w *waiter) get(ctx context.Context, path string, out any) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, min(requestTimeout, w.timeout))
	defer cancel()
	return w.conn.Raw(ctx, w.env, apiconn.Call{Method: http.MethodGet, Path: path}, out)
}

func (w *waiter) read(ctx context.Context) (views []deployment.View, err error) {
	_, err = w.get(ctx, "/v1/connect/deployments/"+w.service, &views)
	if err != nil {
		return nil, fmt.Errorf("failed to read the deployments of %s: %w", w.service, err)
	}
	return views, nil
}

// isTemporary reports whether a retry can fix the error of read. Once a read has worked, only the token can be wrong: during a
// rollout of the servers, anything else may respond for a moment.
func (w *waiter) isTemporary(err error) bool {
	response, responded := errors.AsType[api.StatusError](err)
	unavailable := response.Code >= http.StatusInternalServerError || response.Code == http.StatusTooManyRequests
	switch {
	case unavailable, reason.Is(err, reason.TokenUnverified):
		return true
	case w.tracker.hasRead:
		return response.Code != http.StatusUnauthorized && response.Code != http.StatusForbidden
	case responded, errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(*tls.CertificateVerificationError)):
		return false
	}
	return errors.As(err, new(*url.Error)) && w.now().Sub(w.tracker.began) < connectTimeout
}

// isUnregistered reports whether the catalog is known to lack the service. That is no error: its first tasks may be starting.
func (w *waiter) isUnregistered(ctx context.Context) bool {
	var services map[string][]string
	if _, err := w.get(ctx, "/v1/catalog/services", &services); err != nil {
		return false
	}
	for name := range services {
		if strings.EqualFold(name, w.service) {
			return false
		}
	}
	return true
}
