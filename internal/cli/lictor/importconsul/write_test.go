package importconsul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
)

// fakeCluster has fixed responses, and records writes. Requests are written as "METHOD PATH", with "?QUERY" if there is one.
type fakeCluster struct {
	mu        sync.Mutex
	responses map[string]string // by request; one that starts with "!" has status 400
	writes    []string          // each with its body
}

var listRoute = regexp.MustCompile(`^/v1/(acl/[a-z-]+s|config/[a-z-]+|kv/|query|catalog/nodes|health/state/any|connect/intentions)$`)

func (f *fakeCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("index") == "invalid" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	body, _ := io.ReadAll(r.Body)
	f.mu.Lock()
	defer f.mu.Unlock()
	query := r.URL.Query()
	query.Del("consistent")
	request := strings.TrimSuffix(r.Method+" "+strings.TrimPrefix(r.URL.Path, "/v1/")+"?"+query.Encode(), "?")
	w.Header().Set("X-Consul-Index", "1")
	fallback := "null"
	switch {
	case r.Method != http.MethodGet:
		fallback = "true"
	case listRoute.MatchString(r.URL.Path):
		fallback = "[]"
	}
	if r.Method != http.MethodGet && !strings.Contains(string(body), recordName) {
		f.writes = append(f.writes, request+" "+string(body))
	}
	text, refused := strings.CutPrefix(cmp.Or(f.responses[request], map[string]string{
		"GET agent/self":     `{"DebugConfig":{"ACLsEnabled":true,"ACLDefaultPolicy":"deny","DefaultIntentionPolicy":""}}`,
		"GET acl/token/self": `{"Policies":[{"ID":"00000000-0000-0000-0000-000000000001"}]}`,
		"GET partitions":     `[{"Name":"default"}]`,
		"GET namespaces":     `[{"Name":"default"}]`,
	}[request], fallback), "!")
	if refused {
		w.WriteHeader(http.StatusBadRequest)
	}
	_, _ = io.WriteString(w, text)
}

func (f *fakeCluster) set(request, response string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.responses[request] = response
}

// written returns the position of the first write that contains text, or -1.
func (f *fakeCluster) written(text string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.IndexFunc(f.writes, func(write string) bool { return strings.Contains(write, text) })
}

func newFakeImport(t *testing.T) (i *importer, from, to *fakeCluster) {
	start := func(name string) (*fakeCluster, *reader) {
		f := &fakeCluster{responses: map[string]string{}}
		server := httptest.NewServer(f)
		t.Cleanup(server.Close)
		return f, &reader{cluster: &cluster{name: name, base: server.URL, client: server.Client(), reads: make(chan struct{}, parallel)}}
	}
	i = &importer{}
	from, i.from = start("old")
	to, i.to = start("new")
	var err error
	if i.journal, err = openJournal(filepath.Join(t.TempDir(), "state"), i.from.base); err != nil {
		t.Fatal(err)
	}
	return i, from, to
}

