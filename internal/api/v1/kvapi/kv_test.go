package kvapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Permissions of key operations.
func TestKV_Permissions(t *testing.T) {
	w := apitest.NewKVWorld(t)
	caller := w.Caller(tenancy.Default, apitest.KeyRules)
	get := func(key string) error {
		_, _, err := w.Kvs.Get(apitest.Ctx, caller, apitest.Read(key))
		return err
	}
	list := func(prefix string) error {
		_, _, err := w.Kvs.List(apitest.Ctx, caller, apitest.Read(prefix))
		return err
	}
	do := func(verb kv.Verb, key string) error {
		_, err := w.Kvs.Write(apitest.Ctx, caller, apitest.KvOp(verb, key))
		return err
	}
	for _, c := range []struct {
		name  string
		err   func() error
		lacks string // missing permission; "" if the operation is allowed
	}{
		{"read", func() error { return get("a/1") }, ""},
		{"read a denied key", func() error { return get("a/b/3") }, `'key:read' on "a/b/3"`},
		{"read elsewhere", func() error { return get("z") }, `'key:read' on "z"`},
		{"read a missing key", func() error { return get("nope") }, `'key:read' on "nope"`},
		{"write with read", func() error { return do(kv.Set, "a/1") }, `'key:write' on "a/1"`},
		{"write", func() error { return do(kv.Set, "a/b/2") }, ""},
		{"delete with read", func() error { return do(kv.Delete, "a/1") }, `'key:write' on "a/1"`},
		{"delete", func() error { return do(kv.Delete, "a/b/2") }, ""},
		{"delete a tree in which something is denied", func() error { return do(kv.DeleteTree, "a/b/") }, `'key:write' on "a/b/"`},
		{"delete a tree below that", func() error { return do(kv.DeleteTree, "a/b/2") }, ""},
		{"lock with read", func() error { return do(kv.Lock, "a/1") }, `'key:write' on "a/1"`},
		{"list readable keys", func() error { return list("a/") }, ""},
		{"list unreadable keys", func() error { return list("secret") }, ""},
	} {
		err := c.err()
		if c.lacks == "" && err != nil || c.lacks != "" && (errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), "lacks permission "+c.lacks)) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	w.Kvs.ListPolicy = true
	if err := list("a/"); errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), `'key:list' on "a/"`) {
		t.Errorf("list with read, where the list permission counts: %v", err)
	}
	if err := list("list/x"); err != nil {
		t.Errorf("list with list: %v", err)
	}
}

// With CheckNames new keys cannot look like paths outside their prefix. Stored ones can be read and deleted.
func TestKV_CheckNames(t *testing.T) {
	w := apitest.NewKVWorld(t)
	write := func(verb kv.Verb, key string) error {
		_, err := w.Kvs.Write(apitest.Ctx, w.Root, apitest.KvOp(verb, key))
		return err
	}
	if err := write(kv.Set, "a/../b"); err != nil {
		t.Fatal(err)
	}
	w.Kvs.CheckNames, w.Txns.CheckNames = true, true
	for key, valid := range map[string]bool{"a/b..c/...": true, "a//b/": true, "a/..": false, "./a": false, " a": false, "a ": false, "a /b": true} {
		_, _, err := w.Txns.Run(apitest.Ctx, w.Root, apitest.TxnOps(apitest.KeyOp(kv.Set, key)))
		if in := write(kv.Set, key); (in == nil) != valid || (err == nil) != valid {
			t.Errorf("%q: %v, in a transaction %v", key, in, err)
		}
	}
	if err := write(kv.Delete, "a/../b"); err != nil {
		t.Errorf("a stored key cannot be deleted: %v", err)
	}
}

