package routes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// watchedNames are the values of path parameters, apart from IDs.
var watchedNames = strings.NewReplacer(
	"{service...}", "web", "{node...}", "n1", "{node}", "n1", "{gateway...}", "gw", "{state}", "critical", "{address}", "10.0.1.1",
	"{key...}", "k", "{entry_kind}", "service-defaults", "{entry_name...}", "web", "{policy_name...}", "p", "{role_name}", "r",
	"{auth_method}", "m", "{namespace}", "team", "{partition}", "pay", "{peering}", "west", "{agent_service...}", "web",
)

// watchedVariants are read beside the plain path of a route, by operation: a query, or another target.
var watchedVariants = map[string][]string{
	"acl.token.read":           {"?expanded=true"},
	"acl.token.list":           {"?policy={policy_id}", "?role={role_id}", "?limit=10"},
	"acl.role.list":            {"?policy={policy_id}"},
	"catalog.nodes":            {"?node-meta=rack:a", "?partition=pay"},
	"catalog.services":         {"?node-meta=rack:a", "?filter=ServiceID==i1", "?peer=west", "?ns=team"},
	"catalog.service":          {"?tag=a", "?peer=west", "?ns=team", "/v1/catalog/service/proxy?merge-central-config"},
	"catalog.connect":          {"?merge-central-config"},
	"catalog.node_services":    {"?ns=*", "?merge-central-config"},
	"health.node":              {"?ns=*"},
	"health.checks":            {"?node-meta=rack:a"},
	"health.state":             {"?node-meta=rack:a", "?ns=team", "/v1/health/state/any"},
	"health.service":           {"?passing", "?peer=west", "?sg=sg", "?partition=pay", "?ns=team"},
	"health.services":          {"?ns=*", "?peer=west"},
	"kv.read":                  {"?recurse", "?keys&separator=/", "?recurse&ns=*"},
	"config.list":              {"?ns=*", "/v1/config/api-gateway", "/v1/config/tcp-route"},
	"config.read":              {"/v1/config/api-gateway/api", "/v1/config/tcp-route/r1", "/v1/config/service-intentions/web"},
	"intention.list":           {"?ns=*"},
	"intention.read":           {"?source=db&destination=web"},
	"intention.match":          {"?by=source&name=db", "?by=destination&name=web"},
	"intention.check":          {"?source=db&destination=web", "?source=pay/default/db&destination=web"},
	"intention.denials":        {"?destination=web"},
	"intention.mode.list":      {"?ns=*"},
	"intention.default_deny":   {"?ns=*"},
	"connect.explain":          {"?source=db&destination=web"},
	"connect.map":              {"?ns=*"},
	"catalog.gateway_services": {"/v1/catalog/gateway-services/api"},
}

// neverWait are the operations that return an index and ignore the one in a request.
var neverWait = []string{
	"catalog.search", "connect.deployments", "connect.deployments.list", "connect.instances", "connect.problems", "connect.requests",
	"connect.traffic", "connect.traffic.history", "connect.traffic.history.list", "connect.unreachable", "intention.observed",
	"intention.suggest", "operator.lasting_errors", "operator.quorum", "operator.raft.configuration", "operator.usage", "query.execute",
	"snapshot.save",
}

// agentWaits are the operations for which the agent that receives the request waits itself. Leaf certificates are fakes here.
var agentWaits = []string{"agent.services", "agent.service", "agent.checks", "event.list", "agent.connect.ca.roots"}

// measured matches what changes without a write: the times in findings, and the state of the proxies' streams.
var measured = regexp.MustCompile(`"Since":"[^"]*"|"Proxies":\[[^]]*]`)

// limitedRules hide a part of most lists.
const limitedRules = `service "web" { policy = "read" intentions = "read" } service "gw" { policy = "read" }
	node "n1" { policy = "read" } key "k" { policy = "read" } session "n1" { policy = "read" }`

// watcher is a client that follows a target with blocking queries.
type watcher struct {
	route         *httpserver.Route
	target, token string // the target may have parameters for IDs

	url     string
	last    *httptest.ResponseRecorder
	blocked chan struct{} // closed when the query for the version of last has returned
	cancel  context.CancelFunc
	changes int
}

