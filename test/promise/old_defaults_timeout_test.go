//go:build linux && (ci || release)

package promise

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	oldConnectTimeout = 5 * time.Second
	// longWait is how long a call has to wait to count as one with the new default. It is shorter than two attempts.
	longWait = 9500 * time.Millisecond
)

// A call waits for an application whose backlog is full.
func TestOldDefaults_ConnectTimeout(t *testing.T) {
	tier.In(t, "release:ways-back")
	needOldRelease(t)
	envoy := realenvoy.Path(t)
	const (
		forAll = `{"Kind":"proxy-defaults","Name":"global","Config":{"local_connect_timeout_ms":5000}}`
		forOne = `"LocalConnectTimeoutMs":5000,`
	)
	for _, c := range []struct {
		name                     string
		server, proxy            build
		proxyDefaults, ofService string
		waits                    bool
	}{
		{name: "0.3.0", server: release, proxy: release},
		{name: "set before the upgrade", server: release, proxy: workingTree, proxyDefaults: forAll},
		{name: "old proxies", server: workingTree, proxy: release, proxyDefaults: forAll},
		{name: "for the mesh", server: workingTree, proxy: workingTree, proxyDefaults: forAll},
		{name: "for a service", server: workingTree, proxy: workingTree, ofService: forOne},
		{name: "the default", server: workingTree, proxy: workingTree, waits: true},
	} {
		s := startServer(t, c.server)
		if c.proxyDefaults != "" {
			s.request(t, http.MethodPut, "config", c.proxyDefaults)
		}
		for _, service := range []string{"builtin-tcp", "builtin-http", "envoy-tcp", "envoy-http"} {
			t.Run(c.name+"/"+service, func(t *testing.T) {
				t.Parallel()
				kind, protocol, _ := strings.Cut(service, "-")
				s.request(t, http.MethodPut, "config",
					fmt.Sprintf(`{"Kind":"service-defaults",%s"Name":%q,"Protocol":%q}`, c.ofService, service, protocol))
				ports, err := freeport.Take(3)
				must(t, err)
				public, admin, upstream := ports[0], ports[1], ports[2]
				s.request(t, http.MethodPut, "agent/service/register", fmt.Sprintf(`{"Kind":"connect-proxy","Name":"%s-proxy",
					"Address":"127.0.0.1","Port":%d,"Proxy":{"DestinationServiceName":%[1]q,"LocalServicePort":%[3]d,
					"Config":{"bind_address":"127.0.0.1"}}}`, service, public, fullBacklog(t)))

				if kind == "envoy" {
					s.startProxy(t, c.proxy, public, fmt.Sprintf("envoy -proxy-id=%s-proxy -grpc-addr=127.0.0.1:%s -envoy-binary=%s "+
						"-ignore-envoy-compatibility -admin-bind=127.0.0.1:%d", service, s.grpcPort, envoy, admin))
				} else {
					s.startProxy(t, c.proxy, public, "proxy -proxy-id="+service+"-proxy")
				}
				s.startProxy(t, release, upstream, fmt.Sprintf("proxy -service=web -upstream=%s:%d", service, upstream))

				waited := timeCall(t, upstream)
				if (waited >= longWait) != c.waits {
					t.Errorf("the call has waited for %v; want it to outlast %v: %t", waited, longWait, c.waits)
				}
				t.Logf("REPORT: %s, %s: a call waits for %v", c.name, service, waited.Round(100*time.Millisecond))
				if kind == "envoy" && !c.waits {
					checkLocalTimeouts(t, admin)
				}
			})
		}
	}
}

// fullBacklog returns the port of an application that accepts no connection.
func fullBacklog(t *testing.T) int {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	raw, err := l.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) }))
	must(t, err)
	queued, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	t.Cleanup(func() { _ = queued.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

// startProxy runs a subcommand of consul connect until the test ends, and waits until it listens at a port.
func (s server) startProxy(t *testing.T, b build, port int, line string) {
	proxy := &agentproc.Process{Cmd: b.command(t, "consul connect "+line+" -http-addr=127.0.0.1:"+s.httpPort)}
	must(t, proxy.Start())
	t.Cleanup(proxy.Kill)
	listening := fmt.Sprintf("0100007F:%04X 00000000:0000 0A", port) // a connection would be a call
	harness.Await(t, line+" listens", func() error {
		switch {
		case proxy.Exited():
			return fmt.Errorf("%w: %s", harness.ErrNever, proxy.Log())
		case !strings.Contains(readFile(t, "/proc/net/tcp"), listening):
			return errors.New(proxy.Log())
		}
		return nil
	})
}

// timeCall returns how long a call waits for its failure, up to longWait. It repeats one that fails early, as while proxies start.
func timeCall(t *testing.T, port int) (waited time.Duration) {
	harness.Await(t, "a call waits for the application", func() error {
		began := time.Now()
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		defer conn.Close()
		must(t, conn.SetDeadline(began.Add(longWait)))
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: app\r\n\r\n"); err != nil {
			return err
		}
		_, _ = conn.Read(make([]byte, 1)) // a response, an error and the deadline all end the wait
		waited = time.Since(began)
		if waited < oldConnectTimeout {
			return fmt.Errorf("it has ended after %v", waited)
		}
		return nil
	})
	return waited
}

// checkLocalTimeouts checks the clusters for the application in a running Envoy.
func checkLocalTimeouts(t *testing.T, adminPort int) {
	t.Helper()
	url := fmt.Sprintf("http://127.0.0.1:%d/config_dump?resource=dynamic_active_clusters", adminPort)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	var dump struct {
		Configs []struct {
			Cluster struct {
				Name    string
				Timeout string `json:"connect_timeout"`
			}
		}
	}
	must(t, json.NewDecoder(response.Body).Decode(&dump))

	var timeouts []string
	for _, config := range dump.Configs {
		if strings.HasPrefix(config.Cluster.Name, "local_app") {
			timeouts = append(timeouts, config.Cluster.Timeout)
		}
	}
	if !slices.Equal(timeouts, []string{oldConnectTimeout.String()}) {
		t.Errorf("Envoy's clusters for the application have the connect timeouts %v, want only %v", timeouts, oldConnectTimeout)
	}
}
