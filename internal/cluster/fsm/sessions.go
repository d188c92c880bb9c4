package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		72: SessionCreate{},
		73: SessionDestroy{},
		74: SessionsExpire{},

		131: LockDelaysEnd{},
	})
}

// SessionCreate creates a session.
type SessionCreate struct{ Session kv.Session }

// Apply implements Command and returns errs.Invalid if the node or a check does not exist or a check is critical.
// Clients match these error texts.
func (c SessionCreate) Apply(tx *state.Tx) error {
	s := &c.Session
	if err := tx.CheckScope(s.Scope); err != nil {
		return err
	}
	old, err := tx.Session(nil, s.Scope, s.ID)
	if err != nil {
		return err
	}
	if old != nil {
		return errs.Errorf(errs.Conflict, "session %q exists already", s.ID)
	}
	node, err := tx.Node(nil, s.Partition, s.Node)
	if err != nil {
		return err
	}
	if node == nil {
		return errs.New(errs.Invalid, "apply failed: Missing node registration")
	}
	for _, id := range s.NodeChecks {
		if err := checkNotCritical(tx, s.PartitionRoot(), s.Node, id); err != nil {
			return err
		}
	}
	for _, check := range s.ServiceChecks {
		if err := checkNotCritical(tx, s.CheckScope(check), s.Node, check.ID); err != nil {
			return err
		}
	}
	return tx.PutSession(*s)
}

// checkNotCritical rejects a missing or critical check.
func checkNotCritical(tx *state.Tx, at tenancy.Scope, node, id string) error {
	c, err := tx.Check(nil, at, node, id)
	switch {
	case err != nil:
		return err
	case c == nil:
		return errs.Errorf(errs.Invalid, "apply failed: Missing check '%s' registration", id)
	case c.Status == catalog.Critical:
		return errs.Errorf(errs.Invalid, "apply failed: Check '%s' is in critical state", id)
	}
	return nil
}

// SessionDestroy ends a session if present.
type SessionDestroy struct {
	Scope tenancy.Scope
	ID    string
}

// Apply implements Command.
func (c SessionDestroy) Apply(tx *state.Tx) error { return tx.EndSession(c.Scope, c.ID) }

// SessionsExpire ends sessions whose TTL has expired.
type SessionsExpire struct{ Sessions []SessionDestroy }

// Apply implements Command.
func (c SessionsExpire) Apply(tx *state.Tx) error {
	for _, s := range c.Sessions {
		if err := s.Apply(tx); err != nil {
			return err
		}
	}
	return nil
}

// LockDelay identifies the lock delay of a key by the index of its beginning.
type LockDelay struct {
	Scope tenancy.Scope
	Key   string
	Index uint64
}

// LockDelaysEnd ends lock delays after their expiration by the leader's monotonic clock, independent of the time of
// day.
type LockDelaysEnd struct{ Delays []LockDelay }

// Apply implements Command.
func (c LockDelaysEnd) Apply(tx *state.Tx) error {
	for _, d := range c.Delays {
		if err := tx.EndLockDelay(d.Scope, d.Key, d.Index); err != nil {
			return err
		}
	}
	return nil
}
