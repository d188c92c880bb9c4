package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// wrongResponses are what a load balancer, a cache or a weak token makes of a list. Some keep the cluster's headers.
var wrongResponses = []struct {
	name        string
	status      int
	body        string
	keepHeaders bool
}{
	{"404", 404, "no such route", false}, {"empty 404", 404, "", false}, {"HTML", 200, "<html>Maintenance</html>", false},
	{"null", 200, "null", true}, {"nothing", 200, "", true}, {"object", 200, "{}", true},
	{"foreign list", 200, "[]", false}, {"filtered list", 200, "[]", true},
}

// gateway is a proxy that passes a cluster's responses to the current intercept function.
type gateway struct {
	*serverFiles
	intercept atomic.Pointer[func(*http.Response)]
}

func aGateway(t *testing.T, f *serverFiles) *gateway {
	g := &gateway{}
	g.set(nil)
	g.serverFiles = through(t, f, func(r *http.Response) error {
		(*g.intercept.Load())(r)
		return nil
	})
	return g
}

func (g *gateway) set(intercept func(*http.Response)) {
	if intercept == nil {
		intercept = func(*http.Response) {}
	}
	g.intercept.Store(&intercept)
}

func replaceBody(r *http.Response, body []byte) {
	_ = r.Body.Close()
	r.Header.Del("Content-Length")
	r.Header.Del("Content-Encoding")
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
}

// answerWrongly replaces the responses for the paths with a prefix by one of wrongResponses.
func (g *gateway) answerWrongly(prefix string, n int) {
	wrong := wrongResponses[n]
	g.set(func(r *http.Response) {
		if !strings.HasPrefix(r.Request.URL.Path+"$", "/v1/"+prefix) {
			return
		}
		if r.StatusCode = wrong.status; !wrong.keepHeaders {
			r.Header = http.Header{}
		}
		replaceBody(r, []byte(wrong.body))
	})
}

// cache stores the responses until replay is called, and then returns the stored ones, like a stale server.
func (g *gateway) cache() (replay func()) {
	type stored struct {
		status int
		header http.Header
		body   []byte
	}
	var responses sync.Map
	g.set(func(r *http.Response) {
		body, _ := io.ReadAll(r.Body)
		responses.Store(r.Request.URL.String(), stored{r.StatusCode, r.Header.Clone(), body})
		r.Body = struct {
			io.Reader
			io.Closer
		}{bytes.NewReader(body), r.Body}
	})
	return func() {
		g.set(func(r *http.Response) {
			value, ok := responses.Load(r.Request.URL.String())
			s, _ := value.(stored)
			if !ok {
				s = stored{status: http.StatusNotFound, header: http.Header{}}
			}
			replaceBody(r, s.body)
			r.StatusCode, r.Header = s.status, s.header.Clone()
		})
	}
}

// modelRule is an intention within one namespace.
type modelRule struct{ namespace, source, destination string }

func (r modelRule) covers(call modelRule) bool {
	return r.namespace == call.namespace && (r.source == "*" || r.source == call.source) &&
		(r.destination == "*" || r.destination == call.destination)
}

func (r modelRule) query() string {
	return fmt.Sprintf("source=%[1]s/%[2]s&destination=%[1]s/%[3]s", r.namespace, r.source, r.destination)
}

var (
	modelSources      = []string{"web", "api", "*"}
	modelDestinations = []string{"db", "pay", "*"}
	modelKeys         = []string{"a", "b", "c"}
)

// importModel is what the operator of the old cluster has asked for, and where the new cluster's operator has interfered.
type importModel struct {
	*testing.T
	random     *rand.Rand
	from, to   *serverFiles
	namespaces []string
	byIDOnly   bool // as in Consul 1.7

	rules       map[modelRule]string // the action
	ids         map[modelRule]string
	replacedIDs bool              // in this round
	policies    map[string]string // the key that it lets read, by ID
	tokens      []modelToken

	localRules map[modelRule]bool // with the source "" for a mode
	history    []string
}

type modelToken struct {
	accessor, policy string
	revoked, edited  bool
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }

func (m *importModel) do(f *serverFiles, method, path, body string, args ...any) string {
	m.Helper()
	cluster := map[bool]string{true: "old", false: "new"}[f == m.from]
	m.history = append(m.history, fmt.Sprintf("%s: %s %s %s", cluster, method, path, fmt.Sprintf(body, args...)))
	return f.must(m, method, path, body, args...)
}

func (m *importModel) anyRule() (modelRule, string) {
	return modelRule{pick(m.random, m.namespaces), pick(m.random, modelSources), pick(m.random, modelDestinations)},
		pick(m.random, []string{"allow", "allow", "deny"})
}

