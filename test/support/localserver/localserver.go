// Package localserver runs a server with TLS and ACLs within a test.
package localserver

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

// Management is the secret of the management token.
const Management = "2f1c7f0e-5d0a-4c1e-9b57-52c9b8a3a001"

// Server is a server at 127.0.0.1.
type Server struct {
	Authority *ca.AgentCA
	Files     agentproc.Files
	GossipKey logging.Secret
	HTTPS     int // port
	GRPC      int // port, with TLS
	RPC       int // the server port
	Gossip    int // port
}

// Start starts a server, which ends with the test. more has further configuration files.
func Start(t *testing.T, more ...string) *Server {
	t.Helper()
	ports, err := freeport.Take(4)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	s := &Server{GossipKey: agentproc.NewGossipKey(), HTTPS: ports[0], GRPC: ports[1], RPC: ports[2], Gossip: ports[3]}
	file := func(name string) string { return filepath.Join(dir, name) }
	s.Files = agentproc.Files{Config: file("server.hcl"), Data: file("data"), CA: file("ca.pem"), Cert: file("cert.pem"), Key: file("key.pem")}
	if s.Authority, err = ca.NewAgentCA(time.Now(), 90*24*time.Hour); err == nil {
		err = os.WriteFile(s.Files.CA, s.Authority.Cert, 0o600)
	}
	if err == nil {
		err = s.Files.WriteCertificate(s.Authority, ca.ServerNames{Node: "server-1"}, 80*24*time.Hour)
	}
	server := agentproc.Server{
		Name: "server-1", Files: s.Files, Expect: 1, GossipKey: s.GossipKey, Management: Management,
		More: fmt.Sprintf("bind_addr = \"127.0.0.1\"\nports { http = -1, dns = -1, grpc = -1, serf_wan = -1, https = %d, grpc_tls = %d, server = %d, serf_lan = %d }\n", s.HTTPS, s.GRPC, ports[2], ports[3]),
	}
	if err == nil {
		err = server.WriteConfig()
	}
	if err != nil {
		t.Fatal(err)
	}
	s.run(t, more...)
	return s
}

func (s *Server) run(t *testing.T, more ...string) {
	t.Helper()
	awaitReady := RunAgent(t, config.Sources{Paths: append([]string{s.Files.Config}, more...)}, slog.DiscardHandler)
	awaitReady()
}

// RunAgent starts any agent, which ends with the test.
func RunAgent(t *testing.T, sources config.Sources, log slog.Handler) (awaitReady func()) {
	t.Helper()
	cfg, _, err := config.Load(sources)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- agent.Run(ctx, cfg, agent.Options{
			Log: slog.New(log), Ready: func() { close(ready) }, NoDrain: true, RegistrationTimeout: time.Second,
		})
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return func() {
		t.Helper()
		select {
		case <-ready:
		case err := <-ended:
			ended <- nil
			t.Fatalf("the agent ended: %v", err)
		}
	}
}

// URL returns the URL of the HTTP API.
func (s *Server) URL() string { return fmt.Sprintf("https://127.0.0.1:%d", s.HTTPS) }

// Client returns a client with the management token.
func (s *Server) Client(t *testing.T) *api.Client {
	t.Helper()
	c, err := api.NewClient(&api.Config{Address: s.URL(), Token: Management, TLSConfig: api.TLSConfig{CAFile: s.Files.CA}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
