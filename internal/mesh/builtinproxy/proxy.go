// Package builtinproxy is the built-in sidecar proxy of the mesh. The public listener accepts mutual TLS connections from
// services allowed by the intentions and forwards them to the local service. Upstream listeners forward connections of
// the local service to instances of other services with mutual TLS. The configuration comes from the agent or from the
// caller of SetSnapshot. The proxy forwards bytes unchanged.
package builtinproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/ca"
)

// PublicListener is the name of the listener for connections to the local service.
const PublicListener = "public listener"

// DefaultDrain is how long open connections may continue after the proxy was stopped.
const DefaultDrain = 10 * time.Second

// Config configures a Proxy.
type Config struct {
	// Agent, if set, requests the proxy's configuration from an agent, with a signing request for a leaf certificate.
	// The response is a stream of proxycfg.Snapshot, one JSON object per line. Without Agent, call SetSnapshot.
	Agent    func(ctx context.Context, csr string) (io.ReadCloser, error)
	Settings Settings      // the initial settings
	Fixed    bool          // snapshots do not change Settings
	Drain    time.Duration // 0 means DefaultDrain
	Log      *slog.Logger
	Now      func() time.Time // nil means time.Now
	Seed     func() uint64    // of each balancer; nil means a random one, so that callers differ in their choices
	// Dial, if set, opens the connections to the instances of upstreams. It returns a *net.TCPConn or a *net.UnixConn.
	Dial func(ctx context.Context, service ca.ServiceID, address string) (net.Conn, error)
	// Listening, if set, is called with the name and address of each started listener. The name is PublicListener or an
	// upstream's name.
	Listening func(what, address string)
	// Acknowledge, if set, is called after a snapshot from Agent was applied, and again if it fails.
	Acknowledge func(context.Context, proxycfg.Ack) error
	// Report, if set, receives the counts of allowed and denied connections by source, shortly after there were any.
	Report func(context.Context, []callstats.Counts) error
	// ReportStatus, if set, receives the figures and failures of the last minute, without ID and Node.
	ReportStatus func(context.Context, *callstats.Status) error
	// Requests, if set, gets the exact statuses and the failing requests. The proxy runs it, and applies the setting for paths.
	// It needs ReportStatus and ReportRequests.
	Requests *requeststats.Recorder
	// ReportRequests receives the reports of Requests, the last one before Run returns.
	ReportRequests requeststats.Send
	// Tally, if set, gets all measured calls. It needs ReportStatus.
	Tally *callstats.Tally
	// LoadBalancer, if set, has calls for the status that do not pass the proxy.
	LoadBalancer *callmeter.LoadBalancerMeter
	// Serving, if set, is called once all listeners have started.
	Serving func()
}

// Proxy is a sidecar proxy. Create it with New and call Run once.
type Proxy struct {
	cfg             Config
	identity        *meshtls.Identity
	authorizer      *authorizer
	connections     connections
	state           configState
	agentTooOld     chan error               // receives the error that ends Run when the agent is too old
	listeners       map[listenerID]*listener // used only by the goroutine of Run
	needEnvoyLogged []string                 // settings that need Envoy, as last logged; used only by the goroutine of Run
	tasks           sync.WaitGroup           // goroutines that Run waits for
	counter         *callstats.Counter       // connection counts for Config.Report; nil without Report
	monitor         *callstats.Monitor       // nil without Config.ReportStatus
	metered         sync.Map                 // the keys are the *openConn that monitor includes
	metrics         proxymetrics.Counters
	metricsServed   atomic.Bool // there was a listener for metrics
	started         time.Time
	logConnections  atomic.Bool
	transparent     transparentListener
	named           namedUpstreams
	noLocality      sync.Once // for the warning that the proxy has no locality
	peers           sockets.Peers
	links           reuse.Pool
	replayed        atomic.Int64  // see replay
	stopped         chan struct{} // closed when Run ends
}

// listenerID identifies a listener by its purpose and address.
type listenerID struct {
	kind string
	Address
}

