package fsm

import (
	"fmt"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkChains returns errs.Invalid if replacing the config entry old by next would break a discovery chain. A nil next
// deletes the entry.
func checkChains(tx *state.Tx, old, next *configentry.Entry) error {
	at, key := old.Kind.ScopeFor(old.Scope), old.Key()
	before := entriesOf(tx)
	after := func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
		if k == old.Kind && k.ScopeFor(s) == at && configentry.Key(k, name) == key {
			return next, nil
		}
		return before(k, s, name)
	}
	if next != nil {
		if err := checkTargets(after, next); err != nil {
			return err
		}
	}
	if err := checkIngressGateways(tx, old.Kind, before, after); err != nil {
		return err
	}
	affected, err := affectedBy(tx, old)
	if err != nil {
		return err
	}
	return checkAffected(before, after, affected)
}

func entriesOf(tx *state.Tx) configentry.Lookup {
	return func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
		e, _, err := tx.ConfigEntry(nil, k, s, name)
		return e, err
	}
}

// checkTargets validates the subsets of a resolver and the services of an ingress gateway.
func checkTargets(find configentry.Lookup, e *configentry.Entry) error {
	if e.ServiceResolver != nil {
		return discoverychain.CheckSubsets(e.ServiceResolver)
	}
	return checkIngressGateway(find, e)
}

func checkAffected(before, after configentry.Lookup, affected []configentry.Service) error {
	for _, s := range affected {
		// A chain that was broken before, for example by a deleted namespace, must not prevent a repair in steps.
		if broken := checkChain(after, s); broken != nil && checkChain(before, s) == nil {
			if !s.IsDefault() { // the text that clients match has only the name
				return fmt.Errorf("%w (the routes of %q are in partition %q, namespace %q)", broken, s.Name, s.Partition, s.Namespace)
			}
			return broken
		}
	}
	return nil
}

func checkChain(find discoverychain.Lookup, s configentry.Service) error {
	_, err := discoverychain.Compile(find, discoverychain.Request{Service: s, Datacenter: "dc"})
	return err
}

// affectedBy returns the services whose discovery chains depend on an entry: the service of the entry and all services
// with routes to it.
func affectedBy(tx *state.Tx, old *configentry.Entry) ([]configentry.Service, error) {
	var all []configentry.Service
	switch old.Kind {
	case configentry.KindProxyDefaults:
		return tx.ChainedServices() // services of other partitions can route to this partition
	case configentry.KindServiceDefaults, configentry.KindServiceRouter, configentry.KindServiceSplitter, configentry.KindServiceResolver:
		all = []configentry.Service{{Name: tenancy.Fold(old.Name), Scope: old.Scope}}
	default:
		return nil, nil
	}
	seen := map[configentry.Service]bool{all[0]: true}
	for i := 0; i < len(all); i++ {
		more, err := tx.ChainedTo(all[i])
		if err != nil {
			return nil, err
		}
		for _, s := range more {
			if !seen[s] {
				seen[s], all = true, append(all, s)
			}
		}
	}
	return all, nil
}
