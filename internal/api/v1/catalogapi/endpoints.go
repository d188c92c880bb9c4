package catalogapi

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/canary"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// endpointsKey identifies a cached list of endpoints.
type endpointsKey struct {
	content    <-chan struct{}
	index      uint64
	authorizer acl.AuthorizerID
	importer   string
	scope      tenancy.Scope
	name       string
	subset     configentry.ResolverSubset
	outside    bool
}

// Endpoints returns the mesh addresses of a service's instances in a subset, filtered by the caller's permissions, and
// adds the rows read to ws. Callers with the same permissions share the result, and so do all that may read each instance.
// They do as long as one of them holds it in refs, which may be nil. The partition of s can be the text of an upstream or a
// config entry, which cannot name services of peers.
func (e *Catalog) Endpoints(
	caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service, subset configentry.ResolverSubset,
) (*proxycfg.Endpoints, error) {
	if s.IsImported() {
		return &proxycfg.Endpoints{}, nil
	}
	find := &Find{Scope: s.Scope, Name: s.Name, Connect: true, Passing: subset.OnlyPassing}
	return e.endpointsOf(ws, refs, subset, &view{Find: find, caller: caller, tx: tx, subset: true})
}

// DirectEndpoints is Endpoints for where the service itself listens, outside the mesh. An address may be the name of a host.
func (e *Catalog) DirectEndpoints(
	caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service,
) (*proxycfg.Endpoints, error) {
	return e.endpointsOf(ws, refs, configentry.ResolverSubset{}, &view{Find: &Find{Scope: s.Scope, Name: s.Name}, caller: caller, tx: tx})
}

// MeshGatewayEndpoints is DirectEndpoints for the instances that are mesh gateways. Other instances of the name need less permission.
func (e *Catalog) MeshGatewayEndpoints(
	caller acl.Caller, tx *state.Tx, ws memdb.WatchSet, refs *refcache.Refs, s configentry.Service,
) (*proxycfg.Endpoints, error) {
	gateways := configentry.ResolverSubset{Filter: `Service.Kind == "` + string(catalog.KindMeshGateway) + `"`}
	return e.endpointsOf(ws, refs, gateways, &view{Find: &Find{Scope: s.Scope, Name: s.Name}, caller: caller, tx: tx})
}

func (e *Catalog) endpointsOf(
	ws memdb.WatchSet, refs *refcache.Refs, subset configentry.ResolverSubset, v *view,
) (*proxycfg.Endpoints, error) {
	index, err := v.watchInstances(ws)
	if err != nil {
		return nil, err
	}
	k := endpointsKey{
		v.tx.RestoredCh(), index, v.caller.Authorizer.ID(), v.importingPartition(), v.Scope, tenancy.Fold(v.Name), subset, !v.Connect,
	}
	return e.endpoints.Get(refs, k, func(deps *refcache.Refs) (*proxycfg.Endpoints, error) {
		if !v.hidden { // the index of a hidden service does not identify its instances
			if all, err := e.unfilteredEndpoints(deps, k, *v); err == nil && v.readsAll(all.samples) {
				return &all.Endpoints, nil
			}
		}
		return v.endpoints(subset, index)
	})
}

// CachedEndpoints returns the number of lists that callers of Endpoints and DirectEndpoints hold.
func (e *Catalog) CachedEndpoints() int { return e.endpoints.Len() + e.unfiltered.Len() }

// unfilteredEndpoints are the endpoints for all callers that may read each instance of a service.
type unfilteredEndpoints struct {
	proxycfg.Endpoints
	samples []*catalog.Instance // one for each combination of the names that view.readsInstance checks
}

func (e *Catalog) unfilteredEndpoints(refs *refcache.Refs, k endpointsKey, v view) (*unfilteredEndpoints, error) {
	k.authorizer, v.caller = acl.AuthorizerID{}, acl.Caller{Authorizer: acl.AllowAll()}
	return e.unfiltered.Get(refs, k, func(*refcache.Refs) (*unfilteredEndpoints, error) {
		found, err := v.endpoints(k.subset, k.index)
		if err != nil {
			return nil, err
		}
		type names struct {
			scope         tenancy.Scope
			node, service string
		}
		all, seen := &unfilteredEndpoints{Endpoints: *found}, map[names]bool{}
		rows, err := v.rows()
		for _, i := range rows {
			if n := (names{i.Scope, i.Node, i.Service.Service}); !seen[n] {
				seen[n], all.samples = true, append(all.samples, i)
			}
		}
		return all, err
	})
}

