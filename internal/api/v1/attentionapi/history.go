package attentionapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	retention  = 24 * time.Hour // of resolved problems
	maxRecords = 500            // of a kind in a partition; the oldest resolved ones go first
	// reopenTime is the time within which a problem that returns is the same one.
	reopenTime = time.Minute
)

// History has the times of current problems, the resolved ones of the last day, and the reports of controllers. The leader writes it,
// and the other servers copy it (decision 106). The zero value is empty.
type History struct {
	mu          sync.Mutex          // guards the fields below
	records     map[string][]record // by kind.list
	controllers []controllerReport
	instances   map[instanceKey]milestones // not copied
}

// historyCopy is what the other servers get.
type historyCopy struct {
	Records     map[string][]record
	Controllers []controllerReport
}

// record is a current or resolved problem.
type record struct {
	Item    Item
	Key     string
	Subject string // see subjectOf
	Needs   []need
	Pending bool      // the problem has not lasted for Item.delay yet
	Found   time.Time // the last time

	confirmed time.Time // the last time that Item was found with its cause; not copied
}

// list returns the name of the kind's records in a partition.
func (k *kind) list(partition string) string {
	if k.cluster {
		return k.name
	}
	return k.name + "/" + partition
}

func (i *Item) identity() string {
	name := i.Name
	if i.About == "login" { // each attempt has another ID
		name = ""
	}
	return fmt.Sprintf("%q", []string{i.Partition, i.Namespace, i.About, name, i.Cause, i.Source.String(), cmp.Or(i.key, i.Headline, i.What)})
}

// observe records items, and returns those that have lasted for their delay, with Since. If they are complete, all other
// problems of the list are resolved.
func (h *History) observe(list string, items []Item, now time.Time, complete bool) []Item {
	h.mu.Lock()
	defer h.mu.Unlock()
	records, open := h.records[list], map[string]int{}
	for n, r := range slices.Backward(records) { // the latest of a key is first
		if r.Item.Resolved.IsZero() || now.Sub(r.Item.Resolved) < reopenTime {
			open[r.Key] = n
		}
	}
	due := []Item{}
	for _, item := range items {
		if former := repaired(records, &item, now); former != nil {
			former.Found, item = now, former.Item
			item.Remedy = "this cause has just been removed: wait a minute for the next reports of the caller's proxies"
			due = append(due, item)
			continue
		}
		r := record{Key: item.identity(), Subject: item.subject, Needs: item.needs, Found: now}
		if !item.unconfirmed {
			r.confirmed = now
		}
		n, known := open[r.Key]
		if known = known && (item.delay == 0 || records[n].Item.Resolved.IsZero()); known {
			item.Since = records[n].Item.Since
		} else {
			item.Since = cmp.Or(item.Since, now).UTC()
			n, records = len(records), append(records, record{Pending: true})
			open[r.Key] = n
		}
		// A problem beyond maxRecords is new each time, and must not stay pending for ever.
		r.Item, r.Pending = item, records[n].Pending && item.delay > 0 && now.Sub(item.Since) < item.delay && len(due) < maxRecords
		if records[n] = r; !r.Pending {
			due = append(due, item)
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
			r.Item.Resolved = now.UTC()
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

// resolved returns the resolved problems of a list, the newest first.
func (h *History) resolved(list string) []record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.records[list]), func(r record) bool { return r.Item.Resolved.IsZero() })
}

// keepPartitions forgets the partitions that were deleted.
func (h *History) keepPartitions(names []string) {
	lists := map[string]bool{}
	for _, name := range names {
		for _, k := range kinds {
			lists[k.list(name)] = true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.records, func(list string, _ []record) bool { return !lists[list] })
	maps.DeleteFunc(h.instances, func(key instanceKey, _ milestones) bool { return !slices.Contains(names, key.scope.Partition) })
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool { return !slices.Contains(names, r.Partition) })
}

func (h *History) export() historyCopy {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := historyCopy{Records: map[string][]record{}, Controllers: slices.Clone(h.controllers)}
	for list, records := range h.records {
		out.Records[list] = slices.Clone(records)
	}
	return out
}

func (h *History) replace(with historyCopy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records, h.controllers, h.instances = with.Records, with.Controllers, nil
}
