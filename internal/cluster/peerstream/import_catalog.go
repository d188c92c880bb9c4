package peerstream

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// limits bound what is imported over a peering.
type limits struct{ services, instances, serviceInstances int }

var defaultLimits = limits{services: 20_000, instances: 100_000, serviceInstances: 20_000}

const (
	maxCommandBytes   = 256 << 10 // of the instances in a command as JSON, unless it has only one
	maxCommandRemoved = 512       // instances that a command removes
	maxRejected       = 100       // services of a peering whose errors are shown

	incomplete = "incomplete" // the revision between the commands of an update
)

// importedCatalog turns the services that a stream receives into commands, within the limits.
type importedCatalog struct {
	link    *link
	peering *peering.Peering
	limits  limits
	wake    chan struct{} // receives a value after an addition to missing

	mu        sync.Mutex
	counts    map[string]int  // of instances, by importKey
	instances int             // the sum of counts
	missing   map[string]bool // services that the peer has to send whole
}

func newImportedCatalog(l *link, p *peering.Peering) (*importedCatalog, error) {
	tx := l.Store.Read()
	c := &importedCatalog{
		link: l, peering: p, limits: cmp.Or(l.limits, defaultLimits),
		wake: make(chan struct{}, 1), counts: map[string]int{}, missing: map[string]bool{},
	}
	l.clearRejected() // these services have no revision, so the peer sends them again
	all, err := tx.Imports(nil, p.ImportedScope())
	for _, i := range all {
		err = cmp.Or(err, c.recount(i.Scope, i.Name))
	}
	return c, err
}

// add replicates what the peer sent about a service. It waits while too much is in progress, and returns the error of an
// earlier service.
func (c *importedCatalog) add(ctx context.Context, in *importer, s *Service) error {
	if err := s.normalizeName(); err != nil {
		c.link.log.Warn("ignoring an invalid service received from a peer", logging.Err, err)
		return nil
	}
	keys := make([]string, 0, len(s.Instances)+1)
	for i := range s.Instances {
		keys = append(keys, s.Namespace+"\x00"+tenancy.Fold(s.Instances[i].Node)+"\x00"+s.Instances[i].ID)
	}
	return in.start(append(keys, importKey(s.Namespace, s.Name)), func() error {
		scope := tenancy.Scope{Partition: c.peering.Partition, Namespace: s.Namespace}.Imported(c.peering.Name)
		err := c.store(ctx, scope, s)
		if errs.KindOf(err) == errs.Invalid {
			err = c.reject(ctx, scope, s, err)
		}
		return cmp.Or(err, c.recount(scope, s.Name))
	})
}

// store replicates a service. It returns errs.Invalid for one that cannot be imported.
func (c *importedCatalog) store(ctx context.Context, scope tenancy.Scope, s *Service) error {
	if s.TooLarge {
		return errs.Errorf(errs.Invalid, "its instances and checks exceed %d MiB", maxService>>20)
	}
	if err := s.normalize(); err != nil {
		return err
	}
	commands, err := c.commands(c.link.Store.Read(), scope, s)
	if err != nil || len(commands) == 0 {
		return err
	}
	for _, cmd := range commands {
		if _, err := c.link.Raft.Propose(ctx, cmd); err != nil {
			return err
		}
	}
	c.link.setRejected(importKey(s.Namespace, s.Name), "")
	return nil
}

// commands returns the commands that store s. There are none for a difference to another content than the stored one.
func (c *importedCatalog) commands(tx *state.Tx, scope tenancy.Scope, s *Service) ([]fsm.ImportSet, error) {
	key := importKey(s.Namespace, s.Name)
	cmd := fsm.ImportSet{Peering: c.peering.ID, Import: peering.Import{Name: s.Name, Scope: tenancy.Scope{Namespace: s.Namespace}}}
	if len(s.Instances) == 0 && s.Difference == nil && s.Revision == "" {
		return []fsm.ImportSet{cmd}, nil
	}
	cmd.Import.Protocol, cmd.Import.Revision = s.Protocol, s.Revision
	cmd.Import.Routed, cmd.Import.Unreachable = s.Routed, s.Unreachable
	stored, err := tx.Import(nil, scope, s.Name)
	if err != nil {
		return nil, err
	}
	stored = cmp.Or(stored, &peering.Import{})
	if s.Difference == nil {
		if err := c.reserve(key, len(s.Instances)); err != nil {
			return nil, err
		}
		changed, removed, err := compareStored(tx, scope, s)
		return splitCommand(cmd, stored.Revision, changed, removed), err
	}
	count, err := countAfter(tx, scope, s)
	if err != nil {
		return nil, err
	}
	if stored.Revision != s.Difference.Base || count != s.Count {
		c.addMissing(key)
		return nil, nil
	}
	if err := c.reserve(key, count); err != nil {
		return nil, err
	}
	list, err := s.split()
	return splitCommand(cmd, stored.Revision, list.rows, s.Difference.Removed), err
}

