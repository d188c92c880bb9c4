package kvapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
)

// ResultProposer replicates a command like Proposer, and also returns the command's result.
type ResultProposer interface {
	ProposeWithResult(ctx context.Context, cmd fsm.WithResult) (answer any, index uint64, err error)
}

// Txns are transactions.
type Txns struct {
	*operation.Backend
	ResultProposer ResultProposer
	Rules
	Catalog TxnCatalog
	Bucket  Bucket             // nil except on managed servers
	Metrics *telemetry.Metrics // may be nil
}

// TxnCatalog completes, validates and decides about a transaction's operations on nodes, instances and checks.
type TxnCatalog interface {
	Prepare(g *operation.CheckedState, caller acl.Caller, op *fsm.TxnOp) error
}

// TxnRequest is a list of operations that apply all or none.
type TxnRequest struct {
	Ops []fsm.TxnOp
	operation.Read
}

// ReadOnly reports whether no operation changes anything.
func (req *TxnRequest) ReadOnly() bool {
	for _, op := range req.Ops {
		if !op.Reads() {
			return false
		}
	}
	return true
}

// writesOnlyCatalog reports whether no operation changes a key or a session.
func (req *TxnRequest) writesOnlyCatalog() bool {
	return !slices.ContainsFunc(req.Ops, func(op fsm.TxnOp) bool { return op.Session != nil || op.KV != nil && !op.Reads() })
}

// Run runs the operations. If some fail or are denied, it returns a *fsm.TxnFailure with all of them. A read-only
// transaction runs as a normal read. The results omit hidden objects.
func (e *Txns) Run(ctx context.Context, caller acl.Caller, req TxnRequest) ([]fsm.TxnResult, operation.Meta, error) {
	writes, err := e.writes(ctx, req.Ops)
	if err != nil {
		return nil, operation.Meta{}, err
	}
	if !writes {
		defer e.Metrics.Since("txn.read", time.Now())
	} else {
		defer e.Metrics.Since("txn.apply", time.Now())
		out, err := operation.RetryOnConflict(func() (*txnOutcome, error) { return e.propose(ctx, caller, req.Ops) })
		if err != nil {
			return nil, operation.Meta{}, err
		}
		return out.results, operation.Meta{Index: out.index}, nil
	}
	var out []fsm.TxnResult
	var failure *fsm.TxnFailure
	var filtered bool
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		permitted, err := e.prepare(&operation.CheckedState{Tx: tx}, caller, req.Ops)
		if err == nil {
			var answer any
			if answer, err = (fsm.Txn{Ops: permitted.ops}).ApplyWithResult(tx); err == nil {
				out = e.visible(caller, answer)
				filtered = !caller.Anonymous() && (len(permitted.ops) < len(req.Ops) || slices.ContainsFunc(permitted.ops, func(op fsm.TxnOp) bool { return filters(caller, op.KV) }))
			}
			err = permitted.failure(err)
		}
		if errors.As(err, &failure) {
			err = nil // the answer is valid for the index, too
		}
		return tx.LastIndex(state.TableKV, state.TableTombstones, state.TableNodes, state.TableInstances, state.TableChecks), err
	})
	if err == nil && failure != nil {
		err = failure
	}
	meta.FilteredByACLs = filtered
	return out, meta, err
}

// writes reports whether an operation may write. Ending a missing session is not a write: no permission could be
// required for it.
func (e *Txns) writes(ctx context.Context, ops []fsm.TxnOp) (bool, error) {
	for _, op := range ops {
		if op.Reads() {
			continue
		}
		if op.Session == nil {
			return true, nil
		}
		if s, err := session(ctx, e.Backend, op.Session.Scope, op.Session.ID); err != nil || s != nil {
			return true, err
		}
	}
	return false, nil
}

type txnOutcome struct {
	results []fsm.TxnResult
	index   uint64
}

// propose checks the permissions and proposes the operations with the checked rows as preconditions.
func (e *Txns) propose(ctx context.Context, caller acl.Caller, ops []fsm.TxnOp) (*txnOutcome, error) {
	g := &operation.CheckedState{Tx: e.Store.Read()}
	permitted, err := e.prepare(g, caller, ops)
	if err != nil {
		return nil, err
	}
	for _, op := range permitted.ops {
		if err := checkLock(ctx, e.Backend, e.Bucket, op.KV); err != nil {
			return nil, err
		}
	}
	answer, index, err := e.ResultProposer.ProposeWithResult(ctx, fsm.Txn{Ops: permitted.ops, Seen: g.Preconditions()})
	if err != nil {
		return nil, permitted.failure(err)
	}
	return &txnOutcome{e.visible(caller, answer), index}, nil
}

