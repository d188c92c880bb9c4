package agent

import (
	"slices"

	"github.com/lictor/lictor/internal/agent/local"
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
