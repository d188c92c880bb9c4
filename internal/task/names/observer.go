package names

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/sockets"
)

const (
	// idleSocketsInterval is the time between two requests for whether a move has begun.
	idleSocketsInterval = time.Minute
	// serviceConnectUID is the user as which the ECS agent runs the proxy of Service Connect: AppNetUID in its source.
	serviceConnectUID = 20000
	// httpsPort does not tell the servers from other destinations.
	httpsPort = 443
)

var (
	localhost           = netip.MustParseAddr("127.0.0.1")
	serviceConnectNames = netip.MustParsePrefix("127.255.0.0/16")
	hostServices        = netip.MustParsePrefix("fd00:ec2::/32") // metadata, DNS and time
)

// socketSampler is a sockets.Sampler.
type socketSampler interface {
	Sample() (all []sockets.Socket, unseen []sockets.Peer, err error)
}

// socketReporter reports where the task listens and what it calls past the mesh, while the servers request that. It keeps what they
// have identified, and repeats it in each report. See docs/decisions/0123-sidecar-observes-first.md.
type socketReporter struct {
	hostsFile  string
	serverPort int
	sampler    socketSampler
	send       SendSockets
	log        *slog.Logger

	observing      bool
	listeners      boundedSet[netip.AddrPort]
	serviceConnect boundedSet[int]        // the ports of its proxy
	servers        boundedSet[netip.Addr] // or their load balancer
	calls, callers boundedSet[observed.DirectCall]
	unsent         connections
}

// connections are those since the last report that a server has accepted.
type connections struct {
	inbound, outbound boundedSet[netip.AddrPort]
	undirected        boundedSet[netip.Addr]
	hosts             boundedSet[observed.DirectCall]
}

// boundedSet ignores what does not fit into a report. The zero value is empty.
type boundedSet[T comparable] map[T]bool

func (s *boundedSet[T]) add(elements ...T) {
	if *s == nil {
		*s = boundedSet[T]{}
	}
	for _, e := range elements {
		if len(*s) < callstats.MaxSockets {
			(*s)[e] = true
		}
	}
}

func (s *boundedSet[T]) list() []T { return slices.Collect(maps.Keys(*s)) }

// SendSockets sends a report to the servers. Their result has whether they request further ones.
type SendSockets func(context.Context, *callstats.Sockets) (callstats.SocketsResult, error)

// Observe reports the task's sockets during a move into the mesh, until ctx is done. It also runs in tasks without names.
func Observe(ctx context.Context, hostsFile string, serverPort int, send SendSockets, log *slog.Logger) {
	r := &socketReporter{hostsFile: hostsFile, serverPort: serverPort, sampler: &sockets.Sampler{}, send: send, log: log}
	r.run(ctx)
}

// run reports until ctx ends. The doctor names a task without a recent report, so errors are only logged.
func (r *socketReporter) run(ctx context.Context) {
	var warn sync.Once
	for {
		wasObserving := r.observing
		err := r.report(ctx)
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			warn.Do(func() { r.log.Warn("failed to read the task's sockets; the move cannot observe it", logging.Err, err) })
		} else if err != nil {
			r.log.Debug("failed to report the task's sockets", logging.Err, err)
		}

		if r.observing && !wasObserving {
			continue
		}
		wait := idleSocketsInterval
		if r.observing || err != nil {
			wait = callstats.OldPathInterval
		}
		if !backoff.For(ctx, wait) {
			return
		}
	}
}

func (r *socketReporter) report(ctx context.Context) (err error) {
	report := &callstats.Sockets{}
	if r.observing {
		if report, err = r.sample(); err != nil {
			return err
		}
	}
	result, err := r.send(ctx, report)
	if err != nil {
		return err
	}

	r.unsent = connections{}
	r.observing = result.Observe
	r.calls.add(result.Calls...)
	r.callers.add(result.Callers...)
	return nil
}

