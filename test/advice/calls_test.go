//go:build ci || release

package advice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	anyAddress = "0.0.0.0"
	loopback   = "127.0.0.1"

	proxyPort    = 20000
	listenerPort = 41234 // of Service Connect's proxy
	metricsPort  = 9100  // at which every application listens too, without a mapping
	databasePort = 5432
)

// call is one that has to keep arriving.
type call struct {
	to       *service // nil for the database
	variable string   // has its host and port; without one, the caller knows the addresses of the tasks
	port     int      // of a call without a variable
	rare     bool     // after it was seen once, it is missing in most reports
	seen     bool
	broken   bool // by a mistake of the team's own; that ends when it arrives
}

// outsideCall is one of a load balancer, a function or a job.
type outsideCall struct {
	call
	from *host
}

// route is where a new connection goes.
type route struct {
	inMesh  bool
	alias   alias // of Service Connect, if that carries it
	targets []*task
	port    int    // at the targets
	failure string // "" if it arrives, whichever target it gets
}

// entries are the config entries that decide about calls.
type entries struct {
	names      []name
	intentions []intentions
}

type name struct {
	Name, Service string
	Port          int
	Fallback      bool
}

type intentions struct {
	Name, Mode string
	Sources    []source
}

type source struct{ Name, Action string }

func (e *entries) intentionsOf(service string) intentions {
	if i := slices.IndexFunc(e.intentions, func(to intentions) bool { return to.Name == service }); i >= 0 {
		return e.intentions[i]
	}
	return intentions{}
}

func (e *entries) audits(service string) bool { return e.intentionsOf(service).Mode == "audit" }

func (e *entries) allows(from, to string) bool {
	return e.audits(to) || slices.Contains(e.intentionsOf(to).Sources, source{from, "allow"})
}

func addressOf(text string) alias {
	host, port, _ := strings.Cut(text, ":")
	return alias{host, number(port)}
}

func (a alias) String() string { return fmt.Sprint(a.DNSName, ":", a.Port) }

// route follows docs/ecs/names.md.
func (w *world) route(from *task, c *call) route {
	if c.variable == "" {
		return w.direct(from.host, w.running(c.to), c.port)
	}
	address := addressOf(from.deployment.env[c.variable])
	own := from.deployment.sidecar
	if own != nil && address.DNSName == "localhost" {
		return w.throughMesh(from, own.upstreams[address.Port])
	}

	old := w.oldPath(from, address)
	if own == nil || !w.publishes(from, address.DNSName, len(old.targets) > 0) {
		return old
	}
	for _, n := range w.names {
		if (alias{n.Name, n.Port}) != address || !own.serves(from.service, n.Port) {
			continue
		}
		r := w.throughMesh(from, n.Service)
		if len(r.targets) == 0 && n.Fallback && w.audits(n.Service) && !w.serversDown {
			return old
		}
		return r
	}
	return route{failure: "the name is published without this port"}
}

// publishes reports whether the sidecar has written a name to /etc/hosts.
func (w *world) publishes(t *task, host string, hasOldAddress bool) bool {
	some := false
	all := true
	for _, n := range w.names {
		if n.Name == host {
			served := t.deployment.sidecar.serves(t.service, n.Port)
			some = some || served
			all = all && served
		}
	}
	return some && (all || !hasOldAddress)
}

func (w *world) throughMesh(from *task, service string) route {
	r := route{inMesh: true, port: proxyPort}
	r.targets = w.tasksWhere(func(t *task) bool { return t.runs() && t.service.name == service && t.deployment.sidecar != nil })
	switch {
	case len(r.targets) == 0:
		r.failure = "the mesh has no instance"
	case !w.allows(from.service.name, service):
		r.failure = "no intention allows it"
	case slices.ContainsFunc(r.targets, func(t *task) bool { return !w.admits(from.host, t.host, proxyPort) }):
		r.failure = "no security group admits it to the proxy"
	}
	return r
}

func (w *world) oldPath(from *task, address alias) route {
	if !slices.Contains(from.deployment.known, address) {
		inDNS := w.tasksWhere(func(t *task) bool {
			return t.runs() && t.service.inCloudMap && t.service.name+"."+namespace == address.DNSName
		})
		return w.direct(from.host, inDNS, address.Port)
	}
	targets := w.tasksWhere(func(t *task) bool { return t.runs() && slices.Contains(t.deployment.connect.aliases(), address) })
	if len(targets) == 0 {
		return route{failure: "no task has the alias"}
	}
	r := w.direct(from.host, targets, targets[0].service.port)
	r.alias = address
	return r
}

func (w *world) direct(from *host, targets []*task, port int) route {
	r := route{targets: targets, port: port}
	switch {
	case len(targets) == 0:
		r.failure = "its address leads nowhere"
	case slices.ContainsFunc(targets, func(t *task) bool { return !w.admits(from, t.host, port) }):
		r.failure = "no security group admits it"
	case slices.ContainsFunc(targets, func(t *task) bool { return !t.accepts(port) }):
		r.failure = "the connection is refused"
	}
	return r
}

// intercepts reports whether Service Connect takes the connections to a port, and passes them to 127.0.0.1.
func (t *task) intercepts(port int) bool {
	return port == t.service.port && len(t.deployment.connect.Services) > 0
}

// accepts reports whether a connection from the network reaches the application.
func (t *task) accepts(port int) bool {
	d := t.deployment
	relayed := d.sidecar != nil && d.sidecar.listen != "" && port == t.service.port
	return relayed || port == metricsPort || port == number(d.env["PORT"]) && (d.env["HOST"] == anyAddress || t.intercepts(port))
}

// failure returns why a task's call does not arrive, or "".
func (w *world) failure(from *task, c *call) string {
	if c.to == nil {
		if !w.admits(from.host, w.database, databasePort) {
			return "the database does not admit it"
		}
		return ""
	}
	r := w.route(from, c)
	switch {
	case r.failure != "":
		return r.failure
	case slices.ContainsFunc(r.targets, func(t *task) bool { return t.service != c.to }):
		return "it reaches another service"
	case c.to == from.service && r.inMesh:
		return "it finds only one of its peers"
	case c.to.scalesOnMesh && !c.to.scaleInSuspended && len(w.throughMesh(from, c.to.name).targets) == 0:
		return "its metric has fallen to 0, so the service scales in under load"
	}
	return ""
}

// checkCalls fails the test if a call does not arrive.
func (w *world) checkCalls() {
	for _, s := range w.services {
		for _, c := range s.calls {
			failure := ""
			for _, from := range w.running(s) {
				if from.deployment.sidecar == nil || !slices.Contains(w.leftBehind, s.name) {
					failure = cmp.Or(failure, w.failure(from, c))
				}
			}
			w.judge(s.name, c, failure)
		}
	}
	for _, c := range w.outsideCalls {
		w.judge(c.from.description, &c.call, w.direct(c.from, w.running(c.to), c.port).failure)
	}
}

func (w *world) judge(caller string, c *call, failure string) {
	c.broken = failure != "" && (c.broken || w.blundering)
	if failure == "" || c.broken {
		return
	}
	called := "the database"
	if c.to != nil {
		called = c.to.name
	}
	w.failf("the call from %s to %s is cut: %s", caller, called, failure)
}
