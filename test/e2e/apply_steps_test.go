package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	local "github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// applyMesh is three servers and a client agent, with TLS, ACLs and default deny.
type applyMesh struct {
	*local.Cluster
	t     *testing.T
	ports []int // not yet in use
}

func (m *applyMesh) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *applyMesh) port() (port int) {
	port, m.ports = m.ports[0], m.ports[1:]
	return port
}

func (m *applyMesh) client(a *local.Agent) *api.Client {
	client, err := api.NewClient(&api.Config{Address: a.HTTP, Token: local.Management})
	m.must(err)
	return client
}

// runProxy starts a service that responds with its name, and its sidecar: at a client agent, or as a dataplane at a server. It
// returns the URL of the upstream, if there is one. A service named *-gateway is an ingress gateway, at a client agent.
func (m *applyMesh) runProxy(name, upstream string, at *local.Agent, envoy bool) (url string, proxy *os.Process) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }))
	m.t.Cleanup(app.Close)
	id, client := name+"-sidecar-proxy", m.client(at)
	var token *api.ACLToken
	testkit.Eventually(m.t, "a token", func() bool {
		token, _, _ = client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: name}}}, nil)
		return token != nil
	})
	config := &api.AgentServiceConnectProxyConfig{
		DestinationServiceName: name, LocalServiceAddress: "127.0.0.1", LocalServicePort: app.Listener.Addr().(*net.TCPAddr).Port,
	}
	if upstream != "" {
		config.Upstreams = []api.Upstream{{DestinationName: upstream, LocalBindPort: m.port()}}
		url = fmt.Sprintf("http://127.0.0.1:%d/orders", config.Upstreams[0].LocalBindPort)
	}
	program, admin := "consul", strconv.Itoa(m.port())
	args := []string{"connect", "proxy", "-proxy-id", id, "-http-addr", at.HTTP, "-token", token.SecretID}
	if at.Server {
		_, err := client.Catalog().Register(&api.CatalogRegistration{Node: "tasks", Address: "127.0.0.1", Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, ID: id, Service: id, Address: "127.0.0.1", Port: m.port(), Proxy: config,
		}}, nil)
		m.must(err)
		host, port, _ := net.SplitHostPort(at.GRPC)
		program, args = "consul-ecs", []string{"dataplane", "-addresses", host, "-grpc-port", port, "-tls-disabled", "-server-watch-disabled",
			"-credential-type", "static", "-static-token", token.SecretID, "-proxy-node-name", "tasks", "-proxy-id", id,
			"-graceful-port", strconv.Itoa(m.port()), "-envoy-admin-bind-port", admin, "-envoy-concurrency", "1"}
		if envoy {
			args = append(args, "-envoy-executable-path", realenvoy.Path(m.t))
		}
	} else {
		r := &api.AgentServiceRegistration{Kind: api.ServiceKindConnectProxy, ID: id, Name: id, Address: "127.0.0.1", Port: m.port()}
		if r.Proxy = config; strings.HasSuffix(name, "-gateway") {
			r.Kind, r.Name, r.Proxy = api.ServiceKindIngressGateway, name, nil
		}
		m.must(client.Agent().ServiceRegister(r))
		if envoy {
			args[1] = "envoy"
			args = append(args, "-grpc-addr", at.GRPC, "-admin-bind", "127.0.0.1:"+admin, "-envoy-binary", realenvoy.Path(m.t),
				"--", "--concurrency", "1", "--log-level", "warning")
		}
	}
	cmd, log := exec.Command(filepath.Join(binaries(), program), args...), &testkit.Buffer{}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	m.must(cmd.Start())
	m.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with the Envoy of a dataplane
		_ = cmd.Wait()
		if m.t.Failed() {
			m.t.Logf("the proxy of %s printed:\n%s", name, log)
		}
	})
	return url, cmd.Process
}

// applyLane is a directory that routes the calls of PREFIX-web for PREFIX-api to PREFIX-blue or PREFIX-green.
type applyLane struct {
	*applyMesh
	prefix, dir, url string
	routes           []string // used in turn
	grants           []string
	gatewayPort      int // of an ingress gateway that routes to the target too; 0 without one
	caller           *os.Process
	http             *http.Client
}

