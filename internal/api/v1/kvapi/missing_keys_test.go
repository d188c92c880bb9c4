package kvapi_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// keyQueries are the kinds of key queries. Each returns the number of keys, and the index.
var keyQueries = map[string]func(*kvapi.KVs, acl.Caller, kvapi.KVRead) (int, uint64, error){
	"key": func(e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (int, uint64, error) {
		p, meta, err := e.Get(apitest.Ctx, caller, q)
		if p != nil {
			return 1, meta.Index, err
		}
		return 0, meta.Index, err
	},
	"recurse": func(e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (int, uint64, error) {
		list, meta, err := e.List(apitest.Ctx, caller, q)
		return len(list), meta.Index, err
	},
	"keys with a separator": func(e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (int, uint64, error) {
		list, meta, err := e.Keys(apitest.Ctx, caller, q, "/")
		return len(list), meta.Index, err
	},
	"keys with a limit": func(e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (int, uint64, error) {
		list, meta, err := e.Part(apitest.Ctx, caller, q, "", operation.Page{Limit: 10})
		return len(list), meta.Index, err
	},
}

// Any change of a key ends the queries for empty prefixes, as required by clients that query several prefixes in turn.
func TestMissingKeys_WokenByAnyChange(t *testing.T) {
	team := tenancy.Scope{Partition: "default", Namespace: "team"}
	in := func(s tenancy.Scope, verb kv.Verb, key string) func(*apitest.KvWorld) {
		return func(w *apitest.KvWorld) {
			op := apitest.KvOp(verb, key)
			op.Pair.Scope, op.Pair.Value = s, []byte(fmt.Sprint(w.Raft.Index))
			w.Propose(op)
		}
	}
	for _, c := range []struct {
		name   string
		change func(w *apitest.KvWorld)
		ends   bool
		found  int
	}{
		{"the key is created", in(team, kv.Set, "new"), true, 1},
		{"another key is created", in(team, kv.Set, "other"), true, 0},
		{"another key changes", in(team, kv.Set, "app/1"), true, 0},
		{"another key is deleted", in(team, kv.Delete, "app/1"), true, 0},
		{"a tree is deleted", in(team, kv.DeleteTree, "app/"), true, 0},
		{"a key that does not exist is deleted", in(team, kv.Delete, "nope"), false, 0},
		{"a key of another namespace changes", in(tenancy.Default, kv.Set, "new"), false, 0},
		{"something else changes", func(w *apitest.KvWorld) { w.Policy(team, "p", "") }, false, 0},
		{"a snapshot is restored", func(w *apitest.KvWorld) { w.Restore() }, true, 0},
		{"the namespace is deleted", func(w *apitest.KvWorld) {
			if err := w.Spaces.Delete(apitest.Ctx, w.Root, "default", "team", nil); err != nil {
				t.Error(err)
			}
			w.Propose(fsm.NamespacePurge{Scope: team, Limit: 100})
		}, true, 0},
	} {
		for form, query := range keyQueries {
			t.Run(c.name+", "+form, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := apitest.NewKVWorld(t)
					w.In("default", "team")
					in(team, kv.Set, "app/1")(w)
					q := kvapi.KVRead{Scope: team, Key: "new"}
					_, before, err := query(w.Kvs, w.Root, q)
					if err != nil {
						t.Fatal(err)
					}
					go func() {
						time.Sleep(time.Second)
						c.change(w)
					}()
					began := time.Now()
					q.MinIndex, q.MaxWait = before, time.Minute
					found, after, err := query(w.Kvs, w.Root, q)
					if ended := time.Since(began) == time.Second; err != nil || ended != c.ends || found != c.found {
						t.Errorf("%d keys after %v, %v", found, time.Since(began), err)
					}
					if after < before || after == before && c.ends && c.name != "a snapshot is restored" {
						t.Errorf("the index was %d and is %d", before, after)
					}
				})
			})
		}
	}
}

// A deleted key or prefix counts as missing, also after a restart from a snapshot.
func TestMissingKeys_IndexAfterADeletion(t *testing.T) {
	w := apitest.NewKVWorld(t)
	w.Write(kv.Set, "x/1")
	w.Write(kv.DeleteTree, "x/")
	w.Write(kv.Set, "y")
	restarted := *w.Kvs
	restarted.Backend = apitest.Restart(t, w.World).Backend
	for form, query := range keyQueries {
		for name, e := range map[string]*kvapi.KVs{"": w.Kvs, " after a restart": &restarted} {
			if _, index, err := query(e, w.Root, apitest.Read("x/1")); err != nil || index != w.Raft.Index {
				t.Errorf("%s%s: index %d, want %d (%v)", form, name, index, w.Raft.Index, err)
			}
		}
	}
}

// Neither the index nor the end of a query for hidden keys depends on the existing keys.
func TestAttack_BlockingQueryOnHiddenKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewKVWorld(t)
		callers := map[string]acl.Caller{
			"no rules": w.Caller(tenancy.Default, ""), "other keys": w.Caller(tenancy.Default, apitest.KeyRules), "anonymous": w.Resolve(""),
		}
		var ended atomic.Int32
		for name, caller := range callers {
			for form, query := range keyQueries {
				if form == "key" {
					continue // denied
				}
				go func() {
					q := apitest.Read("secret/")
					found, index, err := query(w.Kvs, caller, q)
					if found != 0 || index != 1 || err != nil {
						t.Errorf("%s, %s: %d keys, index %d, %v", name, form, found, index, err)
					}
					q.MinIndex, q.MaxWait = index, time.Minute
					_, index, err = query(w.Kvs, caller, q)
					if ended.Add(1); index != 1 || err != nil {
						t.Errorf("%s, %s: then index %d, %v", name, form, index, err)
					}
				}()
			}
		}
		synctest.Wait()
		for _, key := range []string{"secret/1", "secret/2", "a/1", "z"} {
			w.Write(kv.Set, key)
			w.Write(kv.Delete, key)
			synctest.Wait()
		}
		if n := ended.Load(); n > 0 {
			t.Errorf("%d queries ended with a write", n)
		}
		time.Sleep(2 * time.Minute)
		if n := int(ended.Load()); n != len(callers)*(len(keyQueries)-1) {
			t.Errorf("%d queries ended after their time", n)
		}
	})
}

