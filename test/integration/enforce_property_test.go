//go:build ci || release

package integration

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"go/version"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/internal/cli/lictor/configdir"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// With random rules and traffic, the calls that fail after the end of audit mode are those that observed and the plan announced.
// The suggested intentions then keep the other calls working without any wildcard.
func TestEnforce_FailuresAreAnnounced(t *testing.T) {
	tier.In(t, "ci:race", "release:seeds")
	checkAnnouncements(t, 6, false)
}

func TestEnforce_FailuresAreAnnouncedWithEnvoy(t *testing.T) {
	tier.In(t, "ci:envoy", "release:seeds")
	t.Parallel()
	realenvoy.Path(t)
	checkAnnouncements(t, 4, true)
}

func checkAnnouncements(t *testing.T, seeds int, envoy bool) {
	if tier.Release.Enabled() {
		seeds *= 8
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := startAudited(t, rand.New(rand.NewPCG(seed, 86)), envoy)
			m.makeCalls()
			changed := m.changeRules()
			planned := m.plan()
			m.writeRules("audit")
			listed := m.observed()
			var s auditSuggestion
			m.must(json.Unmarshal([]byte(m.run("intention", "suggest", "-namespace", "*", "-format", "json")), &s))

			m.writeRules("enforce")
			m.awaitProbe(false)
			failed := m.replay(func(failed map[string]int) []string { return m.compare(failed, listed, planned, changed) })
			for _, pair := range slices.Sorted(maps.Keys(failed)) {
				t.Logf("%s: %d of %d calls fail; observed: %s, plan: %s", pair, failed[pair], len(m.calls[pair]), listed[pair], planned[pair])
			}

			m.replaceWildcards(&s)
			m.awaitProbe(true)
			m.replay(func(now map[string]int) (problems []string) {
				for pair, n := range now {
					announced := s.needsToken(pair) && n == countWithoutToken(m.calls[pair])
					if failed[pair] == 0 && !s.skips(pair) && !announced {
						problems = append(problems, fmt.Sprintf("%s: %d calls fail with the suggested intentions", pair, n))
					}
				}
				return problems
			})
		})
	}
}

// Services are named as in the output of commands. db speaks TCP. The calls of probe show which rules a proxy has.
var (
	auditCallers      = []string{"web", "team/web", "Jobs"}
	auditDestinations = []string{"api", "team/api", "v1.api", "db"}
	auditPaths        = []string{"/v1/orders", "/admin", "/health"}
)

type object = map[string]any

// auditedMesh is a server and a client agent with proxies for these services.
type auditedMesh struct {
	*meshAgent
	agents []*meshAgent
	random *rand.Rand
	envoy  bool
	counts bool              // Envoy is recent enough to count requests by caller
	token  string            // a valid JWT
	rules  map[string]object // service-intentions by destination
	urls   map[string]string // by pair
	calls  map[string][]auditedCall
}

type auditedCall struct {
	path      string
	withToken bool
}

func pairName(from, to string) string { return strings.ToLower(from) + " => " + to }

func splitName(service string) (namespace, name string) {
	if namespace, name, found := strings.Cut(service, "/"); found {
		return namespace, name
	}
	return "default", service
}

func named(service string, fields object) object {
	fields["Namespace"], fields["Name"] = splitName(service)
	return fields
}

func startAudited(t *testing.T, random *rand.Rand, envoy bool) *auditedMesh {
	m := &auditedMesh{random: random, envoy: envoy, rules: map[string]object{}, urls: map[string]string{}, calls: map[string][]auditedCall{}}
	m.counts = envoy && version.Compare("go"+realenvoy.Version(t), "go1.40") >= 0
	policy := m.pick("allow", "deny")
	for _, cfg := range meshConfigs(t) {
		cfg.DefaultIntentionPolicy, cfg.Ports.GRPC = policy, freePort(t)
		m.agents = append(m.agents, dialMesh(t, cfg, start(t, cfg, nil).log))
	}
	m.meshAgent = m.agents[0]
	_, _, err := m.client.Namespaces().Create(&api.Namespace{Name: "team"}, nil)
	m.must(err)
	issuer := jwttest.New(t)
	m.token = issuer.Sign(t, map[string]any{"exp": time.Now().Add(time.Hour).Unix()})
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: issuer.URL, JSONWebKeySet: &api.JSONWebKeySet{
		Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, issuer)))},
	}})
	for _, to := range auditDestinations[:3] {
		namespace, name := splitName(to)
		m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Namespace: namespace, Name: name, Protocol: "http"})
	}
	for _, to := range append([]string{"*", "team/*", "*/*"}, auditDestinations...) {
		m.drawRules(to)
	}
	m.writeRules("audit")
	for _, to := range auditDestinations {
		m.startProxy(to, helloServer(t), nil)
	}
	for _, from := range append([]string{"probe"}, auditCallers...) {
		var upstreams []api.Upstream
		for _, to := range append([]string{"probe"}, auditDestinations...) {
			u := api.Upstream{LocalBindPort: freePort(t)}
			u.DestinationNamespace, u.DestinationName = splitName(to)
			upstreams, m.urls[pairName(from, to)] = append(upstreams, u), "http://"+onLoopback(u.LocalBindPort)
		}
		m.startProxy(from, helloServer(t), upstreams)
	}
	m.awaitProbe(true)
	if envoy { // an agent cannot count calls from before its first poll
		pace := time.NewTicker(250 * time.Millisecond)
		defer pace.Stop()
		testkit.Eventually(t, "the agents to poll Envoy", func() bool {
			<-pace.C
			m.awaitProbe(true)
			m.passes(pairName("web", "probe"), auditedCall{path: "/"})
			calls := m.observedCalls()
			return calls["web => probe"].BySource > 0 &&
				(!m.counts || calls["probe => api"].ByDestination > 0 && calls["probe => team/api"].ByDestination > 0)
		})
	}
	return m
}

