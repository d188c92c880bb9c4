// Package names lets an application call services by their host names. It publishes each name in the task's hosts file with a loopback
// address, and passes the connections to that address to the proxy. See docs/decisions/0068-names-in-hosts.md.
//
// While services move into the mesh, a name also has an earlier address: that of Service Connect or Cloud Map. The package falls back to
// it, and reports which connections still use it.
package names

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/relays"
	"github.com/lictor/lictor/internal/task/sockets"
	"github.com/lictor/lictor/internal/task/taskdns"
)

// Config configures a Server.
type Config struct {
	// Hosts is the task's hosts file. The caller closes it after Run.
	Hosts *hostsfile.File
	// Ports are the ports at which the task serves names.
	Ports []int
	// ApplicationPorts are those of Ports at which the application itself listens on the wildcard address.
	ApplicationPorts []int
	// ServersName is the host name of the servers, which no table may redirect.
	ServersName string
	// HandOff serves a connection with a proxy in this process, and returns false if that has no such socket. It may be nil.
	HandOff func(ctx context.Context, socket string, conn net.Conn) bool
	Log     *slog.Logger
}

// Servers is the source of the name table, and the destination of reports.
type Servers interface {
	// FollowTable calls apply with each table until ctx is done.
	FollowTable(ctx context.Context, apply func([]proxycfg.Name))
	ReportOldPaths(context.Context, *callstats.OldPaths) error
	ReportCalls(context.Context, []callstats.Counts) error
}

// Server publishes the name table in the task, and serves the connections to its names.
type Server struct {
	config Config
	log    *slog.Logger
	denied *callstats.Counter
	// lookup is taskdns.Lookup, except in tests.
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	updating sync.Mutex      // guards the next two fields; held during lookups, which mu must not be
	received []proxycfg.Name // the last table
	heldBack map[string]bool // has each partialName, and whether it keeps its earlier address

	mu        sync.Mutex // guards the fields below
	hosts     *hostsfile.File
	listeners relays.Listeners
	listening map[nameKey]bool          // for the life of the task, since applications cache addresses
	table     map[nameKey]proxycfg.Name // of the published names
	fallbacks map[string]*fallback      // by socket
	problems  map[string]string         // why names or some of their ports are not published, as logged
	hasTable  bool                      // publish has run
	logged    time.Time                 // when a failed connection was last logged
}

// nameKey identifies an entry of the table.
type nameKey struct {
	name string
	port int
}

func keyOf(entry proxycfg.Name) nameKey { return nameKey{name: entry.Name, port: entry.Port} }

func (k nameKey) at(addr netip.Addr) netip.AddrPort {
	return netip.AddrPortFrom(addr, uint16(k.port))
}

// New returns a server without names.
func New(config Config) *Server {
	return &Server{
		config:    config,
		log:       config.Log,
		denied:    callstats.NewCounter(),
		lookup:    taskdns.Lookup,
		hosts:     config.Hosts,
		listening: map[nameKey]bool{},
		fallbacks: map[string]*fallback{},
	}
}

// Run serves the names until ctx is done. Then it closes their connections, and leaves the names in the hosts file.
func (s *Server) Run(ctx context.Context, servers Servers) {
	oldPaths := &oldPathReporter{names: s, readSockets: sockets.TCP}
	var tasks sync.WaitGroup
	tasks.Go(func() { s.recheck(ctx) })
	tasks.Go(func() { oldPaths.run(ctx, servers.ReportOldPaths) })
	tasks.Go(func() { s.denied.Run(ctx, servers.ReportCalls) })

	servers.FollowTable(ctx, func(table []proxycfg.Name) {
		s.update(ctx, table)
		oldPaths.setTable(table)
	})
	tasks.Wait()
	s.listeners.Close()
}
