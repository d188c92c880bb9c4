//go:build ci || release

// Package integration runs whole agents in the test's process, with Envoy, peers and DNS, under the race detector.
package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const management = "9b3f6f0e-0a51-4c55-8f0e-1d2c3b4a5968"

// TestMain runs more tests in parallel than there are processors, because agents mostly wait for each other.
func TestMain(m *testing.M) {
	testkit.RaiseParallel(8)
	if err := withoutAWS(); err != nil {
		panic(err)
	}
	// Closing an httptest.Server closes connections of the default transport, which can fail a request of another test.
	http.DefaultClient.Transport = &http.Transport{}
	os.Exit(m.Run())
}

// withoutAWS keeps agents and the doctor from finding credentials. A test that used t.Setenv for it could not be parallel.
func withoutAWS() error {
	ports, err := freeport.Take(1)
	if err != nil {
		return err
	}
	for name, value := range map[string]string{
		"EC2_METADATA_DISABLED": "true", "ENDPOINT_URL": "http://" + onLoopback(ports[0]),
		"CONFIG_FILE": os.DevNull, "SHARED_CREDENTIALS_FILE": os.DevNull, "ACCESS_KEY_ID": "", "PROFILE": "", "WEB_IDENTITY_TOKEN_FILE": "",
		"CONTAINER_CREDENTIALS_RELATIVE_URI": "", "CONTAINER_CREDENTIALS_FULL_URI": "",
	} {
		if err := os.Setenv("AWS_"+name, value); err != nil {
			return err
		}
	}
	return nil
}

// testConfig returns the configuration of a server on free ports of loopback.
func testConfig(t *testing.T) config.Config {
	t.Helper()
	return config.Config{
		NodeName: "srv1", Datacenter: "dc1", PrimaryDatacenter: "dc1", Domain: "consul",
		DataDir: t.TempDir(), Server: true, Bootstrap: true,
		BindAddr: "127.0.0.1", AdvertiseAddr: "127.0.0.1", ClientAddrs: []string{"127.0.0.1"},
		Ports: config.Ports{HTTP: freePort(t), HTTPS: -1, Server: freePort(t), SerfLAN: freePort(t)},
		ACL: config.ACL{
			Enabled: true, DefaultPolicy: "deny", DownPolicy: "extend-cache",
			Tokens: config.ACLTokens{InitialManagement: management},
		},
		SkipLeaveOnInt: true,
	}
}

func freePort(t *testing.T) int {
	t.Helper()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}

// running is an agent inside the test.
type running struct {
	signals chan os.Signal
	done    chan error
	log     *testkit.Buffer
}

