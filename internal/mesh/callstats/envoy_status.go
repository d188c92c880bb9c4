package callstats

import (
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// statusStats matches the statistics for a Status, in addition to clusterStats.
const statusStats = `^cluster\..+\.ssl\.(connection_error|fail_verify_error|fail_verify_san)$` +
	`|^listener\..+\.ssl\.fail_verify_san$|^http\.public_listener\.downstream_cx_protocol_error$` +
	`|(rbac\.denied|jwt_authn\.(denied|jwks_fetch_failed)|http_local_rate_limit\.enforced|limited_connections)$` +
	`|^http\..+\.no_route$`

// localApp is the name of Envoy's cluster for the application.
const localApp = "local_app"

// rejections has the cause for the last part of the name of a filter's statistic.
var rejections = map[string]Cause{
	"rbac.denied": Denied, ".http_local_rate_limit.enforced": RateLimit, ".limited_connections": Overload,
	".ssl.fail_verify_san": Denied, // TCP services deny callers in the handshake
	".no_route":            NoRoute,
}

// observe adds the change between two polls to the monitor. Statistics without ".upstream_" have the counter "".
func (e *Envoy) observe() {
	e.observeJWTs()
	for suffix, cause := range rejections {
		e.monitor.Rejected(cause, e.changeOf(suffix))
	}
	for name, c := range e.counts {
		if to, t := c.invalidRequests(name); t.Errors > 0 {
			e.monitor.Outbound(to, t, NotHTTP)
		}
		to, outbound := parseCluster(name)
		_, plain := c.counters[""]
		switch {
		case plain && outbound:
			cluster, _, _ := strings.Cut(name, ".consul.ssl.")
			if all := e.counts[cluster+".consul"]; all != nil {
				e.monitor.update(func(p *period) { p.fail(Handshake, to, min(c.change(""), all.calls.Errors)) })
			}
		case name == publicListener: // the built-in proxy of a caller forwards any protocol
			e.monitor.Rejected(NotHTTP, c.change("cx_protocol_error"))
		case name == localApp:
			e.monitor.update(c.addInbound)
			e.monitor.Observe(configentry.Service{}, c.activity)
			if !c.isHTTP { // a TCP connection above the limit is closed; a request waits
				e.monitor.Rejected(Overload, c.change("cx_overflow"))
			}
		case outbound:
			e.monitor.Outbound(to, c.calls, Errors)
			e.monitor.Observe(to, c.activity)
			e.monitor.update(func(p *period) { c.addOutboundCauses(p, to) })
		}
	}
}

// observeJWTs divides the requests that the filter for JWTs has rejected. Without keys, each request with a token starts a fetch of its
// own, so no more requests have lacked the keys than fetches have failed.
func (e *Envoy) observeJWTs() {
	rejected := e.changeOf(".jwt_authn.denied")
	withoutKeys := min(rejected, e.changeOf(".jwks_fetch_failed"))
	e.monitor.Rejected(NoJWTKeys, withoutKeys)
	e.monitor.Rejected(BadJWT, rejected-withoutKeys)
}

// changeOf returns the growth of the statistics of listeners and filters whose names have a suffix.
func (e *Envoy) changeOf(suffix string) (sum uint64) {
	for name, c := range e.counts {
		if strings.HasSuffix(name, suffix) && !strings.Contains(name, ".consul.ssl.") {
			sum += c.change("")
		}
	}
	return sum
}

// addOutboundCauses adds the causes of the errors of calls to an upstream.
func (c *clusterCount) addOutboundCauses(p *period, to configentry.Service) {
	unreachable := c.change("cx_connect_fail")
	if unreachable > 0 { // many requests can wait for one connection
		unreachable = max(unreachable, c.change("rq_pending_failure_eject", "rq_cancelled"))
	}
	for cause, n := range map[Cause]uint64{
		NoInstance: c.change("cx_none_healthy"), Unreachable: unreachable, Timeout: c.change("rq_timeout"),
		IdleTimeout: c.idle, AppProtocol: min(c.change("cx_protocol_error"), c.change("rq_502")),
	} {
		p.fail(cause, to, min(n, c.calls.Errors)) // a successful retry is no failure
	}
	p.fail(Overload, to, c.limited())
	p.fail(IdleTimeoutSuspected, to, c.suspectedIdle)
}

// addInbound adds the calls to the application, and gives each error one cause.
func (c *clusterCount) addInbound(p *period) {
	p.add(configentry.Service{}, &c.calls)
	late, closed := c.calls.Abandoned(), c.change("cx_destroy_remote_with_active_rq")
	if closed > 0 {
		closed = max(closed, c.change("rq_pending_failure_eject"))
	}
	late += min(c.change("rq_rx_reset"), c.change("rq_503"), c.calls.Codes.GRPCErrors()) // gRPC servers reset a call at its deadline
	rest := c.calls.Errors
	for _, part := range []struct {
		cause Cause
		count uint64
	}{
		{AppRefused, c.failedToConnect()}, {Overload, c.rejected()}, {Timeout, c.change("rq_timeout")}, {IdleTimeout, c.idle},
		{Abandoned, late}, {Truncated, uint64(c.calls.Codes[CodeTruncated])},
		{AppProtocol, min(c.change("cx_protocol_error"), c.change("rq_5xx"))}, {AppClosed, closed}, {AppErrors, rest},
	} {
		n := min(part.count, rest)
		p.fail(part.cause, configentry.Service{}, n)
		rest -= n
	}
}