// New returns a proxy that does nothing before Run.
func New(cfg Config) *Proxy {
	if cfg.Drain == 0 {
		cfg.Drain = DefaultDrain
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Seed == nil {
		cfg.Seed = rand.Uint64
	}
	p := &Proxy{cfg: cfg, started: cfg.Now(), state: configState{settings: cfg.Settings}, agentTooOld: make(chan error, 1), listeners: map[listenerID]*listener{}}
	p.transparent.proxy = p
	p.stopped = make(chan struct{})
	p.identity = meshtls.NewIdentity(cfg.Now, cfg.Log)
	p.authorizer = newAuthorizer(cfg.Log)
	if cfg.Report != nil {
		p.counter = callstats.NewCounter()
	}
	if cfg.ReportStatus != nil {
		p.monitor = &callstats.Monitor{Tally: cfg.Tally, LoadBalancer: cfg.LoadBalancer.EndPeriod}
	}
	return p
}

// Run serves until ctx ends, then waits up to Config.Drain for open connections. It returns an error if the initial
// settings cannot be applied, or if the agent is too old to configure the proxy.
func (p *Proxy) Run(ctx context.Context) error {
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer p.state.stopTimer()
	defer p.tasks.Wait()
	defer stop()
	defer close(p.stopped)
	p.tasks.Go(func() { p.authorizer.enforce(work, &p.connections) })
	p.tasks.Go(func() { p.peers.Run(work) })
	p.tasks.Go(func() { p.reviewChannels(work) })
	if p.cfg.Agent != nil {
		p.tasks.Go(func() { p.watchAgent(work) })
	}
	if p.counter != nil {
		p.tasks.Go(func() { p.counter.Run(work, p.cfg.Report) })
		p.tasks.Go(func() { p.countOpenConnections(work) })
	}
	if p.monitor != nil {
		p.tasks.Go(func() { p.reportStatus(work) })
	}
	select {
	case <-p.identity.Ready():
	case err := <-p.agentTooOld:
		return err
	case <-ctx.Done():
		return nil
	}
	if p.cfg.Requests != nil {
		p.tasks.Go(func() { p.cfg.Requests.Run(work, p.cfg.ReportRequests) })
	}
	p.cfg.Log.Info("Proxy loaded config and ready to serve")
	settings, next := p.state.currentSettings()
	failed := p.apply(work, settings)
	p.named.serving.Store(failed == nil)
	if failed == nil && p.cfg.Serving != nil {
		p.cfg.Serving()
	}
	for failed == nil && ctx.Err() == nil {
		select {
		case <-next:
			settings, next = p.state.currentSettings()
			if err := p.apply(work, settings); err != nil {
				p.cfg.Log.Error("failed to apply part of the new configuration; some listeners may not be open", logging.Err, err)
			}
		case <-ctx.Done():
		}
	}
	p.named.serving.Store(false)
	_ = p.apply(work, Settings{})
	if failed == nil {
		p.drain()
	}
	p.connections.closeAll()
	p.links.Close()
	return failed
}

// apply opens, updates and closes listeners to match s. Open connections outlive the listener.
func (p *Proxy) apply(work context.Context, s Settings) error {
	if other := !slices.Equal(s.NeedEnvoy, p.needEnvoyLogged); other && len(s.NeedEnvoy) > 0 {
		p.cfg.Log.Warn("some settings have no effect: they need Envoy, or are unknown", "settings", strings.Join(s.NeedEnvoy, ", "))
	}
	p.needEnvoyLogged = s.NeedEnvoy
	p.logConnections.Store(s.LogConnections)
	type wantedListener struct {
		settings any // can change without closing the listener
		listen   func() (*listener, error)
	}
	wanted := map[listenerID]wantedListener{}
	if s.Public != nil {
		wanted[listenerID{PublicListener, s.Public.Bind}] = wantedListener{*s.Public, func() (*listener, error) { return p.listenPublic(work, *s.Public) }}
	}
	if at := s.MeshGateway; at != nil {
		wanted[listenerID{"mesh gateway", *at}] = wantedListener{nil, func() (*listener, error) { return p.listenMeshGateway(work, *at) }}
	}
	if s.OutboundListenerPort > 0 {
		for _, host := range []string{"127.0.0.1", "::1"} { // iptables redirects to the loopback address of each family
			at := TCP(host, s.OutboundListenerPort)
			wanted[listenerID{"captured", at}] = wantedListener{nil, func() (*listener, error) { return p.listenTransparent(work, at) }}
		}
	}
	if s.Metrics != "" {
		wanted[listenerID{"metrics", Address{Addr: s.Metrics}}] = wantedListener{nil, func() (*listener, error) { return p.listenMetrics(s.Metrics), nil }}
	}
	for _, u := range s.Upstreams {
		twin, ipv6 := u.Bind.ipv6Loopback()
		ipv6 = ipv6 && !slices.ContainsFunc(s.Upstreams, func(other Upstream) bool { return other.Bind == twin })
		id := listenerID{fmt.Sprint("upstream, also at ::1: ", ipv6), u.Bind}
		wanted[id] = wantedListener{u, func() (*listener, error) { return p.listenUpstream(work, u, ipv6) }}
	}
	for id, l := range p.listeners {
		if _, stays := wanted[id]; !stays {
			l.close()
			delete(p.listeners, id)
		}
	}
	var failed []error
	for id, w := range wanted {
		l := p.listeners[id]
		if l == nil {
			var err error
			if l, err = w.listen(); err != nil {
				failed = append(failed, err)
			}
			if l == nil {
				continue
			}
			p.listeners[id] = l
		} else if l.settings != w.settings {
			l.update(w.settings)
		}
		l.settings = w.settings
	}
	return errors.Join(failed...)
}

// drain waits until all connections are closed, at most Config.Drain.
func (p *Proxy) drain() {
	bound := time.NewTimer(p.cfg.Drain)
	defer bound.Stop()
	select {
	case <-p.connections.idle():
	case <-bound.C:
		p.cfg.Log.Warn("connections closed after the drain timeout", "connections", p.connections.count())
	}
}

func (p *Proxy) logListener(what string, l *listener) {
	p.cfg.Log.Info("Starting listener", "listener", what, "bind_addr", l.Addr())
	if p.cfg.Listening != nil {
		p.cfg.Listening(what, l.Addr().String())
	}
}

func listenError(what string, err error) error {
	return fmt.Errorf("failed to start %s: %w", what, err)
}