// launch runs an agent until the end of the test and does not wait for it.
func launch(t *testing.T, cfg config.Config, opts agent.Options) *running {
	t.Helper()
	r := &running{signals: make(chan os.Signal, 2), done: make(chan error, 1), log: &testkit.Buffer{}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		opts.Log, opts.Signals = slog.New(slog.NewTextHandler(r.log, nil)), r.signals
		r.done <- agent.Run(ctx, cfg, opts)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return r
}

// start runs an agent, returns once it serves requests, and stops it at the end of the test.
func start(t *testing.T, cfg config.Config, reload func() (config.Config, error)) *running {
	t.Helper()
	return startWith(t, cfg, agent.Options{Reload: reload})
}

func startWith(t *testing.T, cfg config.Config, opts agent.Options) *running {
	t.Helper()
	ready := make(chan struct{})
	opts.Ready = func() { close(ready) }
	r := launch(t, cfg, opts)
	select {
	case <-ready:
	case err := <-r.done:
		t.Fatalf("the agent ended: %v\n%s", err, r.log)
	case <-time.After(time.Minute):
		t.Fatalf("the agent is not ready:\n%s", r.log)
	}
	awaitLeader(t, cfg)
	return r
}

// awaitLeader waits until an agent knows a leader. On a busy machine an agent can report readiness without one.
func awaitLeader(t *testing.T, cfg config.Config) {
	t.Helper()
	testkit.Eventually(t, cfg.NodeName+" knows a leader", func() bool {
		status, _ := call(t, cfg, http.MethodGet, "/v1/acl/token/self", "")
		return status == http.StatusOK
	})
}

func get(t *testing.T, client *http.Client, url, token string) (int, string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestSignals(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	tests := []struct {
		name   string
		signal os.Signal
		change func(*config.Config)
		left   bool
	}{
		{"SIGTERM stops a server without a leave", syscall.SIGTERM, func(*config.Config) {}, false},
		{"SIGTERM with leave_on_terminate", syscall.SIGTERM, func(c *config.Config) { c.LeaveOnTerminate = true }, true},
		{"SIGINT stops a server without a leave", os.Interrupt, func(*config.Config) {}, false},
		{"SIGINT without skip_leave_on_interrupt", os.Interrupt, func(c *config.Config) { c.SkipLeaveOnInt = false }, true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			cfg := testConfig(t)
			tc.change(&cfg)
			r := start(t, cfg, nil)
			r.signals <- tc.signal
			err := <-r.done
			if left := err == nil; left != tc.left || !left && !errors.Is(err, agent.ErrStopped) {
				t.Errorf("Run returned %v", err)
			}
		})
	}
}

func TestRestart_KeepsData(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	url := fmt.Sprintf("http://127.0.0.1:%d/v1/acl/token/self", cfg.Ports.HTTP)
	r := start(t, cfg, nil)
	status, first := get(t, http.DefaultClient, url, management)
	if status != http.StatusOK {
		t.Fatalf("the management token is refused: %d %s", status, first)
	}
	r.signals <- syscall.SIGTERM
	<-r.done
	start(t, cfg, nil)
	if status, second := get(t, http.DefaultClient, url, management); status != http.StatusOK || second != first {
		t.Errorf("after the restart: %d %s, before %s", status, second, first)
	}
}

func TestStart_DataDirectoryInUse(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	start(t, cfg, nil)
	cfg.Ports = config.Ports{HTTP: freePort(t), HTTPS: -1, Server: freePort(t), SerfLAN: freePort(t)}
	err := agent.Run(context.Background(), cfg, agent.Options{Log: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("Run returned %v", err)
	}
}

func TestStart_InvalidConfig(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	tests := []struct {
		name   string
		change func(*config.Config)
		want   string
	}{
		{"an invalid address for auto_encrypt", func(c *config.Config) {
			c.Server, c.AutoEncrypt = false, config.AutoEncrypt{TLS: true, IPSAN: []string{"x"}}
		}, `auto_encrypt.ip_san: "x" is not an IP address`},
		{"an unknown default policy", func(c *config.Config) { c.ACL.DefaultPolicy = "x" },
			"Unsupported default ACL policy: x; acl.default_policy must be allow or deny"},
		{"an unknown down policy", func(c *config.Config) { c.ACL.DownPolicy = "x" },
			"Unsupported down ACL policy: x; acl.down_policy must be allow, deny, extend-cache or async-cache"},
		{"HTTPS with a missing certificate", func(c *config.Config) {
			c.Ports.HTTPS, c.TLS.HTTPS = freePort(t), config.TLSListener{CertFile: "/missing.pem", KeyFile: "/missing.pem"}
		}, "load certificate and key: open /missing.pem"},
		{"a node id that is no UUID", func(c *config.Config) { c.NodeID = "x" }, `node_id: "x" is not a UUID`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			cfg := testConfig(t)
			tc.change(&cfg)
			err := agent.Run(context.Background(), cfg, agent.Options{Log: slog.New(slog.DiscardHandler)})
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("Run returned %v, want %q in it", err, tc.want)
			}
		})
	}
}