func mustPlan(t *testing.T, i *importer) *plan {
	t.Helper()
	p, err := i.plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// markImported adds objects of the new cluster to the state file. The fake does not store the record.
func markImported(t *testing.T, i *importer, imported func(*object) bool) {
	for _, o := range mustPlan(t, i).existing {
		i.journal.file.written[o.digest] = imported(o)
	}
}

func TestImport_RestrictedNamespaceManagement(t *testing.T) {
	i, from, to := newFakeImport(t)
	const namespaces = `[{"Name":"default"},{"Name":"shop"}]`
	from.set("GET namespaces", namespaces)
	from.set("GET acl/policies?ns=shop", `[{"ID":"old","Name":"namespace-management"}]`)
	from.set("GET acl/policy/old?ns=shop", `{"ID":"old","Rules":"acl = \"read\""}`)
	from.set("GET acl/tokens?ns=shop", `[{"AccessorID":"a","SecretID":"3f1a52f6-5c4e-4b6e-9a53-000000000001",
		"Policies":[{"ID":"old","Name":"namespace-management"}]}]`)
	to.set("GET acl/policies?ns=shop", `[{"ID":"new","Name":"namespace-management"}]`)
	to.set("GET acl/policy/new?ns=shop", `{"ID":"new","Rules":"acl = \"write\""}`)
	to.set("PUT acl/policy/new?ns=shop", "!refused")
	if _, err := i.apply(t.Context(), mustPlan(t, i), func(int) {}); err == nil || to.written("PUT acl/token") >= 0 {
		t.Fatalf("SAFETY: apply() = %v with a rejected policy, and wrote %q; want an error, and no token", err, to.writes)
	}

	to.set("GET namespaces", namespaces) // the import continues
	to.set("PUT acl/policy/new?ns=shop", "{}")
	to.writes = nil
	_, err := i.apply(t.Context(), mustPlan(t, i), func(int) {})
	policy := to.written(`PUT acl/policy/new?ns=shop {"Name":"namespace-management","Rules":"acl = \"read\""}`)
	if err != nil || policy < 0 || to.written("PUT acl/token") < policy {
		t.Errorf("SAFETY: apply() = %v, and wrote %q; want the old rules, then the token", err, to.writes)
	}
}

// cancelOnWrite ends a watch at its first line of output.
type cancelOnWrite context.CancelFunc

func (cancel cancelOnWrite) Write(text []byte) (int, error) {
	cancel()
	return len(text), nil
}

func TestWatch_RevokesTokensWhilePaused(t *testing.T) {
	for name, entry := range map[string]string{
		"rejected deny":  `[{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"deny"}]}]`,
		"reason to stop": `[{"Kind":"service-intentions","Name":"db","Future":1}]`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i, from, to := newFakeImport(t)
			to.set("GET acl/tokens", `[{"AccessorID":"revoked","SecretID":"s"}]`)
			const db = `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"*","Action":"deny"}]}`
			const api = `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`
			to.set("GET config/service-intentions", "["+db+","+api+"]")
			to.set("GET config/service-intentions/db", db)
			to.set("GET config/service-intentions/api", api)
			markImported(t, i, func(*object) bool { return true })
			from.set("GET config/service-intentions", entry)
			from.set("GET kv/?recurse=", `[{"Key":"unrelated"}]`)
			to.set("PUT config?cas=null", "!refused")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			i.watch(ctx, &printer{env: &command.Env{Out: cancelOnWrite(cancel)}}, nil, newStatus(i.to.cluster, time.Minute), false)
			if to.written("DELETE acl/token/revoked") < 0 || to.written("DELETE config/service-intentions/db") >= 0 ||
				to.written("unrelated") < 0 {
				t.Errorf("SAFETY: watch() wrote %q, want the token deleted, the key written and the intention held back", to.writes)
			}
			if to.written("DELETE config/service-intentions/api") < 0 {
				t.Errorf("SAFETY: watch() wrote %q, want the allowing intention deleted", to.writes)
			}
		})
	}
}

func TestPlan_HoldsBackWhatDependsOnConflict(t *testing.T) {
	i, from, to := newFakeImport(t)
	from.set("GET operator/expirations", "!not Lictor")
	to.set("GET acl/roles", `[{"ID":"own","Name":"admin"}]`)
	from.set("GET acl/roles", `[{"ID":"r","Name":"admin"}]`)
	from.set("GET acl/binding-rules", `[{"ID":"held","BindType":"role","BindName":"admin"},{"ID":"free","BindType":"role","BindName":"b"}]`)
	from.set("GET config/service-defaults", `[{"Kind":"service-defaults","Name":"guarded","EnvoyExtensions":[{"Name":"a"}]}]`)
	const entry = `{"Kind":"service-intentions","Name":%q,"Sources":[{"Name":"web","Action":"allow"},{"Name":"job","Action":"deny"}]}`
	from.set("GET config/service-intentions", fmt.Sprintf("["+entry+","+entry+","+entry+"]", "guarded", "*", "free"))
	p, err := i.plan(t.Context())
	if !errors.Is(err, errConflict) {
		t.Fatalf("plan() = %v, want a conflict", err)
	}
	var made []string
	for _, c := range p.changes {
		made = append(made, cmp.Or(c.name, c.id))
	}
	if want := []string{"free", "job => free", "web => free", "job => guarded", "job => *"}; !slices.Equal(made, want) || len(p.waiting) != 3 {
		t.Errorf("SAFETY: changes = %q and %v wait, want %q and 3 that wait", made, p.waiting, want)
	}
}

