package peerstream

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func entriesOf(tx *state.Tx) configentry.Lookup {
	return func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
		e, _, err := tx.ConfigEntry(nil, k, s, name)
		return e, err
	}
}

// hasChain reports whether a service has a router, splitter or resolver.
func hasChain(tx *state.Tx, s configentry.Service) (bool, error) {
	for _, k := range configentry.ChainKinds {
		if e, _, err := tx.ConfigEntry(nil, k, s.Scope, s.Name); err != nil || e != nil {
			return e != nil, err
		}
	}
	return false, nil
}

// addPath sets Routed and Unreachable, by the services to which mesh gateways send the calls of s.
func (e *exporter) addPath(tx *state.Tx, out *Service, s configentry.Service, chained bool) error {
	targets := []configentry.Service{s}
	if chained && proxycfg.ProtocolOf(out.Protocol) != proxycfg.TCP {
		chain, err := e.compile(tx, s, out.Protocol)
		switch {
		case err == nil:
			targets = nil
			for _, t := range chain.Targets {
				to := configentry.Service{Name: tenancy.Fold(t.Service), Scope: t.Scope(), Peer: t.Peer}
				out.Routed = out.Routed || to != s
				if t.Peer == "" && t.Partition == e.partition && t.Datacenter == e.datacenter {
					targets = append(targets, to)
				}
			}
		case errs.KindOf(err) != errs.Invalid: // with contradicting entries gateways use the service itself
			return err
		}
	}
	for _, t := range targets {
		if healthy, err := hasHealthyProxy(tx, t); err != nil || healthy {
			return err
		}
	}
	out.Unreachable = true
	return nil
}

// compile returns the discovery chain that mesh gateways have for s, and records the services on which it depends.
func (e *exporter) compile(tx *state.Tx, s configentry.Service, protocol string) (*discoverychain.Chain, error) {
	return discoverychain.Compile(func(k configentry.Kind, in tenancy.Scope, name string) (*configentry.Entry, error) {
		used := configentry.Service{Name: tenancy.Fold(name), Scope: in}
		if e.routes[used] == nil {
			e.routes[used] = map[configentry.Service]bool{}
		}
		e.routes[used][s] = true
		return entriesOf(tx)(k, in, name)
	}, discoverychain.Request{Service: s, Datacenter: e.datacenter, Protocol: protocol, WithoutGroups: true})
}

// hasHealthyProxy reports whether a service has a sidecar or Connect-native instance that is not critical.
func hasHealthyProxy(tx *state.Tx, s configentry.Service) (bool, error) {
	proxies, err := tx.ConnectInstances(nil, s.Scope, s.Name)
	for _, p := range proxies {
		checks, err := tx.InstanceChecks(nil, p)
		if err != nil || catalog.WorstStatus(checks) != catalog.Critical {
			return err == nil, err
		}
	}
	return false, err
}
