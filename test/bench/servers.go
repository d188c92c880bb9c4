package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/ca"
)

const (
	management = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
	serverName = "server.dc1.consul"
	certLife   = 365 * 24 * time.Hour
)

var serverIPs = []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}

const serverSettings = `bind_addr = %[1]q
client_addr = %[1]q
ports { https = %d grpc_tls = %d server = %d serf_lan = %d http = -1 grpc = -1 serf_wan = -1 dns = -1 }
enable_debug = true
ui_config { enabled = true }
telemetry { prometheus_retention_time = "1h" }
audit {
  enabled = true
  sink "file" {
    type               = "file"
    format             = "json"
    path               = %q
    delivery_guarantee = "best-effort"
    rotate_duration    = "24h"
  }
}
`

// servers are three servers with TLS, default deny and an audit log. They connect directly: the relays of
// test/support/cluster would put raft's messages behind the driver's load.
type servers struct {
	all                 []*server
	httpsPort, grpcPort int
	caFile              string
	tls                 *tls.Config
	client              *http.Client // of the operator
}

type server struct {
	ip, dir string
	runs    []*agentproc.Process // the last is the current one
	peak    atomic.Int64         // private memory in bytes
}

func (s *server) process() *agentproc.Process { return s.runs[len(s.runs)-1] }

func (f *fleet) startServers() error {
	ports, err := freeport.Take(4)
	if err != nil {
		return err
	}
	authority, err := ca.NewAgentCA(time.Now(), certLife)
	if err != nil {
		return err
	}
	c := &servers{httpsPort: ports[0], grpcPort: ports[1], caFile: filepath.Join(f.dir, "ca.pem")}
	c.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: serverName}
	c.tls.RootCAs.AppendCertsFromPEM(authority.Cert)
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls.Clone()}}
	f.servers = c
	if err := errors.Join(os.MkdirAll(f.dir, 0o700), os.WriteFile(c.caFile, authority.Cert, 0o600)); err != nil {
		return err
	}
	gossipKey := agentproc.NewGossipKey()
	for i, ip := range serverIPs {
		name := fmt.Sprint("server-", i+1)
		s := &server{ip: ip, dir: filepath.Join(f.dir, name)}
		in := func(file string) string { return filepath.Join(s.dir, file) }
		config := agentproc.Server{
			Name: name, Expect: len(serverIPs), Join: serverIPs, GossipKey: gossipKey, Management: management,
			RaftMultiplier: f.raftMultiplier,
			Files:          agentproc.Files{Config: in("agent.hcl"), Data: in("data"), CA: c.caFile, Cert: in("cert.pem"), Key: in("key.pem")},
			More:           fmt.Sprintf(serverSettings, ip, ports[0], ports[1], ports[2], ports[3], in("audit.json")),
		}
		names := ca.ServerNames{IPs: []net.IP{net.ParseIP(ip)}}
		if err := errors.Join(os.Mkdir(s.dir, 0o700), config.WriteConfig(), config.WriteCertificate(authority, names, certLife)); err != nil {
			return err
		}
		if err := f.startServer(s); err != nil {
			return err
		}
		c.all = append(c.all, s)
	}
	return c.awaitHealthy(f.ctx)
}

