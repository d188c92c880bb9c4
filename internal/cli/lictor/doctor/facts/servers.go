package facts

import (
	"net/url"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
)

// Servers has what is the same in all partitions.
type Servers struct {
	URL      *url.URL // nil with Invalid
	Invalid  error    // of the connection settings
	HasToken bool
	Private  bool // this machine has reached them at a private address, so it is in their network

	Quorum      Read[attentionapi.Quorum]
	Leader      Read[string]
	Token       Read[Token]
	Clock       Read[time.Duration] // how far this machine is ahead
	Members     Read[[]api.AgentMember]
	Keyring     Read[[]*api.KeyringResponse]
	TrustDomain Read[string]
	Health      Read[*api.OperatorHealthReply]

	CertificateFaults Read[[]attentionapi.CertificateFault]

	GRPCPort           Read[int]  // with TLS; 0 if it is disabled
	DemandsCertificate Read[bool] // at that port
}

// Token is the doctor's ACL token.
type Token struct {
	AccessorID, Description string
	Expiry                  *time.Time
	OfPerson                bool // from lictor login
}

// LostQuorum reports whether too few servers are left to elect a leader.
func (s *Servers) LostQuorum() bool {
	q := s.Quorum.Value()
	return q.Problem != nil && !q.Quorum
}

// Responds reports whether a server has answered the request for the leader.
func (s *Servers) Responds() bool { return s.Leader.Err() == nil }

// Up reports whether the servers respond and have a leader. Without one each request would wait.
func (s *Servers) Up() bool { return s.Responds() && s.Leader.Value() != "" }

// HasACLs reports whether the servers are up, and deny requests without a token.
func (s *Servers) HasACLs() bool { return s.Token.Done() && !inspect.ACLsOff(s.Token.Err()) }

// Anonymous reports whether the servers have ACLs, and there is no token.
func (s *Servers) Anonymous() bool { return s.HasACLs() && !s.HasToken }

// Agent is the client agent of the task, or that of -agent-addr.
type Agent struct {
	URL     *url.URL // nil without an agent
	Invalid error    // of the connection settings

	Leader  Read[string]
	Self    Read[AgentSelf]
	Members Read[[]api.AgentMember]
	Checks  Read[api.HealthChecks] // of its node
	Proxies Read[map[string]*api.AgentService]
}

// AgentSelf is a part of GET /v1/agent/self.
type AgentSelf struct {
	Config struct{ NodeName string }
	Stats  map[string]map[string]string
}

// AgentNode returns the name of the agent's node, "" if it is unknown.
func (f *Facts) AgentNode() string {
	if f.Agent.Self.Err() != nil && f.Own.Task != nil {
		return f.Own.Task.ID()
	}
	return f.Agent.Self.Value().Config.NodeName
}

// WithoutAgent reports whether the checked tasks have no client agent.
func (f *Facts) WithoutAgent() bool {
	if len(f.ECS.Deployments) > 0 {
		return f.ECS.Deployments[0].Config.Dataplane
	}
	return f.Own.Config != nil && f.Own.Config.Dataplane
}
