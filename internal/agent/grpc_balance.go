package agent

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/lib/backoff"
)

// balanceInterval is how often a server compares its proxies with those of other servers. In an interval it ends a tenth
// of the surplus streams, so that other servers do not receive many proxies at once.
const balanceInterval = 5 * time.Second

// balanceProxies implements performance.enable_xds_load_balancing until ctx ends.
func (s *server) balanceProxies(ctx context.Context) error {
	for {
		api, surplus := s.grpcServices.Load(), 0
		if api != nil {
			surplus = s.surplusProxies(ctx, api)
		}
		ending := (surplus + 9) / 10
		for range ending {
			api.EndProxyStream()
			if !backoff.For(ctx, balanceInterval/time.Duration(ending)) {
				return nil
			}
		}
		if ending == 0 && !backoff.For(ctx, balanceInterval) {
			return nil
		}
	}
}

// surplusProxies returns how many proxies this server has above its share.
func (s *server) surplusProxies(ctx context.Context, api *grpcserver.API) int {
	share := 0
	if s.current.Load().BalanceProxies {
		share = s.proxyShare(ctx, api)
	}
	api.SetProxyShare(share)
	if share == 0 {
		return 0
	}
	return max(0, api.ProxyStreams()-share)
}

// proxyShare returns the maximum number of proxies for this server: 10 % more than the average of all servers that serve
// proxies. It returns 0, for no maximum, without another such server, and if a server does not respond: after an upgrade of
// all servers, or once gossip has detected the failure, the number is known.
func (s *server) proxyShare(ctx context.Context, api *grpcserver.API) int {
	ctx, cancel := context.WithTimeout(ctx, balanceInterval)
	defer cancel()
	streams, servers := api.ProxyStreams(), 1
	for _, m := range s.gossip.Servers() {
		if m.ID == s.nodeID {
			continue
		}
		n, err := s.forward.ProxyStreams(ctx, m.ServerAddr)
		if err != nil {
			return 0
		}
		if n != nil {
			streams, servers = streams+*n, servers+1
		}
	}
	if servers == 1 {
		return 0
	}
	return maxShare(streams, servers)
}

// maxShare returns 110 % of the average, rounded up.
func maxShare(streams, servers int) int { return (11*streams + 10*servers - 1) / (10 * servers) }

// proxyStreams returns the number of proxies of this server, nil if it does not serve proxies now.
func (s *server) proxyStreams() *int {
	api := s.grpcServices.Load()
	if api == nil || !s.canRead() || s.xds() == nil {
		return nil
	}
	n := api.ProxyStreams()
	return &n
}
