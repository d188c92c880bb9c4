package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// tokensPerRecord keeps a record within the size of a request to the leader.
const tokensPerRecord = 200

// WithholdsSecret reports whether the secret of t is hidden from the caller whatever its permissions. With the management token or the
// secret of another login, a login could act under another name, and after its own end.
func (b *Backend) WithholdsSecret(tx *state.Tx, caller acl.Caller, t *acl.Token) bool {
	if caller.Token == nil || caller.Token.AuthMethod == "" || t.AccessorID == caller.AccessorID {
		return false
	}
	return t.AuthMethod != "" || b.isManagement(tx, t)
}

// isManagement reports whether t is the configured or bootstrapped management token, an earlier one, or that of the control plane.
func (b *Backend) isManagement(tx *state.Tx, t *acl.Token) bool {
	if t.Scope != tenancy.Default || t.AccessorID == acl.AnonymousAccessor {
		return false
	}
	bootstrap, _ := tx.Bootstrap()
	return t.CreateIndex == bootstrap || t.Description == acl.BootstrapDescription || b.IsEmergencyToken != nil && b.IsEmergencyToken(t)
}

// RecordRead stores that the caller, if it is a person, receives the secrets of tokens. After an error they must not be sent.
func (b *Backend) RecordRead(ctx context.Context, caller acl.Caller, accessors ...string) error {
	name := people.NameOf(caller.Token)
	stored, err := b.Store.Read().Person(name)
	if name == "" || err != nil {
		return err
	}
	var added []people.KnownToken
	for _, accessor := range accessors {
		if accessor != caller.AccessorID && accessor != acl.AnonymousAccessor && !stored.Knows(accessor) {
			added = append(added, people.KnownToken{AccessorID: accessor, Time: b.Time().UTC()})
		}
	}
	for tokens := range slices.Chunk(added, tokensPerRecord) {
		if err := b.recordPerson(ctx, caller, people.Record{Tokens: tokens}); err != nil {
			return err
		}
	}
	return nil
}

// RecordCreation is RecordRead for a token that the caller is about to create.
func (b *Backend) RecordCreation(ctx context.Context, caller acl.Caller, accessor string) error {
	return b.recordPerson(ctx, caller, people.Record{Tokens: []people.KnownToken{{AccessorID: accessor, Created: true, Time: b.Time().UTC()}}})
}

// RecordSnapshot is RecordRead for a snapshot.
func (b *Backend) RecordSnapshot(ctx context.Context, caller acl.Caller) error {
	return b.recordPerson(ctx, caller, people.Record{Snapshots: []time.Time{b.Time().UTC()}})
}

func (b *Backend) recordPerson(ctx context.Context, caller acl.Caller, r people.Record) (err error) {
	r.Name = people.NameOf(caller.Token)
	if r.Name == "" {
		return nil
	}
	if b.SendPerson != nil {
		err = b.SendPerson(ctx, r)
	} else {
		_, err = b.Raft.Propose(ctx, fsm.PeopleMerge{Records: []people.Record{r}})
	}
	if err != nil {
		return fmt.Errorf("failed to record which secrets %s receives: %w", r.Name, err)
	}
	return nil
}
