package trafficapi_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	callsAPI    = `{"Upstreams":[{"DestinationName":"API","LocalBindPort":1}]}`
	callsByName = `{"Config":{"name_ports":[80]}}`

	apiHTTP   = `service-defaults api "Protocol":"http"`
	apiTCP    = `service-defaults api "Protocol":"tcp"`
	stickyAPI = `service-resolver api "LoadBalancer":{"Policy":"ring_hash","HashPolicies":[{"Field":"header","FieldValue":"sid"}]}`
	routedAPI = `service-router api "Routes":[{"Destination":{"RequestTimeout":"1s"}}]`
	ejecting  = `service-defaults web "UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"MaxFailures":5,"BaseEjectionTime":"30s"}}}`
)

type adviceWorld struct {
	*apitest.EntryWorld
	api      *trafficapi.API
	sidecars int

	rollback bool                // of the next sidecars
	staying  []callstats.Staying // the same
}

// newAdviceWorld returns an empty mesh. With called, web has called api ten minutes ago.
func newAdviceWorld(t testing.TB, called bool) *adviceWorld {
	w := &adviceWorld{EntryWorld: apitest.NewEntryWorld(t)}
	w.api = &trafficapi.API{Graph: trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend}}, Calls: heard()}
	if called {
		pair := traffic("web", "api", 1)
		pair.Last = w.api.Graph.Time().Add(-10 * time.Minute)
		w.api.Calls = heard(pair)
	}
	return w
}

// write stores entries of the form KIND NAME FIELDS.
func (w *adviceWorld) write(entries ...string) {
	for _, text := range entries {
		parts := strings.SplitN(text, " ", 3)
		w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":%q,"Name":%q,%s}`, parts[0], parts[1], parts[2]))
	}
}

// run registers a sidecar for each of some proxies. A "silent" one does not report.
func (w *adviceWorld) run(service, proxies, registration string) {
	for kind := range strings.FieldsSeq(proxies) {
		w.sidecars++
		id := fmt.Sprint("proxy-", w.sidecars)
		proxy := registered("n1", id)
		proxy.Instance.Kind = catalog.KindConnectProxy
		proxy.Instance.Proxy = catalog.Proxy{DestinationServiceName: service, DestinationServiceID: id}
		if err := json.Unmarshal([]byte(registration), &proxy.Instance.Proxy); err != nil {
			w.T.Fatal(err)
		}
		if w.rollback {
			proxy.Instance.Meta = map[string]string{deployment.MetaRollback: "true"}
		}
		w.Propose(proxy)
		if kind != "silent" {
			w.api.Calls.History.SetStatus(defaultService(service), &callstats.Status{ID: id, Node: "n1", Proxy: kind, Staying: w.staying})
		}
	}
}

