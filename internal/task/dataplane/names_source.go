package dataplane

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/serverlink"
)

// nameSource implements names.Servers over the link.
type nameSource struct {
	dataplane *dataplane
	published chan struct{}                 // closed after the first table
	identity  atomic.Pointer[proxyIdentity] // nil until the first report
}

// proxyIdentity is the sender of a report.
type proxyIdentity struct {
	service configentry.Service
	node    string
}

// FollowTable implements names.Servers.
func (s *nameSource) FollowTable(ctx context.Context, apply func([]proxycfg.Name)) {
	servers := s.dataplane.servers
	proxy := s.dataplane.config.Proxy
	request := struct{ ID, Node, Namespace, Partition string }{
		ID: proxy.ID, Node: proxy.NodeName, Namespace: proxy.Namespace, Partition: proxy.Partition,
	}
	handle := func(_ grpc.ClientStream, table *[]proxycfg.Name) {
		apply(*table)
		s.markPublished()
	}

	attempt := func(ctx context.Context, session *serverlink.Session, token logging.Secret) (bool, error) {
		if s.isPublished() {
			servers.AwaitRecovered(ctx)
		}
		received, err := serverlink.Receive(ctx, session, proxyServiceCall(namesMethod, token, request), handle)
		if errs.KindOf(err) == errs.Invalid {
			// Consul's servers have no such method, so the task starts without a table. The other kind keeps the session open, which the
			// proxy needs.
			s.markPublished()
			return received, errs.Errorf(errs.NotFound, "%w", err)
		}
		return received, err
	}
	_ = servers.Repeat(ctx, "name table", attempt) // fails only when ctx is done
}

func (s *nameSource) isPublished() bool {
	select {
	case <-s.published:
		return true
	default:
		return false
	}
}

// markPublished is not safe for concurrent use.
func (s *nameSource) markPublished() {
	if !s.isPublished() {
		close(s.published)
	}
}

// identify reads the proxy's registration, and caches the result.
func (s *nameSource) identify(ctx context.Context) (*proxyIdentity, error) {
	if identity := s.identity.Load(); identity != nil {
		return identity, nil
	}
	params, err := s.dataplane.parameters(ctx)
	if err != nil {
		return nil, err
	}

	scope := tenancy.Scope{Partition: params.Partition, Namespace: params.Namespace}
	identity := &proxyIdentity{service: configentry.Service{Name: params.Identity, Scope: scope}, node: params.NodeName}
	s.identity.Store(identity)
	return identity, nil
}

// ReportOldPaths implements names.Servers.
func (s *nameSource) ReportOldPaths(ctx context.Context, paths *callstats.OldPaths) error {
	sender, err := s.identify(ctx)
	if err != nil {
		return err
	}
	paths.ID = s.dataplane.config.Proxy.ID
	paths.Node = sender.node
	return s.dataplane.sendReport(ctx, callstats.Report{Service: sender.service.Name, Scope: sender.service.Scope, OldPaths: paths})
}

// ReportCalls implements names.Servers. The task's service is the source of the calls.
func (s *nameSource) ReportCalls(ctx context.Context, calls []callstats.Counts) error {
	sender, err := s.identify(ctx)
	if err != nil {
		return err
	}
	for i := range calls {
		calls[i].Source = sender.service
	}
	return s.dataplane.report(ctx, sender.service, sender.node, calls)
}

// reportSockets is a names.SendSockets.
func (s *nameSource) reportSockets(ctx context.Context, sample *callstats.Sockets) (result callstats.SocketsResult, err error) {
	sender, err := s.identify(ctx)
	if err != nil {
		return result, err
	}
	sample.ID = s.dataplane.config.Proxy.ID
	sample.Node = sender.node
	report := callstats.Report{Service: sender.service.Name, Scope: sender.service.Scope, Sockets: sample}
	err = s.dataplane.exchangeReport(ctx, report, &result)
	return result, err
}