func (l *applyLane) target(round int) string { return l.prefix + []string{"-blue", "-green"}[round%2] }

// apply applies the files of a round, in which only the target allows the caller.
func (l *applyLane) apply(round int, flags ...string) (string, error) {
	names := strings.NewReplacer("API", l.prefix+"-api", "WEB", l.prefix+"-web", "TARGET", l.target(round))
	sources := l.grants[round/3%len(l.grants)] + `, { Name = "envoy-gateway", Action = "allow" }`
	files := map[string]string{
		"route.hcl": l.routes[round%len(l.routes)],
		"grant.hcl": "Kind = \"service-intentions\"\nName = \"TARGET\"\nSources = [" + sources + "]",
	}
	if l.gatewayPort != 0 {
		files["gateway.hcl"] = fmt.Sprintf("Kind = \"ingress-gateway\"\nName = \"envoy-gateway\"\n"+
			`Listeners = [{ Port = %d, Protocol = "http", Services = [{ Name = "TARGET", Hosts = ["*"] }] }]`, l.gatewayPort)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(l.dir, name), []byte(names.Replace(text)), 0o600); err != nil {
			return "", err
		}
	}
	agents := append([]*local.Agent{l.Clients[0]}, l.Servers...)
	at := agents[round%len(agents)]
	args := []string{"apply", "-yes", "-prune", "-owner", l.prefix, "-http-addr", at.HTTP, "-token", local.Management}
	out, err := exec.Command(filepath.Join(binaries(), "lictor"), append(append(args, flags...), l.dir)...).CombinedOutput()
	return string(out), err
}

// call returns the service that has responded, or the failure.
func (l *applyLane) call(viaGateway bool) string {
	url := l.url
	if viaGateway && l.gatewayPort != 0 {
		url = fmt.Sprintf("http://127.0.0.1:%d/", l.gatewayPort)
	}
	response, err := l.http.Get(url)
	if err != nil {
		return "no response"
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Sprintf("%s at %s from %s: %s", response.Status, time.Now().Format(time.StampMilli), url, body)
	}
	return string(body)
}

// moveUnderLoad applies some rounds under constant calls, and returns the number of each result of call.
func (l *applyLane) moveUnderLoad(rounds int) map[string]int {
	ctx, stop := context.WithCancel(l.t.Context())
	var callers sync.WaitGroup
	var mu sync.Mutex
	results := map[string]int{}
	for n := range 3 {
		callers.Go(func() {
			for pace := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-pace {
				result := l.call(n == 0)
				mu.Lock()
				results[result]++
				mu.Unlock()
			}
		})
	}
	defer callers.Wait()
	defer stop()
	for round := 1; round <= rounds; round++ {
		if out, err := l.apply(round); err != nil || strings.Contains(out, "Warning") {
			l.t.Errorf("apply %d of %s: %v\n%s", round, l.prefix, err, out)
			break
		}
	}
	return results
}

