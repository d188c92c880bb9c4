package rollout

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
)

// ruleSet is a service-intentions entry, which need not exist.
type ruleSet struct {
	bySource map[configentry.Service]rule
	mode     configentry.Mode
}

// ruleChain has the entries for a destination and for the wildcards that cover it, the narrowest first.
type ruleChain []*ruleSet

// chain returns the entries that decide about the calls to a destination in a state.
func (p *planner) chain(in *state, destination configentry.Service) (chain ruleChain) {
	for _, d := range withWider(destination) {
		if in.rules[d] == nil {
			set := &ruleSet{bySource: map[configentry.Service]rule{}}
			if e := in.find(configentry.KindServiceIntentions, d.Scope, d.Name); e != nil {
				x := in.withMembers(e).ServiceIntentions
				for i := range x.Sources {
					set.bySource[x.Sources[i].Service().Folded()] = ruleOf(&x.Sources[i], x.JWT, p.defaultAllow)
				}
				set.mode = x.Mode
			}
			in.rules[d] = set
		}
		chain = append(chain, in.rules[d])
	}
	return chain
}

// decide returns the rule for a source. A wildcard stands for the callers that it covers and that no other source names.
func (c ruleChain) decide(source configentry.Service, defaultAllow bool) rule {
	sources := withWider(source)
	for _, set := range c {
		for _, s := range sources {
			if r, found := set.bySource[s]; found {
				return r
			}
		}
	}
	return defaultRule(defaultAllow)
}

func (c ruleChain) audits() bool {
	for _, set := range c {
		if set.mode != "" {
			return set.mode == configentry.Audit
		}
	}
	return false
}

// apply is decide with audit mode, for the destination of the first entry.
func (c ruleChain) apply(source, destination configentry.Service, defaultAllow bool) rule {
	if c.audits() && !configentry.IsExactDenial(source, destination, c[0].bySource[source].Action) {
		return allowAll
	}
	return c.decide(source, defaultAllow)
}

// sources returns all sources of the entries, the widest first.
func (c ruleChain) sources() []configentry.Service {
	all := map[configentry.Service]bool{}
	for _, set := range c {
		for s := range set.bySource {
			all[s] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), widestFirst)
}

func widestFirst(a, b configentry.Service) int {
	return cmp.Or(cmp.Compare(len(withWider(a)), len(withWider(b))), a.Compare(b))
}

// wanted is what has to apply to a destination while the routes change.
type wanted struct {
	destination configentry.Service
	sources     []configentry.Service // the widest first
	rules       []rule                // of each source
	applied     []rule                // of each source, with audit mode
	audit       bool
}

// omits reports whether an entry must not have the rule of a source, since it would be an exact denial of calls that have to pass.
func (w wanted) omits(i int) bool {
	return w.applied[i].equal(allowAll) && configentry.IsExactDenial(w.sources[i], w.destination, w.rules[i].Action)
}

// want returns the rules for a destination while the routes change: the old ones if only old routes lead there, those of both
// versions if old and new routes do, and otherwise the new ones, so that no revocation waits without need.
func (p *planner) want(d configentry.Service) (wanted, error) {
	old, next := p.chain(p.before, d), p.chain(p.after, d)
	w := wanted{destination: d, sources: slices.Concat(old, next).sources()}
	if !p.old.overlaps(d) {
		old = next
	} else if !p.next.overlaps(d) {
		next = old
	}
	w.audit = old.audits() || next.audits()
	for _, s := range w.sources {
		r, ok := union(old.decide(s, p.defaultAllow), next.decide(s, p.defaultAllow), p.defaultAllow)
		applied := r
		if ok && w.audit { // in which an entry allows all calls of a source, or none
			applied, ok = union(old.apply(s, d, p.defaultAllow), next.apply(s, d, p.defaultAllow), p.defaultAllow)
			ok = ok && !applied.byRequest()
		}
		if !ok {
			return w, errs.Errorf(errs.Invalid, "the old and the new Permissions or JWT of %s => %s cannot be combined", s, d)
		}
		w.rules = append(w.rules, r)
		w.applied = append(w.applied, applied)
	}
	return w, nil
}

func (p *planner) fits(w wanted, chain ruleChain) bool {
	for i, s := range w.sources {
		hasRule := w.omits(i) || chain.decide(s, p.defaultAllow).equal(w.rules[i])
		if !hasRule || !chain.apply(s, w.destination, p.defaultAllow).equal(w.applied[i]) {
			return false
		}
	}
	return chain.audits() == w.audit
}

// placeIntentions places the changes of service-intentions. Wildcards are first, since narrower entries fall back to them.
func (p *planner) placeIntentions() error {
	changed := map[configentry.Service]int{}
	for i, c := range p.changes {
		if c.Entry.Kind == configentry.KindServiceIntentions {
			changed[c.Entry.Destination().Folded()] = i
		}
	}
	during := map[configentry.Service]*ruleSet{} // the changed entries while the routes change
	for _, d := range slices.SortedFunc(maps.Keys(changed), widestFirst) {
		w, err := p.want(d)
		if err != nil {
			return err
		}
		chain, next := p.chain(p.before, d), p.chain(p.after, d)[0]
		old := chain[0]
		for i, wider := range withWider(d) {
			chain[i] = cmp.Or(during[wider], chain[i])
		}
		oldFits := p.fits(w, chain)
		chain[0] = next
		nextFits := p.fits(w, chain)
		p.ordered = p.ordered || !(oldFits && nextFits) && (p.old.overlaps(d) || p.next.overlaps(d))
		switch i := changed[d]; {
		case !p.choose(i, oldFits, nextFits):
			during[d] = p.interimRules(w, chain, old, next)
			if err := p.setInterimIntentions(i, during[d]); err != nil {
				return err
			}
		case p.placed[i].phase == grant:
			during[d] = next
		}
	}
	return nil
}

// interimRules returns the entry with which chain, in place of its first one, decides as wanted. It keeps the sources of the
// entry's old and new version, and with them their IDs.
func (p *planner) interimRules(w wanted, chain ruleChain, old, next *ruleSet) *ruleSet {
	set := &ruleSet{bySource: map[configentry.Service]rule{}}
	chain[0] = set
	for i, s := range w.sources {
		if w.omits(i) {
			continue
		}
		_, inOld := old.bySource[s]
		_, inNext := next.bySource[s]
		if inOld || inNext || !chain.decide(s, p.defaultAllow).equal(w.rules[i]) {
			set.bySource[s] = w.rules[i]
		}
	}
	for _, set.mode = range []configentry.Mode{old.mode, next.mode, configentry.Enforce, configentry.Audit} {
		if chain.audits() == w.audit && (set.mode != "" || len(set.bySource) > 0) {
			break
		}
	}
	return set
}

func (p *planner) setInterimIntentions(i int, set *ruleSet) error {
	x, allows := &configentry.ServiceIntentions{Mode: set.mode}, false
	for s, r := range set.bySource {
		if r.Action != configentry.Deny {
			if allows && !sameJSON(x.JWT, r.JWT) {
				return errs.Errorf(errs.Invalid, "the old and the new JWT of %s cannot be combined", p.changes[i].Entry.Destination())
			}
			x.JWT, allows = r.JWT, true
		}
		x.Sources = append(x.Sources, configentry.Source{
			Name: s.Name, Peer: s.Peer, Partition: s.Partition, Namespace: s.Namespace, Action: r.Action, Permissions: r.Permissions,
		})
	}
	return p.setInterim(i, &configentry.Entry{ServiceIntentions: x})
}
