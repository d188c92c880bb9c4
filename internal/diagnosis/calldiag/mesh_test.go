package calldiag

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// mesh simulates a minute of calls, and counts them as the proxies would. An application calls each of its upstreams for a request.
type mesh struct {
	*Facts
	random    *rand.Rand
	upstreams map[string][]string
	faults    map[*Proxy]fault
	denied    string // a service that denies all callers
	timeouts  bool   // the proxies end calls that hang, and not the first caller
	failures  map[*Proxy]map[callstats.Failure]uint64
	outbound  map[*Proxy]map[configentry.Service]uint64
	pairs     map[callstats.Pair]*callstats.Counts
}

// fault is what an application does in place of calling its upstreams.
type fault int

const (
	works fault = iota
	fails
	rejects
	hangs
	isSlow
	refuses
	lacksFiles
)

func named(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func newMesh(seed uint64) *mesh {
	return &mesh{
		Facts: &Facts{
			Now: time.Unix(1e9, 0), Reader: acl.Caller{Authorizer: acl.AllowAll()}, Services: map[configentry.Service]*Service{},
		},
		random: rand.New(rand.NewPCG(seed, 0)), upstreams: map[string][]string{}, faults: map[*Proxy]fault{},
		failures: map[*Proxy]map[callstats.Failure]uint64{}, outbound: map[*Proxy]map[configentry.Service]uint64{},
		pairs: map[callstats.Pair]*callstats.Counts{},
	}
}

func (m *mesh) addTask(service, revision, zone string, f fault) *Proxy {
	s := m.Service(named(service))
	m.Services[named(service)] = s
	id := fmt.Sprint(service, "-", len(s.Sidecars))
	p := &Proxy{Instance: &catalog.Instance{}, Status: &callstats.Status{Proxy: callstats.EnvoyProxy}, Zone: zone, Healthy: true}
	p.ID, p.Scope, p.Kind = id, tenancy.Default, catalog.KindConnectProxy
	p.Meta = map[string]string{"task-id": id, "task-revision": revision}
	s.Sidecars, s.Registered, s.Reported = append(s.Sidecars, p), true, true
	m.faults[p], m.failures[p], m.outbound[p] = f, map[callstats.Failure]uint64{}, map[configentry.Service]uint64{}
	return p
}

// run sends requests from the tasks of a service, and completes the facts.
func (m *mesh) run(caller string, requests int) *Facts {
	tasks := m.Service(named(caller)).Sidecars
	for i := range requests {
		m.callUpstreams(tasks[i%len(tasks)], []string{caller})
	}
	statuses := judge.Statuses{}
	for name, s := range m.Services {
		statuses[name] = map[judge.ProxyKey]*callstats.KnownStatus{}
		for _, p := range s.Sidecars {
			for f, n := range m.failures[p] {
				f.Failed, f.Calls = n, max(n, p.Status.Inbound.Requests)
				if f.Upstream.Name != "" {
					f.Calls = m.outbound[p][f.Upstream]
				}
				f.All = f.Failed == f.Calls
				p.Status.Failures = append(p.Status.Failures, f)
			}
			statuses[name][judge.ProxyKey{ID: p.ID}] = &callstats.KnownStatus{Status: *p.Status}
		}
	}
	for _, p := range m.pairs {
		m.Pairs = append(m.Pairs, *p)
	}
	judge.AddStatuses(m.Pairs, statuses)
	return m.Facts
}

// callUpstreams returns the worst result of a task's calls. path has the services that the request has passed, which end a cycle.
func (m *mesh) callUpstreams(from *Proxy, path []string) (worst fault) {
	for _, to := range m.upstreams[path[len(path)-1]] {
		if slices.Contains(path[:len(path)-1], to) && slices.Contains(path[slices.Index(path, to)+1:], to) {
			continue
		}
		switch result := m.call(from, path, to); {
		case result == works:
		case result == isSlow, result == hangs && !m.timeouts:
			worst = result
		default:
			worst = fails
		}
	}
	return worst
}

func (m *mesh) call(from *Proxy, path []string, to string) fault {
	key := callstats.Pair{Source: named(path[len(path)-1]), Destination: named(to)}
	if m.pairs[key] == nil {
		m.pairs[key] = &callstats.Counts{Pair: key, Last: m.Now, Made: 1, Traffic: callstats.Traffic{Seconds: 60}}
	}
	pair := m.pairs[key]
	m.outbound[from][key.Destination]++
	report := func(causes ...callstats.Cause) {
		for _, cause := range causes {
			m.failures[from][callstats.Failure{Cause: cause, Upstream: key.Destination}]++
		}
	}

	result, tasks := fails, m.Service(key.Destination).healthyProxies()
	switch {
	case len(tasks) == 0:
		report(callstats.NoInstance)
	case to == m.denied:
		pair.LastDenied = m.Now
	default:
		result = m.serve(tasks[m.random.IntN(len(tasks))], append(slices.Clone(path), to))
	}
	count(&pair.Traffic, result)
	switch {
	case result == works:
	case result == isSlow:
		report(callstats.Slow)
	case result == rejects:
		report(callstats.ClientErrors)
	case result == hangs && m.timeouts:
		report(callstats.Errors, callstats.Timeout)
	case result == hangs:
		report(callstats.Errors, callstats.Abandoned)
	default:
		report(callstats.Errors)
	}
	return result
}

func (m *mesh) serve(p *Proxy, path []string) fault {
	result := m.faults[p]
	if result == works {
		result = m.callUpstreams(p, path)
	}
	count(&p.Status.Inbound, result)
	for _, cause := range map[fault][]callstats.Cause{
		fails: {callstats.AppErrors}, rejects: {callstats.ClientErrors}, hangs: {callstats.Abandoned}, isSlow: {callstats.Slow},
		refuses: {callstats.AppRefused}, lacksFiles: {callstats.AppRefused, callstats.ProxyFiles},
	}[result] {
		m.failures[p][callstats.Failure{Cause: cause}]++
	}
	return result
}

func count(t *callstats.Traffic, result fault) {
	t.Requests++
	switch result {
	case works:
		t.Latency.Add(50, 1)
	case isSlow:
		t.Latency.Add(2000, 1)
	case rejects:
		t.Latency.Add(5, 1)
		t.AddHTTPStatus(401, 1)
	case hangs:
		t.AddCode(callstats.CodeAbandoned, 1)
	default:
		t.Latency.Add(5, 1)
		t.AddHTTPStatus(503, 1)
	}
}
