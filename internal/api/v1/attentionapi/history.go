package attentionapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

const (
	retention  = 24 * time.Hour // of resolved problems
	maxRecords = 500            // of a kind in a partition; the oldest resolved ones go first
	// reopenTime is the time within which a problem that returns is the same one.
	reopenTime = time.Minute
	// byTask starts the name of a list whose records only count the delay for each task. See request.observe.
	byTask = "tasks/"
)

// History has the times of current problems, the resolved ones of the last day, and the reports of controllers. The leader writes it,
// and the other servers copy it (decision 106). The zero value is empty.
type History struct {
	mu          sync.Mutex          // guards the fields below
	records     map[string][]record // by kind.list
	controllers []controllerReport
	clusters    []ecsCluster
	instances   map[instanceKey]milestones // not copied
	outages     lasting.Outages
}

// historyCopy is what the other servers get.
type historyCopy struct {
	Records     map[string][]record
	Controllers []controllerReport

	LoadBalancers []loadbalancer.Report `json:",omitempty"`
	ECSClusters   []ecsCluster          `json:",omitempty"`
	Outages       lasting.Outages       `json:",omitempty"`

	Changes *servicehistory.History `json:",omitempty"`
}

// record is a current or resolved problem. Servers of different releases copy it from each other.
type record struct {
	Item    finding.Finding // without a code if an earlier release has found it
	Key     string          // see identity
	Outage  string          `json:"Subject"` // see outageOf
	Needs   []finding.Need  // its object may be gone when a caller reads it
	Pending bool            // the problem has not lasted for Item.Delay yet
	Found   time.Time       // the last time

	Confirmed time.Time `json:",omitzero"` // the last time that Item was found with its cause

	Explained  time.Time      `json:",omitzero"`  // the last time that Item was the effect of another finding
	CauseNeeds []finding.Need `json:",omitempty"` // of that finding

	local bool // this server has found it, and not only copied it
}

// identity is the same for all findings of one problem, also when its cause is found or ends.
func identity(f *finding.Finding) string {
	return fmt.Sprintf("%q", []string{string(f.ID().Code), subjectKey(f), f.Key})
}

func subjectKey(f *finding.Finding) string {
	name := f.Name
	if f.About == finding.AboutLogin { // each attempt has another ID
		name = ""
	}
	return fmt.Sprintf("%q", []string{f.Partition, f.Namespace, f.About, name, f.Peer, f.Source.String()})
}

// openRecords has the indexes of the records that a finding may continue.
type openRecords struct {
	byKey  map[string]int
	legacy map[string][]int // those without a code, by subjectKey and cause
}

func findOpen(records []record, now time.Time) openRecords {
	open := openRecords{map[string]int{}, map[string][]int{}}
	for n, r := range slices.Backward(records) { // the latest of a key is first
		switch current := r.Item.Resolved.IsZero(); {
		case current && r.Item.Code == "":
			key := subjectKey(&r.Item) + r.Item.Cause
			open.legacy[key] = append(open.legacy[key], n)
		case current || now.Sub(r.Item.Resolved) < reopenTime:
			open.byKey[r.Key] = n
		}
	}
	return open
}

// take returns the index of a finding's record. After an upgrade that is one of the earlier release, so that it is not shown as resolved.
func (o openRecords) take(key string, f *finding.Finding) (n int, known bool) {
	if n, known = o.byKey[key]; known || len(o.legacy) == 0 {
		return n, known
	}
	legacy := subjectKey(f) + f.Cause
	candidates := o.legacy[legacy]
	if len(candidates) == 0 {
		return 0, false
	}
	o.byKey[key] = candidates[len(candidates)-1]
	o.legacy[legacy] = candidates[:len(candidates)-1]
	return o.byKey[key], true
}

