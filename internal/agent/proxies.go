package agent

import (
	"context"
	"net/url"
	"slices"
	"sync/atomic"

	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/mesh/envoystate"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ownProxies are the proxies registered with this agent, including the paths exposed for checks of their services.
type ownProxies struct{ *local.State }

// Service implements proxycfg.Services.
func (o ownProxies) Service(caller acl.Caller, in tenancy.Scope, id string) (catalog.Service, error) {
	i, err := o.State.Service(caller, in, id)
	if paths := o.ExposedPaths(in, id); err == nil && len(paths) > 0 {
		i.Proxy.Expose.Paths = slices.Concat(i.Proxy.Expose.Paths, paths)
	}
	return i, err
}

// remoteEnvoy implements proxyapi.API.OtherEnvoys.
func (s *server) remoteEnvoy(ctx context.Context, proxy url.Values) *envoystate.State {
	var found atomic.Pointer[envoystate.State]
	s.eachOtherServer(func(address string) {
		// After a reconnect, another server may still have a dead stream.
		if state, err := s.forward.EnvoyState(ctx, address, proxy); err == nil && state != nil {
			if !found.CompareAndSwap(nil, state) && state.Error == "" {
				found.Store(state)
			}
		}
	})
	return found.Load()
}
