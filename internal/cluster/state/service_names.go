package state

import (
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func serviceNameAt(n *catalog.ServiceName) (tenancy.Scope, string) { return n.Scope, fold(n.Name) }

var serviceNames = stored(63, &resource[catalog.ServiceName]{
	at:       serviceNameAt,
	rows:     store.NewTable("service-names", serviceNameAt),
	indexes:  func(n *catalog.ServiceName) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
	restored: func(tx *Tx, n *catalog.ServiceName) error { return tx.countName(n.Scope, 1) },
})

// TableServiceNames is the table of service names.
var TableServiceNames = serviceNames.table

// ServiceNames returns the service names of s, sorted in lower case. s may be the wildcard namespace. The table changes
// when a name or tag is added or removed, not with each instance or check.
func (tx *Tx) ServiceNames(ws memdb.WatchSet, s tenancy.Scope) ([]catalog.ServiceName, error) {
	rows, err := serviceNames.rows.List(tx.db, ws, s)
	if err != nil {
		return nil, err
	}
	if s.Namespace == tenancy.Wildcard {
		sortBy(rows, func(n *catalog.ServiceName) (string, tenancy.Scope) { return fold(n.Name), n.Scope })
	}
	names := make([]catalog.ServiceName, len(rows))
	for i, n := range rows {
		names[i] = *n
	}
	return names, nil
}

// ServiceName returns the service name row of a service in s, nil for a service without instances.
func (tx *Tx) ServiceName(s tenancy.Scope, name string) (*catalog.ServiceName, error) {
	return serviceNames.rows.Get(tx.db, nil, s, fold(name))
}

// addToNames adds an instance to the count and tags of its service name.
func (tx *Tx) addToNames(i *catalog.Instance) error {
	name := i.Service.Service
	old, err := serviceNames.rows.Get(tx.db, nil, i.Scope, fold(name))
	if err != nil {
		return err
	}
	if old == nil {
		if err := tx.countName(i.Scope, 1); err != nil {
			return err
		}
		old = &catalog.ServiceName{Name: name, Scope: i.Scope}
	} else if old.Kind == i.Kind && !slices.ContainsFunc(i.Tags, func(t string) bool { return !hasTag(old.Tags, t) }) {
		return nil
	}
	next := *old
	next.Kind = i.Kind
	next.Tags = mergeTags(old.Tags, i.Tags)
	return serviceNames.put(tx, next)
}

// mergeTags returns a copy of sorted with the tags that it lacks. It does not sort the whole list again, which has a tag
// for each instance where tasks tag themselves.
func mergeTags(sorted, tags []string) []string {
	if len(tags) == 0 {
		return sorted
	}
	merged := make([]string, 0, len(sorted)+len(tags))
	for _, tag := range slices.Compact(slices.Sorted(slices.Values(tags))) {
		n, found := slices.BinarySearch(sorted, tag)
		merged, sorted = append(merged, sorted[:n]...), sorted[n:]
		if !found {
			merged = append(merged, tag)
		}
	}
	return append(merged, sorted...)
}

// hasTag reports whether sorted tags contain tag.
func hasTag(tags []string, tag string) bool {
	_, found := slices.BinarySearch(tags, tag)
	return found
}

// removeFromNames removes an instance from the service names of old that now does not have. now is nil for a deleted
// instance.
func (tx *Tx) removeFromNames(old, now *catalog.Instance) error {
	s, service, connect := old.Scope, fold(old.Service.Service), fold(old.ConnectName())
	switch {
	case now == nil || fold(now.Service.Service) != service:
		if err := tx.removeFromName(s, service, old.Tags); err != nil {
			return err
		}
	default:
		if err := tx.dropTags(s, service, without(old.Tags, now.Tags)); err != nil {
			return err
		}
	}
	if connect == "" || (now != nil && fold(now.ConnectName()) == connect) {
		return nil
	}
	left, err := instances.rows.Has(tx.db, instancesByConnect, s, connect)
	if err != nil {
		return err
	}
	if left {
		return tx.mark(s, markConnect, connect)
	}
	if err := tx.unmark(s, markConnect, connect); err != nil {
		return err
	}
	return tx.releaseVirtualIP(s, connect)
}

// removeFromName removes an instance with tags from the count and tags of a service name.
func (tx *Tx) removeFromName(s tenancy.Scope, service string, tags []string) error {
	left, err := instances.rows.Has(tx.db, instancesByService, s, service)
	if err != nil {
		return err
	}
	if left {
		if err := tx.dropTags(s, service, without(tags, nil)); err != nil {
			return err
		}
		return tx.mark(s, markService, service)
	}
	if err := serviceNames.remove(tx, s, service); err != nil {
		return err
	}
	if err := tx.countName(s, -1); err != nil {
		return err
	}
	if err := tx.unmark(s, markService, service); err != nil {
		return err
	}
	return tx.releaseVirtualIP(s, service)
}

// without returns the tags that are not in others.
func without(tags, others []string) map[string]bool {
	left := make(map[string]bool, len(tags))
	for _, t := range tags {
		left[t] = true
	}
	for _, t := range others {
		delete(left, t)
	}
	return left
}

// serviceKey identifies a service; name is in lower case.
type serviceKey struct {
	scope tenancy.Scope
	name  string
}

// DeleteTogether runs deletions of instances, and then updates the tags of each service once instead of once for each
// instance. The result is the same. deletions must not put instances or read the tags of service names.
func (tx *Tx) DeleteTogether(deletions func() error) error {
	if tx.droppedTags != nil {
		return deletions()
	}
	dropped := map[serviceKey]map[string]bool{}
	tx.droppedTags = dropped
	defer func() { tx.droppedTags = nil }() // also after a panic, since tx may run further steps
	if err := deletions(); err != nil {
		return err
	}
	for service, tags := range dropped { // in any order: each changes only its own row
		if err := tx.dropUnusedTags(service.scope, service.name, tags); err != nil {
			return err
		}
	}
	return nil
}

// dropTags is dropUnusedTags, which DeleteTogether defers.
func (tx *Tx) dropTags(s tenancy.Scope, service string, removed map[string]bool) error {
	switch key := (serviceKey{s, service}); {
	case len(removed) == 0:
	case tx.droppedTags == nil:
		return tx.dropUnusedTags(s, service, removed)
	case tx.droppedTags[key] == nil:
		tx.droppedTags[key] = removed
	default:
		maps.Copy(tx.droppedTags[key], removed)
	}
	return nil
}

// dropUnusedTags removes from a service name the tags in removed that no instance has any more. It changes removed.
func (tx *Tx) dropUnusedTags(s tenancy.Scope, service string, removed map[string]bool) error {
	left, err := instances.rows.ByFrom(tx.db, nil, instancesByService, s, service, "")
	if err != nil {
		return err
	}
	for _, i := range left {
		for _, t := range i.Tags {
			delete(removed, t)
		}
		if len(removed) == 0 {
			return nil
		}
	}
	old, err := serviceNames.rows.Get(tx.db, nil, s, service)
	if err != nil || old == nil {
		return err
	}
	next := *old
	next.Tags = slices.DeleteFunc(slices.Clone(old.Tags), func(t string) bool { return removed[t] })
	return serviceNames.put(tx, next)
}
