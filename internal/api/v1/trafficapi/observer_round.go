package trafficapi

import (
	"hash/maphash"
	"maps"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// reading is the total that an agent last returned for a pair. Times are in Unix nanoseconds.
type reading struct {
	since, seen           int64
	allowed, denied, made uint64
	checks                callstats.Checks
}

// round is one collection of an Observer, whose mutex is held.
type round struct {
	*Observer
	tx          *state.Tx
	now, oldest time.Time
	stored      map[callID]*observed.Call
	calls       map[callID]*observed.Call // stored and pending
	storedGaps  observed.Gaps
	rules       map[configentry.Service]*arrival.Rules
}

func (o *Observer) newRound(now, oldest time.Time) (*round, error) {
	tx := o.Store.Read()
	if index := tx.LastIndex(state.TableObservedCalls); o.pending == nil || o.restored != tx.RestoredCh() || o.index != index {
		o.restored, o.index, o.firstIndex, o.seed = tx.RestoredCh(), index, index, maphash.MakeSeed()
		o.pending, o.readings = map[callID]*observed.Call{}, map[uint64]reading{}
		o.pendingLinks = nil
	}
	maps.DeleteFunc(o.readings, func(_ uint64, r reading) bool { return now.UnixNano()-r.seen > int64(callstats.Retention) })
	gaps, err := tx.ObservedGaps()
	if err != nil {
		return nil, err
	}
	o.gaps = o.gaps.Since(oldest)
	rows, err := tx.ObservedCalls()
	r := &round{
		Observer: o, tx: tx, now: now, oldest: oldest, stored: make(map[callID]*observed.Call, len(rows)),
		storedGaps: gaps.Since(oldest), rules: map[configentry.Service]*arrival.Rules{},
	}
	for _, c := range rows {
		if !c.Last.Before(oldest) {
			r.stored[idOf(c)] = c
		}
	}
	r.calls = maps.Clone(r.stored)
	maps.Copy(r.calls, o.pending)
	maps.DeleteFunc(r.calls, func(_ callID, c *observed.Call) bool { return c.Last.Before(oldest) })
	return r, err
}

// add adds the calls that agents have counted since their last reading.
func (r *round) add(agents []callstats.AgentCounts) error {
	changes := map[callID]*callstats.Counts{}
	for _, a := range agents {
		r.addGaps(a.Gaps)
		for i := range a.Figures {
			f := r.change(a.Node, &a.Figures[i])
			c, err := r.pairOf(&f, a.Figures[i].Total.Reporter)
			if err != nil {
				return err
			}
			if c == nil {
				continue
			}
			if id := idOf(c); changes[id] == nil {
				changes[id] = &f
			} else {
				changes[id].Add(&f)
			}
		}
	}
	r.trim()
	for id, f := range changes {
		if old := r.calls[id]; old != nil {
			if err := r.update(*old, f); err != nil {
				return err
			}
		}
	}
	return nil
}

func callOf(p callstats.Pair) observed.Call {
	return observed.Call{Source: p.Source.Folded(), Destination: p.Destination.Folded()}
}

// change returns the calls of a pair at an agent since the last reading.
func (r *round) change(node string, f *callstats.Counts) callstats.Counts {
	total, pair := f.Total, callOf(f.Pair)
	id := idOf(&pair)
	key := maphash.Comparable(r.seed, [3]configentry.Service{{Name: node}, pair.Source, pair.Destination})
	next := reading{total.Since.UnixNano(), r.now.UnixNano(), total.Allowed, total.Denied, total.Made, total.Checks}
	last, known := r.readings[key]
	switch c := r.calls[id]; {
	case known && next.since < last.since: // the final counts of the agent before its restart
		next = last
	case known && last.since != next.since: // the agent has restarted
		last = reading{}
	case known: // two servers can return responses of one agent, the older one last
		next.allowed, next.denied, next.made = max(next.allowed, last.allowed), max(next.denied, last.denied), max(next.made, last.made)
		for i, c := range next.checks {
			if before := last.checks.Of(c.Rules); before.Requests > c.Requests {
				next.checks[i] = before
			}
		}
	case c != nil && !total.Since.After(c.Last.Add(reportLag)) && r.inherited(c):
		last = next                                           // an earlier leader has counted an unknown part
		if c.WouldDeny == 0 && next.checks.Sum().Denied > 0 { // but none of these, which matter more than a double count
			last.checks = callstats.Checks{}
		}
	}
	r.readings[key] = next
	growth := func(from, to uint64) uint64 { return to - min(from, to) }
	var checks callstats.Checks
	for i, c := range next.checks {
		before := last.checks.Of(c.Rules)
		checks[i] = callstats.Check{Rules: c.Rules, Requests: growth(before.Requests, c.Requests), Denied: growth(before.Denied, c.Denied)}
	}
	return callstats.Counts{
		Pair: f.Pair, Last: f.Last, LastDenied: f.LastDenied, Reason: f.Reason, Checks: checks,
		Allowed: growth(last.allowed, next.allowed), Denied: growth(last.denied, next.denied), Made: growth(last.made, next.made),
	}
}

// reportLag is the longest time between a call and the report of its proxy.
const reportLag = 15 * time.Second

// inherited reports whether a row was last written before this Observer began to read the agents.
func (r *round) inherited(c *observed.Call) bool {
	return c.ModifyIndex != 0 && c.ModifyIndex <= r.firstIndex
}

// pairOf returns the pair to which f adds something, or nil. It corrects the time of f, and creates a new pair.
func (r *round) pairOf(f *callstats.Counts, reporter observed.Reporter) (*observed.Call, error) {
	c, counted := callOf(f.Pair), f.Received()+f.Made > 0
	if f.Last = f.Last.UTC(); f.Last.After(r.now) || f.Last.IsZero() { // the clock of a proxy may be wrong
		if f.Last = r.now; !counted {
			return nil, nil
		}
	}
	switch old := r.calls[idOf(&c)]; {
	case f.Last.Before(r.oldest), old != nil && !counted && !f.Last.After(old.Last):
		return nil, nil
	case old != nil && (old.Source != c.Source || old.Destination != c.Destination): // other names with the same key
		return nil, nil
	case old != nil:
		return old, nil
	}
	if accepted, err := r.accepts(&c, f); err != nil || !accepted {
		return nil, err
	}
	if c.First, c.Reporter = f.Last, reporter; reporter.Token == 0 {
		c.Reporter.Source = f.Received() == 0
	}
	r.calls[idOf(&c)] = &c
	return &c, nil
}

// update stores c with the calls in f.
func (r *round) update(c observed.Call, f *callstats.Counts) error {
	to, err := r.rulesOf(c.Destination)
	if err != nil {
		return err
	}
	if f.Last.After(c.Last) {
		c.Last = f.Last
	}
	d := to.Decide(c.Source)
	r.countRequests(&c, f, to, to.RequestRules(d))
	r.count(&c, f, d.InMode(to.Audit))
	id := idOf(&c)
	r.calls[id], r.pending[id] = &c, &c
	return nil
}

// countRequests adds the requests that Envoy has checked against rules, the current ones for the pair. c has the calls before f.
func (r *round) countRequests(c *observed.Call, f *callstats.Counts, to *arrival.Rules, rules uint64) {
	q := &c.Requests
	q.Envoy = f.Allowed+f.Denied == 0 && (q.Envoy || f.Received() > 0)
	if q.Rules != rules || !to.Audit {
		*q = observed.Requests{Rules: rules, Envoy: q.Envoy, Earlier: rules != 0 && to.Audit && c.Count > c.Denied}
	}
	if rules == 0 || !to.Audit {
		return
	}
	if q.Since.IsZero() {
		q.Since = r.now
	}
	if q.Checked == 0 && r.now.Sub(q.Since) > 3*collectInterval { // the destination's proxy could not count until now
		q.Earlier = true
	}
	// If the pair has had these rules all along, another ID means that those of another caller have changed.
	settled := q.Checked > 0 && !q.Earlier
	for _, check := range f.Checks {
		if check.Rules == to.ID() || settled {
			q.Checked, q.Denied = q.Checked+check.Requests, q.Denied+check.Denied
		} else if check.Requests > 0 {
			q.Earlier = true
		}
	}
}

// accepts reports whether a new pair is recorded. Envoy mostly knows only the calls that it makes, so the report of a source
// counts too, but only for a destination that exists.
func (r *round) accepts(c *observed.Call, f *callstats.Counts) (bool, error) {
	if !c.Valid() || r.tx.CheckScope(c.Destination.Scope) != nil {
		return false, nil
	}
	if f.Received() > 0 {
		return true, nil
	}
	name, err := r.tx.ServiceName(c.Destination.Scope, c.Destination.Name)
	return name != nil, err
}

// count adds calls to c. What the destination's proxy has reported goes before d, the decision of the current intentions.
func (r *round) count(c *observed.Call, f *callstats.Counts, d intention.Decision) {
	c.BySource, c.ByDestination = c.BySource+f.Made, c.ByDestination+f.Received()
	var atSource uint64 // denied calls that the destination cannot have counted
	if f.Reason == callstats.DeniedAtSource && f.Made > f.Received() && !d.Allowed && !d.ByRequest() {
		atSource = f.Made - f.Received()
		c.BySource = max(c.BySource, c.ByDestination+atSource)
	}
	added := max(c.BySource, c.ByDestination, 1) - c.Count // a new pair can have just an open connection
	denied := min(added, f.Denied+atSource)
	c.Count, c.Denied = c.Count+added, c.Denied+denied
	switch rest := added - denied; {
	case f.Denied > 0 && f.Allowed == 0:
		c.Decision, c.Denied = observed.Denied, c.Denied+rest
	case atSource > 0:
		c.Decision = observed.Denied
	case d.ByRequest() && !c.ToBuiltInProxy():
		c.Decision, c.WouldDeny = observed.ByRequest, min(c.WouldDeny+f.Checks.Sum().Denied, c.Count-c.Denied)
	case d.WouldDeny:
		if c.Decision != observed.WouldDeny {
			r.log().Warn("calls would be denied without audit mode: to keep them working, add an intention before you enforce",
				"source", c.Source.String(), "source_peer", c.Source.Peer,
				"destination", c.Destination.String(), "reason", d.Describe(c.Source, c.Destination))
		}
		if c.Decision == observed.ByRequest { // the source's report came before that of the built-in proxy
			rest = max(rest, f.Allowed)
		}
		c.Decision, c.WouldDeny = observed.WouldDeny, min(c.WouldDeny+rest, c.Count-c.Denied)
	case d.Allowed || f.Allowed > 0 && f.Denied == 0:
		c.Decision = observed.Allowed
	case f.Allowed > 0:
		c.Decision = observed.Denied
	default:
		c.Decision, c.Denied = observed.Denied, c.Denied+rest
	}
}

func (r *round) rulesOf(to configentry.Service) (rules *arrival.Rules, err error) {
	if r.rules[to] == nil {
		r.rules[to], err = r.RulesOf(r.tx, to)
	}
	return r.rules[to], err
}

// unstored reports whether a pending pair has no row yet, or counts that change its forecast.
func (r *round) unstored() bool {
	forecast := func(q observed.Requests) [3]bool { return [3]bool{q.Checked > 0, q.Denied > 0, q.Earlier} }
	for id, c := range r.pending {
		if old := r.stored[id]; old == nil || forecast(c.Requests) != forecast(old.Requests) {
			return true
		}
	}
	return false
}

func (r *round) list() (*observed.List, error) {
	out := &observed.List{Coverage: observed.Coverage{Gaps: r.allGaps()}, Calls: make([]observed.Call, 0, len(r.calls))}
	// An earlier release has recorded no gaps, so a list that is at a limit may lack pairs.
	if len(r.calls) >= observed.MaxPairs {
		out.Gaps.Add(configentry.Service{}, r.now)
	}
	callers := map[configentry.Service]int{}
	for _, c := range r.calls {
		if callers[c.Destination]++; callers[c.Destination] == observed.MaxSources {
			out.Gaps.Add(c.Destination, r.now)
		}
		to, err := r.rulesOf(c.Destination)
		if err != nil {
			return nil, err
		}
		out.Calls = append(out.Calls, *c)
		out.Calls[len(out.Calls)-1].Forecast = to.Forecast(c)
	}
	out.Full = len(out.Gaps) > 0
	return out, nil
}
