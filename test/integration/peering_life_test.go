//go:build ci || release

package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// tokenFor returns a peering token for a peer that reaches the cluster at an address.
func tokenFor(t *testing.T, cfg config.Config, peer, address string) string {
	t.Helper()
	var token struct{ PeeringToken string }
	testkit.Eventually(t, "a peering token", func() bool {
		status, text := call(t, cfg, http.MethodPost, "/v1/peering/token",
			fmt.Sprintf(`{"PeerName": %q, "ServerExternalAddresses": [%q]}`, peer, address))
		return status == http.StatusOK && json.Unmarshal([]byte(text), &token) == nil
	})
	return token.PeeringToken
}

func establishBody(peer, token string) string {
	return fmt.Sprintf(`{"PeerName": %q, "PeeringToken": %q}`, peer, token)
}

func establishWith(t *testing.T, cfg config.Config, peer, token string) {
	t.Helper()
	must(t, cfg, http.MethodPost, "/v1/peering/establish", establishBody(peer, token))
}

// awaitResponse waits until the response to a GET request has all parts.
func awaitResponse(t *testing.T, cfg config.Config, path string, parts ...string) {
	t.Helper()
	text, found := "", false
	defer func() {
		if !found {
			t.Logf("the last response: %s", text)
		}
	}()
	testkit.Eventually(t, fmt.Sprintf("%q in %s", parts, path), func() bool {
		_, text = call(t, cfg, http.MethodGet, path, "")
		found = true
		for _, part := range parts {
			found = found && strings.Contains(text, part)
		}
		return found
	})
}

// awaitExchange exports a new service to the peer fromName of one cluster, and waits until the other has it from toName.
func awaitExchange(t *testing.T, from config.Config, fromName string, to config.Config, toName string) {
	t.Helper()
	service := "s" + uuid.New()
	must(t, from, http.MethodPut, "/v1/config",
		fmt.Sprintf(`{"Kind": "exported-services", "Name": "default", "Services": [{"Name": "*", "Consumers": [{"Peer": %q}]}]}`, fromName))
	must(t, from, http.MethodPut, "/v1/catalog/register",
		fmt.Sprintf(`{"Node": "n1", "Address": "127.0.0.1", "Service": {"Service": %q, "Port": 80}}`, service))
	awaitResponse(t, to, "/v1/health/service/"+service+"?passing&peer="+toName, `"Service":"`+service+`"`)
}

const attentionPath = "/v1/operator/attention"

func TestPeering_EstablishAgainAtFollower(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	theirs := threeServers(t)
	for i := range theirs {
		c := &theirs[i]
		c.Datacenter, c.PrimaryDatacenter, c.ConnectEnabled, c.PeeringEnabled, c.Ports.GRPCTLS = "dc2", "dc2", true, true, freePort(t)
	}
	startAll(t, theirs)
	dialer := peeringServerWith(t, "dc1", time.Minute)
	address := func(leads bool) (found string) {
		testkit.Eventually(t, "a leader", func() bool {
			_, leader := raftNames(t, theirs[0])
			for _, cfg := range theirs {
				if (cfg.NodeName == leader) == leads {
					found = fmt.Sprint("127.0.0.1:", cfg.Ports.GRPCTLS)
				}
			}
			return leader != ""
		})
		return found
	}
	balancer := newForwarder(t, address(true))
	token := tokenFor(t, theirs[0], "dc1", balancer.Addr().String())
	establishWith(t, dialer.cfg, "dc2", token)
	awaitExchange(t, theirs[0], "dc1", dialer.cfg, "dc2")

	for _, kind := range []string{"used", "new"} {
		if kind == "new" {
			token = tokenFor(t, theirs[0], "dc1", balancer.Addr().String())
		}
		balancer.redirect(address(false))
		establishWith(t, dialer.cfg, "dc2", token)
		balancer.set(false) // ends the stream
		testkit.Eventually(t, "the "+kind+" token is tried", func() bool {
			balancer.redirect(address(true))
			p, err := dialer.Store.Read().Peering(nil, "default", "dc2")
			return err == nil && p.Dialer.TokenSecret == ""
		})
		awaitExchange(t, theirs[0], "dc1", dialer.cfg, "dc2")
		status, text := call(t, dialer.cfg, http.MethodPost, "/v1/peering/establish", establishBody("other", token))
		if status != http.StatusBadRequest || !strings.Contains(text, "used already") {
			t.Errorf("SAFETY: the %s token is valid again: %d %s", kind, status, text)
		}
	}
}

func TestPeering_SecondServesAfterFirstIsDeleted(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	dialer, acceptor := peeringServerWith(t, "dc1", time.Minute), peeringServerWith(t, "dc2", time.Minute)
	awaitIdentity := func(name string) {
		for _, s := range []*server{dialer, acceptor} {
			testkit.Eventually(t, name+" has the roots for calls", func() bool {
				p, err := s.Store.Read().Peering(nil, "default", name)
				return err == nil && p.State == peering.Active && p.Remote.TrustDomain != "" && len(p.Remote.Roots) > 0
			})
		}
	}
	establishWith(t, dialer.cfg, "first", tokenFor(t, acceptor.cfg, "first", acceptor.peeringAddress()))
	awaitIdentity("first")
	establishWith(t, dialer.cfg, "second", tokenFor(t, acceptor.cfg, "second", acceptor.peeringAddress()))
	for _, s := range []*server{dialer, acceptor} {
		awaitResponse(t, s.cfg, attentionPath, "Peer second cannot be called")
	}
	must(t, dialer.cfg, http.MethodDelete, "/v1/peering/first", "")
	awaitIdentity("second")
}