// TestNarrows compares narrows with the decisions of all lists of up to three permissions.
func TestNarrows(t *testing.T) {
	lists := [][]any{nil}
	for n := 0; len(lists[n]) < 3; n++ {
		for _, p := range [][2]string{{"allow", "/"}, {"allow", "/a"}, {"allow", "/b"}, {"deny", "/"}, {"deny", "/a"}} {
			lists = append(lists, append(slices.Clone(lists[n]), map[string]any{"Action": p[0], "Path": p[1]}))
		}
	}
	allows := func(source fields, path string, byDefault bool) bool {
		for _, p := range source.objects("Permissions") {
			if strings.HasPrefix(path, p.text("Path")) {
				return p.text("Action") == "allow"
			}
		}
		return byDefault
	}
	found := 0
	for _, a := range lists {
		for _, b := range lists {
			before, after := fields{"Permissions": a}, fields{"Permissions": b}
			if !narrows(before, after) {
				continue
			}
			found++
			for _, path := range []string{"/a", "/b", "/c"} {
				if allows(after, path, false) && !allows(before, path, false) || allows(after, path, true) && !allows(before, path, true) {
					t.Fatalf("SAFETY: narrows(%v, %v), but %s is allowed only afterwards", a, b, path)
				}
			}
		}
	}
	if found <= len(lists) {
		t.Errorf("only %d pairs narrow", found)
	}
}

func TestImport_KeepsValueOfLockedKey(t *testing.T) {
	i, from, to := newFakeImport(t)
	from.set("GET kv/?recurse=", `[{"Key":"leader","Value":"b2xk"},{"Key":"free","Value":"b2xk","ModifyIndex":3},{"Key":"missing"},
		{"Key":"large","Flags":0,"Value":"`+strings.Repeat("A", batchBytes)+`"}]`)
	to.set("GET kv/?recurse=", `[{"Key":"leader","Value":"bmV3","Session":"s"},{"Key":"free","ModifyIndex":7},
		{"Key":"large","ModifyIndex":8},{"Key":"deleted","ModifyIndex":9}]`)
	to.set("PUT kv/large?cas=8&flags=0", "false") // locked after the plan
	markImported(t, i, func(o *object) bool { return o.id == "deleted" })
	p := mustPlan(t, i)
	failed, err := i.apply(t.Context(), p, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	if to.written("leader") >= 0 {
		t.Error("SAFETY: the locked key was written")
	}
	for _, want := range []string{
		`{"Index":7,"Key":"free","Value":"b2xk","Verb":"cas"}`, `{"Index":0,"Key":"missing","Verb":"cas"}`,
		`{"Index":9,"Key":"deleted","Verb":"delete-cas"}`,
	} {
		if to.written(want) < 0 {
			t.Errorf("writes = %.200q, want %s", to.writes, want)
		}
	}
	p.addResults(failed)
	if len(p.notes) != 2 || !strings.Contains(p.notes[0], "leader: it is locked") || !strings.Contains(p.notes[1], "large: it was changed") {
		t.Errorf("notes = %q, want one for leader and one for large", p.notes)
	}
}