// Two directories move their routes and intentions repeatedly, at the same time. One has HTTP services behind Envoy and a
// gateway, the other TCP services behind the built-in proxy. Proxies are at a client agent and at all servers.
func TestApply_MovesUnderLoad(t *testing.T) {
	tier.In(t, "ci:e2e", "release:seeds")
	t.Parallel()
	realenvoy.Path(t)
	c, err := local.New(local.Config{
		Dir: t.TempDir(), Binary: filepath.Join(binaries(), "consul"), Servers: 3, Clients: 1, RaftMultiplier: 10,
	})
	m := &applyMesh{Cluster: c, t: t}
	m.must(err)
	t.Cleanup(c.Close)
	m.must(c.Start())
	m.ports, err = freeport.Take(27)
	m.must(err)

	const (
		redirect = "Kind = \"service-resolver\"\nName = \"API\"\nRedirect { Service = \"TARGET\" }"
		splitter = "Kind = \"service-splitter\"\nName = \"API\"\nSplits = [{ Weight = 100, Service = \"TARGET\" }]"
		router   = "Kind = \"service-router\"\nName = \"API\"\nRoutes = [{ Destination { Service = \"TARGET\" } }]"
		byName   = `{ Name = "WEB", Action = "allow" }`
		wildcard = `{ Name = "*", Action = "allow" }`
		byPath   = `{ Name = "WEB", Permissions = [{ Action = "allow", HTTP { PathPrefix = "/orders" } }] }`
	)
	envoy := &applyLane{applyMesh: m, prefix: "envoy", dir: t.TempDir(), routes: []string{redirect, splitter, router},
		gatewayPort: m.port(),

		grants: []string{byName, byPath, wildcard}, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 3}, Timeout: time.Minute}}
	// A TCP connection keeps its target, and a revocation closes it.
	builtIn := &applyLane{applyMesh: m, prefix: "built-in", dir: t.TempDir(), routes: []string{redirect},
		grants: []string{byName, wildcard}, http: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}}
	for _, name := range []string{"api", "blue", "green"} {
		text := fmt.Sprintf("Kind = \"service-defaults\"\nName = \"envoy-%s\"\nProtocol = \"http\"\n", name)
		m.must(os.WriteFile(filepath.Join(envoy.dir, name+".hcl"), []byte(text), 0o600))
	}
	for l, at := range map[*applyLane][3]*local.Agent{
		envoy: {c.Clients[0], c.Servers[1], c.Clients[0]}, builtIn: {c.Servers[2], c.Clients[0], c.Servers[0]},
	} {
		testkit.Eventually(t, "the first apply", func() bool { _, err := l.apply(0); return err == nil })
		l.url, l.caller = m.runProxy(l.prefix+"-web", l.prefix+"-api", at[0], l == envoy)
		m.runProxy(l.target(0), "", at[1], l == envoy)
		m.runProxy(l.target(1), "", at[2], l == envoy)
	}
	m.runProxy("envoy-gateway", "", c.Clients[0], true)
	for _, l := range []*applyLane{envoy, builtIn} {
		for _, round := range []int{1, 0} { // both targets run
			if out, err := l.apply(round); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			target := l.target(round)
			testkit.Eventually(t, "calls to "+target, func() bool { return l.call(false) == target && l.call(true) == target })
		}
	}

	// Both numbers end with the route of round 1. Otherwise pauseCaller could pause a proxy that is still behind, which apply skips.
	moves := 7
	if tier.Release.Enabled() {
		moves = 25
	}
	var lanes sync.WaitGroup
	for _, l := range []*applyLane{envoy, builtIn} {
		lanes.Go(func() {
			results := l.moveUnderLoad(moves)
			if t.Log(results); len(results) != 2 || results[l.target(0)] == 0 || results[l.target(1)] == 0 {
				t.Errorf("SAFETY: the results of the calls are %v, want only responses of both targets", results)
			}
		})
	}
	lanes.Wait()
	for _, l := range []*applyLane{envoy, builtIn} {
		l.pauseCaller()
	}
}

// pauseCaller moves the calls from green to blue while the caller's proxy hangs.
func (l *applyLane) pauseCaller() {
	allowed := func() bool {
		call := &api.IntentionCheck{Source: l.prefix + "-web", Destination: l.target(1)}
		ok, _, err := l.client(l.Servers[0]).Connect().IntentionCheck(call, nil)
		l.must(err)
		return ok
	}
	if out, err := l.apply(1); err != nil {
		l.t.Fatalf("%v\n%s", err, out)
	}
	l.must(l.caller.Signal(syscall.SIGSTOP))
	named := fmt.Sprintf(`"%s-web-sidecar-proxy" of %[1]s-web on `, l.prefix)
	for run := 1; allowed(); run++ { // on a busy machine, other proxies can stop a run too
		out, err := l.apply(0, "-wait", "2s", "-drain", "0")
		if run == 1 && (err == nil || !allowed()) || run > 10 {
			l.t.Fatalf("SAFETY: run %d beside a proxy that hangs: %v\n%s", run, err, out)
		}
		if strings.Contains(out, named) {
			named = ""
		}
	}
	if named != "" {
		l.t.Errorf("no run has named the proxy %s", named)
	}
	l.must(l.caller.Signal(syscall.SIGCONT))
	testkit.Eventually(l.t, "a call to "+l.target(0), func() bool { return l.call(false) == l.target(0) })
}
