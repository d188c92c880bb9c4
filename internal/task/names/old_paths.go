package names

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/sockets"
)

// maxRecords is the number of addresses in a response of Cloud Map, from which on a service may have more.
const maxRecords = 8

// oldPathReporter reports the task's connections to the earlier addresses of names, while a service of the table is moving.
type oldPathReporter struct {
	names       *Server
	readSockets func() ([]sockets.Socket, error)
	table       atomic.Pointer[[]proxycfg.Name]
	changed     notify.Signal

	// services caches the services of each connected address, for the table with tableID. An address of no name has none.
	services map[netip.AddrPort][]string
	tableID  string
}

func (r *oldPathReporter) setTable(table []proxycfg.Name) {
	r.table.Store(&table)
	r.changed.Notify()
}

// run reports until ctx ends. Servers name a task without a recent report, so errors are only logged.
func (r *oldPathReporter) run(ctx context.Context, send func(context.Context, *callstats.OldPaths) error) {
	isMoving := func(n proxycfg.Name) bool { return n.Moving }
	for {
		changed := r.changed.Next()
		var due <-chan time.Time
		table := r.table.Load()
		if table != nil && slices.ContainsFunc(*table, isMoving) {
			report, err := r.measure(ctx, *table)
			if err == nil {
				err = send(ctx, report)
			}
			if err != nil {
				r.names.log.Debug("failed to report the connections that bypass the mesh", logging.Err, err)
			}
			due = time.After(callstats.OldPathInterval)
		}

		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
			return
		}
	}
}

// measure counts the connections to each service. A service that may have some, which DNS does not show, is reported with 0.
func (r *oldPathReporter) measure(ctx context.Context, table []proxycfg.Name) (*callstats.OldPaths, error) {
	open, err := r.countConnections()
	if err != nil {
		return nil, err
	}
	report := &callstats.OldPaths{Table: proxycfg.TableID(table), Connections: map[string]int{}}

	if r.tableID != report.Table {
		r.tableID = report.Table
		r.services = map[netip.AddrPort][]string{}
	}
	maps.DeleteFunc(r.services, func(remote netip.AddrPort, _ []string) bool { return open[remote] == 0 })

	for _, service := range r.identifyNew(ctx, open, table) {
		report.Connections[service] = 0
	}
	for remote, services := range r.services {
		for _, service := range services {
			report.Connections[service] += open[remote]
		}
	}
	return report, nil
}

// countConnections counts the established connections that may bypass the mesh, by remote address.
func (r *oldPathReporter) countConnections() (map[netip.AddrPort]int, error) {
	all, err := r.readSockets()
	localhost := netip.MustParseAddr("127.0.0.1")
	open := map[netip.AddrPort]int{}
	for _, socket := range all {
		withinTask := hostsfile.Network.Contains(socket.Remote.Addr()) || socket.Remote.Addr() == localhost
		toOwnAddress := socket.Remote.Addr() == socket.Local.Addr() // as from a relay to the application
		if socket.State == sockets.Established && !withinTask && !toOwnAddress {
			open[socket.Remote]++
		}
	}
	return open, err
}

// identifyNew adds the new addresses in open to r.services. It returns the services that the remaining ones may belong to.
func (r *oldPathReporter) identifyNew(ctx context.Context, open map[netip.AddrPort]int, table []proxycfg.Name) (uncertain []string) {
	entriesByPort := map[int][]proxycfg.Name{}
	for _, n := range table {
		if !n.Own {
			entriesByPort[n.Port] = append(entriesByPort[n.Port], n)
		}
	}

	pendingByPort := map[int][]netip.AddrPort{}
	for remote := range open {
		port := int(remote.Port())
		if _, known := r.services[remote]; !known && entriesByPort[port] != nil {
			pendingByPort[port] = append(pendingByPort[port], remote)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	for port, pending := range pendingByPort {
		uncertain = append(uncertain, r.identify(ctx, pending, entriesByPort[port])...)
	}
	return uncertain
}

// identify is identifyNew for one port. It queries DNS only if the hosts file does not explain all addresses.
func (r *oldPathReporter) identify(ctx context.Context, pending []netip.AddrPort, entries []proxycfg.Name) (uncertain []string) {
	identified := func(remote netip.AddrPort) bool { return r.services[remote] != nil }
	record := func(service string, addrs []netip.Addr, lookupErr error) {
		r.attribute(pending, service, addrs)
		if lookupErr != nil || len(addrs) >= maxRecords {
			uncertain = append(uncertain, service)
		}
	}

	var inDNS []proxycfg.Name
	for _, n := range entries {
		addrs, err := r.names.hostsAddresses(n.Name)
		record(n.Service, addrs, err)
		if len(addrs) == 0 {
			inDNS = append(inDNS, n)
		}
	}
	pending = slices.DeleteFunc(pending, identified)
	if len(pending) == 0 {
		return nil
	}

	for _, n := range inDNS {
		addrs, err := r.names.lookup(ctx, n.Name)
		record(n.Service, addrs, err)
	}
	pending = slices.DeleteFunc(pending, identified)
	if len(pending) > 0 && len(uncertain) > 0 {
		return uncertain // the next report looks them up again
	}

	for _, remote := range pending {
		r.services[remote] = nil
	}
	return nil
}

// attribute records a service for those of remotes that are among its addresses.
func (r *oldPathReporter) attribute(remotes []netip.AddrPort, service string, addrs []netip.Addr) {
	for _, remote := range remotes {
		if slices.Contains(addrs, remote.Addr()) && !slices.Contains(r.services[remote], service) {
			r.services[remote] = append(r.services[remote], service)
		}
	}
}
