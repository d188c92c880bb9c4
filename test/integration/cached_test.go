//go:build ci || release

package integration

import (
	"fmt"
	"net/http"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// The secret and the accessor of a token for services.
const (
	reader         = "4d1c7c1e-8a5e-4f57-9d0b-0a8a3f1e2b11"
	readerAccessor = "0c6f5b8e-26f7-4c63-a1d5-5e6f4ad9b7c2"
)

// cachedReads reads service names through a client agent, with the token reader and the published client.
type cachedReads struct {
	t       *testing.T
	servers []config.Config
	agent   config.Config
	client  *api.Client
	running *running // the client agent
}

// startCachedReads starts a client agent whose requests wait up to hold for a server, and creates the token.
func startCachedReads(t *testing.T, servers []config.Config, hold time.Duration) *cachedReads {
	c := &cachedReads{t: t, servers: servers, agent: testConfig(t)}
	c.agent.NodeName, c.agent.Server, c.agent.Bootstrap = "task1", false, false
	c.agent.RetryJoin, c.agent.Encrypt = servers[0].RetryJoin, servers[0].Encrypt
	c.agent.EncryptVerifyIn, c.agent.EncryptVerifyOut = true, true
	if len(servers) == 1 {
		c.agent.RetryJoin = []string{fmt.Sprintf("127.0.0.1:%d", servers[0].Ports.SerfLAN)}
	}
	c.agent.RetryInterval, c.agent.HTTP.UseCache, c.agent.RPCHold = 100*time.Millisecond, true, hold
	c.running = start(t, c.agent, func() (config.Config, error) { return c.agent, nil })
	var err error
	c.client, err = api.NewClient(&api.Config{Address: fmt.Sprintf("127.0.0.1:%d", c.agent.Ports.HTTP), Token: reader})
	if err != nil {
		t.Fatal(err)
	}
	c.createToken()
	return c
}

func (c *cachedReads) createToken() {
	c.t.Helper()
	c.allow("service_prefix")
	must(c.t, c.servers[0], http.MethodPut, "/v1/acl/token", `{"SecretID":"`+reader+`","AccessorID":"`+readerAccessor+`","Policies":[{"Name":"reader"}]}`)
}

// allow replaces the rules of the token with node:read, and service:read on "web" or names beginning with it.
func (c *cachedReads) allow(rule string) {
	c.t.Helper()
	path, body := "/v1/acl/policy", fmt.Sprintf(`{"Name":"reader","Rules":"%s \"web\" { policy = \"read\" } node_prefix \"\" { policy = \"read\" }"}`, rule)
	if status, text := call(c.t, c.servers[0], http.MethodGet, "/v1/acl/policy/name/reader", ""); status == http.StatusOK {
		_, id, _ := strings.Cut(text, `"ID":"`)
		path += "/" + id[:36]
	}
	must(c.t, c.servers[0], http.MethodPut, path, body)
}

func (c *cachedReads) register(service string) {
	c.t.Helper()
	must(c.t, c.servers[0], http.MethodPut, "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","Service":{"Service":"`+service+`"}}`)
}

// read returns the names of the services; index 0 returns at once.
func (c *cachedReads) read(index uint64) ([]string, *api.QueryMeta, error) {
	services, meta, err := c.client.Catalog().Services(&api.QueryOptions{UseCache: true, WaitIndex: index, WaitTime: 10 * time.Minute})
	names := make([]string, 0, len(services))
	for name := range services {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, meta, err
}

// reads waits until the response is names, from the cache.
func (c *cachedReads) reads(names ...string) *api.QueryMeta {
	c.t.Helper()
	var last *api.QueryMeta
	testkit.Eventually(c.t, fmt.Sprintf("the services %q", names), func() bool {
		got, meta, err := c.read(0)
		last = meta
		return err == nil && slices.Equal(got, names) && meta.CacheHit
	})
	return last
}

// waiting is the result of a blocking query.
type waiting struct {
	names []string
	meta  *api.QueryMeta
	err   error
}

// wait starts a blocking query for changes of the current response.
func (c *cachedReads) wait() <-chan waiting {
	c.t.Helper()
	before, first, err := c.read(0)
	if err != nil {
		c.t.Fatal(err)
	}
	result := make(chan waiting, 1)
	go func() {
		for index := first.LastIndex; ; {
			names, meta, err := c.read(index)
			if err != nil || !slices.Equal(names, before) || meta.LastIndex <= index {
				result <- waiting{names, meta, err}
				return
			}
			index = meta.LastIndex // the servers' own entries in the catalog raise the index too
		}
	}()
	return result
}

// returns checks the result of a blocking query.
func (c *cachedReads) returns(result <-chan waiting, names ...string) {
	c.t.Helper()
	if got := <-result; got.err != nil || !slices.Equal(got.names, names) {
		c.t.Fatalf("the blocking query returned %q, %v, want %q", got.names, got.err, names)
	}
}

func stop(t *testing.T, servers ...*running) {
	t.Helper()
	for _, r := range servers {
		r.signals <- syscall.SIGTERM
		<-r.done
	}
}

// awaitBlocked waits until a read blocks in the client agent, and its refresh on a server. A change of permissions raises no index, so
// it ends only the queries that are already waiting. The agents' goroutines must have the test's name as a label.
func awaitBlocked(t *testing.T) {
	t.Helper()
	for _, function := range []string{"readcache.(*Cache).await", "/catalogapi."} {
		testkit.Eventually(t, "a goroutine in "+function, func() bool {
			var profile strings.Builder
			pprof.Lookup("goroutine").WriteTo(&profile, 1)
			return slices.ContainsFunc(strings.Split(profile.String(), "\n\n"), func(stack string) bool {
				return strings.Contains(stack, t.Name()) && strings.Contains(stack, function)
			})
		})
	}
}

func TestCached_Changes(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("test", t.Name())))
	servers := threeServers(t)
	all := startAll(t, servers)
	c := startCachedReads(t, servers, 2*time.Second)
	c.register("web")
	_, meta, err := c.read(0)
	if err != nil || meta.CacheHit {
		t.Fatalf("first read: %+v, %v", meta, err)
	}
	if meta = c.reads("web"); meta.CacheAge != 0 {
		t.Errorf("age %v", meta.CacheAge)
	}

	blocked := c.wait()
	c.register("web-api")
	c.returns(blocked, "web", "web-api")
	c.reads("web", "web-api")

	blocked = c.wait()
	awaitBlocked(t)
	c.allow("service")
	c.returns(blocked, "web")
	c.reads("web")

	blocked = c.wait()
	must(t, c.agent, http.MethodPut, "/v1/agent/reload", "")
	awaitBlocked(t)
	c.allow("service_prefix")
	c.returns(blocked, "web", "web-api")

	blocked = c.wait()
	stop(t, all[1])
	if names, meta, err := c.read(0); err != nil || len(names) != 2 || !meta.CacheHit {
		t.Errorf("with two servers: %q, %+v, %v", names, meta, err)
	}
	c.register("web-jobs")
	c.returns(blocked, "web", "web-api", "web-jobs")
	c.reads("web", "web-api", "web-jobs")

	blocked = c.wait()
	must(t, servers[0], http.MethodDelete, "/v1/acl/token/"+readerAccessor, "")
	if got := <-blocked; got.err == nil {
		t.Errorf("with a deleted token: %q", got.names)
	}
}

func TestCached_RebuiltServers(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server := testConfig(t)
	r := start(t, server, nil)
	c := startCachedReads(t, []config.Config{server}, 2*time.Second)
	for _, name := range []string{"web", "web-a", "web-b", "web-c"} {
		c.register(name)
	}
	c.reads("web", "web-a", "web-b", "web-c")
	if leaf, err := c.client.Catalog().Datacenters(); err != nil || len(leaf) != 1 {
		t.Errorf("datacenters: %q, %v", leaf, err)
	}

	blocked := c.wait()
	stop(t, r)
	var meta *api.QueryMeta
	testkit.Eventually(t, "a response with an age", func() bool {
		var names []string
		var err error
		if names, meta, err = c.read(0); err != nil || len(names) != 4 || !meta.CacheHit {
			t.Fatalf("without a server: %q, %+v, %v", names, meta, err)
		}
		return meta.CacheAge > 0
	})
	if status, text := call(t, c.agent, http.MethodGet, "/v1/catalog/services?cached", ""); status != http.StatusInternalServerError {
		t.Errorf("another token without a server: %d %s", status, text)
	}

	server.DataDir = t.TempDir()
	start(t, server, nil)
	// The service comes first: a query that finds the token and an empty catalog rightly returns no names.
	c.register("web-new")
	c.createToken()
	if got := <-blocked; got.err != nil && !strings.Contains(got.err.Error(), "came back without this token") { // before createToken
		t.Errorf("the blocking query: %v", got.err)
	} else if got.err == nil && !slices.Equal(got.names, []string{"web-new"}) {
		t.Errorf("the blocking query returned %q", got.names)
	}
	if again := c.reads("web-new"); again.LastIndex >= meta.LastIndex {
		t.Errorf("index %d after %d", again.LastIndex, meta.LastIndex)
	}
	// Gossip can declare the old server failed just after the new one has responded. Until the agent joins again, the age rightly grows.
	testkit.Eventually(t, "a response without an age", func() bool { return c.reads("web-new").CacheAge == 0 })
}

// together reads the instances of service in many requests at once, and returns the results as they arrive.
func (c *cachedReads) together(service string) <-chan waiting {
	results := make(chan waiting, togetherReads)
	for range togetherReads {
		go func() {
			found, meta, err := c.client.Health().Service(service, "", false, &api.QueryOptions{UseCache: true})
			names := make([]string, len(found))
			for i := range found {
				names[i] = found[i].Service.Service
			}
			results <- waiting{names, meta, err}
		}()
	}
	return results
}

const togetherReads = 40

// The first reads of a service are under way while the servers change.
func TestCached_FirstReads(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server := testConfig(t)
	r := start(t, server, nil)
	c := startCachedReads(t, []config.Config{server}, 2*time.Minute)
	c.register("web")
	c.register("web-api")
	c.reads("web", "web-api")

	check := func(results <-chan waiting, service string) {
		t.Helper()
		sent := 0
		for range togetherReads {
			got := <-results
			if got.err != nil || !slices.Equal(got.names, []string{service}) {
				t.Fatalf("%s: %q, %v", service, got.names, got.err)
			}
			if !got.meta.CacheHit {
				sent++
			}
		}
		if sent != 1 {
			t.Errorf("%s: %d of %d reads were sent to a server", service, sent, togetherReads)
		}
	}
	check(c.together("web"), "web")

	stop(t, r)
	results := c.together("web-api")
	r = start(t, server, nil)
	check(results, "web-api")

	stop(t, r)
	results = c.together("web-new")
	server.DataDir = t.TempDir() // without the token
	start(t, server, nil)
	for range togetherReads {
		if got := <-results; got.err == nil || !strings.Contains(got.err.Error(), "ACL not found") {
			t.Fatalf("with a deleted token: %q, %v", got.names, got.err)
		}
	}
}

// Another token fills the cache while a blocking query waits.
func TestCached_Full(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server := testConfig(t)
	start(t, server, nil)
	c := startCachedReads(t, []config.Config{server}, 2*time.Second)
	c.register("web")
	c.reads("web")
	blocked := c.wait()
	for i := range 600 {
		if status, text := call(t, c.agent, http.MethodGet, fmt.Sprintf("/v1/catalog/service/x-%d?cached", i), ""); status != http.StatusOK || text != "[]" {
			t.Fatalf("read %d: %d %s", i, status, text)
		}
	}
	if _, meta, err := c.read(0); err != nil || !meta.CacheHit {
		t.Errorf("after many reads of another token: %+v, %v", meta, err)
	}
	select {
	case got := <-blocked:
		t.Fatalf("the blocking query has ended: %+v", got)
	default:
	}
	c.register("web-api")
	c.returns(blocked, "web", "web-api")
}
