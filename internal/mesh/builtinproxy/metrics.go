package builtinproxy

import (
	"net"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
)

// metricsKey is the proxy config key of the address for metrics, the same as for Envoy.
const metricsKey = "envoy_prometheus_bind_addr"

// Limits for metrics requests, which need no authentication.
const (
	maxMetricsConnections = 16
	metricsTimeout        = 10 * time.Second
)

// listenMetrics serves metrics at an address. If the address cannot be opened, a warning is logged and the result is
// nil.
func (p *Proxy) listenMetrics(at string) *listener {
	open, err := net.Listen(Address{Network: "tcp", Addr: at}.family(), at)
	if err != nil {
		p.cfg.Log.Warn("metrics are not available: failed to listen on the metrics address", "address", at, logging.Err, err)
		return nil
	}
	p.metricsServed.Store(true)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		snapshot, _ := p.state.current()
		p.metrics.Expose(w, proxymetrics.State{
			Snapshot: snapshot, Service: p.identity.ID(), Uptime: p.cfg.Now().Sub(p.started), Draining: p.state.draining(),
			IdleLinks: p.links.Idle(),
		})
	})
	server := &http.Server{Handler: mux, ReadTimeout: metricsTimeout, WriteTimeout: metricsTimeout, MaxHeaderBytes: 16 << 10}
	l := &listener{Listener: open, done: make(chan struct{})}
	p.tasks.Go(func() {
		defer close(l.done)
		_ = server.Serve(limit.NewListener(open, &limit.Quota{Total: maxMetricsConnections}, nil)) // returns when l is closed
		_ = server.Close()
	})
	p.logListener("metrics", l)
	return l
}
