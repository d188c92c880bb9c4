package reviewapi

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

// Settings are the effective settings of a server. A bool is true if it is secure, so a missing one meets nothing.
type Settings struct {
	ACLs, DefaultDeny, DownPolicyDenies, NoDefaultToken  bool
	VerifyIncoming, VerifyOutgoing, VerifyServerHostname bool
	NoPlainHTTP, NoPlainGRPC                             bool // except on loopback addresses and Unix sockets
	GossipKey, GossipVerified                            bool
	AuditsWrites, IntentionsDeny                         bool

	OwnTokens []string // accessors of acl.tokens.agent, dns and control_plane

	ManagementToken string // accessor of acl.tokens.initial_management, "" without one; 0.7.0 requires the empty value

	AuditSinks map[string]audit.Health // those for all writes, by name
}

// Server is the response of a server at ServerPath.
type Server struct {
	Name     string
	Settings Settings
	Uses     map[string]time.Time // of tokens by accessor, which may not be stored yet
	Err      error                `json:"-"` // why there is no response
}

func (a *API) self() Server {
	return Server{Name: a.Resolver.NodeName, Settings: a.Settings(), Uses: a.Recorder.recent()}
}

// serverLines depend only on the settings of servers.
var serverLines = []review.ID{review.ACLs, review.AgentTLS, review.APITLS, review.GossipEncryption, review.AuditLog, review.DefaultDeny}

func (r *request) checkServers(all []Server) {
	for _, s := range all {
		if s.Err != nil {
			r.lacksServers = true
			r.Report(finding.ServerNotReviewed, s.Name, finding.Values{
				"error": strings.TrimSpace(s.Err.Error()),
			}, append([]review.ID{review.AnonymousToken, review.EmergencyToken}, serverLines...)...)
			continue
		}
		r.servers = append(r.servers, s)
		r.checkSettings(s.Name, s.Settings)
		r.checkSinks(s.Name, s.Settings)
	}
	r.Examined(plural.Count(len(r.servers), "server"), serverLines...)
}

func (r *request) checkSettings(server string, s Settings) {
	for _, c := range []struct {
		id   review.ID
		met  bool
		code finding.Code
	}{
		{review.ACLs, s.ACLs, finding.ServerWithoutACLs},
		{review.ACLs, s.DefaultDeny, finding.ServerAllowsByDefault},
		{review.ACLs, s.DownPolicyDenies, finding.ServerAllowsWhenDown},
		{review.AnonymousToken, s.NoDefaultToken, finding.ServerHasDefaultToken},
		{review.AgentTLS, s.VerifyIncoming, finding.ServerAcceptsAnyAgent},
		{review.AgentTLS, s.VerifyOutgoing, finding.ServerDialsWithoutTLS},
		{review.AgentTLS, s.VerifyServerHostname, finding.ServerIgnoresHostnames},
		{review.APITLS, s.NoPlainHTTP, finding.ServerServesPlainHTTP},
		{review.APITLS, s.NoPlainGRPC, finding.ServerServesPlainGRPC},
		{review.GossipEncryption, s.GossipKey, finding.ServerWithoutGossipKey},
		{review.GossipEncryption, s.GossipVerified, finding.ServerGossipsInPlaintext},
		{review.AuditLog, s.AuditsWrites, finding.ServerWithoutAuditSink},
		{review.DefaultDeny, s.IntentionsDeny, finding.ServerAllowsCallsByDefault},
	} {
		if !c.met {
			r.Report(c.code, server, nil, c.id)
		}
	}
}

// checkSinks requires that no sink for all writes has failed, and that one of them would have shown a failure.
func (r *request) checkSinks(server string, s Settings) {
	known := false
	for name, health := range s.AuditSinks {
		known = known || !health.Unconfirmed || health.Problem != ""
		if health.Problem != "" {
			r.Report(finding.AuditSinkFailed, server, finding.Values{
				"sink": strconv.Quote(name), "problem": health.Problem, review.Extent: name,
			}, review.AuditLog)
		}
	}
	if s.AuditsWrites && !known {
		r.Report(finding.AuditSinksUnconfirmed, server, nil, review.AuditLog)
	}
}

func (r *request) checkClientAgents() {
	n := 0
	for _, m := range r.Members() {
		if !m.Server && m.Status == gossip.Alive && slices.Contains(r.report.Partitions, strings.ToLower(m.Partition)) {
			n++
		}
	}
	if r.Examined(plural.Count(n, "client agent"), review.ClientAgents); n > 0 {
		r.Report(finding.ClientAgentsNotReviewed, "settings", nil, review.ClientAgents)
	}
}