// startServer starts or restarts a server without waiting for it.
func (f *fleet) startServer(s *server) error {
	log, err := os.OpenFile(filepath.Join(s.dir, "agent.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	cmd := exec.Command(f.build.program("consul"), "agent", "-config-file", filepath.Join(s.dir, "agent.hcl"))
	p := &agentproc.Process{Cmd: cmd, Copy: log}
	if err := p.Start(); err != nil {
		return errors.Join(err, log.Close())
	}
	s.runs = append(s.runs, p)
	f.background.Go(func() {
		for !p.Exited() && backoff.For(f.ctx, 200*time.Millisecond) {
			s.peak.Store(max(s.peak.Load(), privateMemory(p.Cmd.Process.Pid)))
		}
	})
	if f.cores > 0 {
		f.background.Go(func() { limitCPU(f.ctx, p, f.cores) })
	}
	return nil
}

func (c *servers) close() {
	for _, s := range c.all {
		s.process().Kill()
	}
	c.client.CloseIdleConnections()
}

// awaitHealthy waits until all servers are voters and have the CA of the mesh.
func (c *servers) awaitHealthy(ctx context.Context) error {
	return poll(ctx, "three voters with a CA", func() error {
		for _, s := range c.all {
			if p := s.process(); p.Exited() {
				return fmt.Errorf("%s has exited:\n%s", s.ip, p.Log())
			}
			var raft struct{ Servers []struct{ Voter bool } }
			var roots struct{ ActiveRootID string }
			err := errors.Join(c.get(ctx, s, "/v1/operator/raft/configuration", &raft), c.get(ctx, s, "/v1/connect/ca/roots", &roots))
			if err != nil {
				return err
			}
			if len(raft.Servers) < len(c.all) || slices.Contains(raft.Servers, struct{ Voter bool }{false}) || roots.ActiveRootID == "" {
				return fmt.Errorf("%s has the servers %+v and the root %q", s.ip, raft.Servers, roots.ActiveRootID)
			}
		}
		return nil
	})
}

// poll calls try until it succeeds, for at most a minute.
func poll(ctx context.Context, what string, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if !backoff.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

func (c *servers) url(ip, path string) string {
	return fmt.Sprintf("https://%s:%d%s", ip, c.httpsPort, path)
}

func (c *servers) get(ctx context.Context, s *server, path string, out any) error {
	_, err := send(ctx, c.client, http.MethodGet, c.url(s.ip, path), management, nil, out)
	return err
}

// operator sends a request with the management token to the first server.
func (c *servers) operator(ctx context.Context, method, path string, body, out any) error {
	return poll(ctx, path, func() error {
		_, err := send(ctx, c.client, method, c.url(serverIPs[0], path), management, body, out)
		return err
	})
}

// leader needs a running first server.
func (c *servers) leader(ctx context.Context) (leader *server, err error) {
	err = poll(ctx, "a leader", func() error {
		var address string
		if err := c.get(ctx, c.all[0], "/v1/status/leader", &address); err != nil {
			return err
		}
		i := slices.IndexFunc(c.all, func(s *server) bool { return strings.HasPrefix(address, s.ip+":") })
		if i < 0 {
			return fmt.Errorf("the leader is %q", address)
		}
		leader = c.all[i]
		return nil
	})
	return leader, err
}

// elections returns how often a server has become the leader.
func (c *servers) elections() (n int) {
	for _, s := range c.all {
		for _, p := range s.runs {
			n += p.Count("cluster leadership acquired")
		}
	}
	return n
}

func (c *servers) cpuTime() (sum time.Duration) {
	for _, s := range c.all {
		sum += cpuTime(s.process().Cmd.Process.Pid)
	}
	return sum
}

// written returns the bytes that the servers have written to connections and files.
func (c *servers) written() (sum int64) {
	for _, s := range c.all {
		sum += procValue(s.process().Cmd.Process.Pid, "io", "wchar")
	}
	return sum
}

// counters are the numbers of raft entries and of logins.
type counters struct{ entries, logins float64 }

func (c *servers) counters(ctx context.Context) (total counters, err error) {
	for _, s := range c.all {
		var self struct {
			Stats struct {
				Raft struct {
					LastIndex float64 `json:"last_log_index,string"`
				}
			}
		}
		var metrics []byte
		if err := poll(ctx, "the metrics of "+s.ip, func() error {
			return errors.Join(c.get(ctx, s, "/v1/agent/self", &self), c.get(ctx, s, "/v1/agent/metrics?format=prometheus", &metrics))
		}); err != nil {
			return total, err
		}
		total.entries = max(total.entries, self.Stats.Raft.LastIndex)
		for line := range strings.Lines(string(metrics)) {
			if strings.HasPrefix(line, "consul_acl_authmethod_login_count{") {
				n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
				if err != nil {
					return total, err
				}
				total.logins += n
			}
		}
	}
	return total, nil
}

// profile returns a profile of the leader, by its path below /debug/pprof/.
func (c *servers) profile(ctx context.Context, path string) (profile []byte, err error) {
	leader, err := c.leader(ctx)
	if err == nil {
		err = c.get(ctx, leader, "/debug/pprof/"+path, &profile)
	}
	return profile, err
}
