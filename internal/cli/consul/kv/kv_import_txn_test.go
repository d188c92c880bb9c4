package kv

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/apiclient"
)

type importCase struct {
	name              string
	entries           []exportedPair
	prefix, namespace string // flags
	variable          string // CONSUL_NAMESPACE
	server            func(*routestest.Served)
	front             func(http.ResponseWriter, *http.Request) (handled bool) // in front of the server
	fails             bool
	maxRequests       int
}

// importTarget is a server with two more namespaces, a locked key, and a token that may not write denied/.
type importTarget struct {
	*routestest.World
	url, token string
	requests   atomic.Int64
}

func (c importCase) newTarget(t *testing.T) *importTarget {
	s := &importTarget{World: routestest.NewKVWorld(t, func(a *routestest.Served) {
		a.Keys.KVs.CheckNames, a.Keys.Txns.CheckNames = true, true
		if c.server != nil {
			c.server(a)
		}
	})}
	s.Must("PUT", "/v1/namespace", `{"Name":"a"}`, nil)
	s.Must("PUT", "/v1/namespace", `{"Name":"b"}`, nil)
	s.Must("PUT", "/v1/kv/locked?acquire="+s.Session(), "held", nil)
	s.token = s.Token("import", `namespace_prefix "" {
		key_prefix "" { policy = "write" }
		key_prefix "denied/" { policy = "read" }
	}`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.Add(1)
		if c.front == nil || !c.front(w, r) {
			s.Handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *importTarget) stored() (pairs []string) {
	var list []api.KVPair
	s.Must("GET", "/v1/kv/?recurse&ns=*", "", &list)
	for _, p := range list {
		pairs = append(pairs, fmt.Sprintf("%s %q %d %q %d %t", p.Namespace, p.Key, p.Flags, p.Value, p.LockIndex, p.Session != ""))
	}
	return pairs
}

func (c importCase) run(t *testing.T, s *importTarget) clitest.Result {
	data, err := json.Marshal(c.entries)
	routestest.Check(t, err)
	env := map[string]string{"CONSUL_HTTP_ADDR": s.url, "CONSUL_HTTP_TOKEN": s.token, "CONSUL_NAMESPACE": c.variable}
	return clitest.Environment{Stdin: string(data), Env: env}.Run(t, "kv", "import", "-prefix", c.prefix, "-namespace", c.namespace, "-")
}

// putEach is the oracle: it writes one key after another, until one fails.
func (c importCase) putEach(t *testing.T, s *importTarget) (out string, failure error) {
	client, err := apiclient.Open(&api.Config{Address: s.url, Token: s.token, Namespace: c.variable, Transport: &http.Transport{}})
	routestest.Check(t, err)
	for _, e := range c.entries {
		value, _ := base64.StdEncoding.DecodeString(e.Value)
		pair := &api.KVPair{Key: joinPrefix(c.prefix, e.Key), Flags: e.Flags, Value: value}
		if _, err := client.KV().Put(pair, &api.WriteOptions{Namespace: cmp.Or(c.namespace, e.Namespace), Partition: e.Partition}); err != nil {
			return out, err
		}
		out += "Imported: " + pair.Key + "\n"
	}
	return out, nil
}

func entry(key, value string) exportedPair {
	return exportedPair{Key: key, Value: base64.StdEncoding.EncodeToString([]byte(value))}
}

func entries(count int, change func(n int, e *exportedPair)) (list []exportedPair) {
	for n := range count {
		list = append(list, entry(fmt.Sprint("app/", n), "value"))
		if change != nil {
			change(n, &list[n])
		}
	}
	return list
}

// amid puts entries into the second transaction of an import.
func amid(special ...exportedPair) []exportedPair {
	return slices.Insert(entries(120, nil), 90, special...)
}

func TestImport_SameAsSingleWrites(t *testing.T) {
	mixed := entries(200, func(n int, e *exportedPair) { e.Namespace = []string{"", "a", "b"}[n%3] })
	growing := entries(200, func(n int, e *exportedPair) { *e = entry(e.Key, strings.Repeat("x", n)) })
	valueLimit := func(a *routestest.Served) { a.Config.KVMaxValueSize = 100 }
	reject := func(status int, matches func(*http.Request) bool) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, r *http.Request) bool {
			if matches(r) {
				http.Error(w, "not supported", status)
			}
			return matches(r)
		}
	}
	for _, c := range []importCase{
		{name: "many", entries: entries(641, nil), prefix: "copy/", maxRequests: 11},
		{name: "duplicates", entries: amid(entry("app/89", "new"), entry("app/91", "old"), entry("app/0", "")), maxRequests: 3},
		{name: "binary, flags and lock", maxRequests: 3, entries: amid(
			entry("binary", "\x00\xff\n"), exportedPair{Key: "flags", Flags: 1<<64 - 1}, entry("locked", "new"))},
		{name: "unusual names", entries: amid(entry("a b/é?x#%2F<", ""), entry("folder/", "")), maxRequests: 3},
		{name: "largest values", maxRequests: 7, entries: amid(
			entry("1", strings.Repeat("x", 512<<10)), entry("2", strings.Repeat("y", 400<<10)), entry("3", strings.Repeat("z", 200<<10)))},
		{name: "growing values", entries: growing, maxRequests: 20},
		{name: "namespaces", entries: mixed, maxRequests: 6},
		{name: "namespace flag", entries: mixed, namespace: "b", maxRequests: 5},
		{name: "namespace variable", entries: amid(mixed[:9]...), variable: "b", maxRequests: 10},
		{name: "small transactions", entries: entries(200, nil), maxRequests: 20,
			server: func(a *routestest.Served) { a.Config.TxnMaxReqLen = 2000 }},
		{name: "no transactions", entries: amid(), maxRequests: 126,
			front: reject(http.StatusForbidden, func(r *http.Request) bool { return r.URL.Path == "/v1/txn" })},

		{name: "denied", entries: amid(entry("denied/1", ""), entry("denied/2", "")), fails: true, maxRequests: 16},
		{name: "invalid name", entries: amid(entry("a/../b", "")), fails: true, maxRequests: 16},
		{name: "empty segment", entries: amid(entry("a//b", "")), fails: true, maxRequests: 5},
		{name: "no name", entries: amid(entry("", "")), fails: true, maxRequests: 4},
		{name: "leading slash", entries: amid(entry("/a", "")), fails: true, maxRequests: 4},
		{name: "unprintable name", entries: amid(entry("a\x01b", "")), fails: true, maxRequests: 4},
		{name: "invalid prefix", entries: amid(), prefix: "\xff", fails: true, maxRequests: 1},
		{name: "value too large", entries: amid(entry("large", strings.Repeat("x", 512<<10+1))), fails: true, maxRequests: 4},
		{name: "lower value limit", entries: amid(entry("large", strings.Repeat("x", 101))), server: valueLimit, fails: true, maxRequests: 4},
		{name: "growing past the limit", entries: growing, server: valueLimit, fails: true, maxRequests: 103},
		{name: "missing namespace", entries: amid(mixed[1], exportedPair{Key: "k", Namespace: "c"}), fails: true, maxRequests: 16},
		{name: "missing partition", entries: amid(exportedPair{Key: "k", Partition: "c"}), fails: true, maxRequests: 4},
		{name: "community edition", entries: amid(mixed[1]), fails: true, maxRequests: 4,
			front: reject(http.StatusBadRequest, func(r *http.Request) bool { return r.URL.Query().Has("ns") })},
	} {
		t.Run(c.name, func(t *testing.T) {
			target, oracle := c.newTarget(t), c.newTarget(t)
			got := c.run(t, target)
			wantOut, failure := c.putEach(t, oracle)
			if (failure != nil) != c.fails || (got.Code != 0) != c.fails || got.Out != wantOut {
				t.Fatalf("kv import printed %d lines and %q with exit code %d, want %d lines and the error %v",
					strings.Count(got.Out, "\n"), got.Err, got.Code, strings.Count(wantOut, "\n"), failure)
			}
			if c.fails {
				// The first line of a denial ends with the token's accessor, and an unprintable key is escaped.
				cause, _, _ := strings.Cut(failure.Error(), "AccessorID")
				key := c.entries[strings.Count(wantOut, "\n")].Key
				key, _, _ = strings.Cut(key, "\x01")
				if !strings.HasPrefix(got.Err, "Error! Failed writing data for key ") || !strings.Contains(got.Err, key) ||
					!strings.Contains(got.Err, cause) {
					t.Errorf("kv import failed with %q, want the key %q and %q", got.Err, key, cause)
				}
			}
			if got, want := target.stored(), oracle.stored(); !slices.Equal(got, want) {
				t.Errorf("stored %.60q, want %.60q", got, want)
			}
			if got := int(target.requests.Load()); got > c.maxRequests {
				t.Errorf("%d requests, want at most %d", got, c.maxRequests)
			}
		})
	}
}

// The transaction may have been applied, and a second one would overwrite what others have written since.
func TestImport_UnknownOutcomeIsNotResent(t *testing.T) {
	c := importCase{entries: entries(100, nil), front: func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/txn" {
			return false
		}
		http.Error(w, "leadership lost", http.StatusInternalServerError)
		return true
	}}
	target := c.newTarget(t)
	got := c.run(t, target)
	const want = "Error! Failed writing data for key app/1: in a transaction with the keys up to app/64: Unexpected response code: 500"
	if got.Code != 1 || got.Out != "Imported: app/0\n" || !strings.HasPrefix(got.Err, want) || target.requests.Load() != 2 {
		t.Errorf("kv import = %+v after %d requests, want %q after 2", got, target.requests.Load(), want)
	}
}
