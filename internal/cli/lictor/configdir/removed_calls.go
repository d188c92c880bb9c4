package configdir

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// quietTime is how long a pair must have had no call before a directory with services.yaml can remove it.
const quietTime = 5 * time.Minute

// removals compares the calls that a plan removes with those that were observed.
type removals struct {
	intentions map[configentry.Service]int // the position among steps, by destination
	steps      []step
	calls      []observed.Call
	now        time.Time
}

// checkRemovedCalls adds a stop for each removed call that was made within quietTime. It removes the servers' stops for a name that
// leaves together with its quiet callers: the servers count the calls of 30 days.
func (s *servers) checkRemovedCalls(ctx context.Context, p *plan, result *configentry.TxnResult) error {
	losesName := func(m configentry.TxnMessage) bool { return arrival.LostService(m.What) != "" }
	if p.services == nil || len(result.Denied) == 0 && !slices.ContainsFunc(result.Warnings, losesName) {
		return nil
	}
	r := &removals{steps: p.steps, intentions: map[configentry.Service]int{}}
	for i, s := range p.steps {
		if e := s.entry(); e.Kind == configentry.KindServiceIntentions {
			r.intentions[e.Destination().Folded()] = i
		}
	}
	var err error
	if r.calls, r.now, err = s.observedCalls(ctx, p.scope.Partition); err != nil {
		return err
	}

	var kept, stops []configentry.TxnMessage
	stopped := map[string]bool{}
	for _, c := range result.Denied {
		if r.isRecent(c.Last) && r.isRemoved(c.Source, c.Destination) {
			stopped[c.Destination.String()] = true
			stops = append(stops, r.stop(c.Source, c.Destination, c.Last))
		}
	}
	for _, m := range result.Warnings {
		to := arrival.LostService(m.What)
		last, isUnwanted := r.lastUnwantedCall(to)
		switch {
		case !isUnwanted:
			kept = append(kept, m)
		case r.isRecent(last.Last) && !stopped[to]:
			stopped[to] = true
			stops = append(stops, r.stop(last.Source, last.Destination, last.Last))
		}
	}
	result.Warnings = append(kept, stops...)
	return nil
}

// observedCalls returns the calls to a partition, and the time of the servers, which this machine's clock may not have. The leader
// asks all agents for each response, as it does for a dry run, so the times do not lag as those that it stores do.
func (s *servers) observedCalls(ctx context.Context, partition string) ([]observed.Call, time.Time, error) {
	var list observed.List
	query := url.Values{"partition": {partition}, "ns": {tenancy.Wildcard}}
	header, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/intentions/observed", Query: query}, &list)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("reading the observed calls: %w", err)
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return list.Calls, now, nil
}

func (r *removals) isRecent(last time.Time) bool { return r.now.Sub(last) < quietTime }

func (r *removals) stop(from, to configentry.Service, last time.Time) configentry.TxnMessage {
	const text = "the call %s => %s is removed, but was made %v ago: deploy %[1]s without it first. " +
		"If that is done and its old tasks have stopped, try again at %[4]s"
	retry := last.Add(quietTime).Truncate(time.Second).Add(time.Second)
	what := fmt.Sprintf(text, from, to, max(0, r.now.Sub(last)).Round(time.Second), retry.UTC().Format(time.RFC3339))
	return configentry.TxnMessage{OpIndex: -1, What: what, Breaks: true} // the line that it is about is gone
}

// sources returns those of the stored and the wanted intentions that match a pair, including wildcards at both ends.
func (r *removals) sources(from, to configentry.Service) (stored, wanted []matchedSource) {
	for destination, ok := to.Folded(), true; ok; destination, ok = destination.Wider() {
		if i, found := r.intentions[destination]; found {
			stored = append(stored, matching(r.steps[i].stored, from)...)
			wanted = append(wanted, matching(r.steps[i].wanted, from)...)
		}
	}
	return stored, wanted
}

// matchedSource is an intention that applies to a pair.
type matchedSource struct {
	from, to configentry.Service
	action   configentry.Action // "" with Permissions
}

func matching(e *entry, from configentry.Service) (all []matchedSource) {
	if e == nil {
		return nil
	}
	for _, source := range e.ServiceIntentions.Sources {
		if source.Service().Covers(from) {
			all = append(all, matchedSource{from: source.Service().Folded(), to: e.Destination().Folded(), action: source.Action})
		}
	}
	return all
}

// isRemoved reports whether the plan denies a pair by taking an intention away. Whoever writes a restriction means to cut live calls: that
// is any new one, and one that names the caller.
func (r *removals) isRemoved(from, to configentry.Service) bool {
	stored, wanted := r.sources(from, to)
	isWrittenDenial := func(s matchedSource) bool {
		return s.action != configentry.Allow && (s.from == from || !slices.Contains(stored, s))
	}
	isTakenAway := func(s matchedSource) bool { return s.action != configentry.Deny && !slices.Contains(wanted, s) }
	return slices.ContainsFunc(stored, isTakenAway) && !slices.ContainsFunc(wanted, isWrittenDenial)
}

// lastUnwantedCall returns the latest call to a service, if the directory's intentions for it allow none of its observed callers.
func (r *removals) lastUnwantedCall(service string) (last *observed.Call, found bool) {
	if service == "" {
		return nil, false
	}
	for i, c := range r.calls {
		if c.Destination.String() != service || c.Decision == observed.Denied {
			continue
		}
		_, wanted := r.sources(c.Source, c.Destination)
		if slices.ContainsFunc(wanted, func(s matchedSource) bool { return s.to == c.Destination && s.action != configentry.Deny }) {
			return nil, false
		}
		if last == nil || c.Last.After(last.Last) {
			last = &r.calls[i]
		}
	}
	return last, last != nil
}
