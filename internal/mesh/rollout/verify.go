package rollout

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// verify returns errs.Invalid unless a state between two steps decides each call as the old state does, as the new one, or as
// their union. Interim intentions do so by themselves; with a change of exports, sameness groups or JWT providers they may not.
func (p *planner) verify(between *state) error {
	partitions, providers := map[string]bool{}, map[string]bool{}
	for _, c := range p.changes {
		old, next := p.versions(c)
		switch k := c.Entry.Kind; {
		case k != configentry.KindJWTProvider && k != configentry.KindExportedServices && k != configentry.KindSamenessGroup:
		case !sameContent(old, next):
			partitions[c.Entry.Partition] = true
			if k == configentry.KindJWTProvider { // one that is created or deleted has no other version, except as a part of *
				providers[tenancy.Wildcard], providers[tenancy.Fold(c.Entry.Name)] = true, old != nil && next != nil
			}
		}
	}
	for partition := range partitions {
		if err := p.verifyPartition([3]*state{p.before, between, p.after}, partition, providers); err != nil {
			return err
		}
	}
	return nil
}

// verifyPartition is verify for the services of a partition. states are the old one, the one between, and the new one.
func (p *planner) verifyPartition(states [3]*state, partition string, changedProviders map[string]bool) error {
	destinations, consumers := map[configentry.Service]bool{}, &ruleSet{bySource: map[configentry.Service]rule{}}
	exports := [3]map[export]bool{{}, {}, {}}
	for i, s := range states {
		for _, e := range s.entries {
			if e.ServiceIntentions != nil && e.Partition == partition {
				destinations[e.Destination().Folded()] = true
			}
		}
		for _, x := range s.exports(partition) {
			all := everything
			all.Partition, all.Peer = x.consumer.Partition, x.consumer.Peer
			exports[i][x], destinations[x.service], consumers.bySource[all] = true, true, rule{}
		}
	}
	for d := range destinations {
		chains := [3]ruleChain{p.chain(states[0], d), p.chain(states[1], d), p.chain(states[2], d)}
		for _, s := range slices.Concat(chains[0], chains[1], chains[2], ruleChain{consumers}).sources() {
			var rules [3]rule
			for i := range rules {
				rules[i] = p.effective(chains[i], exports[i], s, d)
			}
			if !p.inBounds(rules[0], rules[1], rules[2], changedProviders) {
				return errs.New(errs.Invalid, "intentions change together with an export, a sameness group or a JWT provider, so that "+
					"a step would allow calls that are denied before and after, or the reverse")
			}
		}
	}
	return nil
}

// effective returns the rule for the calls from s to d, with exports and audit mode.
func (p *planner) effective(chain ruleChain, exports map[export]bool, s, d configentry.Service) rule {
	exported := func(d configentry.Service) bool {
		return exports[export{d, configentry.Consumer{Partition: s.Partition, Peer: s.Peer}}]
	}
	if s.Partition != d.Partition && !slices.ContainsFunc(withWider(d), exported) {
		return denyAll
	}
	return chain.apply(s, d, p.defaultAllow)
}

func (p *planner) inBounds(old, between, next rule, changedProviders map[string]bool) bool {
	// The rule of one version with the provider of the other would accept tokens that neither does.
	mixed := slices.ContainsFunc(between.providers(), func(name string) bool { return changedProviders[name] })
	if mixed && !(between.equal(old) && between.equal(next)) {
		return false
	}
	both, ok := union(old, next, p.defaultAllow)
	return between.equal(old) || between.equal(next) || ok && between.equal(both)
}