func TestKV_Lists(t *testing.T) {
	w := apitest.NewKVWorld(t)
	some := w.Caller(tenancy.Default, apitest.KeyRules)
	anonymous := w.Resolve("")
	for _, c := range []struct {
		name              string
		caller            acl.Caller
		prefix, separator string
		want              string
		hidden, filtered  bool
	}{
		{"all", w.Root, "", "", "a/1 a/b/2 a/b/3 secret z", false, false},
		{"folded", w.Root, "", "/", "a/ secret z", false, false},
		{"folded below", w.Root, "a/", "/", "a/1 a/b/", false, false},
		{"a long separator", w.Root, "a", "b/", "a/1 a/b/", false, false},
		{"nothing", w.Root, "nope", "", "", false, false},
		{"with a prefix that ends within a word", w.Root, "s", "", "secret", false, false},
		{"readable keys", some, "", "", "a/1 a/b/2", true, true},
		{"without a token", anonymous, "", "", "", true, false},
	} {
		keys, meta, err := w.Kvs.Keys(apitest.Ctx, c.caller, apitest.Read(c.prefix), c.separator)
		if got := strings.Join(keys, " "); err != nil || got != c.want || meta.Hidden != c.hidden || meta.FilteredByACLs != c.filtered {
			t.Errorf("%s: %s, hidden %v, filtered %v, %v", c.name, got, meta.Hidden, meta.FilteredByACLs, err)
		}
	}
}

func TestKV_ListPages(t *testing.T) {
	w := apitest.NewKVWorld(t)
	some := w.Caller(tenancy.Default, apitest.KeyRules)
	long := strings.Repeat("z", 20_000)
	w.Write(kv.Set, long)
	w.Write(kv.Set, long+"z")
	for caller, want := range map[*acl.Caller]string{&w.Root: "a/ secret z " + long + " " + long + "z", &some: "a/"} {
		var got []string
		for page := (operation.Page{Limit: 1}); ; {
			keys, meta, err := w.Kvs.Part(apitest.Ctx, *caller, apitest.Read(""), "/", page)
			if err != nil || len(keys) > 1 {
				t.Fatal(keys, err)
			}
			if got = append(got, keys...); meta.NextPage == "" {
				break
			}
			page.After = meta.NextPage
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q, want %s", got, want)
		}
	}
	all := kvapi.KVRead{Scope: tenancy.Scope{Partition: "default", Namespace: "*"}}
	if _, _, err := w.Kvs.Part(apitest.Ctx, w.Root, all, "", operation.Page{Limit: 1}); errs.KindOf(err) != errs.Invalid {
		t.Error(err)
	}
}

// A blocking query for an existing key or prefix returns only after a change of it.
func TestKV_BlockingQuery(t *testing.T) {
	for _, c := range []struct {
		name   string
		key    string
		tree   bool
		change func(w *apitest.KvWorld)
		wakes  bool
	}{
		{"a key that changes", "a/1", false, func(w *apitest.KvWorld) { w.Write(kv.Delete, "a/1") }, true},
		{"a key beside one that changes", "a/1", false, func(w *apitest.KvWorld) { w.Write(kv.Delete, "a/b/2") }, false},
		{"a key that is missing", "new", false, func(w *apitest.KvWorld) { w.Write(kv.Set, "new") }, true},
		{"a prefix", "a/b", true, func(w *apitest.KvWorld) { w.Write(kv.Delete, "a/b/2") }, true},
		{"a prefix beside", "a/b/", true, func(w *apitest.KvWorld) { w.Write(kv.Set, "a/c") }, false},
		{"an empty prefix", "x/", true, func(w *apitest.KvWorld) { w.Write(kv.Set, "x/1") }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewKVWorld(t)
				ask := func(r operation.Read) (uint64, error) {
					req := apitest.Read(c.key)
					req.Read = r
					if c.tree {
						_, meta, err := w.Kvs.List(apitest.Ctx, w.Root, req)
						return meta.Index, err
					}
					_, meta, err := w.Kvs.Get(apitest.Ctx, w.Root, req)
					return meta.Index, err
				}
				before := apitest.Must(ask(operation.Read{}))(t)
				go func() {
					time.Sleep(time.Second)
					c.change(w)
				}()
				began := time.Now()
				after := apitest.Must(ask(operation.Read{MinIndex: before, MaxWait: time.Minute}))(t)
				if waited := time.Since(began); (waited == time.Second) != c.wakes || (after > before) != c.wakes {
					t.Errorf("index %d, then %d after %v", before, after, waited)
				}
			})
		})
	}
}

