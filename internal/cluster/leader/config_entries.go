package leader

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Entries are the config entries in the configuration files.
type Entries struct {
	list    atomic.Pointer[[]configentry.Entry]
	changed chan struct{} // receives a value after Set
}

// NewEntries returns Entries with normalised config entries.
func NewEntries(list []configentry.Entry) *Entries {
	e := &Entries{changed: make(chan struct{}, 1)}
	e.list.Store(&list)
	return e
}

// Set replaces the entries. Only if they differ, the leader creates the missing ones, so that a reload for another
// reason does not restore entries deleted by an operator.
func (e *Entries) Set(list []configentry.Entry) {
	if old := e.list.Swap(&list); reflect.DeepEqual(*old, list) {
		return
	}
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

// watchEntries creates missing config entries after each change of the configured ones, until ctx is done.
func (l *Leader) watchEntries(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.Entries.changed:
			l.retry(ctx, "failed to create the bootstrap config entries", l.initEntries)
		}
	}
}

// initEntries creates missing config entries. Existing ones are unchanged. Invalid entries are logged and skipped.
func (l *Leader) initEntries(ctx context.Context) error {
	left := *l.Entries.list.Load()
	for {
		var refused []configentry.Entry
		var reasons []error
		for _, e := range left {
			switch err := l.createEntry(ctx, e); {
			case err == nil || errors.Is(err, fsm.ErrChanged):
			case errs.KindOf(err) == errs.Invalid, errors.Is(err, fsm.ErrOldServers): // after an upgrade the next leader creates the entry
				refused, reasons = append(refused, e), append(reasons, err)
			default:
				return err
			}
		}
		if len(refused) < len(left) { // an entry can depend on another, for example on the mesh entry or a subset
			left = refused
			continue
		}
		for i, e := range refused {
			l.Log.Error("failed to create a bootstrap config entry", "kind", string(e.Kind), "name", e.Name, logging.Err, reasons[i])
		}
		return nil
	}
}

// createEntry creates an entry unless it exists, or has a check of access that proxies would skip.
func (l *Leader) createEntry(ctx context.Context, e configentry.Entry) error {
	if refused := configentry.RefuseAddedChecks(configentry.SkippedChecks(&e), nil); refused != nil {
		stored, _, err := l.Store.Read().ConfigEntry(nil, e.Kind, e.Scope, e.Name)
		if err != nil || stored != nil {
			return err
		}
		return refused
	}
	_, err := l.Raft.Propose(ctx, fsm.ConfigEntrySet{Entry: e, Compare: true})
	return err
}
