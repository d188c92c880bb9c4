package xdsserver

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/envoystate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/mesh/xdsgateway"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Rejected resources are sent again after a delay: for example, a port in use may be free later. The delay grows from
// firstRetry to lastRetry.
const (
	firstRetry = time.Second
	lastRetry  = 30 * time.Second
)

// stream serves a proxy. Changes are sent by the goroutine that watches the configuration, and responses to requests by the
// one that reads them.
type stream struct {
	*grpcserver.Call
	api               *API
	proxy             proxycfg.Proxy
	version           xds.Version
	internalListeners bool                            // the proxy supports internal listeners
	forPeers          bool                            // see xds.Builder.ForPeers
	forAudit          bool                            // see xds.Builder.ForAudit
	rtoMax            bool                            // see xds.Builder.RTOMax
	wasm              bool                            // see xds.Builder.Wasm
	direct            netip.AddrPort                  // see xds.Builder.Direct
	directSource      netip.Addr                      // see xds.Builder.DirectSource
	unwritableLog     string                          // see xds.Builder.UnwritableLog
	failureLog        bool                            // see xds.Builder.FailureLog
	wantsCloudWatch   bool                            // see envoyconfig.CloudWatchHeader
	current           atomic.Pointer[catalog.Service] // the current registration; nil at first
	loginExpiry       atomic.Pointer[time.Time]       // see trackExpiry; nil for other tokens
	ctx               context.Context                 // done after end
	end               context.CancelCauseFunc         // ends the stream
	retry             *time.Timer                     // sends rejected resources again
	acks              xdsAcks
	envoyReads        envoyReads

	mu              sync.Mutex // guards the fields below; held while responses are sent
	delta           delta
	rejections      rejections
	retained        retainedClusters
	builder         xds.Builder
	snapshot        *proxycfg.Snapshot // the latest; nil at first
	configIndex     uint64             // of the snapshot that the resources in delta were built from
	retryWait       time.Duration      // until rejected resources are sent again
	cloudWatch      string             // the setting that sendCloudWatch has sent
	requestPaths    string             // the setting that sendRequestPaths has sent
	loggedRejection string             // the last logged error from the proxy
	loggedError     string             // the last logged build error
	noLocality      bool               // the warning that the proxy has no locality was logged
	started         time.Time          // start of the stream; zero after the first build
}

// serve handles requests until the proxy or the server ends the stream, or the token loses its permission.
func (s *stream) serve(first *discovery.DeltaDiscoveryRequest) error {
	ctx, end := s.UntilStopping()
	defer end(nil)
	s.ctx, s.end = ctx, end
	if err := s.identify(first.Node); err != nil {
		return err
	}
	s.builder = xds.Builder{
		Version: s.version, Internal: s.internalListeners, ForPeers: s.forPeers, ForAudit: s.forAudit, Direct: s.direct,
		RTOMax: s.rtoMax, Wasm: s.wasm, UnwritableLog: s.unwritableLog, FailureLog: s.failureLog,
		DirectSource: s.directSource, Gateway: xdsgateway.Build, Cache: &s.api.cache,
	}
	context.AfterFunc(s.Context(), s.closeBuilder) // not deferred: a blocked send holds s.mu until the call has ended
	s.retryWait, s.retry = firstRetry, time.AfterFunc(lastRetry, s.sendRejected)
	s.retry.Stop()
	defer s.retry.Stop()
	if err := s.request(first); err != nil {
		return err
	}
	defer s.countCalls(ctx, first.Node)()
	s.offerEnvoyState()
	go s.receive()
	if s.UsesDefaultToken() { // the permissions of an explicit token are checked by Source.Follow, see proxyfeed.Feed
		go s.recheckToken(ctx)
	}
	if err := s.watchConfig(ctx); err != nil {
		end(err)
	}
	<-ctx.Done()
	err := context.Cause(ctx)
	if tokenDenied(err) {
		s.revoke(err)
	}
	return err
}

func (s *stream) closeBuilder() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.builder.Close()
}

// locked runs work while no other goroutine sends responses, unless the stream ends. An error of work ends it.
func (s *stream) locked(work func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	var err error
	func() {
		defer s.Recover(&err)
		err = work()
	}()
	if err != nil {
		s.end(err)
	}
}

