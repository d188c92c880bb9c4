package configapi

import (
	"cmp"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ProxyKinds returns callstats.EnvoyProxy or callstats.BuiltInProxy for a sidecar, "" if it has not reported.
type ProxyKinds func(*catalog.Instance) string

// RulesOf returns the rules of a destination in tx. It checks no permission.
func (e *Intentions) RulesOf(tx *state.Tx, to configentry.Service) (*arrival.Rules, error) {
	entries, _, err := tx.IntentionsTo(nil, to.Scope, to.Name)
	if err != nil {
		return nil, err
	}
	proxies := func() []*catalog.Instance {
		var found []*catalog.Instance
		found, err = tx.ConnectInstances(nil, to.Scope, to.Name)
		return found
	}
	rules, rulesErr := arrival.NewRules(to, entries, e.DefaultAllow(), operation.ConfigEntries(tx, nil).Find, proxies)
	return rules, cmp.Or(rulesErr, err)
}

// World returns what decides about calls in tx, for a reader. list is an unfiltered one.
func (e *Intentions) World(tx *state.Tx, caller acl.Caller, list *observed.List) (*arrival.World, error) {
	f := arrival.Facts{DefaultAllow: e.DefaultAllow(), Calls: list.Calls, Sockets: list.Sockets, Allowed: caller.Allowed}
	f.ServedOtherwise = func(s configentry.Service) bool {
		gateways, _, err := tx.LinkedGateways(nil, s.Scope, s.Name)
		return err == nil && len(gateways) > 0
	}
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return nil, err
	}
	if f.Entries, err = tx.AllIntentions(nil); err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if err := addPartition(&f, tx, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard}); err != nil {
			return nil, err
		}
	}
	return arrival.New(f), nil
}

// addPartition adds the proxies in a scope, and its entries apart from intentions.
func addPartition(f *arrival.Facts, tx *state.Tx, all tenancy.Scope) error {
	for _, kind := range arrival.Kinds {
		entries, err := tx.ConfigEntries(nil, kind, all)
		if err != nil {
			return err
		}
		f.Entries = append(f.Entries, entries...)
	}
	instances, err := tx.Instances(nil, all)
	if err != nil {
		return err
	}
	for _, i := range instances {
		if i.ConnectName() == "" && i.Kind != catalog.KindIngressGateway && i.Kind != catalog.KindAPIGateway {
			continue
		}
		port, err := tx.ServicePort(i)
		if err != nil {
			return err
		}
		f.Proxies = append(f.Proxies, arrival.Proxy{Instance: i, ServicePort: port})
	}
	return nil
}
