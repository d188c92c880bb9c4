package kvapi

import (
	"context"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// KVs are the operations on keys and values.
type KVs struct {
	*operation.Backend
	Rules
	Bucket Bucket // nil except on managed servers
}

// Rules are the configured rules for keys, also in transactions.
type Rules struct {
	ListPolicy bool // lists need key:list on the prefix (acl.enable_key_list_policy)
	CheckNames bool // new keys have to pass kv.CheckKey (disable_kv_key_validation)
}

// KVRead selects a key, or all keys with a prefix. Only a prefix query may have the wildcard namespace.
type KVRead struct {
	tenancy.Scope
	Key string
	operation.Read
}

// Get returns a key with the value, nil for a missing key. The permission is key:read on the key.
func (e *KVs) Get(ctx context.Context, caller acl.Caller, req KVRead) (*kv.Pair, operation.Meta, error) {
	var out *kv.Pair
	missing := e.missing(req)
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (index uint64, err error) {
		if err := caller.Require(req.Scope, acl.KeyRead, req.Key); err != nil {
			return 0, err
		}
		if out, index, err = tx.KV(ws, req.Scope, req.Key); err != nil || out != nil {
			return index, err
		}
		return missing.index(tx, ws, index)
	})
	return out, meta, err
}

// List returns the readable pairs with the prefix req.Key, by rising key. Hidden keys do not affect the result or its
// index.
func (e *KVs) List(ctx context.Context, caller acl.Caller, req KVRead) ([]*kv.Pair, KVMeta, error) {
	var out []*kv.Pair
	meta, err := e.read(ctx, caller, req, func(tx *state.Tx, ws memdb.WatchSet, reads state.KeyFilter) (missing bool, index uint64, err error) {
		out, index, err = tx.KVBelow(ws, req.Scope, req.Key, reads)
		return len(out) == 0, index, err
	})
	return out, meta, err
}

// keyQuery reads keys, and returns whether there are none, and the index of the last change.
type keyQuery func(*state.Tx, memdb.WatchSet, state.KeyFilter) (missing bool, index uint64, err error)

// read runs a blocking query for keys with the prefix req.Key.
func (e *KVs) read(ctx context.Context, caller acl.Caller, req KVRead, query keyQuery) (KVMeta, error) {
	hidden := false
	empty := e.missing(req)
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if e.ListPolicy {
			if err := caller.Require(req.Scope, acl.KeyList, req.Key); err != nil {
				return 0, err
			}
		}
		hidden = !caller.Allowed(req.Scope, acl.KeyReadPrefix, req.Key)
		missing, index, err := query(tx, ws, func(s tenancy.Scope, key string, tree bool) bool {
			if tree {
				return caller.Authorizer.ReadsBelow(s, key)
			}
			return caller.Allowed(s, acl.KeyRead, key)
		})
		if err != nil || !missing || hidden { // only callers with permission for the whole prefix may be woken by other keys
			return index, err
		}
		return empty.index(tx, ws, index)
	})
	meta.FilteredByACLs = hidden && !caller.Anonymous()
	return KVMeta{Meta: meta, Hidden: hidden}, err
}

// KVMeta is the Meta of a list of keys.
type KVMeta struct {
	operation.Meta
	Hidden bool // the caller may not read all keys of the prefix
}

// Keys is List without values. With a separator, keys are cut after its first occurrence behind the prefix, and
// returned once.
func (e *KVs) Keys(ctx context.Context, caller acl.Caller, req KVRead, separator string) ([]string, KVMeta, error) {
	pairs, meta, err := e.List(ctx, caller, req)
	if err != nil {
		return nil, meta, err
	}
	keys := make([]string, 0, len(pairs))
	for _, p := range pairs {
		key := p.Key
		if separator != "" {
			if i := strings.Index(key[len(req.Key):], separator); i >= 0 {
				key = key[:len(req.Key)+i+len(separator)]
			}
		}
		if n := len(keys); n == 0 || keys[n-1] != key {
			keys = append(keys, key)
		}
	}
	return keys, meta, nil
}

// Part returns a page of Keys. The cost depends on the size of the page.
func (e *KVs) Part(ctx context.Context, caller acl.Caller, req KVRead, separator string, page operation.Page) ([]string, KVMeta, error) {
	limit, after, err := page.Check()
	if err != nil {
		return nil, KVMeta{}, err
	}
	if req.Namespace == tenancy.Wildcard {
		return nil, KVMeta{}, errs.New(errs.Invalid, "Invalid limit: ?limit cannot be used with the wildcard namespace; name one namespace")
	}
	var names []string
	var more bool
	meta, err := e.read(ctx, caller, req, func(tx *state.Tx, ws memdb.WatchSet, reads state.KeyFilter) (missing bool, index uint64, err error) {
		names, more, index, err = tx.KVNamesBelow(ws, req.Scope, state.KVNames{Prefix: req.Key, Separator: separator, After: after, Limit: limit}, reads)
		return len(names) == 0 && after == "", index, err
	})
	if more {
		meta.NextPage = operation.EncodePosition(names[len(names)-1])
	}
	return names, meta, err
}

// Write runs a write operation, and reports whether it applied: a condition of the operation, such as CAS or a lock,
// may not hold. It needs key:write on the key, or on the whole prefix to delete a tree.
func (e *KVs) Write(ctx context.Context, caller acl.Caller, op fsm.KVOp) (bool, error) {
	if err := e.Rules.check(caller, &op); err != nil {
		return false, err
	}
	if err := checkLock(ctx, e.Backend, e.Bucket, &op); err != nil {
		return false, err
	}
	_, err := e.Raft.Propose(ctx, op)
	switch {
	case err == nil:
		return true, nil
	case errs.KindOf(err) == errs.Conflict:
		return false, nil
	case op.Verb == kv.Lock && errs.KindOf(err) == errs.Invalid:
		return false, errs.Errorf(errs.Invalid, "raft apply failed: %w", err)
	}
	return false, err
}

// check checks the permission for an operation on a key, in a request or transaction, and the name of a new key. The keys
// of a tree are filtered later, by Txns.visible.
func (r Rules) check(caller acl.Caller, op *fsm.KVOp) error {
	p := acl.KeyWrite
	switch {
	case op.Verb == kv.GetTree && !r.ListPolicy:
		caller.SkipCheck()
		return nil
	case op.Verb == kv.GetTree:
		p = acl.KeyList
	case op.Verb.Reads():
		p = acl.KeyRead
	case op.Verb == kv.DeleteTree:
		p = acl.KeyWritePrefix
	}
	if err := caller.Require(op.Pair.Scope, p, op.Pair.Key); err != nil || !r.CheckNames || !op.Verb.Stores() {
		return err
	}
	return kv.CheckKey(op.Pair.Key)
}
