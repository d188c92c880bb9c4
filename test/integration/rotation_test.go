//go:build ci || release

package integration

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// A rotation waits for a disconnected proxy here and for one of a peer, and ends once both are deregistered.
func TestRotation_Stragglers(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	peer, own := peeringServer(t, "dc1"), peeringServer(t, "dc2")
	peerServers(t, peer, own, own.peeringAddress())
	exportWeb(t, own)
	awaitImport(t, peer, peering.Active, 0)
	for _, s := range []*server{own, peer} {
		must(t, s.cfg, http.MethodPut, "/v1/catalog/register", `{"Node": "lost", "Address": "127.0.0.1",
			"Service": {"Kind": "connect-proxy", "Service": "db-proxy", "Port": 1, "Proxy": {"DestinationServiceName": "db"}}}`)
	}
	awaitStatus := func(text string) (status string) {
		testkit.Eventually(t, text, func() bool {
			status = must(t, own.cfg, http.MethodGet, "/v1/connect/ca/rotation", "")
			return strings.Contains(status, text)
		})
		return status
	}
	must(t, own.cfg, http.MethodPut, "/v1/connect/ca/configuration", `{"Provider": "consul", "EndTrust": true}`)
	awaitStatus("db-proxy of db on lost")
	must(t, own.cfg, http.MethodPut, "/v1/catalog/deregister", `{"Node": "lost"}`)
	if status := awaitStatus("waits for 1 of its proxies"); !strings.Contains(status, "publishing") {
		t.Errorf("the rotation did not wait for the peer: %s", status)
	}
	must(t, peer.cfg, http.MethodPut, "/v1/catalog/deregister", `{"Node": "lost"}`)
	if status := awaitStatus(`"none"`); strings.Contains(status, "OldRoots") {
		t.Errorf("the old root is still trusted: %s", status)
	}
}
