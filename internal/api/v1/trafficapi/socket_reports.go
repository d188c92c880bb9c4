package trafficapi

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The range from which the ECS agent chooses the ports of Service Connect's listeners.
const (
	firstAgentPort = 32768
	lastAgentPort  = 60999
)

// socketReport is a report of a registered task, while a server reads it.
type socketReport struct {
	callstats.KnownSockets
	own     proxyTask
	proxies proxyTasks
	now     time.Time
}

// reportSockets keeps the sockets of a report that Calls.Report has accepted, and identifies the tasks at their addresses.
func (a *API) reportSockets(caller acl.Caller, body *callstats.Report) (*callstats.SocketsResult, error) {
	s := body.Sockets
	if s.Longest() > callstats.MaxSockets {
		return nil, errs.Errorf(errs.Invalid, "a list of Sockets has more than %d elements", callstats.MaxSockets)
	}
	tx := a.Graph.Store.Read()
	service := configentry.Service{Name: tenancy.Fold(body.Service), Scope: body.Scope}
	moving, err := inMove(tx, service)
	result := &callstats.SocketsResult{Observe: moving, Details: true}
	if err != nil || !moving || !s.Sampled {
		return result, err
	}
	own, err := tx.Instance(nil, body.Scope, s.Node, s.ID)
	if err != nil || own == nil {
		return result, err
	}

	r := &socketReport{KnownSockets: callstats.KnownSockets{Service: service, Sockets: *s}, now: a.Graph.Time().UTC()}
	if r.own, err = newProxyTask(tx, own); err != nil {
		return nil, err
	}
	if r.proxies, err = a.Observer.proxies.get(tx, r.now); err != nil {
		return nil, err
	}
	r.ServiceConnect = r.serviceConnectPorts(own)
	r.cleanCalls()
	links := r.currentLinks()
	r.addIdentified(links, caller)
	r.Links = r.withEarlier(links, a.Calls.History.Links(service, s.Node, s.ID))
	a.Calls.History.SetSockets(r.KnownSockets)

	result.Calls = r.RecentCalls
	result.Callers = r.RecentCallers
	return result, nil
}

// inMove reports whether a service is in audit mode, or a name of its partition has Fallback.
func inMove(tx *state.Tx, s configentry.Service) (bool, error) {
	intentions, _, err := tx.IntentionsTo(nil, s.Scope, s.Name)
	if err != nil {
		return false, err
	}
	defaults, _, err := tx.ConfigEntry(nil, configentry.KindProxyDefaults, s.PartitionRoot(), configentry.GlobalName)
	return configentry.Audits(intentions, s) || defaults != nil && defaults.ProxyDefaults.HasFallback(), err
}

// serviceConnectPorts returns the ports at which the proxy of Service Connect listens in the task. If the sidecar has not recognized
// its user, these are the unregistered ports in the agent's range, provided that there are two: for inbound and for outbound calls.
func (r *socketReport) serviceConnectPorts(own *catalog.Instance) []int {
	registered := append([]int{own.Proxy.LocalServicePort, r.own.loadBalancerPort}, r.own.ownPorts...)
	for _, p := range own.Proxy.LocalServicePorts {
		registered = append(registered, p.Port)
	}
	isRegistered := func(port int) bool { return slices.Contains(registered, port) }

	// An application that runs as the same user listens at its registered port too.
	if d := r.Details; d != nil && len(d.ServiceConnect) > 0 && !slices.ContainsFunc(d.ServiceConnect, isRegistered) {
		return d.ServiceConnect
	}
	var ports []int
	for _, at := range r.Listeners {
		port := int(at.Port())
		if port >= firstAgentPort && port <= lastAgentPort && !isRegistered(port) && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	if len(ports) < 2 {
		return nil
	}
	return ports
}

// calledPort returns the port that a client has called if its connection has a local port, and 0 if a redirect hides that.
func (r *socketReport) calledPort(local int) int {
	if slices.Contains(r.ServiceConnect, local) {
		return 0
	}
	return local
}

// cleanCalls removes the calls that cannot be stored.
func (r *socketReport) cleanCalls() {
	r.Calls = slices.DeleteFunc(r.Calls, r.isInvalid)
	r.Callers = slices.DeleteFunc(r.Callers, func(c observed.DirectCall) bool { return r.isInvalid(c) || c.Host != "" })
}

func (r *socketReport) isInvalid(c observed.DirectCall) bool {
	switch {
	case c.Port < 0 || c.Port > math.MaxUint16:
		return true
	case c.Host != "":
		return c.Service != configentry.Service{} || configentry.CheckHostname(c.Host) != nil
	}
	return c.Service.Partition != r.Service.Partition || !(&observed.Call{Source: c.Service, Destination: c.Service}).Valid()
}

// currentLinks returns the connections past the mesh since the last report.
func (r *socketReport) currentLinks() observed.Links {
	details := r.Details
	if details == nil { // no call is known to have ended
		details = &callstats.SocketDetails{Open: slices.Concat(r.Inbound, r.Outbound), Hosts: r.Calls}
	}
	links := observed.Links{}
	add := func(kind observed.LinkKind, at netip.AddrPort, port int) {
		l := observed.Link{Service: r.Service, Kind: kind, Port: port, First: r.now, Last: r.now, Open: slices.Contains(details.Open, at)}
		l.Address = at.Addr().Unmap().WithZone("").String()
		l, pastMesh := r.proxies.identify(l)
		peerAtLoadBalancerPort := kind == observed.Inbound && l.Address == "" && port != 0 && port == r.own.loadBalancerPort
		if at.IsValid() && pastMesh && !peerAtLoadBalancerPort {
			links.Add(l)
		}
	}

	for _, at := range r.Outbound {
		add(observed.Outbound, at, int(at.Port()))
	}
	for _, at := range r.Inbound {
		if port := int(at.Port()); !slices.Contains(r.own.ownPorts, port) {
			add(observed.Inbound, at, r.calledPort(port))
		}
	}
	for _, addr := range details.Undirected {
		add(observed.Undirected, netip.AddrPortFrom(addr, 0), 0)
	}
	for _, c := range details.Hosts {
		if c.Host != "" && !r.isInvalid(c) {
			links.Add(observed.Link{Service: r.Service, Kind: observed.Outbound, Host: c.Host, Port: c.Port, First: r.now, Last: r.now})
		}
	}
	return links
}

// addIdentified adds the links with a sidecar at the other end to the calls, if the task may read that service.
func (r *socketReport) addIdentified(links observed.Links, caller acl.Caller) {
	r.RecentCalls, r.RecentCallers = nil, nil
	for _, l := range links {
		call := observed.DirectCall{Service: l.Peer, Port: l.Port}
		switch {
		case l.Peer.Name == "" || !caller.Allowed(l.Peer.Scope, acl.ServiceRead, l.Peer.Name):
		case l.Kind == observed.Outbound:
			r.RecentCalls = append(r.RecentCalls, call)
		default:
			r.RecentCallers = append(r.RecentCallers, call)
		}
	}
	r.Calls = uniqueCalls(slices.Concat(r.Calls, r.RecentCalls))
	r.Callers = uniqueCalls(slices.Concat(r.Callers, r.RecentCallers))
}

// withEarlier adds to links those of earlier reports that the leader may not have collected yet, and returns them within the limits.
func (r *socketReport) withEarlier(links observed.Links, earlier []observed.Link) []observed.Link {
	for _, l := range earlier {
		if r.now.Sub(l.Last) <= callstats.SocketsRetention {
			l.Open = false
			links.Add(l)
		}
	}
	links.Trim()
	return slices.Collect(maps.Values(links))
}
