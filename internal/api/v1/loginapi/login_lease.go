package loginapi

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// leaseKey returns the purpose of the login's token, "" for none.
func (req *LoginRequest) leaseKey(terms authmethod.LoginPolicy) string {
	if req.IdempotencyKey != "" || terms.LeaseMetaKey == "" {
		return req.IdempotencyKey
	}
	return req.Meta[terms.LeaseMetaKey]
}

// maxTaskTokens is the maximum number of tokens for a task: one for each process, and some for logins with a lost
// response.
const maxTaskTokens = 8

// lease is the purpose of a login's token; the key is "" for none.
type lease struct {
	key      string
	replaces bool // the token replaces the earlier one instead of adding another
}

// pendingLogins counts the logins in progress that replace a token, by accessor.
type pendingLogins struct {
	mu     sync.Mutex
	counts map[string]int
}

func (r *pendingLogins) end(accessor string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts[accessor]--; r.counts[accessor] <= 0 {
		delete(r.counts, accessor)
	}
}

// propose stores the token of a login under the accessor of its lease.
func (e *Logins) propose(ctx context.Context, p *loginPlan, stored *acl.Token) (index uint64, err error) {
	for range maxTaskTokens {
		replaces := false
		if stored.AccessorID, replaces, err = e.chooseAccessor(p); err != nil {
			return 0, err
		}
		index, err = e.Raft.Propose(ctx, fsm.Login{
			Token: *stored, Method: p.method.Scope, MethodIndex: p.method.CreateIndex, Lease: replaces,
			Proof: p.id.Proof, ProofEnds: p.id.ProofEnds, SingleUse: p.singleUse(),
			Final:     p.singleUse(),
			IAMEntity: e.entityToStore(p.id.IAMEntity),
		})
		if replaces && !p.lease.replaces {
			e.pending.end(stored.AccessorID)
		}
		if !errors.Is(err, fsm.ErrAccessorInUse) { // otherwise another process of the task was faster
			break
		}
	}
	if errors.Is(err, fsm.ErrProofUsed) {
		err = p.proofUsedError()
	}
	return index, err
}

// chooseAccessor returns the accessor for the token of a login, and whether it replaces a token. Once a task has the
// maximum number of tokens, an expired one is replaced, else the oldest. Concurrent logins replace different tokens;
// each is counted in e.pending until its end.
func (e *Logins) chooseAccessor(p *loginPlan) (accessor string, replaces bool, err error) {
	if p.lease.key == "" {
		return p.token.AccessorID, false, nil
	}
	first := leaseAccessor(p.method, p.id, p.lease.key, 0)
	if p.lease.replaces {
		return first, true, nil
	}
	e.pending.mu.Lock()
	defer e.pending.mu.Unlock()
	tx, now, oldest := e.Store.Read(), e.Time(), (*acl.Token)(nil)
	before := func(a, b *acl.Token) bool {
		if n, m := e.pending.counts[a.AccessorID], e.pending.counts[b.AccessorID]; n != m {
			return n < m
		}
		if over := a.Expired(now); over != b.Expired(now) {
			return over
		}
		return a.CreateTime.Before(b.CreateTime)
	}
	for n := range maxTaskTokens {
		accessor := leaseAccessor(p.method, p.id, p.lease.key, n)
		t, err := tx.TokenByAccessor(nil, accessor)
		if err != nil || t == nil {
			return accessor, false, err
		}
		if oldest == nil || before(t, oldest) {
			oldest = t
		}
	}
	if e.pending.counts == nil {
		e.pending.counts = map[string]int{}
	}
	e.pending.counts[oldest.AccessorID]++
	return oldest.AccessorID, true, nil
}

// leaseAccessor derives the accessor of a lease from the auth method, the identity, the key and the number of the
// token, so nothing has to be stored. A new method of the same name has different accessors.
func leaseAccessor(m *authmethod.Method, id authmethod.Identity, key string, seat int) string {
	data := binary.BigEndian.AppendUint64([]byte("lictor lease"), m.CreateIndex)
	for _, part := range []string{m.Partition, m.Namespace, strings.ToLower(m.Name), id.Account, id.UniqueID, key} {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	if seat > 0 {
		data = binary.AppendUvarint(data, uint64(seat))
	}
	return uuid.Of(data)
}
