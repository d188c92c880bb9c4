package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/lictor/lictor/internal/cluster/autojoin"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/version"
)

// openGossip starts gossip, which makes this agent visible to others.
func (b *base) openGossip() error {
	cfg := b.cfg
	var err error
	b.gossip, err = gossip.Open(gossip.Config{
		NodeName:   cfg.NodeName,
		NodeID:     b.nodeID,
		Datacenter: cfg.Datacenter,
		Partition:  cfg.Partition,
		Server:     cfg.Server,
		Tags: gossip.Tags{
			Build:            version.Consul + ":",
			Lictor:           version.Full(),
			ACLs:             cfg.ACL.Enabled,
			Bootstrap:        cfg.Bootstrap,
			Expect:           cfg.BootstrapExpect,
			UseTLS:           b.tls.AcceptsTLS(),
			ServerPort:       cfg.Ports.Server,
			GRPCPort:         cfg.Ports.GRPC,
			GRPCTLSPort:      cfg.Ports.GRPCTLS,
			FormatVersion:    fsm.FormatVersion(),
			ReconnectTimeout: cfg.AdvertiseReconn,
		},
		BindAddr:         cmp.Or(cfg.SerfLANAddr, cfg.BindAddr),
		AdvertiseAddr:    cfg.AdvertiseAddr,
		Port:             cfg.Ports.SerfLAN,
		DataDir:          cfg.DataDir,
		Key:              cfg.Encrypt,
		VerifyIncoming:   cfg.EncryptVerifyIn,
		VerifyOutgoing:   cfg.EncryptVerifyOut,
		DisableKeyring:   cfg.DisableKeyring,
		NoCoordinates:    cfg.NoCoordinates,
		RejoinAfterLeave: cfg.RejoinAfterLeave,
		Allowed:          prefixes(cfg.SerfLANAllowed),
		Discover:         b.clouds.Addrs,
		ReceiveEvent:     b.userEvents(),
		ReconnectTimeout: cfg.ReconnectTimeout,
		Fast:             cfg.Dev,
		Timing:           cfg.GossipLAN,
		Log:              b.log,
	})
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

// join joins the cluster through retry_join. It retries until the first success, or until the maximum number of
// attempts, which stops the agent. After that it joins again whenever connected reports false.
func (b *base) join(ctx context.Context, connected func() bool) error {
	if len(b.cfg.RetryJoin) == 0 {
		return nil
	}
	b.log.Info("Retry join is supported for the following discovery methods",
		slog.String("cluster", "LAN"), slog.String("discovery_methods", strings.Join(autojoin.Providers(), " ")))
	if err := b.gossip.RetryJoin(ctx, b.cfg.RetryJoin, b.cfg.RetryInterval, b.cfg.RetryMax); err != nil {
		return err
	}
	b.gossip.KeepJoining(ctx, b.cfg.RetryJoin, b.cfg.RetryInterval, connected)
	return nil
}

// joinLeader joins for as long as this server knows no leader.
func (s *server) joinLeader(ctx context.Context) error {
	return s.join(ctx, func() bool {
		addr, _ := s.raft.Leader()
		return addr != ""
	})
}

// joinServers joins until this agent has seen a server. From then on FindServers searches, at a rate that suits large clusters.
func (c *client) joinServers(ctx context.Context) error {
	seen := false
	return c.join(ctx, func() bool {
		seen = seen || len(c.gossip.Servers()) > 0
		return seen
	})
}