func (m *auditedMesh) observedCalls() map[string]observed.Call {
	var list observed.List
	_, err := m.client.Raw().Query("/v1/connect/intentions/observed", &list, &api.QueryOptions{Namespace: "*"})
	m.must(err)
	calls := map[string]observed.Call{}
	for _, c := range list.Calls {
		calls[pairName(c.Source.String(), c.Destination.String())] = c
	}
	return calls
}

func (m *auditedMesh) pick(choices ...string) string { return choices[m.random.IntN(len(choices))] }

func (m *auditedMesh) runsEnvoy(service string) bool {
	return m.envoy && slices.Contains([]string{"web", "api", "team/api", "db"}, service)
}

func (m *auditedMesh) startProxy(service string, port int, upstreams []api.Upstream) {
	agent := m.agents[m.random.IntN(len(m.agents))]
	namespace, name := splitName(service)
	m.must(agent.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
		Name: name, Namespace: namespace, Port: port, Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
			Address: "127.0.0.1", Port: freePort(m.T), Checks: api.AgentServiceChecks{{TTL: "1h", Status: api.HealthPassing}},
			Proxy: &api.AgentServiceConnectProxyConfig{Upstreams: upstreams},
		}},
	}))
	if m.runsEnvoy(service) {
		bootstrap, err := envoyconfig.Bootstrap{
			ID: name + "-sidecar-proxy", Cluster: name, Namespace: namespace, Datacenter: "dc1", Token: management, Recent: true,
			Admin: netip.MustParseAddrPort(onLoopback(freePort(m.T))), Agent: envoyconfig.Agent{Addr: netip.MustParseAddrPort(agent.grpc)},
		}.JSON()
		m.must(err)
		realenvoy.Start(m, bootstrap)
		return
	}
	ctx, stop := context.WithCancel(m.ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runCommand(ctx, agent, io.Discard, io.Discard, "connect", "proxy", "-namespace", namespace, "-sidecar-for", name)
	}()
	m.Cleanup(func() {
		stop()
		<-ended
	})
}

func runCommand(ctx context.Context, agent *meshAgent, stdout, stderr io.Writer, args ...string) int {
	settings := map[string]string{"CONSUL_HTTP_ADDR": agent.address, "CONSUL_HTTP_TOKEN": management}
	env := &command.Env{In: strings.NewReader(""), Out: stdout, Err: stderr, Getenv: func(name string) string { return settings[name] }}
	return command.Run(ctx, env, &command.Command{Name: "lictor", Sub: append(mesh.Commands(), configdir.Apply())}, args)
}

// run returns the output of a command. A plan with changes has exit code 2.
func (m *auditedMesh) run(args ...string) string {
	var stdout, stderr bytes.Buffer
	if code := runCommand(m.ctx, m.meshAgent, &stdout, &stderr, args...); code != 0 && code != 2 {
		m.Fatalf("%v: exit code %d\n%s", args, code, &stderr)
	}
	return stdout.String()
}

