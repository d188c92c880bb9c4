//go:build ci || release

package integration

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"go/version"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// For random entries and requests, explain names the status, the service and the path that a request through Envoy gets.
// LICTOR_TEST_SEED selects others.
func TestEnvoy_ExplainMatchesRequests(t *testing.T) {
	tier.In(t, "release:explain")
	t.Parallel()
	realenvoy.Path(t)
	seed := tier.Seed(t)
	m := startRouted(t, rand.New(rand.NewPCG(seed, 0)))
	normalizations, configurations, requests := 5, 6, 50
	if tier.Release.Enabled() {
		normalizations = 30
	}
	for range normalizations {
		m.writeEntry(m.drawMesh())
		for range configurations {
			m.writeEntries()
			m.awaitProxies()
			for range requests {
				m.compare(m.drawRequest())
			}
		}
	}

	total := normalizations * configurations * requests
	t.Logf("REPORT: LICTOR_TEST_SEED=%d: %d of %d requests differ; by status: %v", seed, m.differences, total, m.statuses)
	for _, status := range []string{"200", "400", "403"} {
		if m.statuses[status] < total/50 {
			t.Errorf("%d of %d requests got status %s, want 2%%: the input is too one-sided", m.statuses[status], total, status)
		}
	}
}

// routedMesh has the services a and b, and v, which is only a name. The sidecar of web, the ingress gateway front and the API gateway
// door call all three.
type routedMesh struct {
	*meshAgent
	random  *rand.Rand
	recent  bool           // Envoy is the release that explain describes
	ports   map[string]int // by gateway, and by upstream of web
	proxies []sidecar
	entries map[string]string // the stored entries, for the message of a failure

	statuses    map[string]int
	differences int
}

var routedNames = []string{"a", "b", "v"}

func startRouted(t *testing.T, random *rand.Rand) *routedMesh {
	m := &routedMesh{random: random, ports: map[string]int{}, entries: map[string]string{}, statuses: map[string]int{}}
	m.recent = version.Compare("go"+realenvoy.Version(t), "go1.40") >= 0
	m.meshAgent = startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = m.pick("allow", "deny") })
	for _, name := range append([]string{"front", "door"}, routedNames...) {
		m.ports[name] = freePort(t)
	}
	m.writeEntry(object{"Kind": "proxy-defaults", "Name": "global", "Config": object{"protocol": "http"}})
	m.writeEntry(object{"Kind": "service-resolver", "Name": "v", "Redirect": object{"Service": "a"}})
	m.writeEntry(object{"Kind": "jwt-provider", "Name": "staff", "JSONWebKeySet": object{"Local": object{"JWKS": unusedKeys()}}})
	m.writeEntry(object{"Kind": "api-gateway", "Name": "door", "Listeners": []object{
		{"Name": "all", "Port": m.ports["door"], "Protocol": "http"},
	}})
	var upstreams []api.Upstream
	for _, name := range routedNames {
		upstreams = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: m.ports[name]})
	}
	m.proxies = []sidecar{
		m.sidecar("a", targetEcho(t, "a")), m.sidecar("b", targetEcho(t, "b")), m.sidecar("web", 1, upstreams...),
		m.gateway(api.ServiceKindIngressGateway, "front"), m.gateway(api.ServiceKindAPIGateway, "door"),
	}
	return m
}

// targetEcho starts an application that responds with its name and the target of the request, which net/http might reject.
func targetEcho(t *testing.T, name string) int {
	return serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) {
		for r := bufio.NewReader(c); ; {
			request, err := readHead(r)
			if err != nil {
				return
			}
			body := name + " " + strings.Fields(request.start)[1]
			_, _ = fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		}
	}).(*net.TCPAddr).Port
}

func (m *routedMesh) writeEntry(entry object) {
	m.Helper()
	text, err := json.Marshal(entry)
	m.must(err)
	if _, err := m.client.Raw().Write("/v1/config", entry, nil, nil); err != nil {
		m.Fatalf("write %s: %v", text, err)
	}
	m.entries[fmt.Sprint(entry["Kind"], " ", entry["Name"])] = string(text)
}

