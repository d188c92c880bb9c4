package kvapi_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// After any sequence of changes each watcher has the last state, without a busy loop of queries.
func TestBlockingQuery_WatchersEndAtTheLastState(t *testing.T) {
	forms := map[string]func(context.Context, *kvapi.KVs, acl.Caller, kvapi.KVRead) (string, uint64, error){
		"get": func(ctx context.Context, e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (string, uint64, error) {
			p, meta, err := e.Get(ctx, caller, q)
			if p == nil {
				return "none", meta.Index, err
			}
			return fmt.Sprint(p.Key, string(p.Value)), meta.Index, err
		},
		"list": func(ctx context.Context, e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (string, uint64, error) {
			list, meta, err := e.List(ctx, caller, q)
			text := ""
			for _, p := range list {
				text += fmt.Sprint(p.Key, string(p.Value), " ")
			}
			return text, meta.Index, err
		},
		"names": func(ctx context.Context, e *kvapi.KVs, caller acl.Caller, q kvapi.KVRead) (string, uint64, error) {
			names, meta, err := e.Part(ctx, caller, q, "/", operation.Page{Limit: 3})
			return fmt.Sprint(names), meta.Index, err
		},
	}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				w := apitest.NewKVWorld(t)
				team := w.In("default", "team")
				rules := []string{``, `key_prefix "" { policy = "read" }`, `key_prefix "x/" { policy = "read" }`, `key "x/1" { policy = "read" }`,
					`key_prefix "" { policy = "read" } key_prefix "x/2" { policy = "deny" }`}
				policy := w.Policy(tenancy.Default, "p", rules[1])
				narrow := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: policy.ID}}}).SecretID
				ctx, cancel := context.WithCancel(t.Context())
				type watcher struct {
					name, value string
					answers     int
					query       func(index uint64) (string, uint64, error)
				}
				var all []*watcher
				for form, query := range forms {
					for _, key := range []string{"x/1", "x/", "x/2", "y", ""} {
						if form == "get" && key == "" {
							continue
						}
						for who, secret := range map[string]logging.Secret{"root": w.Root.Token.SecretID, "narrow": narrow} {
							for _, s := range []tenancy.Scope{tenancy.Default, team, {Partition: "default", Namespace: "*"}} {
								if s.Namespace == "*" && form != "list" {
									continue
								}
								all = append(all, &watcher{name: fmt.Sprint(form, " ", key, " ", who, " ", s), query: func(index uint64) (string, uint64, error) {
									return query(ctx, w.Kvs, w.Resolve(secret), kvapi.KVRead{Scope: s, Key: key, Read: operation.Read{MinIndex: index, MaxWait: time.Hour}})
								}})
							}
						}
					}
				}
				for _, o := range all {
					go func() {
						index := uint64(0)
						for ctx.Err() == nil {
							value, next, err := o.query(index)
							if ctx.Err() != nil {
								return
							}
							if o.answers++; o.answers > 300 {
								t.Errorf("%s is queried without a pause: %d at %d, %v", o.name, next, index, err)
								return
							}
							if err != nil { // permission denied
								o.value = "error"
								index = 0
								backoff.For(ctx, time.Second)
								continue
							}
							o.value = value
							if next < index {
								next = 0
							}
							index = next
						}
					}()
				}
				for step := range 40 {
					s := []tenancy.Scope{tenancy.Default, team}[random.IntN(2)]
					key := []string{"x/1", "x/2", "x/3/4", "y", "z"}[random.IntN(5)]
					switch n := random.IntN(20); {
					case n < 9:
						op := apitest.KvOp(kv.Set, key)
						op.Pair.Scope, op.Pair.Value = s, []byte(fmt.Sprint(step))
						w.Propose(op)
					case n < 14:
						op := apitest.KvOp(kv.Delete, key)
						op.Pair.Scope = s
						w.Propose(op)
					case n < 16:
						op := apitest.KvOp(kv.DeleteTree, []string{"x/", "", "y"}[random.IntN(3)])
						op.Pair.Scope = s
						w.Propose(op)
					case n < 17:
						w.Restore()
					default:
						policy.Rules = rules[random.IntN(len(rules))]
						apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, policy.ID, *policy, nil))(t)
					}
					time.Sleep([]time.Duration{0, time.Microsecond, time.Millisecond, 50 * time.Millisecond, 3 * time.Second}[random.IntN(5)])
				}
				time.Sleep(10 * time.Second)
				synctest.Wait()
				for _, o := range all {
					want, _, err := o.query(0)
					if err != nil {
						want = "error"
					}
					if o.value != want {
						t.Errorf("%s has %q, want %q", o.name, o.value, want)
					}
					if o.value != "error" && o.answers > 200 {
						t.Errorf("%s had %d answers", o.name, o.answers)
					}
				}
				cancel()
				synctest.Wait()
			})
		})
	}
}
