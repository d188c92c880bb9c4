//go:build ci || release

package advice

import (
	"cmp"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const node = "prod"

// sidecar has the settings of a task in the mesh.
type sidecar struct {
	namePorts []int
	listen    string
	upstreams map[int]string // services by local port
}

// localPort returns where the proxy calls the application.
func (c *sidecar) localPort(s *service) int {
	return cmp.Or(number(strings.TrimPrefix(c.listen, "port:")), s.port)
}

// serves reports whether the sidecar takes the calls to names at a port.
func (c *sidecar) serves(s *service, port int) bool {
	return slices.Contains(c.namePorts, port) && (port != s.port || c.listen != "")
}

func (w *world) put(path string, body any) {
	if response := w.servers.Call(http.MethodPut, path, string(w.encode(body)), routestest.AsManagement); response.Code != http.StatusOK {
		w.failf("PUT %s: %s", path, response.Body)
	}
}

func (t *task) proxyID() string { return t.id + "-sidecar-proxy" }

// join registers a task that has a sidecar. The registrations have no checks, so nothing dials them.
func (w *world) join(t *task) {
	c := t.deployment.sidecar
	if c == nil {
		return
	}
	s := t.service
	config := object{}
	if len(c.namePorts) > 0 {
		config = object{"name_ports": c.namePorts, "partial_names": true}
		if c.listen == "" {
			config["own_ports"] = []int{s.port}
		}
	}
	var upstreams []object
	for port, to := range c.upstreams {
		upstreams = append(upstreams, object{"DestinationName": to, "LocalBindPort": port})
	}
	proxy := object{
		"DestinationServiceName": s.name, "DestinationServiceID": t.id, "LocalServicePort": c.localPort(s), "Config": config,
		"Upstreams": upstreams,
	}
	for _, instance := range []object{
		{"ID": t.id, "Service": s.name, "Port": s.port},
		{"ID": t.proxyID(), "Service": s.name + "-sidecar-proxy", "Port": proxyPort, "Kind": "connect-proxy", "Proxy": proxy},
	} {
		instance["Address"] = t.addr
		instance["Meta"] = object{"task-id": t.id, "task-arn": t.arn(), "source": "consul-ecs"}
		w.put("/v1/catalog/register", object{"Node": node, "Address": loopback, "Service": instance})
	}
}

func (w *world) deregister(t *task) {
	if t.deployment.sidecar != nil && t.runs() {
		w.put("/v1/catalog/deregister", object{"Node": node, "ServiceID": t.proxyID()})
		w.put("/v1/catalog/deregister", object{"Node": node, "ServiceID": t.id})
	}
}

func socket(addr string, port int) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(addr), uint16(port)) //nolint:gosec // the model's ports are valid
}

// reports are what each running task would report, if it had a sidecar.
type reports map[*task]*callstats.Report

// observe lets some minutes pass, in which the applications call, and the sidecars report what their sockets and proxies show.
func (w *world) observe() {
	w.now = w.now.Add(5 * time.Minute)
	var table []proxycfg.Name
	for _, n := range w.names {
		table = append(table, proxycfg.Name{Name: n.Name, Port: n.Port, Service: n.Service})
	}
	tasks := w.tasksWhere((*task).runs)
	all := reports{}
	for _, t := range tasks {
		all[t] = t.newReport(proxycfg.TableID(table))
	}

	for _, from := range tasks {
		for _, c := range from.service.calls {
			if !c.rare || !c.seen || w.chance(4) {
				w.makeCall(all, from, c)
			}
		}
	}
	for _, c := range w.outsideCalls {
		for _, to := range w.running(c.to) {
			all.addInbound(c.from, to, c.port)
		}
	}
	w.runJob(all)
	for _, t := range tasks {
		if t.deployment.sidecar != nil {
			w.put("/v1/agent/connect/calls", all[t])
		}
	}
	_, err := w.servers.API.Traffic.Observer.Record(w.t.Context())
	w.must(err)
}

func (t *task) newReport(table string) *callstats.Report {
	d := t.deployment
	sockets := &callstats.Sockets{ID: t.proxyID(), Node: node, Sampled: true, Details: &callstats.SocketDetails{}}
	sockets.Listeners = []netip.AddrPort{socket(d.env["HOST"], number(d.env["PORT"])), socket(anyAddress, metricsPort)}
	if d.connect.Enabled {
		sockets.Details.ServiceConnect = []int{listenerPort}
	}
	paths := &callstats.OldPaths{ID: t.proxyID(), Node: node, Table: table, Connections: map[string]int{}}
	return &callstats.Report{Service: t.service.name, Sockets: sockets, OldPaths: paths}
}

func (w *world) makeCall(all reports, from *task, c *call) {
	own := all[from]
	if c.to == nil {
		own.Sockets.Outbound = append(own.Sockets.Outbound, socket(w.database.addr, databasePort))
		return
	}
	r := w.route(from, c)
	if pooled := from.pooledOnOldPaths[c]; pooled != nil && pooled.runs() {
		r = w.oldPath(from, addressOf(from.deployment.env[c.variable]))
	}
	if r.inMesh {
		w.countCall(all, from, r)
		return
	}
	if r.failure != "" {
		return
	}

	if r.alias != (alias{}) {
		own.Sockets.Details.Hosts = append(own.Sockets.Details.Hosts, observed.DirectCall{Host: r.alias.DNSName, Port: r.alias.Port})
	}
	for _, to := range r.targets {
		own.Sockets.Outbound = append(own.Sockets.Outbound, socket(to.addr, r.port))
		all.addInbound(from.host, to, r.port)
		c.seen = c.seen || from.deployment.sidecar != nil && to.deployment.sidecar != nil
		if from.service.pools && c.variable != "" && !c.rare {
			from.pooledOnOldPaths[c] = to
			own.OldPaths.Connections[c.to.name]++
		}
	}
}

// runJob adds the calls of a job that is not imported, since the guide has the team wait until the rarest one has run.
func (w *world) runJob(all reports) {
	job := w.services[0]
	if _, err := os.Stat("services/job.hcl"); job.lastRun == nil || err == nil {
		return
	}
	for _, c := range job.calls {
		for _, to := range w.running(c.to) {
			port := cmp.Or(c.port, c.to.port)
			if addressOf(job.stack.env[c.variable]).Port == metricsPort {
				port = metricsPort
			}
			all.addInbound(job.lastRun, to, port)
		}
	}
}

func (all reports) addInbound(from *host, to *task, port int) {
	if to.intercepts(port) {
		port = listenerPort
	}
	all[to].Sockets.Inbound = append(all[to].Sockets.Inbound, socket(from.addr, port))
}

func (w *world) countCall(all reports, from *task, r route) {
	for _, to := range r.targets {
		counts := callstats.Counts{Last: w.now}
		counts.Source = configentry.Service{Name: from.service.name, Scope: tenancy.Default}
		counts.Destination = configentry.Service{Name: to.service.name, Scope: tenancy.Default}
		if r.failure == "" {
			counts.Allowed = 1
		} else {
			counts.Denied = 1
		}
		all[to].Calls = append(all[to].Calls, counts)
	}
}
