package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/long"
)

// firstWithPeering is the first release that has cluster peering.
const firstWithPeering = "033c1a6"

// TestPeering_WithRelease peers a cluster of the release with one of this commit, each as the dialer.
func TestPeering_WithRelease(t *testing.T) {
	long.Test(t)
	t.Parallel()
	reserveAddresses(t)
	old := releaseBinaries[firstWithPeering]
	t.Run("the release dials", func(t *testing.T) { testPeers(t, newSite(t, old, ""), newSite(t, currentBinary, "")) })
	t.Run("the release accepts", func(t *testing.T) { testPeers(t, newSite(t, currentBinary, ""), newSite(t, old, "")) })
}

// testPeers follows a peering through new tokens, a restart, its deletion and an upgrade. Each cluster calls the other one "other".
func testPeers(t *testing.T, dials, accepts *site) {
	dialer, acceptor := dials.start("server"), accepts.start("peer")
	establish := func(token string) error {
		return dialer.call(http.MethodPost, "peering/establish", fmt.Sprintf(`{"PeerName": "other", "PeeringToken": %q}`, token), new(any))
	}
	exchange := func(service string) {
		t.Helper()
		testExport(t, dialer, acceptor, service)
		testExport(t, acceptor, dialer, service)
	}
	for _, a := range []agent{dialer, acceptor} {
		await(t, "the mesh CA", func() error { return a.get("agent/connect/ca/leaf/web", new(any)) })
		must(t, a.put("config", `{"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}}`))
		must(t, a.put("config", `{"Kind": "exported-services", "Name": "default",
			"Services": [{"Name": "*", "Consumers": [{"Peer": "other"}]}]}`))
	}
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
	must(t, establish(peeringToken(t, acceptor, "other")))
	exchange("after-a-deletion")

	// The release's cluster is upgraded, and keeps the peering.
	upgraded, name, running := dials, "server", &dialer
	if dials.binary == currentBinary {
		upgraded, name, running = accepts, "peer", &acceptor
	}
	upgraded.stop(*running)
	upgraded.binary = currentBinary
	*running = upgraded.start(name)
	exchange("after-the-upgrade")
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
