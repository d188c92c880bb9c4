//go:build linux && (ci || release)

package calls

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"sync"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

const instances = 3

// Each service has three tasks and two clients, and goes through all kinds of events. The same clients call it through the mesh and
// directly. README.md explains the comparison.
func TestCalls_NoWorseThanDirect(t *testing.T) {
	tier.In(t, "ci:calls", "release:calls", "release:containers-calls")
	harness.Need(t, "node", "gunicorn", "redis-server", "iptables")
	if exec.Command("/usr/bin/python3", "-c", "import redis").Run() != nil {
		t.Skip("needs Debian's python3-redis")
	}
	t.Parallel()
	seed := tier.Seed(t)
	system := newSystem(t, harness.Config{})
	together(t, proxies, func(p proxy) string { return p.name }, func(t *testing.T, p proxy) {
		applications := chooseApplications(p, seed)
		spec := callerSpec(t, system, p, applications)
		spec.Containers = drivers
		caller := system.Run(t, system.Register(t, spec))
		var mu sync.Mutex
		byEvent := map[string]tally{}
		together(t, applications, func(a application) string { return a.name }, func(t *testing.T, a application) {
			random := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed, t.Name()))))
			results := runEvents(t, newService(t, system, p, a, caller), random)
			mu.Lock()
			defer mu.Unlock()
			for event, result := range results {
				byEvent[event] = byEvent[event].plus(result)
			}
		})
		var total tally
		for _, event := range slices.Sorted(maps.Keys(byEvent)) {
			total = total.plus(byEvent[event])
			if t.Logf("%s: %s", event, byEvent[event]); byEvent[event].worse() {
				t.Errorf("%s: the mesh is worse than chance explains", event)
			}
		}
		if t.Logf("all events: %s", total); total.mesh.Failed > total.direct.Failed {
			t.Error("all events: the mesh is worse")
		}
	})
}

// chooseApplications returns three applications for a proxy. Each run has all applications, and three seeds in a row all combinations.
func chooseApplications(p proxy, seed uint64) []application {
	servers := []application{gunicorn, nodeServer, goServer}
	n := int(seed%3) + slices.IndexFunc(proxies, func(other proxy) bool { return other.name == p.name })
	if p.layer7 { // it would forward Redis as TCP
		return []application{servers[n%3], servers[(n+2)%3], grpcServer}
	}
	return []application{servers[n%3], grpcServer, redis}
}

// chooseClients returns a client with keep-alive and one without.
func chooseClients(a application, random *rand.Rand) []client {
	switch a.protocol {
	case "grpc":
		return []client{{grpcGo, true}, {grpcGo, false}}
	case "tcp":
		return []client{{redisPy, true}, {redisPy, false}}
	}
	goKeepsAlive := random.IntN(2) == 0
	return []client{{goHTTP, goKeepsAlive}, {nodeHTTP, !goKeepsAlive}}
}

// runEvents takes a service through one event of each kind, and returns the results by event.
func runEvents(t *testing.T, s *service, random *rand.Rand) map[string]tally {
	var tasks []*harness.Task
	for range instances {
		tasks = append(tasks, s.start(t))
	}
	traffic.RLock()
	defer traffic.RUnlock()
	results := map[string]tally{}
	var loads []*clientLoad
	defer func() { s.checkLedger(t, loads) }()
	for _, kind := range random.Perm(len(events)) {
		event, victim := events[kind][random.IntN(len(events[kind]))], random.IntN(instances)
		clients, callSeed := chooseClients(s.application, random), random.Uint64()
		for attempt := 1; ; attempt++ {
			e := &episode{service: s, event: event, victim: tasks[victim]}
			for i, c := range clients {
				e.loads = append(e.loads, s.startClientLoad(t, c, tasks, rand.New(rand.NewPCG(callSeed, uint64(i)))))
			}
			results[event.name] = e.run(t)
			tasks[victim], loads = e.replacement, append(loads, e.loads...)
			if !counts(t, e.String(), attempt, e.delay, maxEventDelay) {
				t.Logf("REPORT: %s: not counted: %s, with the problems %q", e, results[event.name], e.problems)
				continue
			}
			for _, problem := range e.problems {
				t.Errorf("%s: %s", e, problem)
			}
			break
		}
	}
	return results
}
