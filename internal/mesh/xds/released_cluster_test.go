package xds

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

// formerCluster is the cluster of a TCP service in release 1353c8e.
const formerCluster = `{"name":"local_app","type":"EDS","edsClusterConfig":{"edsConfig":{"ads":{},"resourceApiVersion":"V3"}},"connectTimeout":"5s",
	"circuitBreakers":{"thresholds":[{"maxConnections":4294967295,"maxPendingRequests":4294967295,"maxRequests":4294967295}]}}`

// Connections from before an upgrade of the agent are closed when the caller is denied after the upgrade.
func TestLegacyRules_RandomIntentions(t *testing.T) {
	got, want := &cluster.Cluster{}, &cluster.Cluster{}
	all, err := (&Builder{Internal: true}).Build(shop(allowed))
	if err != nil {
		t.Fatal(err)
	}
	unpack(t, all[Cluster][localApp], got)
	if err := protojson.Unmarshal([]byte(formerCluster), want); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(got, want) {
		t.Errorf("Envoy replaces the cluster, and open connections keep the rules of before: %v", got)
	}

	near := regexp.MustCompile("^spiffe://" + regexp.QuoteMeta(trustDomain) + "/ns/default/dc/[^/]+/svc/[^/A-Z]+$")
	random := rand.New(rand.NewPCG(9, 10))
	for range 1000 {
		all := randomIntentions(random, func() []configentry.Permission { return []configentry.Permission{{Action: configentry.Allow}} })
		defaultAllow := random.IntN(2) == 0
		b := &Part{Snapshot: shop(intended(all...), func(s *proxycfg.Snapshot) { s.DefaultAllow = defaultAllow })}
		metadata := b.ruleMetadata()
		b.addLegacyRules(metadata)
		rules := metadata.FilterMetadata[metadataKey].AsMap()
		caller, uri := randomCaller(random)
		uri = strings.Replace(uri, "/dc2/", "/dc1/", 1)
		listed := func(key string) bool { _, found := rules[key].(map[string]any)[uri]; return found }
		denied := rules["neighbours"].(bool)
		if !near.MatchString(uri) {
			denied = rules["some"].(bool) && regexp.MustCompile(rules["exceptions"].(string)).MatchString(uri) != rules["default"].(bool)
		}
		denied = listed(metaDenied) || denied && !listed(metaAllowed)
		if want := intention.Evaluate(caller, ourselves, all, defaultAllow).Allowed; denied == want {
			t.Fatalf("default allow %v: %s is denied: %v, and allowed: %v\nintentions %+v\nrules %v", defaultAllow, uri, denied, want, all, rules)
		}
	}
}