func (m *importModel) changeOldIntention() {
	r, action := m.anyRule()
	const body = `{"SourceNS":%[1]q,"SourceName":%q,"DestinationNS":%[1]q,"DestinationName":%[3]q,"Action":%q,"SourceType":"consul"}`
	other := modelRule{r.namespace, pick(m.random, modelSources), r.destination}
	switch choice, id := m.random.IntN(6), m.ids[r]; {
	case choice < 2 && m.rules[r] != "":
		if id != "" {
			m.do(m.from, "DELETE", "connect/intentions/"+id, "")
		} else {
			m.do(m.from, "DELETE", "connect/intentions/exact?"+r.query(), "")
		}
		delete(m.rules, r)
		delete(m.ids, r)
	case choice == 2 && id != "" && m.rules[other] == "": // the ID moves to another source
		m.do(m.from, "PUT", "connect/intentions/"+id, body, r.namespace, other.source, r.destination, action)
		delete(m.rules, r)
		delete(m.ids, r)
		m.rules[other], m.ids[other], m.replacedIDs = action, id, true
	case m.rules[r] == "" && (choice < 3 || m.byIDOnly):
		m.replacedIDs = m.replacedIDs || strings.Contains(m.to.read(m, "connect/intentions/exact?"+r.query()), `"ID"`)
		m.rules[r], m.ids[r] = action, m.do(m.from, "POST", "connect/intentions", body, r.namespace, r.source, r.destination, action)
	case m.byIDOnly:
		m.do(m.from, "PUT", "connect/intentions/"+id, body, r.namespace, r.source, r.destination, action)
		m.rules[r] = action
	case choice < 5:
		m.do(m.from, "PUT", "connect/intentions/exact?"+r.query(), `{"Action":%q}`, action)
		m.rules[r] = action
	default:
		m.do(m.from, "PUT", "config?ns="+r.namespace, `{"Kind":"service-intentions","Name":%q,"Meta":{"step":"%d"},
			"Sources":[{"Name":%q,"Action":%q}]}`, r.destination, len(m.history), r.source, action)
		replaced := func(o modelRule, _ string) bool {
			return o != r && o.namespace == r.namespace && o.destination == r.destination
		}
		maps.DeleteFunc(m.rules, replaced)
		maps.DeleteFunc(m.ids, replaced)
		m.rules[r] = action
	}
}

func (m *importModel) changeOldACL() {
	ids := slices.SortedFunc(maps.Keys(m.policies), func(a, b string) int { return strings.Compare(m.policies[a], m.policies[b]) })
	key, n := pick(m.random, modelKeys), m.random.IntN(len(m.tokens)+1)
	i := slices.IndexFunc(ids, func(id string) bool { return m.policies[id] == key })
	switch choice := m.random.IntN(4); {
	case i < 0:
		m.policies[m.do(m.from, "PUT", "acl/policy", `{"Name":"reads-%s","Rules":"key \"%[1]s\" { policy = \"read\" }"}`, key)] = key
	case choice == 0:
		m.do(m.from, "DELETE", "acl/policy/"+ids[i], "")
		delete(m.policies, ids[i])
	case n == len(m.tokens) || m.tokens[n].revoked:
		token := modelToken{accessor: fmt.Sprintf("7d0c1a52-7a4b-4a7e-8d0e-%012d", len(m.tokens)), policy: ids[i]}
		m.do(m.from, "PUT", "acl/token", `{"AccessorID":%q,"SecretID":%q,"Policies":[{"ID":%q}]}`,
			token.accessor, tokenSecret(len(m.tokens)), ids[i])
		m.tokens = append(m.tokens, token)
	case choice == 1:
		m.do(m.from, "PUT", "acl/token/"+m.tokens[n].accessor, `{"Policies":[{"ID":%q}]}`, ids[i])
		m.tokens[n].policy = ids[i]
	default:
		m.do(m.from, "DELETE", "acl/token/"+m.tokens[n].accessor, "")
		m.tokens[n].revoked = true
	}
}

