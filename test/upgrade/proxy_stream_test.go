//go:build ci || release

package upgrade

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Proxies follow their upstreams with a server of the last release and a client agent of this commit, and the reverse.
func TestProxyStream_WithRelease(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	for _, tc := range []struct{ name, server, client, ecs string }{
		{name: "old server", server: lastBinary(t), client: currentBinary(), ecs: programs.Path("cmd/consul-ecs")},
		{name: "old client", server: currentBinary(), client: lastBinary(t), ecs: releasedProgram(t, "consul-ecs", programs.LastRelease)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: tc.server, Servers: 1, Clients: 1})
			must(t, err)
			t.Cleanup(c.Close)
			c.Clients[0].Use(tc.client)
			must(t, c.Start())
			server := clientOf(c.Servers[0])
			server.awaitWritable(t)
			ports, err := freeport.Take(4)
			must(t, err)
			startProxy(t, tc.client, "connect", "proxy", "-http-addr", c.Clients[0].HTTP, "-token", cluster.Management,
				"-service", "web", "-upstream", fmt.Sprint("api:", ports[0]))
			registerProxy(t, server, "web", "web", ports[2], fmt.Sprintf(`[{"DestinationName": "api", "LocalBindPort": %d}]`, ports[1]))
			startProxy(t, tc.ecs, "dataplane", "-addresses", c.Hosts(), "-grpc-port", strconv.Itoa(c.Ports.GRPC), "-tls-disabled",
				"-credential-type", "static", "-static-token", cluster.Management, "-proxy-node-name", "tasks", "-proxy-id", "web",
				"-graceful-port", strconv.Itoa(ports[3]))
			for i := range 3 {
				instance, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
				must(t, err)
				registerProxy(t, server, "api", fmt.Sprint("api-", i), instance.Addr().(*net.TCPAddr).Port, "[]")
				for _, port := range ports[:2] {
					await(t, fmt.Sprintf("a connection to instance %d", i), func() error { return reaches(port, instance) })
				}
				must(t, instance.Close())
			}
		})
	}
}

func registerProxy(t *testing.T, server client, service, id string, port int, upstreams string) {
	t.Helper()
	must(t, server.put("catalog/register", fmt.Sprintf(`{"Node": "tasks", "Address": "127.0.0.1", "Service": {
		"Kind": "connect-proxy", "Service": "%s-proxy", "ID": %q, "Address": "127.0.0.1", "Port": %d,
		"Proxy": {"DestinationServiceName": %[1]q, "LocalServicePort": 1, "Upstreams": %[4]s}}}`, service, id, port, upstreams)))
}

func startProxy(t *testing.T, program string, args ...string) {
	t.Helper()
	cmd, output := exec.Command(program, args...), &testkit.Buffer{}
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PATH=" + os.Getenv("PATH"), "AWS_EC2_METADATA_DISABLED=true"}, output, output
	must(t, cmd.Start())
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%s printed:\n%s", program, output)
		}
	})
}

// reaches returns an error unless a connection to an upstream's port makes its proxy connect to an instance.
func reaches(port int, instance *net.TCPListener) error {
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := instance.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	accepted, err := instance.Accept()
	if err != nil {
		return err
	}
	return accepted.Close()
}