// certFiles writes a server certificate of a new CA.
func certFiles(t *testing.T, dir string) (config.TLSListener, *http.Client) {
	t.Helper()
	now := time.Now()
	authority, err := ca.NewAgentCA(now, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.Server(ca.ServerNames{Datacenter: "dc1", Domain: "consul"}, now, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	files := config.TLSListener{CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	for path, content := range map[string]string{files.CertFile: string(pair.Cert), files.KeyFile: pair.Key.Reveal()} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.Cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return files, &http.Client{Transport: transport}
}

func TestReload_FirstHTTPSCertificate(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Ports.HTTPS = freePort(t)
	files, client := certFiles(t, t.TempDir())
	next := cfg
	r := start(t, cfg, func() (config.Config, error) { return next, nil })
	url := fmt.Sprintf("https://localhost:%d/v1/status/leader", cfg.Ports.HTTPS)
	if resp, err := client.Get(url); err == nil {
		resp.Body.Close()
		t.Fatal("a handshake without a certificate succeeded")
	}
	reload := func() error {
		req, err := http.NewRequest(http.MethodPut, fmt.Sprintf("http://127.0.0.1:%d/v1/agent/reload", cfg.Ports.HTTP), nil)
		if err != nil {
			return err
		}
		req.Header.Set("X-Consul-Token", management)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
			return errors.New(string(body))
		}
		return nil
	}
	next.TLS.HTTPS = files
	if err := reload(); err != nil {
		t.Fatalf("%v\n%s", err, r.log)
	}
	if status, body := get(t, client, url, ""); status != http.StatusOK {
		t.Errorf("with a certificate: %d %s", status, body)
	}
	next.TLS.HTTPS = config.TLSListener{}
	if err := reload(); err == nil || !strings.Contains(err.Error(), "a reload cannot remove cert_file and key_file") {
		t.Errorf("taking the certificate away: %v", err)
	}
	if status, body := get(t, client, url, ""); status != http.StatusOK {
		t.Errorf("after a refused reload: %d %s", status, body)
	}
}

func TestReload_CertificateAndTokens(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Ports.HTTPS, cfg.Ports.GRPCTLS = freePort(t), freePort(t)
	dir := t.TempDir()
	files, before := certFiles(t, dir)
	cfg.TLS.HTTPS, cfg.TLS.GRPC = files, files
	next := cfg
	next.ACL.Tokens.Default = management
	r := start(t, cfg, func() (config.Config, error) { return next, nil })
	url := fmt.Sprintf("https://localhost:%d/v1/acl/policies", cfg.Ports.HTTPS)
	if status, body := get(t, before, url, ""); status != http.StatusForbidden {
		t.Fatalf("without a token: %d %s", status, body)
	}
	_, after := certFiles(t, dir)
	reload := func() (int, string) {
		req, err := http.NewRequest(http.MethodPut, fmt.Sprintf("http://127.0.0.1:%d/v1/agent/reload", cfg.Ports.HTTP), nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Consul-Token", management)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(body)
	}
	if status, body := reload(); status != http.StatusOK {
		t.Fatalf("reload: %d %s\n%s", status, body, r.log)
	}
	if status, body := get(t, after, url, ""); status != http.StatusOK {
		t.Errorf("the new certificate or the new default token does not count: %d %s", status, body)
	}
	if status, _ := get(t, before, url, ""); status != http.StatusOK {
		t.Errorf("the open connection was cut or sees the old default token: %d", status)
	}
	good := next
	others, _ := certFiles(t, t.TempDir())
	for broken, change := range map[string]func(){
		"https.pem":        func() { next.TLS.HTTPS.CertFile = filepath.Join(dir, "https.pem") },
		"grpc.pem":         func() { next.TLS.HTTPS, next.TLS.GRPC.CertFile = others, filepath.Join(dir, "grpc.pem") },
		"no-such-instance": func() { next.Checks = []check.Definition{{Name: "a", ServiceID: "no-such-instance", TTL: time.Hour}} },
	} {
		next = good
		next.ACL.Tokens.Default = ""
		change()
		if status, body := reload(); status != http.StatusInternalServerError || !strings.Contains(body, broken) {
			t.Errorf("a broken configuration: %d %s", status, body)
		}
		after.CloseIdleConnections()
		if status, _ := get(t, after, url, ""); status != http.StatusOK {
			t.Errorf("a reload that was refused for %s has changed something: %d", broken, status)
		}
	}
}

func TestSelf_JoinAddress(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	start(t, cfg, nil)
	var self struct {
		DebugConfig struct{ SerfAdvertiseAddrLAN, SerfBindAddrLAN string }
		Coord       *struct{ Vec []float64 }
	}
	url := fmt.Sprintf("http://127.0.0.1:%d/v1/", cfg.Ports.HTTP)
	_, body := get(t, http.DefaultClient, url+"agent/self", management)
	if err := json.Unmarshal([]byte(body), &self); err != nil {
		t.Fatal(err)
	}
	if self.Coord == nil || len(self.Coord.Vec) == 0 {
		t.Errorf("no coordinate in %s", body)
	}
	want := fmt.Sprintf("tcp://127.0.0.1:%d", cfg.Ports.SerfLAN)
	if got := self.DebugConfig; got.SerfAdvertiseAddrLAN != want || got.SerfBindAddrLAN != want {
		t.Errorf("got %+v, want %s", got, want)
	}
}

// consul debug fails without the first field, and consul connect envoy before 1.14 uses port 8502 without the second.
func TestSelf_DebugConfigForOldCommands(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Ports.GRPC = freePort(t)
	start(t, cfg, nil)
	var self struct {
		DebugConfig struct {
			EnableDebug *bool
			GRPCPort    int
		}
	}
	_, body := get(t, http.DefaultClient, fmt.Sprintf("http://127.0.0.1:%d/v1/agent/self", cfg.Ports.HTTP), management)
	if err := json.Unmarshal([]byte(body), &self); err != nil {
		t.Fatal(err)
	}
	if got := self.DebugConfig; got.EnableDebug == nil || !*got.EnableDebug || got.GRPCPort != cfg.Ports.GRPC {
		t.Errorf("got %s", body)
	}
}

func TestAutopilot_ConfiguredDefaults(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	cfg.Autopilot = autopilot.Default()
	cfg.Autopilot.ServerStabilizationTime = 42 * time.Second
	start(t, cfg, nil)
	url := fmt.Sprintf("http://127.0.0.1:%d/v1/operator/autopilot/configuration", cfg.Ports.HTTP)
	status, body := get(t, http.DefaultClient, url, management)
	if status != http.StatusOK || !strings.Contains(body, `"ServerStabilizationTime":"42s"`) {
		t.Errorf("%d %s", status, body)
	}
}

func TestLeave_Response(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server := testConfig(t)
	start(t, server, nil)
	client := testConfig(t)
	client.NodeName, client.Server, client.Bootstrap = "node2", false, false
	client.RetryJoin = []string{fmt.Sprintf("127.0.0.1:%d", server.Ports.SerfLAN)}
	gone := start(t, client, nil)
	put := func(path string) (int, string) {
		req, err := http.NewRequest(http.MethodPut, fmt.Sprintf("http://127.0.0.1:%d%s", client.Ports.HTTP, path), nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Consul-Token", management)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(body)
	}
	if status, body := put("/v1/agent/leave"); status != http.StatusOK {
		t.Fatalf("leave: %d %s\n%s", status, body, gone.log)
	}
	inOrder(t, gone.log.String(), "client starting leave", "EventMemberLeave: node2")
	testkit.Eventually(t, "the state on the server", func() bool {
		return strings.Contains(must(t, server, http.MethodGet, "/v1/agent/members?filter=Name==node2", ""), `"Status":3`)
	})
	if err := <-gone.done; err != nil {
		t.Errorf("the agent ended with %v", err)
	}
}
