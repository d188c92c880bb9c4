//go:build ci || release

package integration

import (
	"net"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

type auditEntry struct {
	api.ServiceIntentionsConfigEntry
	Mode string
}

// Audit mode lets denied connections and requests through, they are observed, and enforcing ends them.
func TestAuditMode_Envoy(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	m.setIntention("web", "api", "", &api.IntentionPermission{Action: "allow", HTTP: &api.IntentionHTTPPermission{PathPrefix: "/v1"}})
	m.setIntention("*", "db", api.IntentionActionDeny)
	m.write(&auditEntry{api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "*"}, "audit"})
	callee := m.sidecar("api", helloServer(t))
	m.sidecar("db", greetingServer(t))
	m.builtIn("cache", greetingServer(t))
	var upstreams []api.Upstream
	at := map[string]string{}
	for _, name := range []string{"api", "db", "cache"} {
		port := freePort(t)
		upstreams, at[name] = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: port}), onLoopback(port)
	}
	m.sidecar("web", 1, upstreams...)
	open := map[string]net.Conn{}
	testkit.Eventually(t, "all calls to be let through and observed", func() bool {
		for _, name := range []string{"db", "cache"} {
			c, first := greeting(t, at[name])
			if open[name] = c; first != "hello" {
				return false
			}
		}
		var list observed.List
		_, err := m.client.Raw().Query("/v1/connect/intentions/observed", &list, &api.QueryOptions{})
		m.must(err)
		var decisions []observed.Decision
		for _, c := range list.Calls {
			decisions = append(decisions, c.Decision)
		}
		return httpStatus("http://"+at["api"]+"/admin") == http.StatusOK &&
			slices.Equal(decisions, []observed.Decision{observed.ByRequest, observed.WouldDeny, observed.WouldDeny})
	})
	if stats := callee.stats(t, "public_listener.rbac.shadow_denied"); !regexp.MustCompile(`[1-9]\d*\s*$`).MatchString(stats) {
		t.Errorf("Envoy's counter of requests that would be denied: %q", stats)
	}
	m.write(&auditEntry{api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "*"}, "enforce"})
	testkit.Eventually(t, "SAFETY: denied connections and requests to end", func() bool {
		return !echoes(open["db"]) && !echoes(open["cache"]) && httpStatus("http://"+at["api"]+"/admin") == http.StatusForbidden
	})
}

// An exact denial ends the calls of one caller in audit mode, at each kind of proxy. Another caller keeps its connections.
func TestAuditMode_ExactDenialHolds(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	m.write(&auditEntry{api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "*"}, "audit"})
	m.sidecar("api", helloServer(t))
	m.sidecar("db", greetingServer(t))
	m.builtIn("cache", greetingServer(t))
	overTCP := []string{"cache", "db"}
	all := append([]string{"api"}, overTCP...)

	type pair struct{ from, to string }
	at, open := map[pair]string{}, map[pair]net.Conn{}
	for _, from := range []string{"job", "web"} {
		var upstreams []api.Upstream
		for _, to := range all {
			port := freePort(t)
			upstreams = append(upstreams, api.Upstream{DestinationName: to, LocalBindPort: port})
			at[pair{from, to}] = onLoopback(port)
		}
		m.sidecar(from, 1, upstreams...)
	}
	arrives := func(p pair) bool {
		if p.to == "api" {
			return httpStatus("http://"+at[p]) == http.StatusOK
		}
		c, first := greeting(t, at[p])
		if first == "hello" && open[p] == nil {
			open[p] = c
		}
		return first == "hello"
	}
	for p := range at {
		testkit.Eventually(t, "audit mode to lift the default", func() bool { return arrives(p) })
	}

	for _, to := range all {
		m.setIntention("web", to, api.IntentionActionDeny)
	}
	for _, to := range all {
		testkit.Eventually(t, "SAFETY: the calls of web to "+to+" to be denied", func() bool { return !arrives(pair{"web", to}) })
		if !arrives(pair{"job", to}) {
			t.Errorf("SAFETY: the denial of web stops the calls of job to %s", to)
		}
	}
	for _, to := range overTCP {
		testkit.Eventually(t, "SAFETY: the connection of web to "+to+" to end", func() bool { return !echoes(open[pair{"web", to}]) })
		if !echoes(open[pair{"job", to}]) {
			t.Errorf("SAFETY: the denial of web has closed the connection of job to %s", to)
		}
	}
	testkit.Eventually(t, "the calls of web to be counted as denied", func() bool {
		for _, to := range all {
			arrives(pair{"web", to})
		}
		var list observed.List
		_, err := m.client.Raw().Query("/v1/connect/intentions/observed", &list, &api.QueryOptions{})
		m.must(err)
		isOther := func(c observed.Call) bool {
			return c.Source.Name != "web" || c.Decision != observed.Denied || c.AtRisk()
		}
		return len(slices.DeleteFunc(list.Calls, isOther)) == len(all)
	})
}
