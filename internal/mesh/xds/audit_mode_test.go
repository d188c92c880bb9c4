package xds

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Audit mode lifts intentions only: other partitions of a peer, requests of unknown clusters and a revoked proxy stay closed.
func TestAuditMode_StaysClosed(t *testing.T) {
	s := &proxycfg.Snapshot{TrustDomain: "own.consul", Datacenter: "dc1", Rules: proxycfg.Rules{Audit: true}}
	s.Importers = []proxycfg.Peer{{Name: "west", TrustDomain: "west.consul", Partition: "shop"}}
	b := &Part{Snapshot: s}
	if callers := b.forPeer(&s.Importers[0]).callerRules(); !callers.child("shop").allow || callers.child("other").allow {
		t.Error("SAFETY: the allowed callers of a peer are not exactly those of the peered partition")
	}
	if r := b.requestRules(); r.Rules.Action != rbac.RBAC_DENY || r.Rules.Policies[policyLayer4] == nil || r.ShadowRules == nil {
		t.Errorf("SAFETY: requestRules() = %v, want a denial of unknown clusters, and shadow rules", r)
	}
	if callerRulesOf(s.Revoked()).allow {
		t.Error("SAFETY: a proxy with a revoked token allows callers")
	}
}

func TestAuditMode_OnlyExactDenialsHold(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	denyAll := func() []configentry.Permission {
		return []configentry.Permission{{Action: configentry.Deny, HTTP: &configentry.HTTPPermission{PathPrefix: "/"}}}
	}
	for range 1000 {
		all := randomIntentions(random, denyAll)
		s := shop(intended(all...), func(s *proxycfg.Snapshot) { s.Audit, s.DefaultAllow = true, random.IntN(2) == 0 })
		caller, uri := randomCaller(random)
		want := !slices.ContainsFunc(all, func(i intention.Intention) bool {
			return i.Action == configentry.Deny && i.DestinationName == "shop" && i.Source().Folded() == caller.Folded()
		})
		connects, requests := mayConnect(s, uri), allows((&Part{Snapshot: s}).requestRules().Rules, request{uri: uri, path: "/"})
		if connects != want || requests != want {
			t.Fatalf("SAFETY: %s may connect: %v, may send requests: %v; want %v\nintentions %+v", caller, connects, requests, want, all)
		}
	}
}

// The rules for a peer's upgraded connections turn Permissions into an Action, which must not count as an exact denial.
func TestAuditMode_ExactDenialOfPeer(t *testing.T) {
	denial := from("web", configentry.Deny, 9)
	byRequest := from("job", "", 9, configentry.Permission{Action: configentry.Deny, HTTP: &configentry.HTTPPermission{PathPrefix: "/"}})
	denial.SourcePeer, byRequest.SourcePeer = "west", "west"
	s := shop(intended(denial, byRequest), func(s *proxycfg.Snapshot) { s.Audit = true })
	s.Importers = []proxycfg.Peer{{Name: "west", TrustDomain: "west.consul", Partition: "default"}}
	b := &Part{Snapshot: s}
	for name, list := range map[string]string{
		"connections": b.forPeer(&s.Importers[0]).callerRules().ruleList(),
		"upgrades":    b.upgradeRules().GetStructValue().Fields["spiffe://west.consul"].GetStructValue().Fields[metaRules].GetStringValue(),
	} {
		if !strings.Contains(list, "/default/web=0") || strings.Contains(list, "job=0") {
			t.Errorf("SAFETY: the rules for %s are %q, want only web denied", name, list)
		}
	}
	if !mayConnect(s, "spiffe://"+trustDomain+"/ns/default/dc/dc1/svc/web") {
		t.Error("SAFETY: the denial of a peer's web stops this cluster's")
	}
}