// drawRules replaces the intentions of a destination with random ones.
func (m *auditedMesh) drawRules(to string) {
	jwt, exact := object{"Providers": []object{{"Name": "okta"}}}, !strings.HasSuffix(to, "*")
	byRequest := exact && to != "db"
	entry, sources := named(to, object{"Kind": api.ServiceIntentions}), []object{named("nobody", object{"Action": "deny"})}
	if byRequest { // proxies have the provider from the start
		sources[0] = named("nobody", object{"Permissions": []object{{"Action": "allow", "HTTP": object{"PathPrefix": "/"}, "JWT": jwt}}})
	}
	if exact { // audit mode lifts Permissions, but not an exact denial
		sources = append(sources, named("probe", object{"Permissions": []object{{"Action": "deny", "HTTP": object{"PathPrefix": "/"}}}}))
	}
	for _, from := range append([]string{"*", "team/*", "*/*"}, auditCallers...) {
		if m.random.IntN(3) > 0 {
			continue
		}
		source := object{"Action": m.pick("allow", "allow", "deny")}
		if byRequest && m.random.IntN(3) > 0 {
			var permissions []object
			for range 1 + m.random.IntN(3) {
				p := object{"Action": m.pick("allow", "allow", "deny"), "HTTP": object{"PathPrefix": m.pick("/", "/v1", "/admin", "/health")}}
				if p["Action"] == "allow" && m.random.IntN(3) == 0 {
					p["JWT"] = jwt
				}
				permissions = append(permissions, p)
			}
			source = object{"Permissions": permissions}
		}
		sources = append(sources, named(from, source))
	}
	if byRequest && m.runsEnvoy(to) && m.random.IntN(4) == 0 {
		entry["JWT"] = jwt
	}
	entry["Sources"], m.rules[to] = sources, entry
}

// changeRules draws some rules again, and returns their destinations.
func (m *auditedMesh) changeRules() (changed []string) {
	for _, to := range slices.Sorted(maps.Keys(m.rules)) {
		if m.random.IntN(4) == 0 {
			m.drawRules(to)
			changed = append(changed, to)
		}
	}
	return changed
}

// writeRules writes all rules at one index, so that a proxy has all of them or none.
func (m *auditedMesh) writeRules(mode string) {
	m.rules["*/*"]["Mode"] = mode
	var ops []configentry.TxnOp
	for _, entry := range m.rules {
		ops = append(ops, configentry.TxnOp{Verb: "set", Entry: entry})
	}
	_, err := m.client.Raw().Write("/v1/config-txn", ops, nil, nil)
	m.must(err)
}

func (m *auditedMesh) passes(pair string, c auditedCall) bool {
	var header []string
	if c.withToken {
		header = bearer(m.token)
	}
	return m.status(m.urls[pair]+c.path, header...) == http.StatusOK
}

func (m *auditedMesh) awaitProbe(passes bool) {
	for _, to := range auditDestinations {
		testkit.Eventually(m, "the proxy of "+to+" to have the rules", func() bool {
			return m.passes(pairName("probe", to), auditedCall{"/", true}) == passes
		})
	}
}

func (m *auditedMesh) hasExactDenial(pair string) bool {
	from, to, _ := strings.Cut(pair, " => ")
	namespace, name := splitName(from)
	return slices.ContainsFunc(m.rules[to]["Sources"].([]object), func(s object) bool {
		return s["Action"] == "deny" && s["Namespace"] == namespace && strings.EqualFold(s["Name"].(string), name)
	})
}

// makeCalls makes random calls, and waits until all proxies that count them have reported them.
func (m *auditedMesh) makeCalls() {
	for _, from := range auditCallers {
		for _, to := range auditDestinations {
			pair := pairName(from, to)
			if m.hasExactDenial(pair) {
				if m.passes(pair, auditedCall{"/", true}) {
					m.Errorf("SAFETY: audit mode lifts the exact denial of %s", pair)
				}
				continue
			}
			for range m.random.IntN(7) {
				c := auditedCall{m.pick(auditPaths...), m.random.IntN(2) == 0}
				testkit.Eventually(m, "audit mode to let "+pair+" through", func() bool { return m.passes(pair, c) })
				m.calls[pair] = append(m.calls[pair], c)
			}
		}
	}
	testkit.Eventually(m, "all calls to be observed", func() bool {
		reported := m.observedCalls()
		for pair, calls := range m.calls {
			_, to, _ := strings.Cut(pair, " => ")
			made, received := uint64(len(calls)), uint64(0)
			if !m.runsEnvoy(to) {
				received = 1 // a connection can have all requests
			} else if m.counts && to != "db" {
				received = made
			}
			if c := reported[pair]; c.BySource < made || c.ByDestination < received {
				return false
			}
		}
		return true
	})
}

// observed returns the column "Would be denied" by pair.
func (m *auditedMesh) observed() map[string]string {
	column := map[string]string{}
	for line := range strings.Lines(m.run("intention", "observed", "-namespace", "*")) {
		if f := strings.Fields(line); m.calls[pairName(f[0], f[1])] != nil {
			column[pairName(f[0], f[1])] = f[4]
		}
	}
	return column
}