// version returns the query parameter that waits for a change of a response, "" if there is none.
func version(rec *httptest.ResponseRecorder) string {
	if hash := rec.Header().Get("X-Consul-ContentHash"); hash != "" {
		return "hash=" + hash
	}
	if index := rec.Header().Get("X-Consul-Index"); index != "" {
		return "index=" + index
	}
	return ""
}

func content(rec *httptest.ResponseRecorder) string {
	return fmt.Sprint(rec.Code, " ", measured.ReplaceAllString(rec.Body.String(), ""))
}

// difference returns both texts from shortly before the first byte that differs.
func difference(before, after string) string {
	n := 0
	for n < min(len(before), len(after)) && before[n] == after[n] {
		n++
	}
	n = max(0, n-80)
	return fmt.Sprintf("\nbefore: %.240s\nafter:  %.240s", before[n:], after[n:])
}

func indexOf(rec *httptest.ResponseRecorder) uint64 {
	index, _ := strconv.ParseUint(rec.Header().Get("X-Consul-Index"), 10, 64)
	return index
}

func (c *watcher) get(ctx context.Context, w *writer, url string) *httptest.ResponseRecorder {
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	req.Header.Set("X-Consul-Token", c.token)
	rec := httptest.NewRecorder()
	w.Handler.ServeHTTP(rec, req)
	return rec
}

func (c *watcher) returned() bool {
	select {
	case <-c.blocked:
		return true
	default:
		return false
	}
}

// check reads the target after a write, and returns what a client with blocking queries would have missed.
func (c *watcher) check(w *writer, write string) (problem string) {
	url := w.withIDs(c.target)
	old, now := c.last, c.get(w.T.Context(), w, url)
	followed := url == c.url && version(old) != ""
	if followed && old.Body.String() != now.Body.String() && content(old) != content(now) {
		c.changes++
		// The index of events is a hash.
		fell := indexOf(now) < indexOf(old) && c.route.Operation != "event.list"
		switch {
		case version(now) == version(old) || version(now) != "" && fell:
			problem = fmt.Sprintf("%s after %s", version(now), version(old))
		case c.route.Operation == "operator.attention" && strings.Contains(write, "/v1/acl/token"):
			// Otherwise the tokens of tasks would wake it all the time.
		case !c.returned():
			problem = "the blocking query still waits"
		}
	}
	if problem != "" {
		problem += difference(content(old), content(now))
	}

	c.url, c.last = url, now
	if !followed || version(now) != version(old) || c.returned() {
		c.block(w)
	}
	return problem
}

// block starts a query for a change of the last response.
func (c *watcher) block(w *writer) {
	if c.cancel != nil {
		c.cancel()
	}
	if version(c.last) == "" {
		return
	}
	ctx, cancel := context.WithCancel(w.T.Context())
	blocked, url := make(chan struct{}), c.url+"&wait=10m&"+version(c.last)
	c.blocked, c.cancel = blocked, cancel
	go func() {
		c.get(ctx, w, url)
		close(blocked)
	}()
}

// newWatchers returns clients for each route that may support blocking queries.
func newWatchers(w *writer) (all []*watcher) {
	limited := w.Token("limited", limitedRules)
	for i := range routestest.Routes {
		route := &routestest.Routes[i]
		if route.Method != http.MethodGet || route.Target == httpserver.Local && !slices.Contains(agentWaits, route.Operation) {
			continue
		}
		if slices.Contains(neverWait, route.Operation) {
			continue
		}
		tokens := []string{routestest.Management, limited}
		if route.Operation == "acl.token.self" {
			tokens = []string{linkedSecret}
		}
		for _, target := range append([]string{"?"}, watchedVariants[route.Operation]...) {
			if strings.HasPrefix(target, "?") {
				target = watchedNames.Replace(route.Path) + target
			} else if !strings.Contains(target, "?") {
				target += "?"
			}
			for _, token := range tokens {
				all = append(all, &watcher{route: route, target: target, token: token})
			}
		}
	}
	return all
}

// settle returns when every blocking query has either returned or waits for a change. A query may pause for 100 ms between two
// evaluations; that time passes at once in a bubble of synctest.
func settle() {
	<-time.After(200 * time.Millisecond)
	synctest.Wait()
}