func defaultService(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

// wantOne checks that there is one finding with a text, or none for an empty text.
func wantOne[T finding.Finding | string](t *testing.T, call string, found []T, err error, want string) {
	t.Helper()
	if err != nil || len(found) != min(len(want), 1) || !strings.Contains(fmt.Sprint(found), want) {
		t.Errorf("%s() = %v, %v, want %q", call, found, err, want)
	}
}

func TestAdvice_OverviewAndExplain(t *testing.T) {
	const sticky = "No effect on calls from web to api: LoadBalancer.HashPolicies, LoadBalancer.Policy=ring_hash " +
		"in the service-resolver of api"
	const reusing = `proxy-defaults global "Config":{"reuse_connections":true}`
	const logs = `proxy-defaults global "AccessLogs":{"Enabled":true,"TextFormat":"a"}`
	for _, c := range []struct {
		name            string
		web, api        string // their proxies; by default built-in
		registration    string // of web
		called          bool
		entries         []string
		rules           string
		want, explained string // explain has want by default
	}{
		{name: "the defaults"},
		{name: "ring_hash", entries: []string{apiHTTP, stickyAPI}, api: "envoy", want: "setting-needs-envoy: " + sticky},
		{name: "ring_hash without a protocol", entries: []string{stickyAPI}, want: "setting-needs-envoy-and-http: " + sticky},
		{name: "ring_hash with Envoy", entries: []string{apiHTTP, stickyAPI}, web: "envoy"},
		{name: "ring_hash with Envoy and tcp", entries: []string{apiTCP, stickyAPI}, web: "envoy", want: "setting-needs-http: " + sticky},
		{name: "nothing to hash", entries: []string{apiHTTP, `service-resolver api "LoadBalancer":{"Policy":"maglev"}`}, web: "envoy",
			want: "also need HashPolicies"},
		{name: "both proxies", entries: []string{apiHTTP, stickyAPI}, web: "built-in envoy built-in", want: "web (2 of 3 instances)"},
		{name: "behind a redirect", want: "from web to api: LoadBalancer.Policy in the service-resolver of v2",
			entries: []string{`service-resolver v2 "LoadBalancer":{"Policy":"random"}`, `service-resolver api "Redirect":{"Service":"v2"}`}},
		{name: "what it does anyway", entries: []string{
			`service-resolver api "ConnectTimeout":"10s","LoadBalancer":{"Policy":"round_robin"}`,
			`proxy-defaults global "MutualTLSMode":"strict","AccessLogs":{"Enabled":true},"Config":{"local_request_timeout_ms":0}`}},

		{name: "by name", entries: []string{apiHTTP, stickyAPI}, registration: callsByName, called: true, want: sticky},
		{name: "by name with an intention", registration: callsByName, want: sticky,
			entries: []string{apiHTTP, stickyAPI, `service-intentions api "Sources":[{"Name":"web","Action":"allow"}]`}},
		{name: "by name without calls", entries: []string{apiHTTP, stickyAPI}, registration: callsByName, explained: sticky},
		{name: "routes stay a problem", entries: []string{apiHTTP, routedAPI}, want: "routes-need-envoy"},
		{name: "routes by name", entries: []string{apiHTTP, routedAPI}, registration: callsByName, called: true, want: "setting-needs-envoy"},
		{name: "a proxy without a report", entries: []string{apiHTTP, stickyAPI}, web: "silent", called: true,
			explained: "setting-may-need-envoy"},

		{name: "inherited", entries: []string{logs}, want: "for api, web: AccessLogs.TextFormat in the proxy-defaults entry"},
		{name: "overridden", entries: []string{logs, `service-defaults api "AccessLogs":{"Enabled":false}`}, want: "No effect for web:"},
		{name: "an HTTP default beside a database", entries: []string{apiTCP, `proxy-defaults global "Config":{"max_headers_count":9}`},
			want: "No effect for web:"},
		{name: "an imported caller of TCP", entries: []string{apiTCP, ejecting}},
		{name: "outlier detection", entries: []string{apiHTTP, ejecting}, want: "UpstreamConfig.Defaults.PassiveHealthCheck"},
		{name: "a setting of the callee", entries: []string{apiHTTP + `,"LocalRequestTimeoutMs":1`}, web: "envoy", want: "for api: LocalRequest"},
		{name: "an unknown key", registration: `{"Config":{"typo":1}}`, want: "Config.typo in the registration of web"},
		{name: "a key with a warning of its entry", entries: []string{`proxy-defaults global "Config":{"typo":1}`}},
		{name: "reuse beside Envoy", web: "envoy", entries: []string{apiTCP, reusing}},
		{name: "reuse with only Envoy", web: "envoy", api: "envoy", entries: []string{apiTCP, reusing}, want: "Config.reuse_connections"},
		{name: "only built-in", entries: []string{apiTCP, `proxy-defaults global "Config":{"local_service_address":"127.0.0.1:1"}`},
			api: "envoy", want: "setting-needs-built-in-proxy"},

		{name: "Envoy without a protocol", web: "envoy", api: "envoy", want: "No protocol is set for api, so Envoy in api, web"},
		{name: "Envoy with tcp", web: "envoy", api: "envoy", entries: []string{apiTCP}},
		{name: "Envoy with tcp for all", web: "envoy", api: "envoy", entries: []string{`proxy-defaults global "Config":{"Protocol":"tcp"}`}},

		{name: "a token without the caller", entries: []string{apiHTTP, stickyAPI}, rules: `service "api" { policy = "read" }`},
		{name: "a token without the callee", entries: []string{stickyAPI}, rules: `service "web" { policy = "read" }`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newAdviceWorld(t, c.called)
			w.run("web", cmp.Or(c.web, "built-in"), cmp.Or(c.registration, callsAPI))
			w.run("api", cmp.Or(c.api, "built-in"), "{}")
			w.write(c.entries...)
			caller := w.Caller(tenancy.Default, cmp.Or(c.rules, `service_prefix "" { policy = "read" }`))

			found, err := w.api.Findings(apitest.Ctx, caller, w.Backend.Store.Latest(), "default")
			wantOne(t, "Findings", found, err, c.want)
			found, _, err = w.api.Explain(apitest.Ctx, caller, defaultService("web"), []configentry.Service{defaultService("api")}, nil)
			wantOne(t, "Explain", found, err, cmp.Or(c.explained, c.want))
		})
	}
}