// The attention list names a remedy for each loss, and it works.
func TestPeering_Remedies(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	dialer, acceptor := peeringServer(t, "dc1"), peeringServer(t, "dc2")
	gateway := newForwarder(t, acceptor.peeringAddress())
	save := func() string { return must(t, acceptor.cfg, http.MethodGet, "/v1/snapshot", "") }
	renew := func() {
		t.Helper()
		establishWith(t, dialer.cfg, "dc2", tokenFor(t, acceptor.cfg, "dc1", gateway.Addr().String()))
		awaitExchange(t, acceptor.cfg, "dc1", dialer.cfg, "dc2")
		awaitResponse(t, dialer.cfg, attentionPath, `"Kind":"peerings","Count":0`)
	}
	beforePeering := save()
	token := tokenFor(t, acceptor.cfg, "dc1", gateway.Addr().String())
	beforeEstablish := save()

	t.Log("the other cluster never answers")
	gateway.set(true)
	establishWith(t, dialer.cfg, "dc2", token)
	awaitResponse(t, dialer.cfg, attentionPath, "The connection to peer dc2 is not established")
	awaitResponse(t, dialer.cfg, "/v1/peering/dc2", `"LastError":"`+gateway.Addr().String())
	gateway.set(false)
	awaitExchange(t, acceptor.cfg, "dc1", dialer.cfg, "dc2")

	t.Log("its only address changes")
	gateway.set(true)
	gateway = newForwarder(t, acceptor.peeringAddress())
	awaitResponse(t, dialer.cfg, attentionPath, "Peer dc2 does not respond", "new addresses, generate a new token in the peer cluster")
	awaitResponse(t, acceptor.cfg, attentionPath, "Peer dc1 does not respond", "generate a new token here")
	renew()

	t.Log("it restores a snapshot without the secret")
	must(t, acceptor.cfg, http.MethodPut, "/v1/snapshot", beforeEstablish)
	awaitResponse(t, dialer.cfg, attentionPath, "Peer dc2 refuses this cluster", "generate a new token in the peer cluster")
	awaitResponse(t, dialer.cfg, "/v1/peering/dc2", "lost by restoring a snapshot")
	renew()

	t.Log("it restores a snapshot without the peering")
	must(t, acceptor.cfg, http.MethodPut, "/v1/snapshot", beforePeering)
	awaitResponse(t, dialer.cfg, attentionPath, "lost it in a snapshot restore", "with a new token")
	renew()

	t.Log("it is rebuilt")
	acceptor = peeringServer(t, "dc2")
	gateway.redirect(acceptor.peeringAddress())
	gateway.set(false)
	awaitResponse(t, dialer.cfg, attentionPath, "rebuilt, delete the peering here first")
	must(t, dialer.cfg, http.MethodDelete, "/v1/peering/dc2", "")
	renew()
}

func TestPeering_RestoredCopyIsRefused(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	production, acceptor := peeringServerWith(t, "dc1", time.Minute), peeringServerWith(t, "dc2", time.Minute)
	establishWith(t, production.cfg, "dc2", tokenFor(t, acceptor.cfg, "dc1", acceptor.peeringAddress()))
	awaitExchange(t, production.cfg, "dc2", acceptor.cfg, "dc1")
	drill := peeringServer(t, "dc1")
	must(t, drill.cfg, http.MethodPut, "/v1/snapshot", must(t, production.cfg, http.MethodGet, "/v1/snapshot", ""))
	must(t, drill.cfg, http.MethodPut, "/v1/catalog/register", `{"Node": "drill", "Address": "127.0.0.2", "Service": {"Service": "drill"}}`)
	awaitResponse(t, acceptor.cfg, attentionPath, "A second cluster is trying to connect as peer dc1")
	awaitResponse(t, drill.cfg, attentionPath, "If this cluster is only a copy, delete the peering here")
	if text := must(t, acceptor.cfg, http.MethodGet, "/v1/catalog/service/drill?peer=dc1", ""); strings.Contains(text, "127.0.0.2") {
		t.Errorf("SAFETY: the peer has an instance of the copy: %s", text)
	}
	must(t, drill.cfg, http.MethodDelete, "/v1/peering/dc2", "")
	awaitResponse(t, drill.cfg, "/v1/peering/dc2", "Peering not found")
	awaitExchange(t, production.cfg, "dc2", acceptor.cfg, "dc1")
	if strings.Contains(acceptor.log.String(), "has deleted the peering") {
		t.Error("SAFETY: the copy has ended the peering")
	}
}
