package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkIngressGateways returns errs.Invalid if a change of protocol makes the listener of an ingress gateway
// incompatible with a service behind it. Gateways with an earlier incompatibility are ignored, to allow a repair in
// steps.
func checkIngressGateways(tx *state.Tx, changed configentry.Kind, before, after configentry.Lookup) error {
	if changed != configentry.KindServiceDefaults && changed != configentry.KindProxyDefaults {
		return nil
	}
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return err
	}
	for _, p := range partitions { // a gateway can route to services of other partitions
		all, err := tx.ConfigEntries(nil, configentry.KindIngressGateway, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return err
		}
		for _, e := range all {
			if broken := checkIngressGateway(after, e); broken != nil && checkIngressGateway(before, e) == nil {
				return errs.Errorf(errs.Invalid, "ingress-gateway %q: %w", e.Name, broken)
			}
		}
	}
	return nil
}

// checkIngressGateway returns errs.Invalid if the protocols of a listener and of a service behind it are incompatible.
func checkIngressGateway(find configentry.Lookup, e *configentry.Entry) error {
	if e.IngressGateway == nil {
		return nil
	}
	for _, l := range e.IngressGateway.Listeners {
		for _, s := range l.Services {
			if s.Name == tenancy.Wildcard {
				continue
			}
			protocol, err := configentry.ProtocolOf(find, configentry.Service{Scope: e.Scope}.Referenced(s.Name, s.Namespace, s.Partition))
			if err != nil {
				return err
			}
			if !gateway.SupportsProtocol(l.Protocol, protocol) {
				return errs.Errorf(errs.Invalid, "service %q has protocol %q, which is not compatible with defined listener protocol %q: change Protocol in its service-defaults, or the listener's", s.Name, protocol, l.Protocol)
			}
		}
	}
	return nil
}