func (m *importModel) changeNew() {
	r, action := m.anyRule()
	switch n := m.random.IntN(len(m.tokens) + 1); m.random.IntN(5) {
	case 0:
		m.do(m.to, "PUT", "connect/intentions/exact?"+r.query(), `{"Action":%q}`, action)
		m.localRules[r] = true
	case 1:
		m.do(m.to, "DELETE", "connect/intentions/exact?"+r.query(), "")
	case 2:
		m.do(m.to, "PUT", "connect/intentions/mode?"+r.query(), `{"Mode":%q}`, pick(m.random, []string{"audit", "enforce", "enforce"}))
		m.localRules[modelRule{r.namespace, "", r.destination}] = true
	default:
		if n < len(m.tokens) && !m.tokens[n].revoked {
			m.do(m.to, "PUT", "acl/token/"+m.tokens[n].accessor, `{"Description":"edited","Policies":[{"Name":"local"}]}`)
			m.tokens[n].edited = true
		}
	}
}

// modelQuestion is a call, or a read of a key with a token.
type modelQuestion struct {
	call  modelRule
	token int
	key   string
}

// decisions returns the model's decisions.
func (m *importModel) decisions() map[modelQuestion]bool {
	all := map[modelQuestion]bool{}
	for _, ns := range m.namespaces {
		for _, source := range []string{"web", "api", "other"} {
			for _, destination := range []string{"db", "pay", "other"} {
				action := "" // the default is deny
				for _, r := range []modelRule{{ns, "*", "*"}, {ns, source, "*"}, {ns, "*", destination}, {ns, source, destination}} {
					if m.rules[r] != "" {
						action = m.rules[r]
					}
				}
				all[modelQuestion{call: modelRule{ns, source, destination}}] = action == "allow"
			}
		}
	}
	for n, token := range m.tokens {
		for _, key := range modelKeys {
			all[modelQuestion{token: n, key: key}] = !token.revoked && m.policies[token.policy] == key
		}
	}
	return all
}

// ask returns a cluster's decisions.
func (m *importModel) ask(f *serverFiles) map[modelQuestion]bool {
	all := m.decisions()
	for q := range all {
		if q.key != "" {
			status, _ := f.send(m, tokenSecret(q.token), "GET", "kv/"+q.key, "")
			all[q] = status == http.StatusOK
			continue
		}
		var decision struct{ Allowed bool }
		if text := f.read(m, "connect/intentions/check?"+q.call.query()); json.Unmarshal([]byte(text), &decision) != nil {
			m.Fatalf("check of %v: %s", q.call, text)
		}
		all[q] = decision.Allowed
	}
	return all
}

// named reports whether the new cluster's operator has changed something that decides q, and a report names that.
func (m *importModel) named(q modelQuestion, report string) bool {
	if q.key != "" {
		token := m.tokens[q.token]
		return token.edited && !token.revoked && strings.Contains(report, token.accessor)
	}
	for line := range strings.Lines(report) {
		for r := range m.localRules {
			name := "(" + r.source + " => " + r.destination + ")"
			if r.source == "" {
				name, r.source = "service-intentions/"+r.destination+" (Mode)", "*"
			}
			if r.namespace != "default" {
				name += " in default/" + r.namespace
			}
			if r.covers(q.call) && strings.Contains(line, name+":") {
				return true
			}
		}
	}
	return false
}

// ownFields returns the new cluster's modes and ports, which no import may change.
func (m *importModel) ownFields() map[string]string {
	all := map[string]string{}
	for _, ns := range m.namespaces {
		for _, entryKind := range []string{"service-intentions", "service-defaults"} {
			var entries []struct {
				Name, Mode string
				Ports      json.RawMessage
			}
			if err := json.Unmarshal([]byte(m.to.read(m, "config/"+entryKind+"?ns="+ns)), &entries); err != nil {
				m.Fatal(err)
			}
			for _, e := range entries {
				if value := e.Mode + string(e.Ports); value != "" {
					all[entryKind+"/"+ns+"/"+e.Name] = value
				}
			}
		}
	}
	return all
}

func (m *importModel) failf(format string, args ...any) {
	m.Helper()
	m.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(m.history, "\n"))
}

// importer returns a command as ECS starts it: without the state file of the previous one.
func (m *importModel) importer(from, to *gateway, flag string) *exec.Cmd {
	return newMove(m, from.serverFiles, to.serverFiles).command("consul", flag)
}

