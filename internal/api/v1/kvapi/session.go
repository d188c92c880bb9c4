package kvapi

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Sessions are the operations on sessions. Permissions apply to the session's node.
type Sessions struct {
	*operation.Backend
	Renewals *kv.Renewals  // of the leader
	MinTTL   time.Duration // 0 is kv.MinTTL
}

// SessionRead selects a session, the sessions of a node, or all sessions of a namespace, or with "*" of a partition.
type SessionRead struct {
	tenancy.Scope
	ID, Node string // at most one is set
	operation.Read
}

// Create creates a session and returns the stored session. The permission is session:write on the node. An invalid
// session returns errs.Invalid.
func (e *Sessions) Create(ctx context.Context, caller acl.Caller, s kv.Session) (*kv.Session, error) {
	if err := caller.Require(s.Scope, acl.SessionWrite, s.Node); err != nil {
		return nil, err
	}
	if s.Behavior == "" {
		s.Behavior = kv.Release
	}
	if err := s.Validate(cmp.Or(e.MinTTL, kv.MinTTL)); err != nil {
		return nil, err
	}
	node, err := e.Store.Read().Node(nil, s.Partition, s.Node)
	if err != nil {
		return nil, err
	}
	if node != nil {
		s.Node = node.Node
	}
	s.ID = uuid.New()
	e.noteRenewal(&s)
	if _, err := e.Raft.Propose(ctx, fsm.SessionCreate{Session: s}); err != nil {
		return nil, err
	}
	return &s, nil
}

// Destroy ends a session. A missing session is no error. It needs session:write.
func (e *Sessions) Destroy(ctx context.Context, caller acl.Caller, at tenancy.Scope, id string) error {
	s, err := session(ctx, e.Backend, at, id)
	if err != nil {
		return err
	}
	if s == nil {
		caller.SkipCheck() // there is no node for a permission check, and no session to reveal
		return nil
	}
	if err := requireSession(caller, s); err != nil {
		return err
	}
	_, err = e.Raft.Propose(ctx, fsm.SessionDestroy{Scope: at, ID: s.ID})
	return err
}

// session returns the session with an ID, nil if there is none. A new leader first applies its whole log.
func session(ctx context.Context, b *operation.Backend, at tenancy.Scope, id string) (*kv.Session, error) {
	if b.WaitConsistent != nil {
		if err := b.WaitConsistent(ctx, operation.Read{}); err != nil {
			return nil, err
		}
	}
	return b.Store.Read().Session(nil, at, strings.ToLower(id))
}

// requireSession requires session:write on a session that was found by ID. Without read permission the error does not
// name the session's node.
func requireSession(caller acl.Caller, s *kv.Session) error {
	denied := caller.Require(s.Scope, acl.SessionWrite, s.Node)
	if denied == nil || caller.Allowed(s.Scope, acl.SessionRead, s.Node) {
		return denied
	}
	return caller.Denial(s.Scope, acl.SessionWrite, "")
}

// Renew renews a session and returns it. It has to run on the leader, because the leader counts the TTL. The permission
// is session:write. An unknown session is errs.NotFound.
func (e *Sessions) Renew(ctx context.Context, caller acl.Caller, at tenancy.Scope, id string) (*kv.Session, error) {
	s, err := session(ctx, e.Backend, at, id)
	if err != nil {
		return nil, err
	}
	if s == nil {
		caller.SkipCheck() // there is no node to ask about
		return nil, errs.Errorf(errs.NotFound, "Session id '%s' not found", id)
	}
	if err := requireSession(caller, s); err != nil {
		return nil, err
	}
	e.noteRenewal(s)
	return s, nil
}

// noteRenewal starts the TTL of a session again, if it has one.
func (e *Sessions) noteRenewal(s *kv.Session) {
	if s.TTLDuration() > 0 {
		e.Renewals.Note(s.ID, e.Time())
	}
}

// Read returns the selected sessions with session:read, by ID.
func (e *Sessions) Read(ctx context.Context, caller acl.Caller, req SessionRead) ([]*kv.Session, operation.Meta, error) {
	var out []*kv.Session
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		all, index, err := req.find(tx, ws)
		out = []*kv.Session{}
		for _, s := range all {
			if caller.Allowed(s.Scope, acl.SessionRead, s.Node) {
				out = append(out, s)
			}
		}
		if len(out) == 0 {
			index = tx.LastIndex(state.TableSessions) // the session's own index would reveal that it exists
		}
		return index, err
	})
	return out, meta, err
}

func (req *SessionRead) find(tx *state.Tx, ws memdb.WatchSet) ([]*kv.Session, uint64, error) {
	index := tx.LastIndex(state.TableSessions)
	switch {
	case req.ID != "":
		s, err := tx.Session(ws, req.Scope, strings.ToLower(req.ID))
		if err != nil || s == nil {
			return nil, index, err
		}
		return []*kv.Session{s}, s.ModifyIndex, nil
	case req.Node != "":
		all, err := tx.NodeSessions(ws, req.Scope, req.Node)
		return all, index, err
	}
	all, err := tx.Sessions(ws, req.Scope)
	return all, index, err
}
