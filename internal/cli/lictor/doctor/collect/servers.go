package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/model/people"
)

// readServers reads the leader's address, which needs no token, and then the token.
func (c *Collector) readServers(ctx context.Context) {
	s := &c.Facts.Servers
	if s.URL == nil {
		return
	}
	s.Quorum = facts.Of(get[attentionapi.Quorum](ctx, c.Servers, "/v1/operator/quorum", url.Values{"stale": {""}}))
	if !s.LostQuorum() {
		s.Leader = facts.Of(c.leader(ctx))
	}
	if s.LostQuorum() || s.Responds() {
		const path = "/v1/operator/certificate-faults"
		s.CertificateFaults = facts.Of(get[[]attentionapi.CertificateFault](ctx, c.Servers, path, url.Values{"stale": {""}}))
	}
	if s.Up() {
		s.Token = facts.Of(c.ownToken(ctx))
	}
}

func (c *Collector) leader(ctx context.Context) (string, error) {
	s := &c.Facts.Servers
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { s.Private = isPrivate(got.Conn.RemoteAddr()) }}
	leader, err := c.Servers.Client.Status().LeaderWithQueryOptions(queryOptions(httptrace.WithClientTrace(ctx, trace), "", ""))

	// A client agent that cannot reach the servers holds each request for seconds. So this one times out, and only the request for
	// the quorum has the cause.
	status, _ := errors.AsType[api.StatusError](s.Quorum.Err())
	if status.Code >= http.StatusInternalServerError && errors.Is(err, context.DeadlineExceeded) {
		return "", s.Quorum.Err()
	}
	return leader, err
}

func (c *Collector) ownToken(ctx context.Context) (facts.Token, error) {
	t, _, err := c.Servers.Client.ACL().TokenReadSelf(queryOptions(ctx, "", ""))
	if err != nil {
		return facts.Token{}, err
	}
	return facts.Token{
		AccessorID: t.AccessorID, Description: t.Description, Expiry: t.ExpirationTime, OfPerson: t.AuthMethod == people.Method,
	}, nil
}

func (c *Collector) readMembers(ctx context.Context) facts.Read[[]api.AgentMember] {
	return once(&c.Facts.Servers.Members, func() ([]api.AgentMember, error) {
		return get[[]api.AgentMember](ctx, c.Servers, "/v1/agent/members", nil)
	})
}

func (c *Collector) readKeyring(ctx context.Context) {
	if c.Facts.Servers.Up() {
		once(&c.Facts.Servers.Keyring, func() ([]*api.KeyringResponse, error) {
			return c.Servers.Client.Operator().KeyringList(queryOptions(ctx, "", ""))
		})
	}
}

// readHealth reads the servers' findings about themselves, and the evidence for their health.
func (c *Collector) readHealth(ctx context.Context) {
	c.readConcerns(ctx, c.Facts.Partitions.Home())
	c.Facts.Servers.Health = facts.Of(c.Servers.Client.Operator().AutopilotServerHealth(queryOptions(ctx, "", "")))
}

// readGRPC connects to the servers' port for gRPC with TLS.
func (c *Collector) readGRPC(ctx context.Context) {
	s := &c.Facts.Servers
	s.GRPCPort = facts.Of(c.grpcPort(ctx))
	if port := s.GRPCPort.Value(); port > 0 && !c.Facts.Own.Tunneled {
		s.DemandsCertificate = facts.Of(demandsCertificate(ctx, facts.Port{Host: s.URL.Hostname(), Number: port}.Address()))
	}
}

// grpcPort returns the port from the task's configuration, or else from the servers.
func (c *Collector) grpcPort(ctx context.Context) (int, error) {
	if task := c.Facts.Own.Config; task != nil && task.Dataplane {
		if !task.ConsulServers.GRPC.Secure() {
			return 0, nil
		}
		return task.ConsulServers.GRPC.Port, nil
	}
	type self struct {
		XDS struct{ Ports struct{ TLS int } }
	}
	found, err := get[self](ctx, c.Servers, "/v1/agent/self", nil)
	return found.XDS.Ports.TLS, err
}

// demandsCertificate reports whether a server requires client certificates. The server's own certificate is not
// verified here.
func demandsCertificate(ctx context.Context, addr string) (demands bool, err error) {
	dialer := tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // no data is sent
		NextProtos:         []string{"h2"},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			demands = true
			return &tls.Certificate{}, nil
		},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if demands {
		err = nil // with TLS 1.2 the handshake fails
	}
	if conn != nil {
		_ = conn.Close()
	}
	return demands, err
}

// readAgent reads the task's agent, and its state in the cluster.
func (c *Collector) readAgent(ctx context.Context) {
	a := &c.Facts.Agent
	if a.URL == nil {
		return
	}
	a.Leader = facts.Of(c.agent.Client.Status().LeaderWithQueryOptions(queryOptions(ctx, "", "")))
	if a.Leader.Value() == "" {
		return
	}
	a.Self = facts.Of(get[facts.AgentSelf](ctx, c.agent, "/v1/agent/self", nil))

	var members []api.AgentMember
	header, err := c.agent.Call(ctx, http.MethodGet, "/v1/agent/members", nil, nil, &members)
	if metaOf(header).ResultsFilteredByACLs {
		err = cmp.Or(err, facts.ErrFiltered)
	}
	a.Members = facts.Of(members, err)

	if node := c.Facts.AgentNode(); node != "" {
		checks, _, err := c.agent.Client.Health().Node(node, queryOptions(ctx, "", ""))
		a.Checks = facts.Of(checks, err)
	}
}