// A token that loses its permission during a query gets no later index.
func TestMissingKeys_PermissionLostDuringWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewKVWorld(t)
		policy := w.Policy(tenancy.Default, "p", `key_prefix "x/" { policy = "read" }`)
		caller := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: policy.ID}}}).SecretID)
		q := apitest.Read("x/")
		_, meta, err := w.Kvs.List(apitest.Ctx, caller, q)
		if err != nil || meta.Index != w.Raft.Index-2 {
			t.Fatalf("index %d at %d, %v", meta.Index, w.Raft.Index, err)
		}
		go func() {
			time.Sleep(time.Second)
			policy.Rules = ""
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, policy.ID, *policy, nil))(t)
		}()
		began := time.Now()
		q.MinIndex, q.MaxWait = meta.Index, time.Minute
		if _, meta, err = w.Kvs.List(apitest.Ctx, caller, q); err != nil || meta.Index != 1 || time.Since(began) != time.Second {
			t.Errorf("index %d after %v, %v", meta.Index, time.Since(began), err)
		}
	})
}

// During frequent writes, a thousand queries for missing keys get about a thousand responses per second, not one for
// each write. A created key is returned within 100 ms.
func TestMissingKeys_FrequentWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, seconds = 1000, 5
		w := apitest.NewKVWorld(t)
		ctx, cancel := context.WithCancel(t.Context())
		var answers atomic.Int64
		found := make(chan time.Time, 1)
		for i := range clients {
			go func() {
				q := apitest.Read(fmt.Sprintf("missing/%d", i))
				q.MinIndex, q.MaxWait = 1, time.Minute
				for ctx.Err() == nil {
					p, meta, err := w.Kvs.Get(ctx, w.Root, q)
					if p != nil {
						found <- time.Now()
						return
					}
					if err == nil {
						answers.Add(1)
					}
					q.MinIndex = meta.Index
				}
			}()
		}
		synctest.Wait()
		for range seconds * 100 {
			w.Write(kv.Delete, "busy")
			w.Write(kv.Set, "busy")
			time.Sleep(10 * time.Millisecond)
		}
		if n := answers.Load(); n < clients || n > 4*clients*seconds {
			t.Errorf("%d answers in %d seconds", n, seconds)
		}
		w.Write(kv.Set, "missing/7")
		created := time.Now()
		if late := (<-found).Sub(created); late > 100*time.Millisecond {
			t.Errorf("a created key was returned after %v", late)
		}
		cancel()
		synctest.Wait()
	})
}

// The same holds for a query on all namespaces, also while others than the caller's change.
func TestAttack_BlockingQueryRevealsHiddenWrites(t *testing.T) {
	for name, rules := range map[string]string{"no rules": "", "keys of the default namespace": `key_prefix "" { policy = "read" }`} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewKVWorld(t)
				team := w.In("default", "team")
				caller := w.Caller(tenancy.Default, rules)
				q := kvapi.KVRead{Scope: tenancy.Scope{Partition: "default", Namespace: "*"}, Key: "new/"}
				_, meta, err := w.Kvs.List(apitest.Ctx, caller, q)
				if err != nil || rules == "" && meta.Index != 1 {
					t.Fatalf("index %d, %v", meta.Index, err)
				}
				op := apitest.KvOp(kv.Set, "new/1")
				op.Pair.Scope = team
				go func() {
					time.Sleep(time.Second)
					w.Propose(op)
				}()
				began, index := time.Now(), meta.Index
				q.MinIndex, q.MaxWait = index, time.Minute
				_, meta, err = w.Kvs.List(apitest.Ctx, caller, q)
				if err != nil || meta.Index != index || time.Since(began) < time.Minute {
					t.Errorf("index %d, then %d after %v, %v", index, meta.Index, time.Since(began), err)
				}
			})
		})
	}
}
