package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// aSharedRoot returns a move from old to a new server that has the same root.
func aSharedRoot(t *testing.T, old *serverFiles, settings ...string) *move {
	m := newMove(t, old, nil)
	hasRoot := func(f *serverFiles) {
		waitUntil(t, "the CA has a root", func() bool { return strings.Contains(f.read(t, "connect/ca/roots"), "BEGIN") })
	}
	hasRoot(old)
	clusterID := regexp.MustCompile(`connect \{.*`).FindString(m.run(t, "shared-ca ca.json", 0))
	m.to = aServer(t, newManagement, append(settings, clusterID)...)
	hasRoot(m.to)
	for _, f := range []*serverFiles{m.from, m.to} {
		f.consul(t, "", "connect", "ca", "set-config", "-config-file", filepath.Join(m.dir, "ca.json"))
	}
	return m
}

func (f *serverFiles) registerPassing(t *testing.T, name, query string) {
	f.must(t, "PUT", "agent/service/register"+query,
		`{"Name":%q,"Address":"127.0.0.1","Port":1,"Check":{"CheckID":%[1]q,"TTL":"1h","Status":"passing"}}`, name)
}

// awaitText waits until the response for path contains text, or no longer does.
func (f *serverFiles) awaitText(t *testing.T, path, text string, want bool) {
	t.Helper()
	waitUntil(t, fmt.Sprintf("%q in %s is %t", text, path, want), func() bool { return strings.Contains(f.read(t, path), text) == want })
}

func replaceResponse(r *http.Response, status int, body string) {
	_ = r.Body.Close()
	r.StatusCode, r.Header, r.ContentLength, r.Body = status, http.Header{}, int64(len(body)), io.NopCloser(strings.NewReader(body))
}

const (
	attention    = "operator/attention"
	noImportItem = `"Kind":"imports","Count":0`
	mirroredID   = "lictor-mirror-"
)

// hasProblem reports whether a current problem has a text. The response also lists the resolved ones that the leader has recorded.
func (f *serverFiles) hasProblem(t *testing.T, text string) bool {
	t.Helper()
	var concerns []struct{ Items json.RawMessage }
	if err := json.Unmarshal([]byte(f.read(t, attention)), &concerns); err != nil {
		t.Fatal(err)
	}
	for _, concern := range concerns {
		if strings.Contains(string(concern.Items), text) {
			return true
		}
	}
	return false
}