func TestAdvice_Rollback(t *testing.T) {
	redis := []callstats.Staying{{Upstream: defaultService("api")}}
	for _, c := range []struct {
		name, web, api, entry string // the proxies are built-in by default
		staying               []callstats.Staying
		noRollback            bool
		rules, want           string
	}{
		{name: "connections move"},
		{name: "a channel that a proxy of 0.7.0 reports", staying: []callstats.Staying{{Upstream: defaultService("api"), HTTP2: true}}},
		{name: "Redis", staying: redis, want: "rollback-cannot-read-calls: api has rollback, but a bad revision can pass it"},
		{name: "without rollback", staying: redis, noRollback: true},
		{name: "to another service", staying: []callstats.Staying{{Upstream: defaultService("db")}}},
		{name: "Envoy calls as tcp", web: "envoy", entry: apiTCP, want: "Envoy in web forwards the calls of web as TCP"},
		{name: "Envoy receives as tcp", api: "envoy", entry: apiTCP, want: "Envoy in api forwards the calls of web as TCP"},
		{name: "Envoy with a protocol", web: "envoy", api: "envoy"},
		{name: "Envoy as tcp without rollback", web: "envoy", api: "envoy", entry: apiTCP, noRollback: true},
		{name: "a token without the caller", staying: redis, rules: `service "api" { policy = "read" }`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newAdviceWorld(t, true)
			w.staying = c.staying
			w.run("web", cmp.Or(c.web, "built-in"), callsByName)
			w.staying = nil
			w.rollback = !c.noRollback
			w.run("api", cmp.Or(c.api, "built-in"), "{}")
			w.write(cmp.Or(c.entry, apiHTTP))
			caller := w.Caller(tenancy.Default, cmp.Or(c.rules, `service_prefix "" { policy = "read" }`))

			found, err := w.api.Findings(apitest.Ctx, caller, w.Backend.Store.Latest(), "default")
			wantOne(t, "Findings", found, err, c.want)
			if len(found) > 0 && (!found[0].Code.IsAdvice() || found[0].Service() != defaultService("api")) {
				t.Errorf("Findings() = %+v, want advice about api", found)
			}
			found, _, err = w.api.Explain(apitest.Ctx, caller, defaultService("web"), []configentry.Service{defaultService("api")}, nil)
			wantOne(t, "Explain", found, err, c.want)
			figures, _, err := w.api.Graph.Instances(apitest.Ctx, caller, w.api.Calls, defaultService("api"), false, operation.Read{})
			wantOne(t, "Instances", figures.Advice, err, c.want)
		})
	}
}