// permittedOps are the operations of a transaction without reads of hidden objects.
type permittedOps struct {
	ops     []fsm.TxnOp
	indexes []int // of each in the request
}

// failure replaces the indexes in a *fsm.TxnFailure by those of the request.
func (p *permittedOps) failure(err error) error {
	var failure *fsm.TxnFailure
	if !errors.As(err, &failure) {
		return err
	}
	out := &fsm.TxnFailure{Errors: slices.Clone(failure.Errors)}
	for i := range out.Errors {
		out.Errors[i].OpIndex = p.indexes[out.Errors[i].OpIndex]
	}
	return out
}

// prepare completes and validates the operations and checks their permissions. Reads of a hidden key, node, service or
// check are omitted, whether the object exists or not. All other denied operations are in the returned error.
func (e *Txns) prepare(g *operation.CheckedState, caller acl.Caller, ops []fsm.TxnOp) (*permittedOps, error) {
	if len(ops) == 0 {
		caller.SkipCheck() // there is no object for a permission check
	}
	failure, permitted := &fsm.TxnFailure{}, &permittedOps{}
	for i := range ops {
		err := e.prepareOp(g, caller, &ops[i])
		if err == nil {
			permitted.ops, permitted.indexes = append(permitted.ops, ops[i]), append(permitted.indexes, i)
			continue
		}
		if errs.KindOf(err) == errs.Denied && ops[i].Gets() {
			continue
		}
		switch errs.KindOf(err) {
		case errs.Internal:
			return nil, err
		case errs.Invalid: // an invalid request reveals nothing about the state
			caller.SkipCheck()
		}
		failure.Errors = append(failure.Errors, fsm.TxnError{OpIndex: i, What: err.Error(), Err: err})
	}
	if len(failure.Errors) > 0 {
		return nil, failure
	}
	return permitted, nil
}

func (e *Txns) prepareOp(g *operation.CheckedState, caller acl.Caller, op *fsm.TxnOp) error {
	switch {
	case op.KV != nil:
		if !op.KV.Verb.Known() {
			return errs.Errorf(errs.Invalid, "unknown KV operation: %s", op.KV.Verb)
		}
		if op.KV.Pair.Key == "" && op.KV.Verb.Stores() {
			return errs.New(errs.Invalid, "Must provide key")
		}
		return e.Rules.check(caller, op.KV)
	case op.Session != nil:
		return prepareSession(g.Tx, caller, op.Session)
	case op.Node != nil, op.Service != nil, op.Check != nil:
		return e.Catalog.Prepare(g, caller, op)
	}
	return errs.New(errs.Invalid, "unknown type of operation: use KV, Node, Service, Check or Session")
}

func prepareSession(tx *state.Tx, caller acl.Caller, op *fsm.SessionDestroy) error {
	s, err := tx.Session(nil, op.Scope, op.ID)
	if err != nil {
		return err
	}
	if s == nil {
		caller.SkipCheck() // there is no node to ask about
		op.ID = ""         // nor permission for a session that exists by the time the transaction applies
		return nil
	}
	return requireSession(caller, s)
}

// filters reports whether op lists a tree that the caller may not read completely. It does not depend on the existing
// keys.
func filters(caller acl.Caller, op *fsm.KVOp) bool {
	return op != nil && op.Verb == kv.GetTree && !caller.Authorizer.Allowed(op.Pair.Scope, acl.KeyReadPrefix, op.Pair.Key)
}

// visible removes hidden pairs from the results of trees. All other operations were checked one by one, and write
// permission includes read permission.
func (e *Txns) visible(caller acl.Caller, answer any) []fsm.TxnResult {
	results, _ := answer.([]fsm.TxnResult)
	for i, r := range results {
		if r.Check != nil && caller.Authorizer.HidesSecrets() {
			results[i].Check = operation.RedactedCheck(r.Check)
		}
	}
	return slices.DeleteFunc(results, func(r fsm.TxnResult) bool {
		return r.KV != nil && !caller.Allowed(r.KV.Scope, acl.KeyRead, r.KV.Key)
	})
}
