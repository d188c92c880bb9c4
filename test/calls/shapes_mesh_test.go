//go:build linux && (ci || release)

package calls

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
)

const (
	namePort      = 8080
	firstUpstream = 1240

	// placeholder is the command of an application that runs in the test.
	placeholder = "exec sh /srv/placeholder.sh"
)

var bothProxies = []proxy{{name: "builtin"}, {name: "envoy", envoy: true}}

// target is a service with one task, and the routes to it.
type target struct {
	name     string
	proxy    proxy
	protocol string
	listen   bool // its clients are outside the mesh, and the sidecar relays them

	task   *harness.Task // nil without the mesh
	app    *shapedApp
	routes []route
}

func (g *target) carries(s shape) bool {
	if s.grpc && s.drains { // a task stops only once
		return g.protocol == "grpc"
	}
	return g.protocol == "tcp" || s.grpc == (g.protocol == "grpc")
}

// route is a way from a caller to an application.
type route struct {
	from, to proxy
	protocol string
	host     string
	addr     string
	caller   *harness.Task // nil outside the mesh
}

func (r route) String() string {
	if r.caller == nil {
		return "from outside the mesh"
	}
	return fmt.Sprintf("%s to %s with %s", r.from.name, r.to.name, r.protocol)
}

func (r route) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	if r.caller == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", r.addr)
	}
	return r.caller.DialContext(ctx, "tcp", r.addr)
}

func plainRoute(addr string) route { return route{protocol: "tcp", host: addr, addr: addr} }

// newDirectTarget returns an application without the mesh.
func newDirectTarget(t *testing.T) *target {
	l, err := harness.ListenTCP(t.Context(), "127.0.0.1:0")
	harness.Must(t, err)
	return &target{app: startShapedApp(t, l), routes: []route{plainRoute(l.Addr().String())}}
}

// startTargets starts a system with a caller for each proxy, and a target for each proxy and protocol.
func startTargets(t *testing.T, r round) []*target {
	targets := []*target{{name: "listen", protocol: "tcp", listen: true}}
	for _, p := range bothProxies {
		for _, protocol := range []string{"tcp", "http", "grpc"} {
			g := &target{name: p.name + "-" + protocol, proxy: p, protocol: protocol}
			targets = append(targets, g)
		}
	}
	system := newSystem(t, harness.Config{QuarterCore: r.limitTasks})
	inMesh := targets[1:]
	publish(t, system, inMesh)
	for _, g := range targets {
		g.launch(t, system)
	}
	var callers []*harness.Task
	for _, p := range bothProxies {
		callers = append(callers, launchCaller(t, system, p, r, inMesh))
	}

	for _, g := range targets {
		g.startApp(t)
	}
	addRoutes(t, r, callers, inMesh)
	for _, g := range targets {
		g.awaitRoutes(t)
	}
	return targets
}

// addRoutes gives each target a route from each caller. The callers are in the order of bothProxies.
func addRoutes(t *testing.T, r round, callers []*harness.Task, targets []*target) {
	for i, caller := range callers {
		for j, g := range targets {
			via := route{from: bothProxies[i], to: g.proxy, protocol: g.protocol, caller: caller}
			if r.upstreams {
				via.host = fmt.Sprint("127.0.0.1:", firstUpstream+j)
				via.addr = via.host
			} else {
				via.host = fmt.Sprint(g.name, ":", namePort)
				via.addr = fmt.Sprint(resolve(t, caller, g.name), ":", namePort)
			}
			g.routes = append(g.routes, via)
		}
	}
}

// publish writes the protocols, intentions and names of targets.
func publish(t *testing.T, system *harness.System, targets []*target) {
	var names []map[string]any
	for _, g := range targets {
		system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: g.name, Protocol: g.protocol})
		allowed := []*api.SourceIntention{{Name: "*", Action: api.IntentionActionAllow}}
		system.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: g.name, Sources: allowed})
		names = append(names, map[string]any{"Name": g.name, "Port": namePort, "Service": g.name})
	}
	entry := map[string]any{"Kind": api.ProxyDefaults, "Name": api.ProxyConfigGlobal, "Names": names}
	_, err := system.API.Raw().Write("/v1/config", entry, nil, nil)
	harness.Must(t, err)
}

func launchCaller(t *testing.T, system *harness.System, p proxy, r round, targets []*target) *harness.Task {
	spec := harness.ServiceSpec{Name: p.callerName(), Command: placeholder, Flags: p.flags()}
	if r.upstreams {
		for i, g := range targets {
			spec.Flags = append(spec.Flags, fmt.Sprintf("-upstream=%s:%d", g.name, firstUpstream+i))
		}
	} else {
		spec.Flags = append(spec.Flags, fmt.Sprint("-name-port=", namePort))
	}
	if !r.limitCallers {
		spec.EditDefinition = withTwoCores
	}
	if r.callerPorts > 0 {
		spec.EditInput = withPorts(r.callerPorts)
	}
	return system.Run(t, system.Register(t, spec))
}

// withPorts limits the ports that Linux chooses for a task's connections.
func withPorts(count int) func(definition map[string]any) {
	const first = 40000
	return func(definition map[string]any) {
		definition["containerDefinitions"].([]map[string]any)[0]["systemControls"] = []map[string]string{
			{"namespace": "net.ipv4.ip_local_port_range", "value": fmt.Sprint(first, " ", first+count)},
		}
	}
}

func withTwoCores(definition *ecs.RegisterTaskDefinitionInput) {
	definition.Cpu, definition.Memory = new("2048"), new("4096")
}

func (g *target) launch(t *testing.T, system *harness.System) {
	spec := harness.ServiceSpec{Name: g.name, Port: appPort, Command: placeholder, Flags: g.proxy.flags()}
	if g.listen {
		spec.Flags = append(spec.Flags, "-listen=loopback", fmt.Sprint("-name-port=", appPort))
	}
	g.task = system.Run(t, system.Register(t, spec))
}

func (g *target) startApp(t *testing.T) {
	addr := fmt.Sprint("0.0.0.0:", appPort)
	if g.listen {
		addr = fmt.Sprint("127.0.0.1:", appPort)
		g.routes = []route{plainRoute(appAddr(g.task))}
	}
	g.app = startShapedApp(t, g.task.Listen(t, addr))
}

// awaitRoutes waits until a call succeeds on each route.
func (g *target) awaitRoutes(t *testing.T) {
	harness.Await(t, g.name+" gets calls", func() error { return g.tryRoutes(t) })
}

func (g *target) tryRoutes(t *testing.T) error {
	for i, results := range g.runShape(t, shape{grpc: g.protocol == "grpc"}, []plan{{Download: 1}}) {
		if results[0].response != (transfer{1, complete}) {
			return fmt.Errorf("%s: %s", g.routes[i], results[0])
		}
	}
	return nil
}

// resolve returns the address of a name for a task's application.
func resolve(t *testing.T, k *harness.Task, name string) (ip string) {
	harness.Await(t, k.String()+" resolves "+name, func() error {
		line, err := k.Exec(t.Context(), harness.AppContainer, "grep", "-w", name, "/etc/hosts")
		if err == nil {
			ip = strings.Fields(line)[0]
		}
		return err
	})
	return ip
}