func TestProxyWarnings_OfAChange(t *testing.T) {
	for _, c := range []struct{ name, proxy, change, want string }{
		{name: "an unchanged entry", proxy: "built-in", change: stickyAPI, want: "Sessions are not sticky: deploy web with Envoy"},
		{name: "another entry", proxy: "built-in", change: `service-defaults db "Protocol":"tcp"`},
		{name: "a setting elsewhere loses its effect", proxy: "envoy", change: apiTCP, want: "service-resolver of api"},
		{name: "a service that does not run", proxy: "envoy", change: `service-resolver db "RequestTimeout":"1s"`, want: "on calls to db"},
		{name: "permissions", proxy: "envoy", want: "All calls from web to api are denied",
			change: `service-intentions api "Sources":[{"Name":"web","Permissions":[{"Action":"allow","HTTP":{"PathExact":"/"}}]}]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newAdviceWorld(t, false)
			w.run("web", c.proxy, callsAPI)
			w.run("api", "built-in", "{}")
			w.write(apiHTTP, stickyAPI)
			before := w.Backend.Store.Read()
			w.write(c.change)
			words := strings.Fields(c.change)
			entries := []configapi.EntryName{{Kind: configentry.Kind(words[0]), Service: defaultService(words[1])}}
			found, err := w.api.ProxyWarnings(apitest.Ctx, w.Root, before, w.Backend.Store.Read(), entries)
			wantOne(t, "ProxyWarnings", found, err, c.want)
		})
	}
}

func TestProxyWarnings_MissingProtocol(t *testing.T) {
	const (
		allowed = `service-intentions mail "Sources":[{"Name":"web","Action":"allow"}]`
		entry   = `For example: Kind = "service-defaults"  Name = "mail"  Protocol = "http"`
	)
	for _, c := range []struct {
		name, proxy string
		added       []string
		want        string
	}{
		{name: "the example", proxy: "envoy", added: []string{allowed}, want: entry},
		{name: "the consequence", proxy: "envoy", added: []string{allowed}, want: "Rollback needs the protocol"},
		{name: "an entry without one", proxy: "envoy", added: []string{allowed, `service-defaults mail "Meta":{"a":"b"}`},
			want: `put Protocol = "http" into the entry of mail`},
		{name: "with a protocol", proxy: "envoy", added: []string{allowed, `service-defaults mail "Protocol":"tcp"`}},
		{name: "the built-in proxy needs none", proxy: "built-in", added: []string{allowed}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newAdviceWorld(t, false)
			w.run("web", c.proxy, callsByName)
			w.run("mail", "built-in", "{}")
			before := w.Backend.Store.Read()
			w.write(c.added...)
			entries := []configapi.EntryName{{Kind: configentry.KindServiceIntentions, Service: defaultService("mail")}}
			found, err := w.api.ProxyWarnings(apitest.Ctx, w.Root, before, w.Backend.Store.Read(), entries)
			wantOne(t, "ProxyWarnings", found, err, c.want)
		})
	}
}

// stickyMesh has 40 services with ring_hash, each of which calls the next.
func stickyMesh(t testing.TB, tasks int) *adviceWorld {
	w := newAdviceWorld(t, false)
	for i := range 40 {
		name := fmt.Sprint("s", i)
		w.run(name, strings.Repeat("built-in ", tasks), strings.Replace(callsAPI, "API", fmt.Sprint("s", (i+1)%40), 1))
		w.write(strings.Replace(stickyAPI, "api", name, 1))
	}
	return w
}

func TestAdvice_OneFindingForOneCause(t *testing.T) {
	w := stickyMesh(t, 2)
	found, err := w.api.Findings(apitest.Ctx, w.Root, w.Backend.Store.Latest(), "default")
	if err != nil || len(found) != 1 || len(found[0].Services) != 40 {
		t.Errorf("Findings() = %v, %v, want one with 40 services", found, err)
	}
}

func BenchmarkFindings_ThousandTasks(b *testing.B) {
	w := stickyMesh(b, 25)
	for name, partition := range map[string]string{"without advice": tenancy.Wildcard, "with advice": "default"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				apitest.Must(w.api.Findings(apitest.Ctx, w.Root, w.Backend.Store.Latest(), partition))(b)
			}
		})
	}
}
