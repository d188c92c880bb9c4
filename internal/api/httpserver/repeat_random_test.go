package httpserver_test

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
)

// Random changes and reads. One of the parts in <a|b|c> is chosen each time. Some changes fail, for example in a deleted namespace.
var (
	randomChanges = []string{
		`PUT /v1/kv/<a/1|b>?<|ns=team|partition=other> <x|y|>`,
		`PUT /v1/kv/<a/1|b>?<acquire|release>=SESSION <x|y>`,
		`DELETE /v1/kv/<a/1|b>?<|ns=team|partition=other>`,
		`PUT /v1/catalog/register?<|ns=team|partition=other> {"Node":"<n1|n2>","Address":"10.0.0.<1|2>","Service":{"Service":"<web|db>","Tags":["<v1|v2>"]},"Check":{"CheckID":"alive","ServiceID":"web","Status":"<passing|critical>"}}`,
		`PUT /v1/catalog/register {"Node":"n2","Address":"10.0.0.2","Service":{"Kind":"connect-proxy","Service":"proxy","Port":<81|82>,"Proxy":{"DestinationServiceName":"web"}}}`,
		`PUT /v1/catalog/register {"Node":"n2","Address":"10.0.0.2","Check":{"CheckID":"_node_maintenance","Status":"critical"}}`,
		`PUT /v1/catalog/deregister {"Node":"n2"<|,"ServiceID":"web"|,"CheckID":"_node_maintenance">}`,
		`PUT /v1/config {"Kind":"service-defaults","Name":"web","Protocol":"<http|tcp>"}`,
		`PUT /v1/acl/policy/POLICY {"Name":"reader","Rules":"key_prefix \"<|a>\" { policy = \"<read|deny>\" } service_prefix \"\" { policy = \"<read|deny>\" } node_prefix \"\" { policy = \"<read|deny>\" }"}`,
		`PUT /v1/acl/token?<|ns=team|partition=other> {"AccessorID":"ACCESSOR","SecretID":"SECRET","Policies":[{"Name":"reader"}]}`,
		`PUT /v1/acl/token/ACCESSOR {"SecretID":"SECRET",<"Policies":[{"Name":"reader"}]|"ServiceIdentities":[{"ServiceName":"web"}]>}`,
		`DELETE /v1/acl/token/ACCESSOR`,
		`PUT /v1/namespace {"Name":"team"}`,
		`PUT /v1/partition {"Name":"other"}`,
		`DELETE /v1/namespace/team`,
	}
	randomReads = []string{
		`/v1/kv/<a/1|b>?<|ns=team|partition=other>&<|raw|pretty|recurse|keys|stale>`,
		`/v1/health/<service|connect>/<web|db>?<|ns=team|partition=other>&<|passing|tag=v1|merge-central-config|cached|near=n1>`,
	}
	alternatives = regexp.MustCompile(`<[^>]*>`)
)

// TestRepeat_RandomChanges compares the responses to equal requests with those of the handler, between random changes.
func TestRepeat_RandomChanges(t *testing.T) {
	w := newRepeatWorld(t, httpserver.Limits{})
	const secret = "5c1f0b4e-0000-4c55-8f0e-000000000001"
	w.Token("reader", repeatRules)
	var policy struct{ ID string }
	w.Must("GET", "/v1/acl/policy/name/reader", "", &policy)
	names := strings.NewReplacer("SESSION", w.Session(), "POLICY", policy.ID, "SECRET", secret, "ACCESSOR", "5c1f0b4e-0000-4c55-8f0e-000000000002")
	random := rand.New(rand.NewPCG(1, 2))
	choose := func(from []string) string {
		return alternatives.ReplaceAllStringFunc(names.Replace(from[random.IntN(len(from))]), func(parts string) string {
			all := strings.Split(strings.Trim(parts, "<>"), "|")
			return all[random.IntN(len(all))]
		})
	}
	conn, repeated, change := w.dial(), 0, ""
	for range 1000 {
		if random.IntN(4) == 0 {
			change = choose(randomChanges)
			method, rest, _ := strings.Cut(change, " ")
			path, body, _ := strings.Cut(rest, " ")
			w.Call(method, path, body, routestest.AsManagement)
		}
		path, token := choose(randomReads), []string{secret, routestest.Management}[random.IntN(2)]
		req := httptest.NewRequest(http.MethodGet, path, nil)
		req.Header.Set("X-Consul-Token", token)
		rec := httptest.NewRecorder()
		w.Handler.ServeHTTP(rec, req)
		want := responseText(rec.Result())
		for range 3 {
			got, again := w.get(conn, path, token)
			if got != want {
				t.Fatalf("%s after %s, repeated %v:\n%s\nwant\n%s", path, change, again, got, want)
			}
			if again {
				repeated++
			}
		}
	}
	if repeated < 100 {
		t.Errorf("only %d responses were repeated", repeated)
	}
}