// sample adds the current sockets to those seen before. It includes closed connections, which Linux lists for a minute.
func (r *socketReporter) sample() (*callstats.Sockets, error) {
	all, unseen, err := r.sampler.Sample()
	if err != nil {
		return nil, err
	}
	hosts, err := hostsfile.NamesByAddress(r.hostsFile)
	if err != nil {
		return nil, err
	}
	// The first elements are the ones that fit into a report. So the next reports have others.
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })

	servedPorts := r.addListeners(all)
	var open boundedSet[netip.AddrPort]
	for _, socket := range all {
		if at, ok := r.addConnection(socket, servedPorts[socket.Local.Port()], hosts); ok && socket.State == sockets.Established {
			open.add(at)
		}
	}
	for _, peer := range unseen {
		r.addUnseen(peer, hosts[peer.Remote])
	}

	return &callstats.Sockets{
		Sampled:   true,
		Listeners: r.listeners.list(),
		Calls:     r.calls.list(),
		Callers:   r.callers.list(),
		Inbound:   r.unsent.inbound.list(),
		Outbound:  slices.DeleteFunc(r.unsent.outbound.list(), func(at netip.AddrPort) bool { return r.servers[at.Addr()] }),
		Details: &callstats.SocketDetails{
			Open:           open.list(),
			Undirected:     slices.DeleteFunc(r.unsent.undirected.list(), func(addr netip.Addr) bool { return r.servers[addr] }),
			Hosts:          r.unsent.hosts.list(),
			ServiceConnect: r.serviceConnect.list(),
		},
	}, nil
}

// addListeners returns the ports at which the task accepts connections, or has done so: closed connections outlast their listener.
func (r *socketReporter) addListeners(all []sockets.Socket) map[uint16]bool {
	ports := map[uint16]bool{}
	for earlier := range r.listeners {
		ports[earlier.Port()] = true
	}
	for _, socket := range all {
		if socket.State != sockets.Listening || isNameAddress(socket.Local.Addr()) {
			continue
		}
		ports[socket.Local.Port()] = true
		r.listeners.add(socket.Local)
		if socket.UID == serviceConnectUID {
			r.serviceConnect.add(int(socket.Local.Port()))
		}
	}
	return ports
}

// addConnection adds a socket to the next report. If that is as an address, it returns the element of Inbound or Outbound.
func (r *socketReporter) addConnection(socket sockets.Socket, accepted bool, hosts map[netip.Addr][]string) (at netip.AddrPort, ok bool) {
	peer := socket.Remote.Addr()
	switch {
	case socket.State == sockets.Listening, peer == socket.Local.Addr():
	case peer == localhost, peer == netip.IPv6Loopback(): // the proxy's calls to the application, whatever names these addresses have
	case !accepted && hosts[peer] != nil:
		for _, host := range hosts[peer] {
			call := observed.DirectCall{Host: host, Port: int(socket.Remote.Port())}
			r.calls.add(call)
			r.unsent.hosts.add(call)
		}
	case isWithinTask(socket.Local.Addr(), peer):
	case accepted:
		at = netip.AddrPortFrom(peer, socket.Local.Port())
		r.unsent.inbound.add(at)
	case int(socket.Remote.Port()) == r.serverPort && r.serverPort != httpsPort:
		r.servers.add(peer)
	default:
		at = socket.Remote
		r.unsent.outbound.add(at)
	}
	return at, at.IsValid()
}

// addUnseen adds a peer whose connection no sample has shown. hosts are the names of its address.
func (r *socketReporter) addUnseen(peer sockets.Peer, hosts []string) {
	switch {
	case peer.Remote == peer.Local:
	case serviceConnectNames.Contains(peer.Remote): // nothing calls from there
		for _, host := range hosts {
			r.unsent.hosts.add(observed.DirectCall{Host: host})
		}
	case !isWithinTask(peer.Local, peer.Remote):
		r.unsent.undirected.add(peer.Remote)
	}
}

// isWithinTask reports whether a connection has no other task at its end. The remote address does not always show that: the
// sidecar calls the application from the task's address. The endpoints for metadata and credentials are link-local in IPv4.
func isWithinTask(local, remote netip.Addr) bool {
	return !remote.IsGlobalUnicast() || local.IsLoopback() || hostServices.Contains(remote)
}

// isNameAddress reports whether the sidecar listens at an address for names. See also proxycfg.Snapshot.AddNameAddresses.
func isNameAddress(addr netip.Addr) bool {
	return hostsfile.Network.Contains(addr) || netip.MustParsePrefix("127.128.0.0/9").Contains(addr)
}