// countCalls starts the collection of call counts from a proxy on this machine, until stop is called.
func (s *stream) countCalls(ctx context.Context, n *core.Node) (stop func()) {
	admin, err := netip.ParseAddrPort(n.GetMetadata().GetFields()[envoyconfig.AdminKey].GetStringValue())
	if s.api.Calls == nil || err != nil || !admin.Addr().IsLoopback() || !s.From().IsLoopback() {
		return func() {}
	}
	e := &callstats.Envoy{Admin: admin, Own: func() (configentry.Service, bool) {
		p := s.current.Load()
		switch {
		case p == nil:
			return configentry.Service{}, false
		case p.Kind.CallsServices():
			return configentry.Service{Name: p.Service, Scope: p.Scope}, true
		}
		return configentry.Service{Name: p.Proxy.DestinationServiceName, Scope: p.Scope}, p.Proxy.DestinationServiceName != ""
	}}
	if s.api.ProxyStatus != nil {
		e.Status = func(_ context.Context, status *callstats.Status) error {
			if own, known := e.Own(); known {
				status.ID = s.current.Load().ID
				s.api.ProxyStatus(own, status)
			}
			return nil
		}
	}
	if s.api.Requests != nil {
		e.Requests = &requeststats.Recorder{}
		e.SendRequests = func(_ context.Context, report *requeststats.Report) error {
			if own, known := e.Own(); known {
				report.ID = s.current.Load().ID
				s.api.Requests(own, report)
			}
			return nil
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		e.Run(ctx, func(found []callstats.Counts) error {
			s.api.Calls(found...)
			return nil
		})
	}()
	return func() {
		cancel()
		<-done
	}
}

// receive processes requests until the stream ends, except for those that only acknowledge a response.
func (s *stream) receive() {
	var subscribed []xds.Type
	r := &discovery.DeltaDiscoveryRequest{}
	for {
		if err := s.RecvMsg(r); err != nil {
			s.end(err)
			return
		}
		t := xds.Type(r.TypeUrl)
		if r.TypeUrl == envoystate.TypeURL {
			s.envoyReads.received(r.ResponseNonce)
			continue
		}
		known := slices.Contains(subscribed, t)
		accepted := r.ErrorDetail == nil && s.acks.acks.Rejection() == ""
		if known && accepted && len(r.ResourceNamesSubscribe)+len(r.ResourceNamesUnsubscribe) == 0 {
			s.acks.replied(t, r.ResponseNonce)
			continue
		}
		if !known && slices.Contains(xds.Types(), t) {
			subscribed = append(subscribed, t)
		}
		s.locked(func() error {
			if err := s.request(r); err != nil {
				return err
			}
			defer s.acks.replied(t, r.ResponseNonce)
			return s.send()
		})
	}
}

// identify reads the proxy's identity from the first request. The token's permission is checked later, when the proxy
// is registered.
func (s *stream) identify(n *core.Node) error {
	s.SetAuditFields(namesOf(n))
	if n.GetId() == "" {
		return errs.New(errs.Invalid, "the first request must have the proxy's ID as node.id")
	}
	s.version = xds.VersionOf(n)
	if s.version.Before(xds.Oldest) {
		return errs.Errorf(errs.Invalid, "Envoy %s is too old and is not supported by Consul", s.version)
	}
	fields := n.GetMetadata().GetFields()
	s.internalListeners = fields[envoyconfig.InternalKey].GetBoolValue()
	s.forPeers = fields[envoyconfig.PeersKey].GetBoolValue()
	s.forAudit = fields[envoyconfig.AuditKey].GetBoolValue()
	s.rtoMax = fields[envoyconfig.RTOMaxKey].GetBoolValue()
	s.unwritableLog = fields[envoyconfig.UnwritableLogKey].GetStringValue()
	s.failureLog = xds.HasFailureLog(n)
	s.wasm = xds.HasWasm(n)
	s.wantsCloudWatch = s.Header(envoyconfig.CloudWatchHeader) != ""
	s.direct, _ = netip.ParseAddrPort(fields[envoyconfig.DirectKey].GetStringValue()) // optional
	s.directSource, _ = netip.ParseAddr(fields[envoyconfig.DirectSourceKey].GetStringValue())
	own := cmp.Or(s.api.Partition, tenancy.DefaultName)
	scope, err := tenancy.Parse(cmp.Or(fields["partition"].GetStringValue(), own), fields["namespace"].GetStringValue())
	if err != nil {
		return err
	}
	s.proxy = proxycfg.Proxy{ID: n.Id, Scope: scope, Token: s.Token, Acks: &s.acks.acks, KeepsLeaves: true}
	if s.api.Server {
		s.proxy.Node = fields["node_name"].GetStringValue()
	}
	if scope.Partition != own && s.proxy.Node == "" {
		return errs.Errorf(errs.Invalid, "this agent is not in partition %q", scope.Partition)
	}
	return nil
}

// namesOf returns the names that identify a proxy in audit events.
func namesOf(n *core.Node) map[string]string {
	if n == nil {
		return nil
	}
	fields := n.GetMetadata().GetFields()
	return map[string]string{
		"proxy_id":  n.Id,
		"partition": cmp.Or(fields["partition"].GetStringValue(), tenancy.DefaultName),
		"namespace": cmp.Or(fields["namespace"].GetStringValue(), tenancy.DefaultName),
	}
}

// recheckToken ends the stream when the agent's own token loses its permission.
func (s *stream) recheckToken(ctx context.Context) {
	if err := s.UntilDenied(ctx, func(caller acl.Caller) error {
		if p := s.current.Load(); p != nil {
			return s.allow(caller, p)
		}
		return nil
	}); err != nil {
		s.end(err)
	}
}

// allow returns errs.Denied unless the caller has write permission for the proxy's service.
func (s *stream) allow(caller acl.Caller, p *catalog.Service) error {
	return caller.Require(s.proxy.Scope, acl.ServiceWrite, p.Identity())
}

// watchConfig sends the changes of the proxy's configuration until ctx is done.
func (s *stream) watchConfig(ctx context.Context) error {
	authorize := func(p catalog.Service) error {
		caller, err := s.LookUp(ctx)
		if err == nil {
			err = s.allow(caller, &p)
		}
		if err != nil {
			return err
		}
		s.current.Store(&p)
		s.trackExpiry(caller.Token)
		return nil
	}
	return s.Follow(ctx, s.proxy, authorize, func(snapshot *proxycfg.Snapshot) {
		s.locked(func() error {
			s.snapshot = snapshot
			if err := s.sendCloudWatch(); err != nil {
				return err
			}
			if err := s.sendRequestPaths(); err != nil {
				return err
			}
			s.build()
			return s.send()
		})
	})
}

// build builds the resources of the latest snapshot. s.mu must be held.
func (s *stream) build() {
	snapshot := s.delta.keepLeaves(s.snapshot)
	resources, err := s.resources(snapshot)
	if !errors.Is(err, xds.ErrCustomRejected) {
		s.rejections.custom = ""
	}
	if text := errorText(err); text != s.loggedError {
		s.loggedError = text
		if err != nil {
			s.api.Log.Warn("failed to build some or all of a proxy's Envoy configuration", "proxy", s.proxy.ID, logging.Err, err)
		}
	}
	if !s.noLocality && s.snapshot.LacksLocality() {
		s.noLocality = true
		s.api.Log.Warn(proxycfg.NoLocality, "proxy", s.proxy.ID)
	}
	if resources == nil {
		return // the proxy keeps its resources
	}
	if !s.started.IsZero() {
		s.api.Metrics.Since("xds.server.streamStart", s.started)
		s.started = time.Time{}
	}
	s.retryWait, s.configIndex = firstRetry, snapshot.ConfigIndex
	s.acks.acks.SetRevocations(s.snapshot.Revocations != nil && s.builder.EnforcesRevocations(s.snapshot.Proxy.Kind))
	s.delta.update(s.retainClusters(resources))
	s.delta.followRecovery(s.snapshot)
}

// retainClusters adds the clusters that requests may still need, and schedules their removal. s.mu must be held.
func (s *stream) retainClusters(resources xds.Resources) xds.Resources {
	if kind := s.snapshot.Proxy.Kind; kind == catalog.KindTerminatingGateway || kind == catalog.KindMeshGateway {
		return resources // their clusters decide what callers can reach
	}
	resources, started := s.retained.retain(s.delta.resources, resources, time.Now())
	if started {
		time.AfterFunc(clusterRetention, func() {
			s.locked(func() error {
				s.build()
				return s.send()
			})
		})
	}
	return resources
}

// resources returns nil without a snapshot.
func (s *stream) resources(snapshot *proxycfg.Snapshot) (resources xds.Resources, err error) {
	if snapshot == nil {
		return nil, nil
	}
	defer s.Recover(&err)
	return s.builder.Build(snapshot)
}

// rebuild builds the resources again if the proxy rejected custom Envoy configuration, which is then left out. s.mu must be
// held.
func (s *stream) rebuild(rejection string) (rebuilt bool) {
	if s.snapshot == nil || !s.builder.Rejected(rejection) {
		return false
	}
	s.rejections.custom = envoystate.Redact(rejection)
	s.build()
	return true
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// sendRejected sends the rejected resources again.
func (s *stream) sendRejected() {
	s.locked(func() error {
		s.retryWait = min(2*s.retryWait, lastRetry)
		s.delta.retry()
		return s.send()
	})
}

// request processes a request. Unsupported types get no response.
func (s *stream) request(r *discovery.DeltaDiscoveryRequest) error {
	t := xds.Type(r.TypeUrl)
	if !slices.Contains(xds.Types(), t) {
		return nil
	}
	err := s.delta.request(t, r)
	if t == xds.Secret && s.snapshot != nil && s.delta.resources == nil {
		s.build() // the request names the leaves that Envoy has
	}
	if r.ErrorDetail != nil {
		detail := envoystate.Redact(r.ErrorDetail.Message)
		if detail != s.loggedRejection {
			s.api.Log.Warn("the proxy rejected its configuration", "proxy", s.proxy.ID, "type", r.TypeUrl, "nonce", cut(r.ResponseNonce, 16), logging.Err, detail)
		}
		s.loggedRejection = detail
		s.retry.Reset(s.retryWait)
		if !s.rebuild(r.ErrorDetail.Message) {
			s.rejections.add(&s.delta, t, r.ResponseNonce, detail)
		}
	} else {
		s.rejections.accept(t, r.ResponseNonce)
	}
	return err
}

func cut(text string, n int) string { return text[:min(len(text), n)] }

// send sends all pending responses.
func (s *stream) send() error {
	responses, index := s.delta.responses(), uint64(0)
	if s.delta.complete() {
		index = s.configIndex
	}
	s.acks.acks.SetRejection(s.rejections.current(&s.delta))
	s.acks.sent(responses, index)
	for _, r := range responses {
		if err := s.SendMsg(r); err != nil {
			return err
		}
	}
	return nil
}