// observe records the findings of a kind, and returns those that have lasted for their delay, with Since. If they are complete, all
// other problems of the list are resolved.
func (h *History) observe(list, kind string, found []finding.Finding, now time.Time, complete bool) []finding.Finding {
	h.mu.Lock()
	defer h.mu.Unlock()
	records := h.records[list]
	open := findOpen(records, now)
	due := []finding.Finding{}
	for _, f := range found {
		if former := repaired(records, &f, now); former != nil {
			former.Found = now
			due = append(due, former.afterRepair())
			continue
		}
		r := record{Key: identity(&f), Outage: outageOf(kind, &f), Needs: f.Required(), Found: now, local: true}
		if f.Code != finding.ProxyHasNoInstance {
			r.Confirmed = now
		}
		n, known := open.take(r.Key, &f)
		if known && (f.Delay == 0 || records[n].Item.Resolved.IsZero()) {
			f.Since = records[n].Item.Since
			f.CauseSince = records[n].Item.CauseSince
			r.Explained, r.CauseNeeds = records[n].Explained, records[n].CauseNeeds
		} else {
			f.Since = cmp.Or(f.Since, now).UTC()
			n = len(records)
			records = append(records, record{Pending: true})
			open.byKey[r.Key] = n
		}
		r.Item = f
		if !complete && len(f.Follows) == 0 { // the reader may not see the cause
			r.Item.Follows = records[n].Item.Follows
		}
		// A problem beyond maxRecords is new each time, and must not stay pending for ever.
		r.Pending = records[n].Pending && f.Delay > 0 && now.Sub(f.Since) < f.Delay && len(due) < maxRecords
		records[n] = r
		if !r.Pending {
			due = append(due, f)
		}
	}
	if h.records == nil {
		h.records = map[string][]record{}
	}
	if h.records[list] = prune(records, now, complete); len(h.records[list]) == 0 {
		delete(h.records, list)
	}
	return due
}

// prune returns the records to keep: the current ones, then the resolved ones from the newest.
func prune(records []record, now time.Time, resolve bool) []record {
	var current, resolved []record
	for n := range records {
		if r := &records[n]; resolve && r.Item.Resolved.IsZero() && r.Found.Before(now) {
			r.resolve(now)
		}
	}
	for _, r := range mergeOutages(records, now) {
		switch {
		case r.Item.Resolved.IsZero():
			current = append(current, r)
		case !r.Pending && now.Sub(r.Item.Resolved) < retention:
			resolved = append(resolved, r)
		}
	}
	slices.SortStableFunc(resolved, func(a, b record) int { return b.Item.Resolved.Compare(a.Item.Resolved) })
	all := append(current, resolved...)
	return slices.Clone(all[:min(len(all), maxRecords)])
}

// resolve ends a problem that is no longer found. Only the memory of the leader has failed logins, so a new one cannot find them again.
func (r *record) resolve(now time.Time) {
	r.Item.Resolved = now.UTC()
	if r.Item.About == finding.AboutLogin && !r.local {
		r.Item.What += ". It is not known whether this has ended, because the leader has changed since that login"
	}
}

// resolved returns the resolved problems of a list, the newest first.
func (h *History) resolved(list string) []record {
	return slices.DeleteFunc(h.recordsOf(list), func(r record) bool { return r.Item.Resolved.IsZero() })
}

func (h *History) recordsOf(list string) []record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.records[list])
}

// keepPartitions forgets the partitions that were deleted.
func (h *History) keepPartitions(names []string) {
	lists := map[string]bool{}
	for _, name := range names {
		for _, k := range kinds {
			lists[k.list(name)] = true
			lists[byTask+k.list(name)] = true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.records, func(list string, _ []record) bool { return !lists[list] })
	maps.DeleteFunc(h.instances, func(key instanceKey, _ milestones) bool { return !slices.Contains(names, key.scope.Partition) })
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool { return !slices.Contains(names, r.Partition) })
	h.clusters = slices.DeleteFunc(h.clusters, func(c ecsCluster) bool { return !slices.Contains(names, c.Partition) })
}

func (h *History) export() historyCopy {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := historyCopy{Records: map[string][]record{}, Controllers: slices.Clone(h.controllers), ECSClusters: slices.Clone(h.clusters)}
	out.Outages = h.outages
	for list, records := range h.records {
		out.Records[list] = slices.Clone(records)
	}
	return out
}

func (h *History) replace(with historyCopy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records, h.controllers, h.instances = with.Records, with.Controllers, nil
	h.clusters = with.ECSClusters
	h.outages = with.Outages
}
