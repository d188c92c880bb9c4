package configapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// configTxn handles PUT /v1/config-txn. Errors of operations have the status 409, as in /v1/txn.
func (a *API) configTxn(r *httpserver.Request) (any, error) {
	dryRun, errDryRun := r.Flag("dry-run")
	authorize, errAuthorize := r.Flag("authorize")
	steps, errSteps := r.Flag("steps")
	if err := cmp.Or(errDryRun, errAuthorize, errSteps); err != nil {
		return nil, err
	}
	r.NoWait = dryRun
	var changes []entryChange
	if err := r.ParseBody(func(text []byte) (err error) {
		changes, err = decodeChanges(r, text)
		return err
	}); err != nil {
		return nil, err
	}
	result, err := a.txn(r.Context(), r.Caller, changes, txnMode{dryRun: dryRun, review: dryRun && !authorize, steps: steps})
	if err == nil && len(result.Errors) > 0 {
		return httpserver.WithStatus{Code: http.StatusConflict, Body: result}, nil
	}
	return result, err
}

// decodeChanges decodes the body of a transaction. r.Decode would reject keys of Meta that differ only in case.
func decodeChanges(r *httpserver.Request, body []byte) ([]entryChange, error) {
	var ops []configentry.TxnOp
	err := strict.JSON{Depth: 34}.Check(body)
	if err == nil {
		err = strict.TypeError(strict.Decode(body, &ops))
	}
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "%s: %w", httpserver.DecodeFailed, err)
	}
	if len(ops) > configentry.MaxTxnOps {
		return nil, errs.Errorf(errs.Invalid, "the transaction has %d operations, the limit is %d", len(ops), configentry.MaxTxnOps)
	}
	changes := make([]entryChange, len(ops))
	for i, op := range ops {
		if text, _ := json.Marshal(op.Entry); len(text) > httpserver.MaxEntryBody {
			return nil, errs.Errorf(errs.Invalid, "operation %d: the entry is larger than %d KiB", i, httpserver.MaxEntryBody>>10)
		}
		entry, err := configentry.DecodeWrite(op.Entry)
		if err == nil {
			err = r.BodyScopeBy(scopeParser(entry.Kind), &entry.Scope)
		}
		if err != nil {
			return nil, errs.Errorf(errs.Invalid, "operation %d: %w", i, err)
		}
		changes[i] = entryChange{verb: op.Verb, entry: entry.Entry, index: op.Index, converted: entry.Converted}
	}
	return changes, nil
}

// entryChange is a decoded configentry.TxnOp.
type entryChange struct {
	verb  string
	entry *configentry.Entry
	index *uint64

	converted   []string // see configentry.Write
	routingOnly bool     // see mayWrite
}

// txnMode has the options of a transaction.
type txnMode struct {
	dryRun bool // only validate
	review bool // a dry run that needs only the permissions to read, for a pipeline with a token that cannot make the changes
	steps  bool // add what a client needs to write the changes in steps
}

// txn makes all changes or none. Each needs the permission of a single write.
func (a *API) txn(ctx context.Context, caller acl.Caller, changes []entryChange, mode txnMode) (*configentry.TxnResult, error) {
	e := a.Entries
	if err := authorizeChanges(caller, changes, mode.review); err != nil {
		return nil, err
	}
	result, failed, seen := &configentry.TxnResult{}, fsm.ConfigEntryErrors{}, map[string]bool{}
	ops := make([]fsm.ConfigEntryOp, len(changes))
	for i, c := range changes {
		var warnings []string
		var err error
		ops[i], warnings, err = e.txnOp(caller, c, mode.review)
		id := c.entry.Partition + "/" + c.entry.Namespace + "/" + c.entry.Key()
		switch {
		case errs.KindOf(err) == errs.Denied:
			return nil, err
		case err != nil:
			failed[i] = err
		case seen[id]:
			failed[i] = errs.New(errs.Invalid, "an earlier operation of this transaction names the same config entry: include each entry only once")
		}
		seen[id] = true
		for _, text := range warnings {
			result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: i, What: text})
		}
	}
	cmd := fsm.NewConfigEntryTxn(ops)
	var err error
	switch {
	case len(failed) > 0:
	case mode.dryRun:
		if err = a.tryTxn(ctx, caller, cmd, result); err == nil && mode.steps {
			err = a.addSteps(result, cmd)
		}
		if err == nil {
			result.Advice, err = a.txnAdvice(ctx, caller, cmd, changes)
		}
	case !slices.ContainsFunc(changes, func(c entryChange) bool { return c.verb != configentry.VerbCheck }):
		_, err = cmd.Try(e.Store.Read())
	default:
		var index uint64
		if index, err = e.Raft.Propose(ctx, cmd); err == nil && mode.steps {
			result.Indexes = modifyIndexes(e.Store.Read(), changes, index)
		}
	}
	if err != nil && !errors.As(err, &failed) {
		return nil, err
	}
	for _, i := range slices.Sorted(maps.Keys(failed)) {
		changed := errors.Is(failed[i], fsm.ErrChanged)
		if !changed && errs.KindOf(failed[i]) == errs.Internal {
			return nil, failed[i]
		}
		result.Errors = append(result.Errors, configentry.TxnMessage{OpIndex: i, What: failed[i].Error(), Changed: changed})
	}
	return result, nil
}