// Many sessions compete for a lock; at most one session holds the lock at a time, and each session gets the lock once.
func TestLock_Contention(t *testing.T) {
	w := apitest.NewKVWorld(t)
	const many = 32
	holders, most := 0, 0
	var mu sync.Mutex
	count := func(by int) {
		mu.Lock()
		defer mu.Unlock()
		holders += by
		most = max(most, holders)
	}
	var all sync.WaitGroup
	for i := range many {
		s := w.Session(kv.Session{Name: fmt.Sprint(i)})
		all.Go(func() {
			lock := apitest.KvOp(kv.Lock, "lock")
			lock.Pair.Session = s.ID
			index := uint64(0)
			for {
				done, err := w.Kvs.Write(apitest.Ctx, w.Root, lock)
				if err != nil {
					t.Error(err)
					return
				}
				if done {
					break
				}
				req := apitest.Read("lock") // as clients do: wait until the lock changes
				req.Read = operation.Read{MinIndex: index, MaxWait: time.Minute}
				_, meta, err := w.Kvs.Get(apitest.Ctx, w.Root, req)
				if err != nil {
					t.Error(err)
					return
				}
				index = meta.Index
			}
			count(1)
			count(-1)
			lock.Verb = kv.Unlock
			if done, err := w.Kvs.Write(apitest.Ctx, w.Root, lock); err != nil || !done {
				t.Error(done, err)
			}
		})
	}
	all.Wait()
	p, _, err := w.Kvs.Get(apitest.Ctx, w.Root, apitest.Read("lock"))
	if err != nil || most != 1 || p.LockIndex != many || p.Session != "" {
		t.Errorf("%d held it at once; then %+v, %v", most, p, err)
	}
}

