package agent

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/reviewapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	reviewTimeout   = 5 * time.Second        // for a request to another server
	lastUsesTimeout = 500 * time.Millisecond // for the uses of a server that stops
)

// review returns the API for security reviews, and starts to collect the uses of tokens.
func (s *server) review(backend *operation.Backend) reviewapi.API {
	s.tokenUses = &reviewapi.Recorder{Backend: backend, Send: s.sendTokenUses}
	backend.Resolver.Used = s.tokenUses.Note
	return reviewapi.API{
		Backend: backend, Recorder: s.tokenUses, Settings: s.reviewedSettings, Others: s.reviewOthers, Members: s.gossip.Members,
		NotEnforcing: s.mesh.proxies.NotEnforcing,
	}
}

// configuredSettings returns the settings that only a restart changes.
func configuredSettings(cfg *config.Config) reviewapi.Settings {
	return reviewapi.Settings{
		ACLs: cfg.ACL.Enabled, DefaultDeny: cfg.ACL.DefaultPolicy != "allow", DownPolicyDenies: cfg.ACL.DownPolicy != "allow",
		NoPlainHTTP:    cfg.Ports.HTTP <= 0 || allLocal(addresses(cfg.Addresses.HTTP, cfg.ClientAddrs)),
		NoPlainGRPC:    cfg.Ports.GRPC <= 0 || allLocal(addresses(cfg.Addresses.GRPC, cfg.ClientAddrs)),
		GossipVerified: cfg.EncryptVerifyIn && cfg.EncryptVerifyOut,
		AuditsWrites:   cfg.Audit.Enabled && slices.ContainsFunc(cfg.Audit.Sinks, auditsWrites),
	}
}

func (s *server) reviewedSettings() reviewapi.Settings {
	settings, rpc := configuredSettings(&s.cfg), s.current.Load().TLS.InternalRPC
	settings.VerifyIncoming, settings.VerifyServerHostname = rpc.VerifyIncoming, rpc.VerifyServerHostname
	settings.VerifyOutgoing = rpc.VerifyOutgoing
	settings.NoDefaultToken = s.tokens.Get(localapi.TokenDefault) == ""
	settings.GossipKey = s.gossip.Encrypted()
	settings.IntentionsDeny = !s.mesh.authorizes.Intentions.DefaultAllow()
	for _, secret := range []logging.Secret{s.tokens.Get(localapi.TokenAgent), s.tokens.Get(localapi.TokenDNS)} {
		if t, _ := s.store.Read().TokenBySecret(nil, secret); t != nil {
			settings.OwnTokens = append(settings.OwnTokens, t.AccessorID)
		}
	}
	if t, _ := s.store.Read().TokenBySecret(nil, s.cfg.ACL.Tokens.InitialManagement); t != nil {
		settings.ManagementToken = t.AccessorID
	}
	if s.cfg.ACL.Tokens.ControlPlane != "" {
		settings.OwnTokens = append(settings.OwnTokens, leader.ControlPlaneAccessor)
	}
	settings.AuditSinks = map[string]audit.Health{}
	for _, sink := range s.cfg.Audit.Sinks {
		if s.audit != nil && auditsWrites(sink) {
			settings.AuditSinks[sink.Name] = s.audit.Health(sink.Name)
		}
	}
	return settings
}

func allLocal(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(a string) bool { return !strings.HasPrefix(a, "unix://") && !net.ParseIP(a).IsLoopback() })
}

// auditsWrites reports whether a sink includes all writes, and excludes only reads and accepted status reports.
func auditsWrites(sink config.AuditSink) bool {
	includes := func(pattern string) bool { return slices.Contains(sink.Include, pattern) }
	included := len(sink.Include) == 0 || includes("*") || includes("PUT") && includes("POST") && includes("DELETE")
	matchesWrites := func(pattern string) bool {
		return pattern != "GET" && !strings.HasPrefix(pattern, "GET ") && pattern != audit.AcceptedReports
	}
	return included && sink.Path != "/dev/null" && !slices.ContainsFunc(sink.Exclude, matchesWrites)
}

// reviewOthers requests the settings of the other Raft peers, and of living servers that are no peers yet.
func (s *server) reviewOthers(ctx context.Context) []reviewapi.Server {
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	others := map[string]autopilot.Member{}
	peers, _ := s.raft.Configuration()
	for _, p := range peers {
		others[p.ID] = autopilot.Member{Name: p.Address, Address: p.Address}
	}
	for _, m := range s.servers() {
		if _, peer := others[m.ID]; peer || m.Status == autopilot.Alive {
			others[m.ID] = m
		}
	}
	delete(others, s.nodeID)
	all, next := make([]reviewapi.Server, len(others)), 0
	var requests sync.WaitGroup
	for _, m := range others {
		response := &all[next]
		response.Name, next = m.Name, next+1
		requests.Go(func() { response.Err = s.forward.Call(ctx, m.Address, reviewapi.ServerPath, nil, response) })
	}
	requests.Wait()
	return all
}

// recordTokenUses has the uses of tokens stored each minute, and when the server stops.
func (s *server) recordTokenUses(ctx context.Context) error {
	for backoff.For(ctx, time.Minute) {
		s.flushTokenUses(ctx, reviewTimeout)
	}
	s.flushTokenUses(context.WithoutCancel(ctx), lastUsesTimeout)
	return nil
}

func (s *server) flushTokenUses(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.tokenUses.Flush(ctx); err != nil { // as during an election or an upgrade
		s.log.Debug("failed to store the last uses of tokens", logging.Err, err)
	}
}

func (s *server) sendTokenUses(ctx context.Context, uses []state.TokenUse) error {
	switch addr, self := s.raft.Route(); {
	case self:
		return s.tokenUses.Record(ctx, uses)
	case addr == "":
		return raftnode.ErrNoLeader
	default:
		return s.forward.Call(ctx, addr, reviewapi.UsesPath, append([]state.TokenUse{}, uses...), new(bool))
	}
}