// awaitProxies waits until all proxies have acknowledged the entries, and have no connections with earlier settings.
func (m *routedMesh) awaitProxies() {
	testkit.Eventually(m.T, "all proxies to acknowledge", func() bool {
		var unsynced []proxycfg.SyncStatus
		_, err := m.client.Raw().Query("/v1/connect/proxies/unsynced", &unsynced, nil)
		return err == nil && len(unsynced) == 0
	})
	const changing = "/stats?filter=" + `^(listener_manager.total_.*(draining|warming)|cluster_manager.warming_clusters)$`
	for _, p := range m.proxies {
		testkit.Eventually(m.T, "Envoy to finish the change", func() bool {
			r, err := http.Get("http://" + p.admin + changing)
			if err != nil {
				return false
			}
			defer r.Body.Close()
			text, err := io.ReadAll(r.Body)
			return err == nil && len(text) > 0 && strings.Count(string(text), ": 0\n") == strings.Count(string(text), "\n")
		})
	}
}

// routedRequest is a request of web or to a gateway.
type routedRequest struct {
	source, destination string
	method, target      string
	headers             []string
}

// send returns the status, and for 200 the service and the target that it has received.
func (m *routedMesh) send(r routedRequest) string {
	conn, err := net.DialTimeout("tcp", onLoopback(cmp.Or(m.ports[r.source], m.ports[r.destination])), soon)
	m.must(err)
	defer conn.Close()
	m.must(conn.SetDeadline(time.Now().Add(soon)))
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\n%s\r\n\r\n", r.method, r.target, strings.Join(r.headers, "\r\n"))
	m.must(err)
	reader := bufio.NewReader(conn)
	response, err := readHead(reader)
	m.must(err)
	if response.status() != http.StatusOK {
		return strconv.Itoa(response.status())
	}
	m.must(response.readBody(reader, false))
	return "200 " + response.body
}

// predict returns the results of send that explain expects, one for each branch of a split. It returns none if the gateway does not
// route the request to the destination.
func (m *routedMesh) predict(r routedRequest, destination string) (results []string) {
	x := m.explain(url.Values{
		"source": {r.source}, "destination": {destination}, "method": {r.method}, "path": {r.target}, "header": r.headers,
	}.Encode())
	for _, s := range x.Stages {
		switch {
		case s.Result == proxyapi.Good || s.Name == proxyapi.StageObservations:
		case s.Name == proxyapi.StageVersion: // the other stages describe 1.40, and an older Envoy gets only common requests
		case s.Finding.Code == finding.ExplainGatewayMismatch || s.Finding.Code == finding.ExplainGatewayNoRoute:
			return nil
		case s.Result == proxyapi.Unknown:
			return []string{"unknown: " + s.Finding.What}
		case x.Arrives:
			return []string{"Arrives, although " + s.Finding.What}
		case s.Name != proxyapi.StageNormalization && s.Name != proxyapi.StageIntentions:
			return []string{strconv.Itoa(s.Status)}
		}
	}
	for _, end := range x.Ends {
		switch t := end.Targets[0]; {
		case end.Share == 0:
		case t.Allowed:
			results = append(results, "200 "+t.Service+" "+t.Path)
		case x.Arrives:
			return []string{"Arrives, although " + t.Reason}
		default:
			results = append(results, strconv.Itoa(t.Status))
		}
	}
	return results
}

func (m *routedMesh) compare(r routedRequest) {
	destinations := []string{r.destination}
	if r.source == "door" { // its routes select the destination
		destinations = routedNames
	}
	var want []string
	for _, name := range destinations {
		want = append(want, m.predict(r, name)...)
	}
	if len(want) == 0 {
		want = []string{"404"}
	}

	got := m.send(r)
	m.statuses[got[:3]]++
	if slices.Contains(want, got) {
		return
	}
	m.differences++
	if m.differences <= 20 {
		m.Errorf("%q: Envoy gives %q, explain one of %q", r, got, want)
	}
	if m.differences == 1 {
		m.Logf("the entries:\n%s", strings.Join(slices.Sorted(maps.Values(m.entries)), "\n"))
	}
}
