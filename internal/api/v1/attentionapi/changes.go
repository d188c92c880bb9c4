package attentionapi

import (
	"cmp"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
)

// AddChanges adds to findings the changes of their services that the caller may read. It works on any server.
func (a *API) AddChanges(caller acl.Caller, found []finding.Finding) {
	now := a.Time()
	reader := &servicehistory.Reader{Caller: caller, ReadsEntry: a.CanRead}
	for n := range found {
		f := &found[n]
		start := startOf(f)
		if start.IsZero() {
			start = cmp.Or(a.History.startOfCalls(f), now)
		}
		start = a.History.startOfContinued(f, start, now)
		a.Changes.Attach(now, reader, f, start)
	}
}

// startOf returns when the present cause of a finding was first found, zero if it has no times.
func startOf(f *finding.Finding) time.Time { return cmp.Or(f.CauseSince, f.Since) }

// startOfContinued returns the start of the problem that a new finding continues, or else its own start. The next round merges the two.
// Until then the repair would be the change nearest to the finding's start.
func (h *History) startOfContinued(f *finding.Finding, start, now time.Time) time.Time {
	if f.Cause != string(callstats.Errors) || !f.Resolved.IsZero() {
		return start
	}
	calls, outage := kind{name: Calls}, outageOf(Calls, f)
	next := *f
	next.Since = start

	h.mu.Lock()
	defer h.mu.Unlock()
	records := h.records[calls.list(f.Partition)]
	for n := range records {
		r := &records[n]
		if r.Outage != outage || r.Pending || !r.Item.Resolved.IsZero() {
			continue
		}
		ended := r.Item
		ended.Resolved = now
		if continuesWithoutCause(&next, &ended) && isPartOf(&ended, &next) && startOf(&ended).Before(start) {
			start = startOf(&ended)
		}
	}
	return start
}

// startOfCalls returns the start of a current finding about calls, zero if the leader has not recorded it yet.
func (h *History) startOfCalls(f *finding.Finding) time.Time {
	calls, key := kind{name: Calls}, identity(f)
	h.mu.Lock()
	defer h.mu.Unlock()
	records := h.records[calls.list(f.Partition)]
	for n := range records {
		if r := &records[n]; r.Key == key && r.Item.Resolved.IsZero() {
			return startOf(&r.Item)
		}
	}
	return time.Time{}
}