func TestSession_CreateInvalid(t *testing.T) {
	w := apitest.NewKVWorld(t)
	for _, c := range []struct {
		name string
		s    kv.Session
		want string
	}{
		{"a bad behavior", kv.Session{Behavior: "x"}, "Invalid Behavior setting 'x'"},
		{"an invalid TTL", kv.Session{TTL: "abc"},
			`Session TTL 'abc' invalid: time: invalid duration "abc": use the units ms, s, m and h, such as 10s or 1h30m`},
		{"a TTL that is too short", kv.Session{TTL: "1s"}, "Invalid Session TTL '1000000000', must be between [10s=24h0m0s]"},
		{"a TTL that is too long", kv.Session{TTL: "25h"}, "Invalid Session TTL '90000000000000', must be between [10s=24h0m0s]"},
		{"a negative TTL", kv.Session{TTL: "-1s"}, "Invalid Session TTL '-1000000000', must be between [10s=24h0m0s]"},
		{"a negative lock delay", kv.Session{LockDelay: -1}, "Invalid LockDelay '-1', must not be negative"},
		{"an unknown node", kv.Session{Node: "nosuch"}, "apply failed: Missing node registration"},
		{"an unknown check", kv.Session{NodeChecks: []string{"nope"}}, "apply failed: Missing check 'nope' registration"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.s.Scope = tenancy.Default
			if c.s.Node == "" {
				c.s.Node = "N1"
			}
			_, err := w.Sessions.Create(apitest.Ctx, w.Root, c.s)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	if s := w.Session(kv.Session{TTL: "0s"}); s.Node != "n1" || s.Behavior != kv.Release {
		t.Errorf("got %+v", s)
	}
}

func TestSession_Permissions(t *testing.T) {
	w := apitest.NewKVWorld(t)
	s := w.Session(kv.Session{})
	reader := w.Caller(tenancy.Default, `session "n1" { policy = "read" }`)
	other := w.Caller(tenancy.Default, `session "n2" { policy = "write" }`)
	const lacks = "lacks permission 'session:write' on \"n1\""
	for name, err := range map[string]error{
		"create":  func() error { _, err := w.Sessions.Create(apitest.Ctx, reader, *s); return err }(),
		"renew":   func() error { _, err := w.Sessions.Renew(apitest.Ctx, reader, s.Scope, s.ID); return err }(),
		"destroy": w.Sessions.Destroy(apitest.Ctx, reader, s.Scope, s.ID),
	} {
		if errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), lacks) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, c := range []struct {
		name   string
		caller acl.Caller
		req    kvapi.SessionRead
		want   int
	}{
		{"by ID", reader, kvapi.SessionRead{ID: strings.ToUpper(s.ID)}, 1},
		{"by node", reader, kvapi.SessionRead{Node: "N1"}, 1},
		{"all", reader, kvapi.SessionRead{}, 1},
		{"of another node", reader, kvapi.SessionRead{Node: "n2"}, 0},
		{"an unknown ID", reader, kvapi.SessionRead{ID: apitest.SomeID}, 0},
		{"without permission", other, kvapi.SessionRead{}, 0},
	} {
		c.req.Scope = tenancy.Default
		if got, _, err := w.Sessions.Read(apitest.Ctx, c.caller, c.req); err != nil || len(got) != c.want {
			t.Errorf("%s: %v, %v", c.name, got, err)
		}
	}
	if err := w.Sessions.Destroy(apitest.Ctx, reader, s.Scope, apitest.SomeID); err != nil {
		t.Errorf("destroy an unknown session: %v", err)
	}
	_, err := w.Sessions.Renew(apitest.Ctx, w.Root, s.Scope, apitest.SomeID)
	apitest.WantError(t, err, errs.NotFound, "Session id '"+apitest.SomeID+"' not found")
}

func TestSession_WithoutTTL(t *testing.T) {
	w := apitest.NewKVWorld(t)
	s := w.Session(kv.Session{})
	apitest.Must(w.Sessions.Renew(apitest.Ctx, w.Root, s.Scope, s.ID))(t)
	if n := w.Sessions.Renewals.Len(); n != 0 {
		t.Errorf("the expiration of %d sessions is tracked", n)
	}
}

func TestSession_RenewWithoutWrite(t *testing.T) {
	w := apitest.NewKVWorld(t)
	s := w.Session(kv.Session{TTL: "10s"})
	before := w.Raft.Index
	for range 10 {
		w.Clock = w.Clock.Add(9 * time.Second)
		apitest.Must(w.Sessions.Renew(apitest.Ctx, w.Root, s.Scope, s.ID))(t)
	}
	if w.Raft.Index != before {
		t.Errorf("%d writes", w.Raft.Index-before)
	}
	if over, _ := w.Sessions.Renewals.Due([]*kv.Session{s}, w.Clock.Add(10*time.Second)); len(over) != 0 {
		t.Error("a session that was renewed is over before its TTL")
	}
	if over, _ := w.Sessions.Renewals.Due([]*kv.Session{s}, w.Clock.Add(20*time.Second)); len(over) != 1 {
		t.Error("a session that was not renewed is not over after twice its TTL")
	}
}

// A transaction fails completely if a permission for a write or a condition is missing. There is a row for each kind of
// write; CVE-2021-38698 is one of them.
func TestTxn_Permissions(t *testing.T) {
	web := catalog.Service{ID: "web1", Service: "web"}
	prepare := func(t *testing.T) (*apitest.KvWorld, *kv.Session) {
		w := apitest.NewKVWorld(t)
		w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, SkipNodeUpdate: true,
			Instance: &catalog.Instance{Service: catalog.Service{ID: "web1", Service: "web", Scope: tenancy.Default}}})
		return w, w.Session(kv.Session{})
	}
	proxy := catalog.Service{ID: "p", Service: "evil", Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{DestinationServiceName: "web"}}
	for _, c := range []struct {
		name  string
		op    fsm.TxnOp
		rules string
		lacks string // without the rules
	}{
		{"check that a key is missing", apitest.KeyOp(kv.CheckNotExists, "nope"), `key "nope" { policy = "read" }`, `'key:read' on "nope"`},
		{"set a key", apitest.KeyOp(kv.Set, "a/1"), `key "a/1" { policy = "write" }`, `'key:write' on "a/1"`},
		{"delete a tree", apitest.KeyOp(kv.DeleteTree, "a/"), `key_prefix "a/" { policy = "write" }`, `'key:write' on "a/"`},
		{"delete a session", fsm.TxnOp{Session: &fsm.SessionDestroy{Scope: tenancy.Default}}, `session "n1" { policy = "write" }`, `'session:write'`},
		{"set a node", apitest.NodeOp(kv.Set, "n1"), `node "n1" { policy = "write" }`, `'node:write' on "n1"`},
		{"set a service", apitest.ServiceOp(kv.Set, catalog.Service{ID: "api", Service: "api"}), `service "api" { policy = "write" }`, `'service:write' on "api"`},
		{"take a service's place", apitest.ServiceOp(kv.Set, catalog.Service{ID: "web1", Service: "api"}),
			`service "api" { policy = "write" } service "web" { policy = "write" }`, `'service:write' on "api"`},
		{"a proxy for another's service", apitest.ServiceOp(kv.Set, proxy),
			`service "evil" { policy = "write" } service "web" { policy = "write" }`, `'service:write' on "evil"`},
		{"delete a service", apitest.ServiceOp(kv.Delete, web), `service "web" { policy = "write" }`, `'node:write' on "n1"`},
		{"set a check of a node", apitest.CheckOp(kv.Set, "c", ""), `node "n1" { policy = "write" }`, `'node:write' on "n1"`},
		{"delete a check of a node", apitest.CheckOp(kv.Delete, "c", ""), `node "n1" { policy = "write" }`, `'node:write' on "n1"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, s := prepare(t)
			if c.op.Session != nil {
				c.op.Session.ID = s.ID
			}
			nobody := w.Caller(tenancy.Default, `key "own" { policy = "write" }`)
			_, _, err := w.Txns.Run(apitest.Ctx, nobody, apitest.TxnOps(apitest.KeyOp(kv.Set, "own"), c.op))
			failure := (*fsm.TxnFailure)(nil)
			if !errors.As(err, &failure) || len(failure.Errors) != 1 || failure.Errors[0].OpIndex != 1 || !strings.Contains(failure.Errors[0].What, "lacks permission "+c.lacks) {
				t.Errorf("without permission: %v", err)
			}
			if p, _, err := w.Kvs.Get(apitest.Ctx, w.Root, apitest.Read("own")); err != nil || p != nil {
				t.Errorf("half of it has happened: %v, %v", p, err)
			}
			if _, _, err := w.Txns.Run(apitest.Ctx, w.Caller(tenancy.Default, c.rules), apitest.TxnOps(c.op)); err != nil {
				t.Errorf("with permission: %v", err)
			}
		})
	}
	w, _ := prepare(t)
	half := w.Caller(tenancy.Default, `service "evil" { policy = "write" }`)
	if _, _, err := w.Txns.Run(apitest.Ctx, half, apitest.TxnOps(apitest.ServiceOp(kv.Set, proxy))); err == nil || !strings.Contains(err.Error(), `'service:write' on "web"`) {
		t.Errorf("a proxy for a service of somebody else: %v", err)
	}
}

// Hidden keys are missing from the results, whether they exist or not. All other operations run.
func TestTxn_DeniedReadsOmitted(t *testing.T) {
	w := apitest.NewKVWorld(t)
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, SkipNodeUpdate: true,
		Instance: &catalog.Instance{Service: catalog.Service{ID: "web1", Service: "web", Scope: tenancy.Default}}})
	for _, c := range []struct {
		name  string
		op    fsm.TxnOp
		rules string // rules with which the key is in the results; "" is none
	}{
		{"a key", apitest.KeyOp(kv.Get, "a/1"), `key "a/1" { policy = "read" }`},
		{"a key that does not exist", apitest.KeyOp(kv.Get, "nope"), ""},
		{"a key that may be missing", apitest.KeyOp(kv.GetOrEmpty, "nope"), `key "nope" { policy = "read" }`},
		{"a node", apitest.NodeOp(kv.Get, "n1"), `node "n1" { policy = "read" }`},
		{"a node that does not exist", apitest.NodeOp(kv.Get, "nope"), ""},
		{"a service", apitest.ServiceOp(kv.Get, catalog.Service{ID: "web1", Service: "web"}), `service "web" { policy = "read" } node "n1" { policy = "read" }`},
		{"a check", apitest.CheckOp(kv.Get, catalog.SerfHealth, ""), `node "n1" { policy = "read" }`},
	} {
		t.Run(c.name, func(t *testing.T) {
			const own = `key "own" { policy = "write" } `
			some := w.Caller(tenancy.Default, own)
			results, _, err := w.Txns.Run(apitest.Ctx, some, apitest.TxnOps(c.op, apitest.KeyOp(kv.Set, "own"), apitest.KeyOp(kv.Get, "own")))
			if err != nil || len(results) != 2 || results[1].KV.Key != "own" {
				t.Errorf("with a change: %+v, %v", results, err)
			}
			if results, meta, err := w.Txns.Run(apitest.Ctx, some, apitest.TxnOps(c.op)); err != nil || len(results) != 0 || !meta.FilteredByACLs {
				t.Errorf("alone: %+v, %+v, %v", results, meta, err)
			}
			for _, last := range []kv.Verb{kv.Get, kv.Unlock} { // a failing read and a failing write
				failure := (*fsm.TxnFailure)(nil)
				_, _, err = w.Txns.Run(apitest.Ctx, w.Caller(tenancy.Default, own+`key "gone" { policy = "write" }`), apitest.TxnOps(c.op, apitest.KeyOp(last, "gone")))
				if !errors.As(err, &failure) || len(failure.Errors) != 1 || failure.Errors[0].OpIndex != 1 {
					t.Errorf("before %s of a key that does not exist: %v", last, err)
				}
			}
			if c.rules == "" {
				return
			}
			if results, _, err := w.Txns.Run(apitest.Ctx, w.Caller(tenancy.Default, c.rules), apitest.TxnOps(c.op)); err != nil || len(results) != 1 {
				t.Errorf("with permission: %+v, %v", results, err)
			}
		})
	}
}

// Whether results were filtered does not reveal which keys exist.
func TestTxn_FilteredKeys(t *testing.T) {
	w := apitest.NewKVWorld(t)
	anonymous := w.Resolve("")
	some := w.Caller(tenancy.Default, `key_prefix "a/" { policy = "read" }`)
	for _, c := range []struct {
		caller acl.Caller
		prefix string
		want   bool
	}{{anonymous, "a/", false}, {anonymous, "nope/", false}, {some, "a/", false}, {some, "", true}, {some, "z", true}, {some, "nope/", true}} {
		_, meta, err := w.Txns.Run(apitest.Ctx, c.caller, apitest.TxnOps(apitest.KeyOp(kv.GetTree, c.prefix)))
		if err != nil || meta.FilteredByACLs != c.want {
			t.Errorf("%s lists %q: filtered %v, %v", c.caller.AccessorID, c.prefix, meta.FilteredByACLs, err)
		}
	}
}

func TestTxn_Reads(t *testing.T) {
	w := apitest.NewKVWorld(t)
	before := w.Raft.Index
	req := apitest.TxnOps(apitest.KeyOp(kv.Get, "a/1"), apitest.KeyOp(kv.GetTree, "a/b/"), apitest.NodeOp(kv.Get, "n1"))
	results, meta, err := w.Txns.Run(apitest.Ctx, w.Root, req)
	if err != nil || len(results) != 4 || meta.Index == 0 || w.Raft.Index != before {
		t.Errorf("%d results, %+v, %v", len(results), meta, err)
	}
	some := w.Caller(tenancy.Default, apitest.KeyRules)
	results, _, err = w.Txns.Run(apitest.Ctx, some, apitest.TxnOps(apitest.KeyOp(kv.GetTree, "")))
	if err != nil || len(results) != 2 {
		t.Errorf("a tree of which some may be read: %v, %v", results, err)
	}
	w.Txns.ListPolicy = true
	if _, _, err = w.Txns.Run(apitest.Ctx, some, apitest.TxnOps(apitest.KeyOp(kv.GetTree, "a/"))); err == nil || !strings.Contains(err.Error(), "'key:list'") {
		t.Errorf("a tree without the list permission: %v", err)
	}
	lost := errs.New(errs.Unavailable, "No cluster leader")
	w.WaitConsistent = func(context.Context, operation.Read) error { return lost }
	if _, _, err := w.Txns.Run(apitest.Ctx, w.Root, req); !errors.Is(err, lost) {
		t.Errorf("without a leader: %v", err)
	}
	req.Stale = true
	if _, _, err := w.Txns.Run(apitest.Ctx, w.Root, req); err != nil {
		t.Errorf("stale: %v", err)
	}
}
