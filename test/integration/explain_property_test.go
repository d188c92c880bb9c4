//go:build ci || release

package integration

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// explain returns the explanation for a query.
func (m *meshAgent) explain(query string) *proxyapi.Explanation {
	m.Helper()
	r, err := http.NewRequestWithContext(m.ctx, http.MethodGet, "http://"+m.address+"/v1/connect/explain?"+query, nil)
	m.must(err)
	r.Header.Set("X-Consul-Token", management)
	response, err := http.DefaultClient.Do(r)
	m.must(err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		m.Fatalf("explain?%s: %s", query, text)
	}
	var out proxyapi.Explanation
	m.must(decodeBody(response, &out))
	return &out
}

// explainedMesh are two peered clusters. In shop a and b have instances, and v is only a name. In east a has an instance, and web
// calls all three names, in its own cluster and in shop.
type explainedMesh struct {
	shop, east *peeredMesh
	random     *rand.Rand
	upstreams  []api.Upstream // of web
	changes    []string       // for the message of a failure
}

var explainedNames = []string{"a", "b", "v"}

// Over random changes of exports, groups, resolvers, intentions and health, explain says that a call arrives exactly when a
// call through Envoy does. The health of gateways does not change: a critical one that still works is the last resort.
func TestEnvoyPeers_ExplainMatchesCalls(t *testing.T) {
	tier.In(t, "release:explain")
	t.Parallel()
	realenvoy.Path(t)
	seeds, steps := uint64(1), 30
	if tier.Release.Enabled() {
		seeds, steps = 4, 80
	}
	for seed := range seeds {
		for n, protocol := range []string{"tcp", "http"} {
			t.Run(fmt.Sprint(protocol, " seed ", seed), func(t *testing.T) {
				t.Parallel()
				m := startExplained(t, protocol, rand.New(rand.NewPCG(seed, uint64(n))))
				arrived := 0
				for range steps {
					m.change()
					arrived += m.compare(t)
				}
				calls := steps * len(m.upstreams)
				if t.Logf("%d of %d calls arrive", arrived, calls); arrived < calls/10 || arrived > calls*9/10 {
					t.Error("the set-ups are too one-sided")
				}
			})
		}
	}
}

func startExplained(t *testing.T, protocol string, random *rand.Rand) *explainedMesh {
	m := &explainedMesh{shop: startStreaming(t, "shop"), east: startStreaming(t, "east"), random: random}
	for _, c := range []*peeredMesh{m.shop, m.east} {
		c.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": protocol}})
		c.sidecar("a", helloServer(t))
	}
	m.shop.sidecar("b", helloServer(t))
	m.shop.startGateway(false)
	m.east.dials(m.shop)
	m.shop.write(&api.SamenessGroupConfigEntry{
		Kind: api.SamenessGroup, Name: "all", IncludeLocal: true,
		Members: []api.SamenessGroupMember{{Peer: "east"}},
	})
	m.shop.exports([]string{"east"}, "*")
	m.shop.intend("*", fromPeer("east", "web", api.IntentionActionAllow))
	m.east.setIntention("web", "a", api.IntentionActionAllow)
	for _, name := range explainedNames {
		for _, peer := range []string{"", "shop"} {
			m.upstreams = append(m.upstreams, api.Upstream{DestinationName: name, DestinationPeer: peer, LocalBindPort: freePort(t)})
		}
	}
	m.east.sidecar("web", 1, m.upstreams...)
	return m
}

func (m *explainedMesh) pick(choices ...string) string { return choices[m.random.IntN(len(choices))] }

