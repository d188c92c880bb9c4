package trafficapi

import (
	"context"
	"net/netip"
	"slices"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// linkRound merges the stored links with the reported ones. It identifies all of them again, since a task's registration, its own
// report and that of its controller may all arrive after its first call.
type linkRound struct {
	*round
	links          observed.Links
	proxies        proxyTasks
	servers        map[netip.Addr]bool
	serviceConnect map[configentry.Service][]int // the ports of its proxy
}

// recordSockets stores the links in the reports of sockets, and returns all that is known about the sockets of each service.
func (r *round) recordSockets(ctx context.Context, agents []callstats.AgentCounts) ([]observed.Sockets, error) {
	var reports []callstats.KnownSockets
	for _, a := range agents {
		reports = append(reports, a.Sockets...)
	}
	stored, err := r.tx.ObservedLinks()
	if err != nil || len(stored)+len(r.pendingLinks)+len(reports) == 0 {
		return nil, err
	}
	running, err := runningTasks(r.tx, reports)
	if err != nil {
		return nil, err
	}
	lr, err := r.newLinkRound(reports)
	if err != nil {
		return nil, err
	}

	for _, l := range stored {
		lr.add(*l)
	}
	for _, l := range r.pendingLinks {
		lr.add(l)
	}
	lr.addReports(reports, running)
	lr.addCallsOfOwners()
	lr.removeOwnCalls()
	lr.links.Trim()
	if err := lr.writeLinks(ctx, stored); err != nil {
		return nil, err
	}
	return socketsByService(r.tx, running, lr.links)
}

func (r *round) newLinkRound(reports []callstats.KnownSockets) (*linkRound, error) {
	proxies, err := r.proxies.get(r.tx, r.now)
	if err != nil {
		return nil, err
	}
	lr := &linkRound{
		round: r, links: observed.Links{}, proxies: proxies, servers: map[netip.Addr]bool{}, serviceConnect: map[configentry.Service][]int{},
	}
	if r.Members != nil {
		for _, m := range r.Members() {
			if addr, err := netip.ParseAddr(m.Addr); err == nil && m.Server {
				lr.servers[addr] = true
			}
		}
	}
	for i := range reports {
		service := reports[i].Service
		lr.serviceConnect[service] = append(lr.serviceConnect[service], reports[i].ServiceConnect...)
	}
	return lr, nil
}

func (r *linkRound) addReports(reports []callstats.KnownSockets, running map[taskKey]*callstats.KnownSockets) {
	for i := range reports {
		report := &reports[i]
		isRunning := running[keyOfReport(report)] == report
		for _, l := range report.Links {
			l.Open = l.Open && isRunning
			r.add(l)
		}
	}

	// These lists have no times. They only supply what was identified before the servers stored links, or was lost with a server.
	addMissing := func(service configentry.Service, kind observed.LinkKind, calls []observed.DirectCall) {
		for _, c := range calls {
			l := observed.Link{Service: service, Kind: kind, Peer: c.Service, Host: c.Host, Port: c.Port, First: r.now, Last: r.now}
			l, keep := r.identify(l)
			if _, known := r.links[l.ID()]; keep && !known {
				r.links.Add(l)
			}
		}
	}
	for _, report := range running {
		addMissing(report.Service, observed.Outbound, report.Calls)
		addMissing(report.Service, observed.Inbound, report.Callers)
	}
}

func (r *linkRound) add(l observed.Link) {
	if l, keep := r.identify(l); keep {
		r.links.Add(l)
		if l.Address != "" && !l.IsPublic() {
			r.Owners.Want(l.Service.Partition, l.Last)
		}
	}
}

// identify returns a link with all that is known about its other end, and whether to keep it.
func (r *linkRound) identify(l observed.Link) (_ observed.Link, keep bool) {
	if l.Last.Before(r.oldest) || r.tx.CheckScope(l.Service.Scope) != nil {
		return l, false
	}
	if l.Address != "" {
		l, keep = r.proxies.identify(l)
		if !keep || r.servers[l.Addr()] && l.Kind != observed.Inbound {
			return l, false
		}
	}
	if l.Address != "" && l.Owner == (observed.Owner{}) {
		l.Owner, _ = r.Owners.Of(l.Service.Partition, l.Addr(), l.First, l.Last)
	}
	if l.Kind == observed.Outbound && slices.Contains(r.serviceConnect[l.Peer], l.Port) { // an ingressPortOverride
		l.Port = 0
	}
	return l, l.Peer.Name == "" || r.tx.CheckScope(l.Peer.Scope) == nil
}

// addCallsOfOwners counts the links with an owner as calls of its service too, once one of its tasks has a sidecar.
func (r *linkRound) addCallsOfOwners() {
	services := map[observed.Owner][]configentry.Service{}
	for addr, tasks := range r.proxies {
		for _, task := range tasks {
			owner, found := r.Owners.Of(task.service.Partition, addr, r.now, r.now)
			if found && task.last.IsZero() && task.service.Name != "" && !slices.Contains(services[owner], task.service) {
				services[owner] = append(services[owner], task.service)
			}
		}
	}
	for _, l := range r.links {
		for _, s := range services[l.Owner] {
			if l.Kind != observed.Undirected && s.Partition == l.Service.Partition {
				r.add(observed.Link{Service: l.Service, Kind: l.Kind, Peer: s, Port: l.Port, First: l.First, Last: l.Last})
			}
		}
	}
}

// removeOwnCalls removes the undirected links with an address that the service is known to call, such as that of a database. A task may
// well be both a caller and a destination, so links with an owner stay.
func (r *linkRound) removeOwnCalls() {
	for _, l := range r.links {
		if l.Kind == observed.Outbound && l.Address != "" && l.Owner == (observed.Owner{}) {
			undirected := observed.Link{Service: l.Service, Kind: observed.Undirected, Address: l.Address}
			delete(r.links, undirected.ID())
		}
	}
}

// writeLinks writes if a link was added or removed, and otherwise at most once in writeInterval.
func (r *linkRound) writeLinks(ctx context.Context, stored []*observed.Link) error {
	var removed []observed.Link
	unchanged := map[observed.LinkID]bool{}
	for _, old := range stored {
		l, kept := r.links[old.ID()]
		if !kept {
			removed = append(removed, *old)
		} else if l.First.Equal(old.First) && l.Last.Equal(old.Last) {
			unchanged[old.ID()] = true
		}
	}
	r.pendingLinks = nil
	for id, l := range r.links {
		if !unchanged[id] {
			l.Open = false
			r.pendingLinks = append(r.pendingLinks, l)
		}
	}

	sameLinks := len(removed) == 0 && len(r.links) == len(stored)
	due := !sameLinks || len(r.pendingLinks) > 0 && r.now.Sub(r.linksWritten).Abs() >= writeInterval
	if !due {
		return nil
	}

	// A link that replaces another is stored first, so that a failure in between loses neither.
	var commands []fsm.LinksObserve
	for links := range slices.Chunk(r.pendingLinks, callsPerCommand) {
		commands = append(commands, fsm.LinksObserve{Put: links})
	}
	for links := range slices.Chunk(removed, callsPerCommand) {
		commands = append(commands, fsm.LinksObserve{Delete: links})
	}
	for _, cmd := range commands {
		if _, err := r.Raft.Propose(ctx, cmd); err != nil {
			return err
		}
	}
	r.pendingLinks = nil
	r.linksWritten = r.now
	return nil
}
