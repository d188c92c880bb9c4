package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// Hosts of a cluster with transparent proxies.
const (
	serverHost = iota
	apiHost
	webHost
)

// applicationUser is the user of applications. Proxies run as root, whose traffic is not redirected.
const applicationUser = "65534"

// transparent is a server and two tasks without configured upstreams, each in a network namespace.
type transparent struct {
	*namespaces
	t   *testing.T
	dir string
	api *api.Client
}

// needs skips a test without one of the programs, or without permission to create networks.
func needs(t *testing.T, hosts int, programs ...string) *namespaces {
	t.Helper()
	for _, name := range programs {
		installed.Program(t, name)
	}
	n, err := newNamespaces(hosts)
	if err != nil {
		t.Skipf("needs network namespaces of its own: %v", err)
	}
	t.Cleanup(n.close)
	return n
}

// newTransparent starts the server with additional configuration. The test is skipped without one of the programs.
func newTransparent(t *testing.T, config string, programs ...string) *transparent {
	t.Helper()
	w := &transparent{namespaces: needs(t, webHost, append(programs, "unshare", "setpriv")...), t: t, dir: t.TempDir()}
	if err := os.Chmod(w.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(w.dir, "server.hcl")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for host := range webHost + 1 {
		link := "eth0"
		if host == serverHost {
			link = "br0"
		}
		// The advertised address is not the first one.
		if err := w.ip(host, "addr add "+w.addr6(host)+"/64 dev "+link+" nodad", "addr del "+w.addr(host)+"/24 dev "+link,
			fmt.Sprintf("addr add 10.78.0.%d/24 dev %s", host+1, link), "addr add "+w.addr(host)+"/24 dev "+link); err != nil {
			t.Fatal(err)
		}
	}
	w.start(serverHost, "consul", "agent", "-dev", "-bind", w.addr(serverHost), "-client", "0.0.0.0", "-config-file", file)
	var err error
	w.api, err = api.NewClient(&api.Config{Address: w.addr(serverHost) + ":8500", HttpClient: &http.Client{Transport: &http.Transport{
		DialContext: func(_ context.Context, network, addr string) (conn net.Conn, err error) {
			return conn, w.on(serverHost, func() error { conn, err = net.Dial(network, addr); return err })
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	w.until("there is a leader", func() error {
		if leader, err := w.api.Status().Leader(); err != nil || leader == "" {
			return fmt.Errorf("%q, %w", leader, err)
		}
		return nil
	})
	return w
}

// addr6 returns the IPv6 address of a host.
func (w *transparent) addr6(host int) string { return fmt.Sprintf("fd77::%d", host+1) }

// start runs a built command on a host until the end of the test.
func (w *transparent) start(host int, name string, args ...string) {
	w.t.Helper()
	w.run(host, exec.Command(filepath.Join(binaries(), name), args...))
}

// run runs a command and its child processes on a host until the end of the test.
func (w *transparent) run(host int, cmd *exec.Cmd) {
	w.t.Helper()
	log, err := os.CreateTemp(w.dir, "log")
	if err != nil {
		w.t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	if err := w.on(host, cmd.Start); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // also kills its Envoy
		_ = cmd.Wait()
		if text, err := os.ReadFile(log.Name()); w.t.Failed() {
			w.t.Logf("%s of host %d, %v:\n%s", cmd, host, err, text)
		}
	})
}

// until retries until holds returns no error.
func (w *transparent) until(what string, holds func() error) {
	w.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); ; <-tick.C {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			w.t.Fatalf("not so: %s: %v", what, err)
		}
	}
}

// task registers a service with a transparent proxy, redirects the traffic, and then starts the proxy: the redirection
// would break earlier connections.
func (w *transparent) task(host int, name string, proxy ...string) {
	w.t.Helper()
	other := map[string]api.ServiceAddress{"lan_ipv6": {Address: w.addr6(host), Port: 8080}}
	for _, s := range []*api.AgentService{
		{ID: name, Service: name, Port: 8080, Address: w.addr(host), TaggedAddresses: other},
		{ID: name + "-proxy", Service: name + "-proxy", Kind: api.ServiceKindConnectProxy, Port: 20000, Address: w.addr(host), TaggedAddresses: other, Proxy: &api.AgentServiceConnectProxyConfig{
			DestinationServiceName: name, DestinationServiceID: name, LocalServicePort: 8080, Mode: api.ProxyModeTransparent, Config: map[string]any{"bind_address": "::"},
		}},
	} {
		if _, err := w.api.Catalog().Register(&api.CatalogRegistration{Node: name, Address: w.addr(host), Service: s}, nil); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := w.ip(host, "route add default via "+w.addr(serverHost)); err != nil {
		w.t.Fatal(err)
	}
	redirect := exec.Command(filepath.Join(binaries(), "consul"), "connect", "redirect-traffic", "-http-addr", w.addr(serverHost)+":8500",
		"-node-name", name, "-proxy-id", name+"-proxy", "-proxy-uid", "0", "-consul-dns-port", "8600")
	if err := w.on(host, func() error {
		if out, err := redirect.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	w.start(host, "consul-ecs", append([]string{"dataplane", "-addresses", w.addr(serverHost), "-grpc-port", "8502", "-tls-disabled",
		"-proxy-id", name + "-proxy", "-proxy-node-name", name, "-consul-dns-bind-port", "8600"}, proxy...)...)
}

// serve starts an HTTP server on a host that responds with a text.
func (w *transparent) serve(host int, addr, text string) {
	w.t.Helper()
	server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(out, text) })}
	if err := w.on(host, func() error {
		l, err := net.Listen("tcp", addr)
		if err == nil {
			go func() { _ = server.Serve(l) }()
		}
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = server.Close() })
}

// as runs a program on a host like an application, with its own name server.
func (w *transparent) as(host int, nameserver string, command ...string) (string, error) {
	cmd := exec.Command("unshare", append([]string{"--mount", "sh", "-c",
		`mount --bind "$0" /etc/resolv.conf && exec setpriv --reuid ` + applicationUser + ` --clear-groups "$@"`, w.resolver(nameserver)}, command...)...)
	var out []byte
	err := w.on(host, func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	return string(out), err
}

// resolver writes a resolv.conf with a name server.
func (w *transparent) resolver(nameserver string) string {
	w.t.Helper()
	file := filepath.Join(w.dir, nameserver)
	if err := os.WriteFile(file, []byte("nameserver "+nameserver+"\noptions timeout:2 attempts:1\n"), 0o644); err != nil {
		w.t.Fatal(err)
	}
	return file
}

// calls waits until the application of web gets this text from a URL, or an error if text is empty.
func (w *transparent) calls(url, text string) {
	w.t.Helper()
	w.until(fmt.Sprintf("%s answers %q", url, text), func() error {
		out, err := w.as(webHost, "127.0.0.1", "curl", "-sS", "--noproxy", "*", "--max-time", "8", url)
		if text == "" && err != nil || text != "" && err == nil && out == text {
			return nil
		}
		return fmt.Errorf("%s, %w", strings.TrimSpace(out), err)
	})
}

// dial connects from a host without redirection: the test runs as root.
func (w *transparent) dial(host int, addr string) (conn net.Conn, err error) {
	return conn, w.on(host, func() error { conn, err = net.Dial("tcp", addr); return err })
}

// connections returns the number of connections to a local port of a host.
func (w *transparent) connections(host, port int) (n int) {
	w.t.Helper()
	if err := w.on(host, func() error {
		text, err := os.ReadFile("/proc/thread-self/net/tcp")
		n = strings.Count(string(text), fmt.Sprintf(":%04X ", port))
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
	return n
}

// plainResponse returns the response to a request without TLS, and closes the connection.
func plainResponse(conn net.Conn) string {
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	text, _ := io.ReadAll(conn)
	return string(text)
}

// A task without configured upstreams calls a service by the virtual name, if allowed by an intention, and external
// services as long as allowed by the mesh.
func TestTransparentProxy_Tasks(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	for _, kind := range []string{"BuiltIn", "Envoy"} {
		t.Run(kind, func(t *testing.T) {
			var proxy []string
			if kind == "Envoy" {
				proxy = []string{"-envoy-executable-path", realenvoy.Path(t)}
			}
			w := newTransparent(t, `default_intention_policy = "deny"`, "iptables", "curl")
			w.task(apiHost, "api", proxy...)
			w.task(webHost, "web", proxy...)
			w.serve(apiHost, "[::]:8080", "the api")
			w.serve(serverHost, "[::]:80", "somebody else")
			set := func(e api.ConfigEntry) {
				t.Helper()
				if _, _, err := w.api.ConfigEntries().Set(e, nil); err != nil {
					t.Fatal(err)
				}
			}
			intend := func(action api.IntentionAction) {
				t.Helper()
				set(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "web", Action: action}}})
			}
			const name = "http://api.virtual.consul"
			w.calls("http://"+w.addr(serverHost), "somebody else")
			w.calls("http://["+w.addr6(serverHost)+"]", "somebody else")
			for _, addr := range []string{w.addr(apiHost), w.addr6(apiHost)} {
				if conn, err := w.dial(serverHost, net.JoinHostPort(addr, "8080")); err == nil && strings.Contains(plainResponse(conn), "the api") {
					t.Errorf("SAFETY: the application is reached past its proxy at %s", addr)
				}
			}
			intend(api.IntentionActionAllow)
			w.calls(name, "the api")
			intend(api.IntentionActionDeny)
			w.calls(name, "")
			intend(api.IntentionActionAllow)
			set(&api.MeshConfigEntry{TransparentProxy: api.TransparentProxyMeshConfig{MeshDestinationsOnly: true}})
			w.calls("http://"+w.addr(serverHost), "")
			w.calls("http://["+w.addr6(serverHost)+"]", "")
			w.calls(name, "the api")
			itself := []string{"http://" + w.addr(apiHost) + ":8080", "http://[" + w.addr6(apiHost) + "]:8080"}
			w.calls(itself[0], "")
			set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", TransparentProxy: &api.TransparentProxyConfig{DialedDirectly: true}})
			for _, url := range itself {
				w.calls(url, "the api")
			}
			w.calls(name+":8080", "the api")
			set(&api.MeshConfigEntry{})
			w.calls("http://"+w.addr(serverHost), "somebody else")
			w.calls(itself[0], "the api")
			intend(api.IntentionActionDeny)
			w.calls(itself[0], "")
			w.calls("http://127.0.0.1:15001", "") // the proxy's own listener, which must not connect to itself
			if n := w.connections(webHost, 15001); n > 20 {
				t.Errorf("the proxy has %d connections to itself", n)
			}
			if kind == "BuiltIn" {
				return
			}
			outside := func() error {
				conn, err := w.dial(serverHost, w.addr(apiHost)+":8080")
				if err == nil && !strings.Contains(plainResponse(conn), "the api") {
					err = errors.New("refused")
				}
				return err
			}
			if err := w.ip(apiHost, fmt.Sprintf("addr del 10.78.0.%d/24 dev eth0", apiHost+1)); err != nil { // the kernel redirects connections to the first address
				t.Fatal(err)
			}
			set(&api.MeshConfigEntry{AllowEnablingPermissiveMutualTLS: true})
			set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", MutualTLSMode: api.MutualTLSModePermissive})
			w.until("callers without TLS are let in", outside)
			set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api"})
			w.until("they are not any more", func() error {
				if outside() == nil {
					return errors.New("the api answers")
				}
				return nil
			})
		})
	}
}