// disturbedImport runs an import that something goes wrong with. replay makes the old cluster stale.
func (m *importModel) disturbedImport(from, to *gateway, replay func()) (killed bool) {
	defer from.set(nil)
	defer to.set(nil)
	commands := []*exec.Cmd{m.importer(from, to, "-yes")}
	var process atomic.Pointer[os.Process]
	switch m.random.IntN(6) {
	case 0:
		m.history = append(m.history, "an import from a stale server")
		replay()
	case 1:
		m.history = append(m.history, "two imports at once")
		commands = append(commands, m.importer(from, to, "-yes"))
	case 2:
		killed = true
		var writes atomic.Int64
		last := 1 + m.random.Int64N(5)
		m.history = append(m.history, fmt.Sprintf("an import that is killed after write %d", last))
		to.set(func(r *http.Response) {
			if p := process.Load(); r.Request.Method != http.MethodGet && writes.Add(1) == last && p != nil {
				_ = p.Kill()
			}
		})
	default:
		path := pick(m.random, []string{
			"config/service-intentions$", "connect/intentions$", "config/", "acl/tokens", "acl/policies", "acl/policy/", "namespaces", "kv/$",
		})
		n := m.random.IntN(len(wrongResponses))
		m.history = append(m.history, fmt.Sprintf("an import that gets %s for %s", wrongResponses[n].name, path))
		from.answerWrongly(path, n)
	}
	for _, cmd := range commands {
		if err := cmd.Start(); err != nil {
			m.Fatal(err)
		}
		process.Store(cmd.Process)
	}
	for _, cmd := range commands {
		_ = cmd.Wait() // it may fail
	}
	return killed
}

func (m *importModel) run(rounds int) {
	m.rules, m.ids, m.policies, m.localRules = map[modelRule]string{}, map[modelRule]string{}, map[string]string{}, map[modelRule]bool{}
	for _, key := range modelKeys {
		m.from.must(m, "PUT", "kv/"+key, "1")
	}
	m.to.must(m, "PUT", "acl/policy", `{"Name":"local","Rules":"key \"a\" { policy = \"read\" }"}`)
	m.to.must(m, "PUT", "config", `{"Kind":"service-defaults","Name":"db","Ports":[{"Name":"admin","Protocol":"http"}]}`)
	from, to := aGateway(m.T, m.from), aGateway(m.T, m.to)
	var replays []func()
	for round := range rounds {
		if round > 0 && m.random.IntN(2) == 0 {
			m.changeNew()
		}
		m.replacedIDs = false
		for range 3 {
			m.changeOldIntention()
			m.changeOldACL()
		}
		if m.random.IntN(2) == 0 {
			m.do(m.from, "PUT", "config", `{"Kind":"service-defaults","Name":"db","ExternalSNI":"round-%d"}`, round)
		} else {
			m.do(m.from, "DELETE", "config/service-defaults/db", "")
		}
		want, own := m.decisions(), m.ownFields()
		if got := m.ask(m.from); !maps.Equal(got, want) {
			m.failf("the old cluster decides %v, and the model %v", got, want)
		}
		var before, disturbed map[modelQuestion]bool
		var killed bool
		if round > 0 {
			before = m.ask(m.to)
			killed = m.disturbedImport(from, to, pick(m.random, replays[max(0, round-3):]))
			disturbed = m.ask(m.to)
		}
		replays = append(replays, from.cache())
		m.history = append(m.history, "an import")
		if out, err := m.importer(from, to, "-yes").CombinedOutput(); err != nil {
			m.Errorf("import: %v\n%s", err, out)
		}
		from.set(nil)
		report, err := m.importer(from, to, "-plan").CombinedOutput()
		if err != nil {
			m.Errorf("plan after an import: %v\n%s", err, report)
		}
		for q, got := range m.ask(m.to) {
			if got != want[q] && !m.named(q, string(report)) {
				m.failf("SAFETY: %+v: allowed = %t in the new cluster and %t in the old one, and the report is:\n%s", q, got, want[q], report)
			}
			// A replaced ID, or a policy that is created again, is missing between two requests.
			if round > 0 && before[q] == got && disturbed[q] != got && (!killed || q.key == "" && !m.replacedIDs) {
				m.failf("SAFETY: %+v: allowed = %t after the disturbed import, and %t before and after it", q, !got, got)
			}
		}
		after := m.ownFields()
		for name, value := range own {
			if after[name] != value {
				m.failf("SAFETY: the import has changed %s from %s to %q", name, value, after[name])
			}
		}
	}
}

// At rest, the new cluster grants nothing that the old one has revoked, and denies nothing that it allows, unless the report names it.
func TestImport_Model(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := &importModel{T: t, random: rand.New(rand.NewPCG(seed, 1)), namespaces: []string{"default"}} //nolint:gosec // test data
			if m.byIDOnly = seed == 0; m.byIDOnly {
				m.from = aPublishedServer(t, published(t))
			} else {
				m.from, m.namespaces = aServer(t, oldManagement), []string{"default", "shop"}
				m.from.must(t, "PUT", "namespace", `{"Name":"shop"}`)
			}
			m.to = aServer(t, newManagement)
			m.run(12)
		})
	}
}