// compareStored returns the difference between the stored service and the whole service s.
func compareStored(tx *state.Tx, scope tenancy.Scope, s *Service) ([]*instanceRows, []peering.InstanceKey, error) {
	stored := &Service{}
	if err := stored.read(tx, configentry.Service{Name: s.Name, Scope: scope}); err != nil {
		return nil, nil, err
	}
	old, err := stored.split()
	if err != nil {
		return nil, nil, err
	}
	list, err := s.split()
	changed, removed := list.since(old.hashes())
	return changed, removed, err
}

// countAfter returns the number of instances that a service has after the difference s.
func countAfter(tx *state.Tx, scope tenancy.Scope, s *Service) (int, error) {
	old, err := tx.ServiceInstances(nil, scope, s.Name)
	keys := make(map[peering.InstanceKey]bool, len(old))
	for _, i := range old {
		keys[keyOf(i)] = true
	}
	for _, key := range s.Difference.Removed {
		delete(keys, key)
	}
	for i := range s.Instances {
		keys[keyOf(&s.Instances[i])] = true
	}
	return len(keys), err
}

// splitCommand returns copies of cmd with a part of a difference each. Removals come last, so that the service has instances
// in between, and only the last command has the new revision.
func splitCommand(cmd fsm.ImportSet, base string, changed []*instanceRows, removed []peering.InstanceKey) (all []fsm.ImportSet) {
	for {
		n, size := 0, 0
		for ; n < len(changed); n++ {
			size += changed[n].size
			if n == 0 || changed[n].node != changed[n-1].node {
				size += changed[n].node.size
			}
			if n > 0 && size > maxCommandBytes {
				break
			}
		}
		part := cmd
		part.Nodes, part.Instances, part.Checks = join(changed[:n])
		part.Difference = &peering.Difference{Base: base}
		if changed = changed[n:]; len(changed) == 0 {
			n = min(len(removed), maxCommandRemoved)
			part.Difference.Removed, removed = removed[:n], removed[n:]
		}
		if len(changed)+len(removed) == 0 {
			return append(all, part)
		}
		part.Import.Revision, base = incomplete, incomplete
		all = append(all, part)
	}
}

// reject makes the stored instances of a service critical, since they are out of date, and records the reason.
func (c *importedCatalog) reject(ctx context.Context, scope tenancy.Scope, s *Service, reason error) error {
	if c.link.setRejected(importKey(s.Namespace, s.Name), reason.Error()) {
		c.link.log.Error("failed to import a service from a peer: marking its previously imported instances as critical",
			logging.Service, s.Name, logging.Namespace, s.Namespace, logging.Err, reason)
	}
	stored, err := c.link.Store.Read().Import(nil, scope, s.Name)
	if err != nil || stored == nil || stored.Revision == "" {
		return err
	}
	output := "the service cannot be imported: " + reason.Error()
	_, err = c.link.Raft.Propose(ctx, fsm.ImportFail{Peering: c.peering.ID, Namespace: s.Namespace, Name: s.Name, Output: output})
	return err
}

// reserve counts the instances that a service is going to have. It returns errs.Invalid for growth beyond a limit.
func (c *importedCatalog) reserve(key string, count int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.counts[key]
	switch {
	case !known && len(c.counts) >= c.limits.services:
		return errs.Errorf(errs.Invalid, "the limit of %d imported services per peering is reached", c.limits.services)
	case count > old && count > c.limits.serviceInstances:
		return errs.Errorf(errs.Invalid, "it has %d instances, and the limit for an imported service is %d", count, c.limits.serviceInstances)
	case count > old && c.instances-old+count > c.limits.instances:
		return errs.Errorf(errs.Invalid, "the limit of %d imported instances per peering would be exceeded", c.limits.instances)
	}
	c.counts[key], c.instances = count, c.instances-old+count
	return nil
}

// recount replaces the count of a service with the stored one.
func (c *importedCatalog) recount(scope tenancy.Scope, name string) error {
	tx, key := c.link.Store.Read(), importKey(scope.Namespace, name)
	stored, err := tx.Import(nil, scope, name)
	if err != nil {
		return err
	}
	instances, err := tx.ServiceInstances(nil, scope, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.instances += len(instances) - c.counts[key]
	if c.counts[key] = len(instances); stored == nil {
		delete(c.counts, key)
	}
	return err
}

func (c *importedCatalog) addMissing(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.missing) < defaultLimits.services {
		c.missing[key] = true
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// takeMissing returns the keys for Message.Resend.
func (c *importedCatalog) takeMissing() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Sorted(maps.Keys(c.missing))
	clear(c.missing)
	return keys
}

// setRejected records why a service is not imported, "" if it is. It reports whether the service was added.
func (l *link) setRejected(key, reason string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.rejected[key]
	switch {
	case reason == "":
		delete(l.rejected, key)
	case known || len(l.rejected) < maxRejected:
		l.rejected[key] = reason
		return !known
	}
	return false
}

func (l *link) clearRejected() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejected = map[string]string{}
}