func authorizeChanges(caller acl.Caller, changes []entryChange, review bool) error {
	if len(changes) == 0 {
		caller.SkipCheck() // nothing is read or written
	}
	for i, c := range changes {
		c.entry.Scope = c.entry.Kind.ScopeFor(c.entry.Scope)
		var err error
		if review || c.verb == configentry.VerbCheck {
			err = mayEntry(caller, c.entry.Kind, c.entry.Scope, c.entry.Name, acl.Read)
		} else {
			changes[i].routingOnly, err = mayWrite(caller, c.entry.Kind, c.entry.Scope, c.entry.Name)
		}
		if err == nil && review && c.verb != configentry.VerbCheck && c.entry.Kind.Needs() == configentry.NeedsMesh {
			// Anybody may read these kinds, but the errors of a change name other entries.
			err = caller.Require(c.entry.Scope, acl.MeshRead, "")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// txnOp validates a change and returns it as a part of the command.
func (e *ConfigEntries) txnOp(caller acl.Caller, c entryChange, review bool) (op fsm.ConfigEntryOp, warnings []string, err error) {
	entry := c.entry
	switch {
	case c.verb == configentry.VerbSet:
		linked := linkPermission(c.routingOnly)
		if review {
			linked = acl.MeshRead
		}
		warnings = slices.Concat(configentry.Warnings(entry), entry.ValueWarnings(), c.converted)
		if err := e.prepare(caller, entry, linked); err != nil {
			return op, nil, err
		}
		if err := e.checkRoutingChange(caller, &c); err != nil {
			return op, nil, err
		}
		if err := envoyvalidate.EntryFields(entry); err != nil {
			warnings = append(warnings, err.Error())
		}
		unknownPeer, err := peerWarnings(e.Store.Read(), caller, entry)
		if err != nil {
			return op, nil, err
		}
		warnings = append(warnings, unknownPeer...)
		op.Set = new(setCommand(caller, *entry, c.index))
	case c.verb != configentry.VerbDelete && c.verb != configentry.VerbCheck:
		err = errs.Errorf(errs.Invalid, "unknown Verb %.40q: use set, delete or check", c.verb)
	case entry.Name == "":
		err = errs.New(errs.Invalid, "Name is required")
	case c.verb == configentry.VerbDelete:
		unconditional := c.index == nil
		if err = e.checkRoutingChange(caller, &c); unconditional && c.index != nil && *c.index == 0 { // nothing to delete
			op.Check = &fsm.ConfigEntryCheck{Kind: entry.Kind, Scope: entry.Scope, Name: entry.Name}
			break
		}
		op.Delete = &fsm.ConfigEntryDelete{Kind: entry.Kind, Scope: entry.Scope, Name: entry.Name, Compare: c.index != nil,
			IfIndex: *cmp.Or(c.index, new(uint64)), Author: caller.Author()}
	case c.index == nil:
		err = errs.New(errs.Invalid, `Index is required when Verb is "check"`)
	default:
		op.Check = &fsm.ConfigEntryCheck{Kind: entry.Kind, Scope: entry.Scope, Name: entry.Name, IfIndex: *c.index}
	}
	return op, warnings, err
}
