package xds

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// localServicePart is the name of the part with the public listener and the cluster of the local service.
const localServicePart = "local service"

// sidecar adds all resources of a sidecar proxy.
func (b *Part) sidecar() {
	if err := b.secrets(); err != nil {
		b.errs = append(b.errs, fmt.Errorf("certificates: %w", err))
	}
	local, exposed, upstreams := map[string]catalog.Service{}, map[string][]catalog.ExposePath{}, map[string]*proxycfg.Upstream{}
	buildPart(b, localServicePart, b.Proxy, b.parent.local, local, (*Part).inbound)
	paths := pathsByPort(b.Proxy.Proxy.Expose.Paths)
	for _, port := range slices.Sorted(maps.Keys(paths)) {
		buildPart(b, fmt.Sprintf("exposed paths on port %d", port), paths[port], b.parent.exposed, exposed, (*Part).exposedPaths)
	}
	for i := range b.Upstreams {
		u := &b.Upstreams[i]
		b.upstreamPart("upstream", ListenerName(u), u, upstreams, (*Part).outbound)
	}
	b.out = b.parent.withoutIPv6Loopback(b.out, sharedPorts(b.Upstreams))
	for i := range b.Virtual {
		u := &b.Virtual[i]
		b.upstreamPart("virtual upstream", clusterName(b.Snapshot, u), u, upstreams, (*Part).virtualUpstream)
	}
	if err := b.outboundListeners(); err != nil {
		b.errs = append(b.errs, fmt.Errorf("%s: %w", outboundListener, err))
	}
	b.parent.local, b.parent.exposed, b.parent.upstreams = local, exposed, upstreams
}

// upstreamPart adds the resources of an upstream. Invalid settings are replaced by the last valid ones, with the
// current endpoints. Valid settings are recorded in worked.
func (b *Part) upstreamPart(
	what, name string, u *proxycfg.Upstream, worked map[string]*proxycfg.Upstream, make func(*Part, *proxycfg.Upstream) error,
) {
	buildPart(b, fmt.Sprintf("%s %q", what, name), u, b.parent.upstreams, worked, func(b *Part, settings *proxycfg.Upstream) error {
		now := *settings
		now.Endpoints, now.Targets, now.Remote = u.Endpoints, u.Targets, u.Remote
		now.Fallback, now.Hidden = u.Fallback, u.Hidden
		input := proxycfg.Snapshot{Datacenter: b.Datacenter, TrustDomain: b.TrustDomain, Mesh: b.Mesh, Upstreams: []proxycfg.Upstream{now}}
		input.Generation = b.Generation
		return b.cached(name, input, func(b *Part) error { return make(b, &b.Upstreams[0]) })
	})
}

// AddGatewayUpstreams adds the certificates of an ingress or API gateway, and the clusters of the services behind it.
func (b *Part) AddGatewayUpstreams() {
	if err := b.secrets(); err != nil {
		b.errs = append(b.errs, fmt.Errorf("certificates: %w", err))
	}
	upstreams := map[string]*proxycfg.Upstream{}
	for i := range b.Upstreams {
		u := &b.Upstreams[i]
		b.upstreamPart("service", clusterName(b.Snapshot, u), u, upstreams, (*Part).virtualUpstream)
	}
	b.parent.upstreams = upstreams
}
