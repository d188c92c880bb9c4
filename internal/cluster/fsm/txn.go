package fsm

import (
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/reason"
)

func init() {
	register(commands{71: Txn{}})
}

// Txn is a list of operations, applied in order, all or none.
type Txn struct {
	Ops  []TxnOp
	Seen []OwnerCheck `codec:",omitempty"` // owners before the first operation
}

// TxnOp is one operation: exactly one field is set.
type TxnOp struct {
	KV      *KVOp
	Node    *NodeOp
	Service *ServiceOp
	Check   *CheckOp
	Session *SessionDestroy
}

// TxnError is the reason why an operation failed. Clients match the text.
type TxnError struct {
	OpIndex int
	What    string
	Err     error `json:"-"` // has the reason code
}

// TxnFailure is the error of a transaction, with all failed operations.
type TxnFailure struct{ Errors []TxnError }

func (f *TxnFailure) Error() string {
	texts := make([]string, len(f.Errors))
	for i, e := range f.Errors {
		texts[i] = fmt.Sprintf("operation %d: %s", e.OpIndex, e.What)
	}
	return strings.Join(texts, "; ")
}

// Reads reports whether the operation is read-only.
func (o *TxnOp) Reads() bool {
	switch {
	case o.KV != nil:
		return o.KV.Verb.Reads()
	case o.Node != nil:
		return o.Node.Verb == kv.Get
	case o.Service != nil:
		return o.Service.Verb == kv.Get
	case o.Check != nil:
		return o.Check.Verb == kv.Get
	}
	return false
}

// Gets reports whether the operation only returns a key, node, service or check.
func (o *TxnOp) Gets() bool {
	if o.KV != nil {
		return o.KV.Verb == kv.Get || o.KV.Verb == kv.GetOrEmpty
	}
	return o.Reads()
}

// Apply implements Command.
func (c Txn) Apply(tx *state.Tx) error {
	_, err := c.ApplyWithResult(tx)
	return err
}

// ApplyWithResult implements WithResult. The result is a []TxnResult. The error is a *TxnFailure, or ErrChanged if an
// owner differs from Seen. For a read-only transaction tx can be read-only too.
func (c Txn) ApplyWithResult(tx *state.Tx) (any, error) {
	if err := checkOwners(tx, c.Seen); err != nil {
		return nil, err
	}
	results, failure := []TxnResult{}, &TxnFailure{}
	for i, op := range c.Ops {
		found, err := op.apply(tx)
		if err != nil {
			if errs.KindOf(err) == errs.Internal {
				return nil, err
			}
			failure.Errors = append(failure.Errors, TxnError{OpIndex: i, What: err.Error(), Err: err})
		}
		results = append(results, found...)
	}
	if len(failure.Errors) > 0 {
		return nil, failure
	}
	return results, nil
}

func (o *TxnOp) apply(tx *state.Tx) ([]TxnResult, error) {
	switch {
	case o.KV != nil:
		return o.KV.inTxn(tx)
	case o.Node != nil:
		return o.Node.apply(tx)
	case o.Service != nil:
		return o.Service.apply(tx)
	case o.Check != nil:
		return o.Check.apply(tx)
	case o.Session != nil:
		return nil, o.Session.Apply(tx)
	}
	return nil, errs.New(errs.Invalid, "unknown type of operation")
}

// inTxn applies the operation and returns its result: complete pairs for reads, pairs without value for writes.
func (c *KVOp) inTxn(tx *state.Tx) ([]TxnResult, error) {
	if c.Verb.Reads() {
		return c.read(tx)
	}
	stored, err := c.apply(tx)
	if err != nil || stored == nil {
		return nil, err
	}
	return withoutValue(stored), nil
}

// withoutValue returns the result of an operation that does not return the value of p.
func withoutValue(p *kv.Pair) []TxnResult {
	shown := *p
	shown.Value = nil
	return []TxnResult{{KV: &shown}}
}

func (c *KVOp) read(tx *state.Tx) ([]TxnResult, error) {
	if c.Verb == kv.GetTree {
		pairs, _, err := tx.KVBelow(nil, c.Pair.Scope, c.Pair.Key, nil)
		found := make([]TxnResult, len(pairs))
		for i, p := range pairs {
			found[i].KV = p
		}
		return found, err
	}
	p, _, err := tx.KV(nil, c.Pair.Scope, c.Pair.Key)
	if err != nil {
		return nil, err
	}
	switch {
	case c.Verb == kv.CheckNotExists && p != nil:
		return nil, errs.Errorf(errs.Conflict, "key %q exists", c.Pair.Key)
	case c.Verb == kv.CheckNotExists:
		return nil, nil
	case c.Verb == kv.GetOrEmpty && p == nil:
		return []TxnResult{{KV: &kv.Pair{Key: c.Pair.Key, Scope: c.Pair.Scope}}}, nil
	case p == nil:
		return nil, errs.Errorf(errs.Conflict, "key %q doesn't exist", c.Pair.Key)
	case c.Verb == kv.CheckIndex && p.ModifyIndex != c.Index:
		return nil, reason.With(reason.IndexStale, errs.Errorf(errs.Conflict, "failed index check for key %q, current modify index %d != %d",
			c.Pair.Key, p.ModifyIndex, c.Index))
	case c.Verb == kv.CheckSession && p.Session != c.Pair.Session:
		return nil, errs.Errorf(errs.Conflict, "failed session check for key %q, current session %q != %q",
			c.Pair.Key, p.Session, c.Pair.Session)
	case c.Verb == kv.CheckIndex, c.Verb == kv.CheckSession:
		return withoutValue(p), nil
	}
	return []TxnResult{{KV: p}}, nil
}