// change makes a random change. Entries that are refused, such as circular redirects, change nothing.
func (m *explainedMesh) change() {
	name, other := m.pick(explainedNames...), m.pick(explainedNames...)
	c, entry := m.shop, ""
	switch m.random.IntN(7) {
	case 0:
		var services []string
		for _, s := range []string{"a", "b", "v", "*"} {
			if m.random.IntN(2) == 0 {
				consumer := m.pick(`"Peer": "east"`, `"SamenessGroup": "all"`, `"Peer": "east"`, `"Peer": "west"`)
				services = append(services, fmt.Sprintf(`{"Name": %q, "Consumers": [{%s}]}`, s, consumer))
			}
		}
		entry = `"Kind": "exported-services", "Name": "default", "Services": [` + strings.Join(services, ",") + `]`
	case 1:
		entry = `"Kind": "sameness-group", "Name": "all", "IncludeLocal": true, "Members": [{"Peer": "` + m.pick("east", "east", "west") + `"}]`
	case 2:
		c, entry = m.east, fmt.Sprintf(`"Kind": "sameness-group", "Name": "all", "DefaultForFailover": %s, "Members": [%s]`,
			m.pick("true", "true", "false"), m.pick(`{"Partition": "default"}, {"Peer": "shop"}`, `{"Peer": "shop"}, {"Partition": "default"}`))
	case 3:
		entry = fmt.Sprintf(`"Kind": "service-resolver", "Name": %q, %s`, name, m.pick(
			`"ConnectTimeout": "5s"`, `"Redirect": {"Service": "`+other+`"}`, `"Failover": {"*": {"Service": "`+other+`"}}`,
			`"DefaultSubset": "none", "Subsets": {"none": {"Filter": "Service.Meta.version == none"}}`))
	case 4:
		c, entry = m.east, fmt.Sprintf(`"Kind": "service-resolver", "Name": %q, %s`, name, m.pick(
			`"ConnectTimeout": "5s"`, `"Redirect": {"Service": "`+other+`"}`, `"Redirect": {"Service": "`+other+`", "Peer": "shop"}`,
			`"Failover": {"*": {"Targets": [{"Service": "`+other+`", "Peer": "shop"}, {"Service": "a"}]}}`,
			`"Failover": {"*": {"SamenessGroup": "all"}}`))
	case 5:
		origin := m.pick(`"Peer": "east",`, `"Peer": "east",`, `"SamenessGroup": "all",`, "")
		if m.random.IntN(4) == 0 {
			c, origin = m.east, ""
		}
		entry = fmt.Sprintf(`"Kind": "service-intentions", "Name": %q, "Sources": [{%s "Name": %q, "Action": %q}]`,
			m.pick("a", "b", "*"), origin, m.pick("web", "*"), m.pick("allow", "allow", "allow", "deny"))
	case 6:
		m.changeHealth()
		return
	}
	e, err := api.DecodeConfigEntryFromJSON([]byte("{" + entry + "}"))
	c.must(err)
	if _, _, err := c.client.ConfigEntries().Set(e, nil); err == nil {
		m.changes = append(m.changes, c.name+": "+entry)
	}
}

// changeHealth makes an instance or its sidecar critical, or both healthy.
func (m *explainedMesh) changeHealth() {
	c, id := m.shop, m.pick("a", "b")
	if m.random.IntN(3) == 0 {
		c, id = m.east, "a"
	}
	critical := m.pick(id, id+"-sidecar-proxy", "", "")
	for _, s := range []string{id, id + "-sidecar-proxy"} {
		if s == critical {
			c.must(c.client.Agent().EnableServiceMaintenance(s, ""))
		} else {
			c.must(c.client.Agent().DisableServiceMaintenance(s))
		}
	}
	m.changes = append(m.changes, fmt.Sprintf("%s: of %s and its sidecar %q is critical", c.name, id, critical))
}

// explained asks as an operator would: in east, and in shop if east says that the other cluster decides. It returns why the call
// does not arrive, or nil.
func (m *explainedMesh) explained(u api.Upstream) *finding.Finding {
	s := configuredResult(m.east.explain("source=web&destination=" + u.DestinationName + "&destination-peer=" + u.DestinationPeer))
	if s.Result != proxyapi.Unknown {
		return s.Finding
	}
	words := strings.Fields(s.Finding.Remedy) // ends with the destination
	return configuredResult(m.shop.explain("source=web&source-peer=east&destination=" + words[len(words)-1])).Finding
}

// configuredResult returns the first stage that is not good. It omits the observations, which describe the minute before a change.
func configuredResult(x *proxyapi.Explanation) proxyapi.Stage {
	for _, s := range x.Stages {
		if s.Result != proxyapi.Good && s.Name != proxyapi.StageObservations {
			return s
		}
	}
	return proxyapi.Stage{Result: proxyapi.Good}
}

// compare waits until explain and the calls agree several times in a row, and returns how many calls arrive.
func (m *explainedMesh) compare(t *testing.T) (arrived int) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for agreed, deadline := 0, time.Now().Add(time.Minute); agreed < 3; <-tick.C {
		agreed, arrived = agreed+1, 0
		statuses := make([]int, len(m.upstreams))
		var calls sync.WaitGroup // at once, since a TCP connection fails only after its retries
		for i, u := range m.upstreams {
			calls.Go(func() { statuses[i] = httpStatus("http://" + onLoopback(u.LocalBindPort)) })
		}
		calls.Wait()
		for i, u := range m.upstreams {
			problem, arrives := m.explained(u), statuses[i] == http.StatusOK
			if arrives {
				arrived++
			}
			if arrives == (problem == nil) {
				continue
			}
			if agreed = 0; time.Now().After(deadline) {
				t.Fatalf("a call to %s of peer %q arrives: %v; explain finds %+v; after\n%s",
					u.DestinationName, u.DestinationPeer, arrives, problem, strings.Join(m.changes, "\n"))
			}
		}
	}
	return arrived
}
