package proxyfeed

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// proxyChain is a compiled chain with the config entries that were used, including missing entries.
type proxyChain struct {
	*discoverychain.Chain
	from []entryName
}

type entryName struct {
	kind  configentry.Kind
	scope tenancy.Scope
	name  string
}

type chainKey struct {
	stateKey
	service               configentry.Service
	protocol, trustDomain string
	withoutGroups         bool
}

// findChain returns the discovery chain of an upstream's service, nil if it has none. A service without a router, splitter or
// resolver has a chain only if its partition has a default sameness group.
func (v *View) findChain(u *proxycfg.Upstream, s configentry.Service) (*proxyChain, error) {
	s.Name = tenancy.Fold(s.Name)
	hasEntry := false
	for _, k := range configentry.ChainKinds {
		e, _, err := v.tx.ConfigEntry(v.ws, k, s.Scope, s.Name)
		if err != nil {
			return nil, err
		}
		hasEntry = hasEntry || e != nil
	}
	if !hasEntry {
		group, err := v.defaultGroup(s.Partition)
		if err != nil || group == nil || u.Outside != nil {
			return nil, err
		}
	}
	entries := stateKey{v.tx.RestoredCh(), v.tx.LastIndex(state.TableConfigEntries)}
	k := chainKey{entries, s, u.Protocol, v.roots.trustDomain, v.Kind == catalog.KindMeshGateway}
	found, err := v.sharedChains.Get(v.refs, k, func(*refcache.Refs) (*proxyChain, error) { return v.compile(k) })
	if errs.KindOf(err) == errs.Invalid {
		return nil, nil // writes reject such chains, so this is rare; fall back to the service itself
	}
	if err != nil {
		return nil, err
	}
	for _, e := range found.from {
		if _, _, err := v.tx.ConfigEntry(v.ws, e.kind, e.scope, e.name); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// addChain adds the discovery chain of an upstream's service, and the endpoints of its targets, filtered by the proxy's
// permissions.
func (v *View) addChain(u *proxycfg.Upstream, s configentry.Service) error {
	found, err := v.findChain(u, s)
	if found == nil {
		return err
	}
	u.Chain, u.Targets = found.Chain, make(map[string]proxycfg.Endpoints, len(found.Targets))
	var spare []spareTarget
	for id, t := range found.Targets {
		here := &proxycfg.Endpoints{}
		switch {
		case t.Peer != "" && t.Partition != v.Partition: // that peer does not accept the proxy's certificate
		case t.Peer != "":
			here, err = v.peerTarget(u, id, &spare)
		default:
			here, err = v.LocalTarget(t, u.MeshGateway.Mode)
		}
		if err != nil {
			return err
		}
		u.Targets[id] = *here
	}
	addLastResort(u, spare)
	return nil
}

// LocalTarget returns the endpoints of a target for a mode of mesh gateways. One in a peer or in another datacenter has none.
func (v *View) LocalTarget(t *discoverychain.Target, gatewayMode string) (*proxycfg.Endpoints, error) {
	if t.Peer != "" || t.Datacenter != v.Datacenter {
		return &proxycfg.Endpoints{}, nil
	}
	return v.reachableEndpoints(configentry.Service{Name: t.Service, Scope: t.Scope()}, t.Subset, gatewayMode)
}

// defaultGroup returns the default sameness group of a partition, nil if there is none or the proxy is a mesh gateway.
func (v *View) defaultGroup(partition string) (*configentry.SamenessGroup, error) {
	if v.Kind == catalog.KindMeshGateway {
		return nil, nil
	}
	if group, known := v.defaultGroups[partition]; known {
		return group, nil
	}
	group, err := v.tx.DefaultGroup(v.ws, partition)
	if v.defaultGroups == nil {
		v.defaultGroups = map[string]*configentry.SamenessGroup{}
	}
	v.defaultGroups[partition] = group
	return group, err
}

func (v *View) compile(k chainKey) (*proxyChain, error) {
	out := &proxyChain{}
	group, err := v.defaultGroup(k.service.Partition)
	if err != nil {
		return nil, err
	}
	out.Chain, err = discoverychain.Compile(func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
		out.from = append(out.from, entryName{k, s, name})
		e, _, err := v.tx.ConfigEntry(nil, k, s, name)
		return e, err
	}, discoverychain.Request{Service: k.service, Datacenter: v.Datacenter, TrustDomain: k.trustDomain, Protocol: k.protocol, DefaultGroup: group, WithoutGroups: k.withoutGroups})
	return out, err
}
