//go:build ci || release

package operation_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func taskToken(w *apitest.World, n int) *acl.Token {
	return w.Token(tenancy.Default, acl.Token{NodeIdentities: []acl.NodeIdentity{{NodeName: fmt.Sprint("task-", n), Datacenter: "dc1"}}})
}

func deleteToken(w *apitest.World, t *acl.Token) {
	w.Propose(fsm.TokenDelete{Scope: t.Scope, AccessorID: t.AccessorID})
}

func awaitFreed[T any](t *testing.T, what string, p weak.Pointer[T]) {
	t.Helper()
	testkit.Eventually(t, what+" is freed", func() bool {
		runtime.GC()
		return p.Value() == nil
	})
}

func TestResolver_DeletedTokenIsFreed(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.State.Observe(w.Resolver.Observe)
	token := taskToken(w, 1)
	row, authorizer := weak.Make(w.Resolve(token.SecretID).Token), weak.Make(w.Resolve(token.SecretID).Authorizer)
	deleteToken(w, token)
	taskToken(w, 2) // the store keeps the rows of its last write
	awaitFreed(t, "the token", row)
	awaitFreed(t, "the authorizer", authorizer)
	runtime.KeepAlive(w)
}

func TestResolver_TokenDeletedDuringRequest(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.State.Observe(w.Resolver.Observe)
	before, token := w.Resolver.CachedTokens(), taskToken(w, 1)
	caller, tx := w.Resolve(token.SecretID), w.State.Latest()
	deleteToken(w, token)
	apitest.Must(w.Resolver.Refresh(tx, nil, caller))(t)
	if got := w.Resolver.CachedTokens(); got != before {
		t.Errorf("CachedTokens() = %d, want %d", got, before)
	}
}

func TestResolver_RestoredSnapshot(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	kept, lost := taskToken(w, 1), taskToken(w, 2)
	uses := w.Resolve(kept.SecretID).Uses
	before := w.Resolver.CachedTokens()
	w.Resolve(lost.SecretID)
	deleteToken(w, lost) // not observed, as in a snapshot from the leader
	w.Resolver.Observe(0, time.Time{}, memdb.Changes{})
	if got := w.Resolver.CachedTokens(); got != before {
		t.Errorf("CachedTokens() = %d, want %d", got, before)
	}
	if w.Resolve(kept.SecretID).Uses != uses {
		t.Error("the recorded uses of an existing token are lost")
	}
}

func TestResolver_SharedAuthorizerAfterGC(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	first := w.Resolve(taskToken(w, 1).SecretID).Authorizer
	runtime.GC()
	if w.Resolve(taskToken(w, 1).SecretID).Authorizer != first {
		t.Error("tokens with the same permissions have different authorizers")
	}
}

func TestWeakCache_KeyIsFreedWithValue(t *testing.T) {
	tier.In(t, "ci:race")
	var cache operation.WeakCache[*acl.Authorizer, acl.Token]
	key := new(acl.Authorizer)
	freed := weak.Make(key)
	apitest.Must(cache.Get(key, func() (*acl.Token, error) { return new(acl.Token), nil }))(t)
	awaitFreed(t, "the key", freed)
	runtime.KeepAlive(&cache)
}
