//go:build ci || release

package integration

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"testing"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/tier"
)

// asJSON is the content-subtype of the call.
type asJSON struct{}

func (asJSON) Name() string                       { return "json" }
func (asJSON) Marshal(m any) ([]byte, error)      { return json.Marshal(m) }
func (asJSON) Unmarshal(data []byte, m any) error { return json.Unmarshal(data, m) }

// follow subscribes to the configuration of a proxy in the catalog. end stops the subscription and returns its error.
func (m *meshAgent) follow(token string, r grpcserver.ProxyRequest) (told <-chan *proxycfg.Snapshot, end func(cancel bool) error) {
	snapshots, ended := make(chan *proxycfg.Snapshot, 100), make(chan error, 1)
	ctx, cancel := context.WithCancel(m.ctx)
	m.Cleanup(cancel)
	go func() {
		with := metadata.AppendToOutgoingContext(ctx, "x-consul-token", token)
		stream, err := m.conn.NewStream(with, &grpc.StreamDesc{ServerStreams: true}, "/lictor.mesh.ProxyService/Follow", grpc.ForceCodec(asJSON{}))
		if err == nil {
			err = errors.Join(stream.SendMsg(&r), stream.CloseSend())
		}
		for err == nil {
			s := &proxycfg.Snapshot{}
			if err = stream.RecvMsg(s); err == nil {
				snapshots <- s
			}
		}
		ended <- err
	}()
	return snapshots, func(now bool) error {
		if now {
			cancel()
		}
		return <-ended
	}
}

// until returns the first snapshot accepted by enough.
func (m *meshAgent) until(told <-chan *proxycfg.Snapshot, what string, enough func(*proxycfg.Snapshot) bool) *proxycfg.Snapshot {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.ctx, soon)
	defer cancel()
	for {
		select {
		case s := <-told:
			if enough(s) {
				return s
			}
		case <-ctx.Done():
			m.Fatalf("%s: no such snapshot", what)
		}
	}
}

func TestProxyStream_WithoutAnAgent(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	token := m.token()
	csr, key, err := ca.NewCSR()
	m.must(err)
	r := grpcserver.ProxyRequest{ID: "web-1-sidecar-proxy", Node: taskNode, CSR: string(csr)}
	told, end := m.follow(token.SecretID, r)
	m.registerTask(&api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: r.ID, Service: "web-sidecar-proxy", Address: "10.0.0.7", Port: 20000,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "web", Upstreams: []api.Upstream{{DestinationName: "api", LocalBindPort: 9191}}},
	})
	s := m.until(told, "the leaf", func(s *proxycfg.Snapshot) bool { return s.Leaf.Chain != "" })
	pair, err := tls.X509KeyPair([]byte(s.Leaf.Chain), []byte(key.Reveal()))
	m.must(err)
	if id, err := ca.ParseServiceID(pair.Leaf.URIs[0]); err != nil || id.Service != "web" || s.Leaf.Key != "" {
		t.Errorf("the leaf is of %v, %v", pair.Leaf.URIs, err)
	}
	m.instance("10.0.0.1", api.HealthPassing)
	m.until(told, "an instance", func(s *proxycfg.Snapshot) bool { return len(s.Upstreams[0].Endpoints) == 1 && s.Leaf.Chain != "" })
	_, _, err = m.client.ConfigEntries().Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", Protocol: "http"}, nil)
	m.must(err)
	m.until(told, "a protocol", func(s *proxycfg.Snapshot) bool { return s.Upstreams[0].Protocol == proxycfg.HTTP })

	_, err = m.client.ACL().TokenDelete(token.AccessorID, nil)
	m.must(err)
	if err := end(false); status.Code(err) != codes.Unauthenticated {
		t.Errorf("the end of the token: %v", err)
	}
	_, end = m.follow(management, grpcserver.ProxyRequest{ID: r.ID, Node: taskNode})
	if err := end(false); status.Code(err) != codes.InvalidArgument {
		t.Errorf("without a CSR: %v", err)
	}
	_, end = m.follow("", r)
	if err := end(false); status.Code(err) != codes.PermissionDenied {
		t.Errorf("without a token: %v", err)
	}
}