// readsAll reports whether the caller may see each of some instances of a readable service.
func (v *view) readsAll(instances []*catalog.Instance) bool {
	imported, err := v.imported()
	return err == nil && (imported || !slices.ContainsFunc(instances, func(i *catalog.Instance) bool { return !v.readsInstance(i) }))
}

// endpoints returns the endpoints that the caller may read.
func (v *view) endpoints(subset configentry.ResolverSubset, index uint64) (*proxycfg.Endpoints, error) {
	// The error comes with the first instance.
	v.filter, _ = filter.NewSearch(context.Background(), subset.Filter, catalog.ServiceHealth{}, false)
	found := &HealthAnswer{}
	if err := found.find(v); err != nil {
		return nil, err
	}
	weights, err := v.deploymentWeights(found.Rows)
	if err != nil {
		return nil, err
	}
	return &proxycfg.Endpoints{List: endpointList(found.Rows, weights), Index: index, Hidden: v.hidden}, nil
}

// endpointList returns where instances are, always in the same order. weights is nil, or has one for each instance.
func endpointList(found []catalog.ServiceHealth, weights []canary.Weight) []proxycfg.Endpoint {
	out := make([]proxycfg.Endpoint, 0, len(found))
	for n, e := range found {
		p := proxycfg.Endpoint{
			Address: cmp.Or(e.Service.Address, e.Node.Address), Port: e.Service.Port, Weight: e.Service.Weights.Passing, Locality: e.Location(),
		}
		p.Healthy = catalog.WorstStatus(e.Checks) != catalog.Critical
		if p.Healthy {
			p.Weight = canary.WeightOf(e.Service, e.Checks)
		}
		if weights != nil && p.AcceptsCalls() {
			p.Weight, p.Standby, p.Part = weights[n].Weight, weights[n].Standby, weights[n].Part
		}
		for _, port := range e.Service.Proxy.LocalServicePorts {
			p.Ports = append(p.Ports, tenancy.Fold(port.Name))
		}
		p.Own, p.IPv6 = serviceAddresses(&e), taggedIPv6(&e)
		if t := e.Service.Proxy.TransparentProxy; t != nil && t.DialedDirectly {
			p.Dialed = p.Own
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b proxycfg.Endpoint) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Weight, b.Weight))
	})
	return out
}

// taggedIPv6 returns the second address of a dual-stack instance or of its node, "" without one.
func taggedIPv6(e *catalog.ServiceHealth) string {
	const tag = "lan_ipv6"
	if e.Service.Address == "" {
		return cmp.Or(e.Service.TaggedAddresses[tag].Address, e.Node.TaggedAddresses[tag])
	}
	return e.Service.TaggedAddresses[tag].Address
}

// serviceAddresses returns the addresses of a sidecar's service, as in DNS responses.
func serviceAddresses(e *catalog.ServiceHealth) (out []netip.AddrPort) {
	if e.Service.Kind != catalog.KindConnectProxy || e.Service.Proxy.LocalServicePort == 0 {
		return nil
	}
	all := append(make([]string, 0, 8), cmp.Or(e.Service.Address, e.Node.Address))
	for _, tag := range catalog.LANTags {
		if e.Service.Address != "" {
			all = append(all, e.Service.TaggedAddresses[tag].Address)
		} else {
			all = append(all, e.Node.TaggedAddresses[tag])
		}
	}
	for _, text := range all {
		if text == "" { // as most tagged addresses are; the error would be allocated
			continue
		}
		ip, err := netip.ParseAddr(text)
		if at := netip.AddrPortFrom(ip.Unmap(), uint16(e.Service.Proxy.LocalServicePort)); err == nil && ip.Zone() == "" && !slices.Contains(out, at) {
			out = append(out, at)
		}
	}
	return out
}