func TestImport_MirrorStartsDespiteProblems(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	for _, tc := range []struct {
		name, named string
		setup       func(*testing.T, *move) (fix func())
	}{
		{"name conflict", "(payments-admin) pauses the import", func(t *testing.T, m *move) func() {
			m.from.must(t, "PUT", "acl/policy", `{"Name":"payments-admin","Rules":"operator = \"read\""}`)
			id := m.to.must(t, "PUT", "acl/policy", `{"Name":"payments-admin"}`)
			return func() { m.to.must(t, "DELETE", "acl/policy/"+id, "") }
		}},
		{"rejected entry", "service-router/payments was rejected", func(t *testing.T, m *move) func() {
			m.from.must(t, "PUT", "config", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
			m.from.must(t, "PUT", "config", `{"Kind":"service-router","Name":"payments"}`)
			m.to.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"payments","Protocol":"tcp"}`)
			return func() { m.to.must(t, "DELETE", "config/service-defaults/payments", "") }
		}},
		{"rotated root", "no longer signs with the shared root", func(t *testing.T, m *move) func() {
			m.run(t, "shared-ca other.json", 0)
			set := func(f *serverFiles) {
				f.consul(t, "", "connect", "ca", "set-config", "-config-file", filepath.Join(m.dir, "other.json"))
			}
			set(m.from)
			return func() { set(m.to) }
		}},
		{"failing list", "/v1/acl/roles", func(t *testing.T, m *move) func() {
			var fixed atomic.Bool
			m.from = through(t, m.from, func(r *http.Response) error {
				if r.Request.URL.Path == "/v1/acl/roles" && !fixed.Load() {
					replaceResponse(r, http.StatusBadRequest, "blocked")
				}
				return nil
			})
			return func() { fixed.Store(true) }
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := aSharedRoot(t, aServer(t, oldManagement))
			m.from.registerPassing(t, "web", "")
			m.to.registerPassing(t, "api", "")
			m.to.must(t, "PUT", "acl/token", `{"SecretID":%q}`, tokenSecret(2))
			fix := tc.setup(t, m)
			mirror := startProcess(t, m.command("consul", "-mesh", "-yes"))
			if err := mirror.Await("Mirroring 1 instance of", 2); err != nil {
				t.Fatal(err)
			}
			m.to.awaitText(t, "health/service/web?passing", mirroredID, true)
			m.from.awaitText(t, "health/service/api?passing", mirroredID, true)
			m.to.awaitText(t, attention, tc.named, true)
			if _, got := m.to.send(t, tokenSecret(2), "GET", attention, ""); !strings.Contains(got, noImportItem) {
				t.Errorf("SAFETY: attention for a token without permissions = %s", got)
			}
			fix()
			m.to.awaitText(t, attention, noImportItem, true)
		})
	}
}

func TestImport_MirrorWaitsForCluster(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := aSharedRoot(t, aServer(t, oldManagement))
	m.from.registerPassing(t, "web", "")
	var available atomic.Bool
	m.from = through(t, m.from, func(r *http.Response) error {
		if !available.Load() { // a load balancer without a target
			replaceResponse(r, http.StatusNotFound, "<html>Not Found</html>")
		}
		return nil
	})
	mirror := startProcess(t, m.command("consul", "-mesh", "-yes"))
	if err := mirror.Await("Cannot start the mirror, will retry", 1); err != nil {
		t.Fatal(err)
	}
	m.to.awaitText(t, attention, "request to the old cluster", true)
	available.Store(true)
	m.to.awaitText(t, "health/service/web?passing", mirroredID, true)
	m.to.awaitText(t, attention, noImportItem, true)
}

func TestImport_OverviewShowsDeadWatch(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	m.from.awaitText(t, "connect/ca/roots", "BEGIN", true)
	var reports atomic.Int64
	m.to = through(t, m.to, func(r *http.Response) error {
		if r.Request.URL.Path == "/v1/operator/import-status" {
			reports.Add(1)
		}
		return nil
	})
	watch := startProcess(t, m.command("consul", "-watch", "-mesh-ttl", "3s", "-yes"))
	waitUntil(t, "the import has reported", func() bool { return reports.Load() > 0 })
	watch.Kill()
	m.to.awaitText(t, attention, "has not reported since", true)

	watch = startProcess(t, m.command("consul", "-watch", "-mesh-ttl", "3s", "-yes"))
	m.to.awaitText(t, attention, noImportItem, true)
	if err := watch.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-watch.Done
	if got := m.to.read(t, attention); !strings.Contains(got, noImportItem) {
		t.Errorf("attention after an orderly stop = %s", got)
	}
}

func TestImport_MirrorOfNamespaces(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := aSharedRoot(t, aServer(t, oldManagement))
	old, next := m.from, m.to
	old.must(t, "PUT", "namespace", `{"Name":"shop"}`)

	const filtered = "{ }" // gets the header for a list that ACLs have shortened
	type fault struct {
		path, body string
		status     int
	}
	var current atomic.Pointer[fault]
	var injected, deregistered atomic.Int64
	var watched sync.Map
	m.from = through(t, old, func(r *http.Response) error {
		if query := r.Request.URL.Query(); query.Has("wait") {
			watched.Store(query.Get("ns"), true)
		}
		if f := current.Load(); f != nil && r.Request.URL.Path == f.path {
			injected.Add(1)
			if replaceResponse(r, f.status, f.body); f.body == filtered {
				r.Header = http.Header{"X-Consul-Index": {"1"}, "X-Consul-Results-Filtered-By-Acls": {"true"}}
			}
		}
		return nil
	})
	m.to = through(t, next, func(r *http.Response) error {
		if strings.Contains(r.Request.URL.Path, "/deregister/") {
			deregistered.Add(1)
		}
		return nil
	})
	mirror := startProcess(t, m.command("consul", "-mesh", "-yes"))
	if err := mirror.Await("Mirroring 0 instances", 2); err != nil {
		t.Fatal(err)
	}
	old.must(t, "PUT", "namespace", `{"Name":"later"}`)
	for _, namespace := range []string{"default", "shop", "later"} {
		query := "?ns=" + namespace
		old.registerPassing(t, "web", query)
		next.awaitText(t, "health/service/web"+query+"&passing", mirroredID, true)
		start := time.Now()
		old.must(t, "PUT", "agent/check/fail/web"+query, "")
		next.awaitText(t, "health/service/web"+query+"&passing", mirroredID, false)
		t.Logf("namespace %s: critical after %s", namespace, time.Since(start))
		if _, ok := watched.Load(strings.TrimPrefix(namespace, "default")); !ok {
			t.Errorf("no blocking query for namespace %s", namespace)
		}
	}

	mirror.Kill()
	mirror = startProcess(t, m.command("consul", "-mesh", "-mesh-ttl", "3s", "-yes"))
	if err := mirror.Await("Mirroring 3 instances of the old", 1); err != nil {
		t.Fatal(err)
	}
	for _, f := range []fault{
		{"/v1/namespaces", "Not Found", 404}, {"/v1/namespaces", "null", 200}, {"/v1/namespaces", "[]", 200},
		{"/v1/catalog/services", "null", 200}, {"/v1/catalog/services", "{}", 200}, {"/v1/catalog/services", `{"message":"ok"}`, 200},
		{"/v1/catalog/services", filtered, 200}, {"/v1/catalog/services", "<html>", 200}, {"/v1/health/service/web", "null", 200},
		{"/v1/health/service/web", "[]", 200}, {"/v1/health/service/web", "[{}]", 200}, {"/v1/health/service/web", "", 404},
	} {
		current.Store(&f)
		want := injected.Load() + 5 // more than one for each namespace and the import, so a sync has ended
		waitUntil(t, "the mirror has received "+f.body, func() bool { return injected.Load() >= want })
		if n := deregistered.Swap(0); n > 0 {
			t.Errorf("SAFETY: %d instances were deregistered after %d %q for %s", n, f.status, f.body, f.path)
		}
	}
	next.awaitText(t, attention, "cannot mirror the old cluster: service web in default/shop", true)
	current.Store(nil)
	old.must(t, "PUT", "agent/service/deregister/web?ns=shop", "")
	next.awaitText(t, "health/service/web?ns=shop", mirroredID, false)
	old.must(t, "DELETE", "namespace/later", "")
	next.awaitText(t, "health/service/web?ns=later", mirroredID, false)
	next.awaitText(t, attention, noImportItem, true)
}

// inPartition returns a client agent of the server's cluster in a new partition with the namespace shop.
func (f *serverFiles) inPartition(t *testing.T, partition string) *serverFiles {
	f.must(t, "PUT", "partition", `{"Name":%q}`, partition)
	f.must(t, "PUT", "namespace?partition="+partition, `{"Name":"shop"}`)
	var members []struct {
		Port int
		Tags map[string]string
	}
	if err := json.Unmarshal([]byte(f.read(t, "agent/members")), &members); err != nil {
		t.Fatal(err)
	}
	dir, ports := t.TempDir(), takePorts(t, 2)
	agent, err := startAgent(dir, nil, "-data-dir", dir, "-hcl", fmt.Sprintf(`
		node_name = "client"
		partition = %q
		bind_addr = "127.0.0.1"
		retry_join = ["127.0.0.1:%d"]
		ports { http = %d, serf_lan = %d, server = %s, dns = -1, grpc_tls = -1 }
		tls { defaults { ca_file = %q, verify_outgoing = true } }
		auto_encrypt { tls = true }
		acl { enabled = true, default_policy = "deny", tokens { agent = %q } }`,
		partition, members[0].Port, ports[0], ports[1], members[0].Tags["port"], f.ca, f.management))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(agent.Kill)
	client := &serverFiles{http: fmt.Sprintf("127.0.0.1:%d", ports[0]), management: f.management}
	client.awaitText(t, "health/state/passing?partition="+partition, "serfHealth", true)
	return client
}

func TestImport_MirrorOfPartition(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	const autoEncrypt = "auto_encrypt { allow_tls = true }"
	servers := aSharedRoot(t, aServer(t, oldManagement, autoEncrypt), autoEncrypt)
	m := newMove(t, servers.from.inPartition(t, "east"), servers.to.inPartition(t, "east"))
	const query, passing = "?partition=east&ns=shop", "health/service/web?partition=east&ns=shop&passing"
	m.from.registerPassing(t, "web", query)
	var watched atomic.Bool
	m.from = through(t, m.from, func(r *http.Response) error {
		if query := r.Request.URL.Query(); query.Has("wait") && query.Get("partition") == "east" && query.Get("ns") == "shop" {
			watched.Store(true)
		}
		return nil
	})
	mirror := startProcess(t, m.command("consul", "-mesh", "-mesh-ttl", "6s", "-yes"))
	m.to.awaitText(t, passing, mirroredID, true)
	waitUntil(t, "there is a blocking query for the namespace", watched.Load)
	servers.run(t, "finish -yes", 1, "service web in east/shop: 1") // the new root would affect this partition too
	m.from.must(t, "PUT", "agent/maintenance?enable=true", "")
	m.to.awaitText(t, "agent/checks"+query, "critical in its own cluster", true)
	mirror.Kill()
	m.to.awaitText(t, attention+"?partition=east", "has not reported since", true)
	m.run(t, "finish -yes", 0)
	m.to.awaitText(t, "health/service/web"+query, mirroredID, false)
	m.to.awaitText(t, attention+"?partition=east", noImportItem, true)
}

func TestImport_FinishWaitsForOldInstances(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := aSharedRoot(t, aServer(t, oldManagement))
	m.from.must(t, "PUT", "namespace", `{"Name":"shop"}`)
	m.from.registerPassing(t, "web", "")
	m.from.registerPassing(t, "cart", "?ns=shop")
	roots, old := m.to.read(t, "connect/ca/roots"), " -from http://"+m.from.http+" -from-token-file token"
	const cart, copies = "service cart in default/shop: 1", "agent/checks?ns=shop"

	m.run(t, "finish -yes"+old, 1, "healthy instances", cart, "service web: 1")
	mirror := startProcess(t, m.command("consul", "-mesh", "-yes"))
	m.to.awaitText(t, copies, `"passing"`, true)
	m.run(t, "finish -yes", 1, "healthy instances", cart, "-force")
	m.from.must(t, "PUT", "agent/check/fail/web", "")
	m.to.awaitText(t, "agent/checks", "critical in its own cluster", true)
	if out := m.run(t, "finish -plan", 1, cart); strings.Contains(out, "service web") {
		t.Errorf("finish names a drained instance:\n%s", out)
	}

	mirror.Kill()
	mirror = startProcess(t, m.command("consul", "-mesh", "-mesh-ttl", "3s", "-yes"))
	if err := mirror.Await("Mirroring 2 instances", 1); err != nil {
		t.Fatal(err)
	}
	mirror.Kill()
	m.to.awaitText(t, copies, "TTL expired", true)
	m.run(t, "finish -yes", 1, "no running mirror reports their health", cart)
	unavailable := through(t, m.from, func(r *http.Response) error {
		if r.Request.URL.Path == "/v1/catalog/services" {
			replaceResponse(r, http.StatusOK, "null")
		}
		return nil
	})
	m.run(t, "finish -yes -from-token-file token -from http://"+unavailable.http, 1, "cannot check")
	m.run(t, "finish -plan -force", 0, "Ignored because of -force", cart)
	if m.to.read(t, "connect/ca/roots") != roots || !strings.Contains(m.to.read(t, copies), mirroredID) {
		t.Fatal("SAFETY: a finish that was refused has changed the cluster")
	}

	m.from.must(t, "PUT", "agent/service/deregister/cart?ns=shop", "")
	m.run(t, "finish -yes"+old, 0, "no healthy instances")
	if m.to.read(t, "connect/ca/roots") == roots || strings.Contains(m.to.read(t, copies), mirroredID) {
		t.Error("finish has not rotated the root and removed the copies")
	}
	if got := m.to.read(t, attention); !strings.Contains(got, noImportItem) {
		t.Errorf("attention after finish = %s", got)
	}
}
