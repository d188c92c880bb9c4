//go:build ci || release

package upgrade

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/tier"
)

// TestPeering_WithRelease peers a cluster of the last release with one of this commit, each as the dialer. Each runs the built-in
// proxies of its own release, and calls the other one.
func TestPeering_WithRelease(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	old := lastBinary(t)
	for _, tc := range []struct{ name, dials, accepts string }{
		{"the release dials", old, currentBinary()},
		{"the release accepts", currentBinary(), old},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			network := freeNetwork(t)
			testPeers(t, newSite(t, tc.dials, network, ""), newSite(t, tc.accepts, network, ""))
		})
	}
}

// testPeers follows a peering through new tokens, a restart, its deletion and an upgrade. Each cluster calls the other one "other".
func testPeers(t *testing.T, dials, accepts *site) {
	dialer, acceptor := dials.start("server"), accepts.start("peer")
	establish := func(token string) error {
		return dialer.call(http.MethodPost, "peering/establish", fmt.Sprintf(`{"PeerName": "other", "PeeringToken": %q}`, token), new(any))
	}
	var upstreams []string
	exchange := func(service string) {
		t.Helper()
		testExport(t, dialer, acceptor, service)
		testExport(t, acceptor, dialer, service)
		for _, address := range upstreams {
			await(t, "a call to the other cluster, "+service, func() error { return call(address) })
		}
	}
	for _, a := range []agent{dialer, acceptor} {
		await(t, "the mesh CA", func() error { return a.get("agent/connect/ca/leaf/web", new(any)) })
		must(t, a.put("config", `{"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}}`))
		must(t, a.put("config", `{"Kind": "exported-services", "Name": "default",
			"Services": [{"Name": "*", "Consumers": [{"Peer": "other"}]}]}`))
	}
	upstreams = []string{dials.startMesh(dialer), accepts.startMesh(acceptor)}
	token := peeringToken(t, acceptor, "other")
	must(t, establish(token))
	exchange("first")

	if err := establish(token); err == nil || !strings.Contains(err.Error(), "used already") {
		t.Errorf("SAFETY: a token is valid twice: %v", err)
	}
	must(t, establish(peeringToken(t, acceptor, "other")))
	exchange("after-a-new-token")

	accepts.stop(acceptor)
	acceptor = accepts.start("peer")
	exchange("after-a-restart")

	_, err := dialer.do(http.MethodDelete, "peering/other", "")
	must(t, err)
	awaitPeering(t, acceptor, "TERMINATED")
	await(t, "the imports are removed", func() error { return acceptor.count("health/service/first?peer=other", 0) })
	for _, address := range upstreams {
		await(t, "the end of calls", func() error {
			if call(address) == nil {
				return errors.New("SAFETY: a call arrives without a peering")
			}
			return nil
		})
	}
	must(t, establish(peeringToken(t, acceptor, "other")))
	exchange("after-a-deletion")

	// The release's cluster is upgraded, and keeps the peering.
	upgraded, name, running := dials, "server", &dialer
	if dials.binary == currentBinary() {
		upgraded, name, running = accepts, "peer", &acceptor
	}
	upgraded.stop(*running)
	upgraded.binary = currentBinary()
	*running = upgraded.start(name)
	exchange("after-the-upgrade")
}

// startMesh runs a mesh gateway, the service echo, and a sidecar of web that calls echo in the other cluster. It returns the
// address of that upstream.
func (s *site) startMesh(a agent) string {
	t := s.t
	t.Helper()
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	ports, err := freeport.Take(4)
	must(t, err)
	must(t, a.put("config", `{"Kind": "service-defaults", "Name": "echo", "Protocol": "tcp"}`))
	must(t, a.put("config", `{"Kind": "service-intentions", "Name": "echo",
		"Sources": [{"Name": "web", "Peer": "other", "Action": "allow"}]}`))
	for id, fields := range map[string]string{
		"echo": fmt.Sprintf(`"Port": %d`, app.Listener.Addr().(*net.TCPAddr).Port),
		"echo-proxy": fmt.Sprintf(`"Kind": "connect-proxy", "Port": %d, "Proxy": {"DestinationServiceName": "echo", "LocalServicePort": %d}`,
			ports[0], app.Listener.Addr().(*net.TCPAddr).Port),
		"web-proxy": fmt.Sprintf(`"Kind": "connect-proxy", "Port": %d, "Proxy": {"DestinationServiceName": "web", "LocalServicePort": 1,
			"Upstreams": [{"DestinationName": "echo", "DestinationPeer": "other", "LocalBindPort": %d}]}`, ports[1], ports[2]),
		"gateway": fmt.Sprintf(`"Kind": "mesh-gateway", "Port": %d`, ports[3]),
	} {
		must(t, a.put("agent/service/register", fmt.Sprintf(`{"Name": %q, "Address": "127.0.0.1", %s}`, id, fields)))
		if id == "echo" {
			continue
		}
		proxy := &agentproc.Process{Cmd: s.command(a, "connect", "proxy", "-proxy-id", id)}
		must(t, proxy.Start())
		t.Cleanup(func() {
			proxy.Kill()
			if t.Failed() {
				t.Logf("%s of %s printed:\n%s", id, a.addr, proxy.Log())
			}
		})
	}
	return fmt.Sprintf("127.0.0.1:%d", ports[2])
}

// call sends a request over a new connection.
func call(address string) error {
	caller := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := caller.Get("http://" + address)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// testExport follows two instances of a service into the other cluster: their registration, a failed check and a removal.
func testExport(t *testing.T, from, to agent, service string) {
	t.Helper()
	register := func(id, status string) {
		must(t, from.put("catalog/register", fmt.Sprintf(`{"Node": "task", "Address": "127.0.0.7",
			"Service": {"ID": %[1]q, "Service": %[2]q, "Port": 80},
			"Check": {"CheckID": %[1]q, "Name": "ready", "ServiceID": %[1]q, "Status": %[3]q}}`, service+id, service, status)))
	}
	imported := func(query string, want int) {
		t.Helper()
		await(t, "import into "+to.addr, func() error { return to.count("health/service/"+service+"?peer=other"+query, want) })
	}
	register("1", "passing")
	register("2", "passing")
	imported("&passing", 2)
	register("2", "critical")
	imported("&passing", 1)
	imported("", 2)
	must(t, from.put("catalog/deregister", fmt.Sprintf(`{"Node": "task", "ServiceID": %q}`, service+"2")))
	imported("", 1)
	awaitPeering(t, to, "ACTIVE")
}

func awaitPeering(t *testing.T, a agent, state string) {
	t.Helper()
	await(t, "the peering of "+a.addr, func() error {
		var p struct{ State string }
		if err := a.get("peering/other", &p); err != nil || p.State == state {
			return err
		}
		return fmt.Errorf("is %s, want %s", p.State, state)
	})
}