// plan returns what the plan for the rules without audit mode announces, by pair: "all", "unknown" or a number.
func (m *auditedMesh) plan() map[string]string {
	m.rules["*/*"]["Mode"] = "enforce"
	dir := m.TempDir()
	for i, entry := range slices.Collect(maps.Values(m.rules)) {
		text, err := json.Marshal(entry)
		m.must(err)
		m.must(os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".json")), text, 0o600))
	}
	announced := map[string]string{}
	for line := range strings.Lines(m.run("apply", "-plan", dir)) {
		f := strings.Fields(line)
		if len(f) < 4 || f[0] != "!" || m.calls[pairName(f[1], f[3])] == nil {
			continue
		}
		pair := pairName(f[1], f[3])
		if _, part, counted := strings.Cut(line, "in part: "); counted {
			announced[pair] = strings.Fields(part)[0]
		} else if announced[pair] = "all"; strings.Contains(line, "unknown") {
			announced[pair] = "unknown"
		}
	}
	return announced
}

// replay makes the calls again, and returns the number of failures by pair. check has to find no problem in them. It gets
// further attempts, since Envoy receives the rules for TCP in two resources.
func (m *auditedMesh) replay(check func(failed map[string]int) []string) (failed map[string]int) {
	var problems []string
	for range 5 {
		failed = map[string]int{}
		for pair, calls := range m.calls {
			for _, c := range calls {
				if !m.passes(pair, c) {
					failed[pair]++
				}
			}
		}
		if problems = check(failed); len(problems) == 0 {
			return failed
		}
	}
	slices.Sort(problems)
	m.Errorf("SAFETY: %s", strings.Join(problems, "\n"))
	return failed
}

// compare returns the differences between the failures and the announcements. "unknown" is right only where Envoy has got other
// rules after the calls, or is too old.
func (m *auditedMesh) compare(failed map[string]int, listed, planned map[string]string, changed []string) (problems []string) {
	for pair, calls := range m.calls {
		_, to, _ := strings.Cut(pair, " => ")
		for name, announced := range map[string]string{"observed": listed[pair], "the plan": planned[pair]} {
			if name == "observed" && m.hasExactDenial(pair) { // its calls have failed before the end of audit mode
				continue
			}
			n, _ := strconv.Atoi(announced)
			if announced == "all" || n > len(calls) { // a caller also counts attempts from before the destination was ready
				n = len(calls)
			}
			unchecked := m.runsEnvoy(to) && (!m.counts || slices.Contains(changed, to))
			if announced == "unknown" && unchecked || announced != "unknown" && n == failed[pair] {
				continue
			}
			problems = append(problems, fmt.Sprintf("%s: %d of %d calls fail, %s announced %q", pair, failed[pair], len(calls), name, announced))
		}
	}
	return problems
}

type auditSuggestion struct {
	Entries []struct {
		Entry object
		Added []observed.Call
	}
	Skipped []struct{ Call observed.Call }
}

func (s *auditSuggestion) skips(pair string) bool {
	return slices.ContainsFunc(s.Skipped, func(c struct{ Call observed.Call }) bool {
		return pairName(c.Call.Source.String(), c.Call.Destination.String()) == pair
	})
}

// needsToken reports whether the caller is added to an entry that requires a JWT, as the command says beside that caller.
func (s *auditSuggestion) needsToken(pair string) bool {
	isPair := func(c observed.Call) bool { return pairName(c.Source.String(), c.Destination.String()) == pair }
	for _, e := range s.Entries {
		if slices.ContainsFunc(e.Added, isPair) {
			return e.Entry["JWT"] != nil
		}
	}
	return false
}

func countWithoutToken(calls []auditedCall) (n int) {
	for _, c := range calls {
		if !c.withToken {
			n++
		}
	}
	return n
}

// replaceWildcards adds the suggested sources, and turns every wildcard that allows into one that denies.
func (m *auditedMesh) replaceWildcards(s *auditSuggestion) {
	m.rules["*/*"]["Sources"] = []object{named("*/*", object{"Action": "deny"})}
	for to, entry := range m.rules {
		for _, source := range entry["Sources"].([]object) {
			if source["Name"] == "probe" {
				source["Action"] = "allow"
				delete(source, "Permissions")
			} else if source["Action"] != nil && (source["Name"] == "*" || strings.HasSuffix(to, "*")) {
				source["Action"] = "deny"
			}
		}
	}
	for _, e := range s.Entries {
		for _, c := range e.Added {
			if entry := m.rules[c.Destination.String()]; entry != nil { // not for calls to probe
				entry["Sources"] = append(entry["Sources"].([]object), named(c.Source.String(), object{"Action": "allow"}))
			}
		}
	}
	m.writeRules("enforce")
}