// Whenever a write changes a response, the index rises, and a query for the old index returns.
func TestBlockingQueries_EveryRoute(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	seeds := []uint64{1} // with this one every response changes
	if tier.Release.Enabled() {
		first := tier.Seed(t)
		for n := range uint64(10) {
			seeds = append(seeds, first<<8+n)
		}
	}
	changes := map[string]int{}
	for _, seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			for _, c := range followWrites(t, rand.New(rand.NewPCG(seed, 0))) {
				if c.blocked != nil {
					changes[c.route.Operation] += c.changes
				}
			}
		})
	}
	for operation, n := range changes {
		if n == 0 {
			t.Errorf("%s returns an index, but no write has changed its response: add a write that does", operation)
		}
	}
}

// followWrites checks all watchers after each of many writes, and returns them. A route without an index is read only once.
func followWrites(t *testing.T, random *rand.Rand) []*watcher {
	w := &writer{World: routestest.NewWorld(t), random: random, ids: map[string]string{}}
	watchers := newWatchers(w)
	reported := map[string]bool{}
	for _, line := range w.plan() {
		write := w.choose(line)
		if !w.write(write) {
			continue
		}
		settle()
		for _, c := range watchers {
			if problem := c.check(w, write); problem != "" && !reported[c.target] {
				reported[c.target] = true
				t.Errorf("GET %s after %s: %s", c.target, write, problem)
			}
		}
		watchers = slices.DeleteFunc(watchers, func(c *watcher) bool { return c.last.Code == http.StatusOK && version(c.last) == "" })
		synctest.Wait()
	}
	return watchers
}

// The findings in these responses name the silence of their service.
func TestBlockingQueries_Silence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writer{World: routestest.NewWorld(t)}
		w.Must("PUT", "/v1/catalog/register", `{"Node":"n1","Address":"10.0.0.1","Service":{"Service":"web"},
			"Check":{"CheckID":"c","ServiceID":"web","Status":"critical"}}`, nil)
		var watchers []*watcher
		for _, target := range []string{"/v1/connect/explain?source=db&destination=web", "/v1/operator/attention?"} {
			c := &watcher{route: &httpserver.Route{}, target: target, token: routestest.Management}
			c.check(w, "")
			watchers = append(watchers, c)
		}
		synctest.Wait()

		w.Must("PUT", "/v1/connect/silences/web", `{"Reason":"maintenance","Duration":"1h"}`, nil)
		settle()
		for _, c := range watchers {
			if problem := c.check(w, ""); problem != "" || c.changes != 1 {
				t.Errorf("GET %s has changed %d times, want once: %s", c.target, c.changes, problem)
			}
		}
	})
}

// Many clients follow these targets, so what tasks write about other objects must not wake them.
func TestBlockingQueries_UnrelatedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writer{World: routestest.NewWorld(t)}
		w.FillNamed("web")
		w.WithLogins()
		w.Must("PUT", "/v1/kv/k", "", nil)
		w.Must("PUT", "/v1/config", `{"Kind":"api-gateway","Name":"api","Listeners":[{"Name":"l","Port":80,"Protocol":"tcp"}]}`, nil)
		var watchers []*watcher
		for _, path := range []string{
			"health/service/web", "health/connect/web", "catalog/service/web", "catalog/node/web", "discovery-chain/web", "kv/k",
			"connect/ca/roots", "config/service-defaults/web", "config/api-gateway/api", "acl/token/self", "acl/roles", "namespaces",
		} {
			c := &watcher{route: &httpserver.Route{}, target: "/v1/" + path + "?", token: routestest.Management}
			c.check(w, "")
			watchers = append(watchers, c)
		}
		synctest.Wait()

		w.Must("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"db:open sesame"}`, nil)
		w.Must("PUT", "/v1/catalog/register", `{"Node":"n2","Address":"10.0.0.2","Service":{"Service":"db"},"Check":{"CheckID":"c"}}`, nil)
		w.Must("PUT", "/v1/catalog/deregister", `{"Node":"n2"}`, nil)
		settle()
		for _, c := range watchers {
			if c.returned() {
				t.Errorf("GET %s has returned, want it to wait", c.target)
			}
		}
	})
}
