//go:build linux && (ci || release)

package calls

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/test/support/harness"
)

const graphSize = 4 // services, besides the caller of the first

// graph is services that call each other without a cycle. One of them has a planted fault.
type graph struct {
	plant
	caller   *node
	services []*node
	victim   *node
	edges    []*edge
}

// node is a service of a graph.
type node struct {
	name  string
	proxy proxy
	tasks []*nodeTask
	calls []*edge
}

// edge is a pair of services, with the results that the calling applications have counted.
type edge struct {
	from, to      *node
	calls, failed atomic.Int64
}

// nodeTask is a task whose application calls all upstreams for each request, and fails if one of them does.
type nodeTask struct {
	*harness.Task
	affected  bool
	behaviour atomic.Pointer[behaviour]
	upstreams map[*edge]*http.Client
	server    *http.Server
}

// newGraph chooses the edges, the proxies and the place of the fault.
func newGraph(p plant, random *rand.Rand) *graph {
	g := &graph{plant: p}
	newNode := func(name string) *node {
		via := proxies[0]
		if random.IntN(3) == 0 {
			via = proxies[2]
		}
		return &node{name: p.name + "-" + name, proxy: via, tasks: []*nodeTask{{}}}
	}
	connect := func(from, to *node) {
		e := &edge{from: from, to: to}
		from.calls = append(from.calls, e)
		g.edges = append(g.edges, e)
	}

	g.caller = newNode("caller")
	for i, letter := range random.Perm(graphSize) { // so that the order of the names is no hint
		added := newNode(string(rune('a' + letter)))
		if i == 0 {
			connect(g.caller, added)
		}
		parent := random.IntN(max(i, 1))
		for j, earlier := range g.services {
			if j == parent || random.IntN(4) == 0 {
				connect(earlier, added)
			}
		}
		g.services = append(g.services, added)
	}

	victims := random.Perm(graphSize)
	g.victim = g.services[victims[0]]
	switch p.place {
	case inService:
		g.victim.tasks[0].affected = true
	case inTask:
		g.victim.tasks = append(g.victim.tasks, &nodeTask{affected: true})
	case inRevision:
		g.victim.tasks = append(g.victim.tasks, &nodeTask{affected: true})
	case inZone:
		for _, i := range victims[:2] {
			g.services[i].tasks = append(g.services[i].tasks, &nodeTask{affected: true})
		}
	}
	return g
}

func (g *graph) nodes() []*node { return append([]*node{g.caller}, g.services...) }

func (g *graph) String() string {
	text := "the fault is in " + g.victim.name + ";"
	for _, e := range g.edges {
		text += fmt.Sprintf(" %s (%s) → %s: %d of %d fail;", e.from.name, e.from.proxy.name, e.to.name, e.failed.Load(), e.calls.Load())
	}
	return text
}

// create writes the graph's entries, and creates its services. All tasks are in one zone, except for those of a bad one.
func (g *graph) create(t *testing.T, system *harness.System) {
	for _, n := range g.services {
		system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: n.name, Protocol: "http"})
		setIntention(t, system, n.name, api.IntentionActionAllow)
	}
	zones := 1
	if g.place == inZone {
		zones = 2 // ECS places the second task of a service in badZone
	}

	for _, n := range g.nodes() {
		var upstreams []string
		for _, e := range n.calls {
			upstreams = append(upstreams, e.to.name)
		}
		spec := idleService(n.name, n.proxy, len(n.tasks), upstreams...)
		if g.place == inRevision {
			spec.Tasks = 1
		}
		system.Create(t, inZones(spec, zones))
	}
}

// start starts the applications, and waits until they pass. A bad revision's deployment is held while both of its tasks run.
func (g *graph) start(t *testing.T, system *harness.System) {
	for _, n := range g.nodes() {
		s := system.Service(n.name)
		for i, task := range s.AwaitTasks(t, int(s.Spec().Tasks)) {
			n.tasks[i].serve(t, task, s.Spec(), n.calls)
		}
	}
	if g.place == inRevision {
		s := system.Service(g.victim.name)
		s.AwaitStatus(t, ecsdeploy.Successful)
		s.Hold(ecsdeploy.CleanUp)
		s.Deploy(t, func(*harness.ServiceSpec) {})
		g.victim.tasks[1].serve(t, s.AwaitTasks(t, 2)[1], s.Spec(), g.victim.calls)
	}
	for _, n := range g.nodes() {
		system.Service(n.name).AwaitPassing(t, len(n.tasks))
	}
}

// serve starts the application in a task of the spec.
func (k *nodeTask) serve(t *testing.T, task *harness.Task, spec harness.ServiceSpec, calls []*edge) {
	k.Task = task
	k.upstreams = map[*edge]*http.Client{}
	for _, e := range calls {
		keepAlive := len(e.to.tasks) == 1 // the built-in proxy chooses another task only for a new connection
		k.upstreams[e] = dialUpstream(t, task, spec, e.to.name).httpClient(t, keepAlive)
	}
	k.behaviour.Store(&behaviour{})
	k.server = &http.Server{Handler: k}
	go k.server.Serve(listenIn(t, task))
	t.Cleanup(func() { k.server.Close() })
}

func (k *nodeTask) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b := k.behaviour.Load()
	select {
	case <-time.After(b.delay):
	case <-r.Context().Done():
		return
	}
	switch {
	case b.status != 0:
		w.WriteHeader(b.status)
	case !k.callUpstreams(r.Context()):
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// callUpstreams calls all upstreams at once, and reports whether all calls succeed.
func (k *nodeTask) callUpstreams(ctx context.Context) bool {
	var calls sync.WaitGroup
	var failed atomic.Bool
	for e, client := range k.upstreams {
		calls.Go(func() {
			e.calls.Add(1)
			if !post(ctx, client) {
				e.failed.Add(1)
				failed.Store(true)
			}
		})
	}
	calls.Wait()
	return !failed.Load()
}

// post calls an upstream.
func post(ctx context.Context, client *http.Client) bool {
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost", nil)
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode == http.StatusOK
}
