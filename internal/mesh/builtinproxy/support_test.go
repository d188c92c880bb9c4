package builtinproxy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// supportSample is a line of testdata/support.txt, which describes the fields.
type supportSample struct{ origin, path, text, except string }

func readSupportSamples(t *testing.T) (all []supportSample) {
	t.Helper()
	file, err := os.ReadFile("testdata/support.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			all = append(all, supportSample{origin: words[0], path: words[1], text: words[2], except: strings.Join(words[3:], " ")})
		}
	}
	return all
}

// objects returns the JSON of a sample without and with its setting.
func (s supportSample) objects() (without, with string) {
	if before, rest, marked := strings.Cut(s.text, "<"); marked {
		choice, after, _ := strings.Cut(rest, ">")
		setting, other, _ := strings.Cut(choice, "|")
		return before + other + after, before + setting + after
	}
	with = s.text
	for _, name := range slices.Backward(strings.Split(s.path, ".")) {
		with = fmt.Sprintf("{%q:%s}", name, with)
	}
	return "{}", with
}

// supportMesh has the configuration of the sidecar of web, which calls api.
type supportMesh struct {
	protocol   string
	registered catalog.Proxy
	entry      *configentry.Entry
	place      proxysupport.Place
	settings   []proxysupport.Setting
}

func newSupportMesh(a *fakeAgent, protocol, origin, object string) *supportMesh {
	m := &supportMesh{protocol: protocol, entry: &configentry.Entry{}, place: proxysupport.InProxy, registered: catalog.Proxy{
		DestinationServiceName: "web", LocalServicePort: 8080, Upstreams: []catalog.Upstream{{DestinationName: "api", LocalBindPort: 9191}},
	}}
	decode := func(kind, name, object string) {
		fields := map[string]any{"Kind": kind, "Name": name}
		a.must(json.Unmarshal([]byte(object), &fields))
		text, err := json.Marshal(fields)
		a.must(err)
		m.entry, err = configentry.DecodeJSON(text)
		a.must(err)
		m.entry.Scope = tenancy.Default
		a.must(m.entry.Normalize())
		m.settings = proxysupport.OfEntry(m.entry)
	}
	switch origin {
	case "proxy":
		a.must(json.Unmarshal([]byte(object), &m.registered))
		m.settings = proxysupport.OfProxy(m.registered)
	case "upstream":
		a.must(json.Unmarshal([]byte(object), &m.registered.Upstreams[0]))
		m.place = proxysupport.InUpstream
		m.settings = proxysupport.OfUpstream(m.registered.Upstreams[0])
	case "upstream-defaults":
		decode("service-defaults", "web", `{"UpstreamConfig":{"Defaults":`+object+`}}`)
		m.place = proxysupport.InUpstream
		m.settings = proxysupport.OfUpstreamConfig(m.entry.ServiceDefaults.UpstreamConfig.Defaults)
	case "service-defaults":
		decode(origin, "web", object)
	case "mesh":
		decode(origin, "mesh", object)
		m.place = proxysupport.Place(origin)
		m.registered.Mode = proxycfg.ModeTransparent
	default:
		decode(origin, "api", object)
		m.place = proxysupport.Place(origin)
	}
	return m
}

// snapshot resolves the entries as the servers do. The caller overrides the protocol, since a router needs an HTTP service.
func (m *supportMesh) snapshot(a *fakeAgent, s proxycfg.Snapshot) *proxycfg.Snapshot {
	lookup := func(protocol string, missing *configentry.Entry) func(configentry.Kind, tenancy.Scope, string) (*configentry.Entry, error) {
		return func(kind configentry.Kind, _ tenancy.Scope, name string) (*configentry.Entry, error) {
			switch {
			case kind == configentry.KindProxyDefaults:
				return &configentry.Entry{ProxyDefaults: &configentry.ProxyDefaults{Config: map[string]any{"protocol": protocol}}}, nil
			case kind == m.entry.Kind && name == m.entry.Name:
				return m.entry, nil
			case kind == configentry.KindServiceResolver && name == "b":
				return &configentry.Entry{ServiceResolver: &configentry.ServiceResolver{Subsets: map[string]configentry.ResolverSubset{"v": {}}}}, nil
			}
			return missing, nil
		}
	}
	var err error
	s.Mesh = m.entry.Mesh
	s.Proxy.Proxy = m.registered
	s.Proxy.Address = "127.0.0.7"
	s.Proxy, err = proxycfg.WithDefaults(s.Proxy, lookup(m.protocol, &configentry.Entry{}), func(configentry.Service) bool { return true })
	a.must(err)

	u := proxycfg.Upstream{Upstream: s.Proxy.Proxy.Upstreams[0], Scope: tenancy.Default, Protocol: m.protocol}
	if slices.Contains(configentry.ChainKinds, m.entry.Kind) || m.entry.Mesh != nil {
		u.Chain, err = discoverychain.Compile(lookup("http", nil), discoverychain.Request{
			Service: configentry.Service{Name: "api", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: s.TrustDomain, Protocol: m.protocol,
		})
		a.must(err)
	}
	s.Upstreams = []proxycfg.Upstream{u}
	return &s
}

// builtInResult returns what the built-in proxy derives from a snapshot.
func builtInResult(a *fakeAgent, s *proxycfg.Snapshot) any {
	settings, err := FromSnapshot(s)
	a.must(err)
	settings.NeedEnvoy = nil
	p := New(Config{Settings: settings, Log: slog.New(slog.DiscardHandler)})
	a.must(p.SetSnapshot(s))
	_, meshOnly := p.transparent.find(netip.AddrPort{})
	splits := p.newUpstream(settings.Upstreams[0]).routing(&s.Upstreams[0], s.Rebalance()).splits
	return []any{settings, meshOnly, p.identity.Settings(), splits}
}

// envoyResult returns Envoy's bootstrap, and the versions of its resources.
func envoyResult(a *fakeAgent, s *proxycfg.Snapshot) any {
	bootstrap, err := envoyconfig.Bootstrap{
		Admin: netip.MustParseAddrPort("127.0.0.1:1"), Agent: envoyconfig.Agent{Socket: "/a"}, Config: s.Proxy.Proxy.Config,
	}.JSON()
	a.must(err)
	resources, err := (&xds.Builder{Internal: true}).Build(s)
	if s.Upstreams[0].Protocol == proxycfg.TCP {
		delete(resources, xds.Route) // no TCP listener refers to them
	} else {
		a.must(err) // with tcp, it can be a warning about a setting without effect
	}
	result := map[string]string{"bootstrap": string(bootstrap)}
	for kind, byName := range resources {
		for name, r := range byName {
			result[string(kind)+name] = r.Version
		}
	}
	return result
}

// A setting changes what a proxy derives exactly if the declaration says that the proxy applies it. The test has both proxies, and is
// in this package because the built-in proxy's results are not exported.
func TestSupport_MatchesBothProxies(t *testing.T) {
	tier.In(t, "ci:long")
	proxies := []struct {
		name      string
		has       proxysupport.Needs
		protocols []string // the setting has to matter with one of them
		result    func(*fakeAgent, *proxycfg.Snapshot) any
	}{
		{name: "built-in/tcp", has: proxysupport.BuiltIn, protocols: []string{"tcp"}, result: builtInResult},
		{name: "built-in/http", has: proxysupport.BuiltIn | proxysupport.HTTP, protocols: []string{"http"}, result: builtInResult},
		{name: "envoy/tcp", has: proxysupport.Envoy, protocols: []string{"tcp"}, result: envoyResult},
		{name: "envoy/http", has: proxysupport.Envoy | proxysupport.HTTP, protocols: []string{"http", "grpc"}, result: envoyResult},
	}
	missing := map[string]bool{}
	for place, rows := range proxysupport.Table {
		for _, row := range rows {
			if cmp.Or(row.Side, proxysupport.Others) != proxysupport.Others && place != "service-intentions" {
				for _, path := range row.Paths {
					missing[string(place)+" "+path] = true
				}
			}
		}
	}

	for _, sample := range readSupportSamples(t) {
		if sample.text == "-" {
			delete(missing, sample.origin+" "+sample.path)
			continue
		}
		without, with := sample.objects()
		a := newAgent(t)
		base := *a.snapshot("web", 21000, "127.0.0.1:8080", func(*proxycfg.Snapshot) {})
		m := newSupportMesh(a, "", sample.origin, with)
		delete(missing, string(m.place)+" "+sample.path)
		i := slices.IndexFunc(m.settings, func(s proxysupport.Setting) bool { return s.Path == sample.path })
		if i < 0 {
			t.Errorf("the settings of %s are %v, want %s", with, m.settings, sample.path)
			continue
		}

		for _, p := range proxies {
			changes := slices.ContainsFunc(p.protocols, func(protocol string) bool {
				before := p.result(a, newSupportMesh(a, protocol, sample.origin, without).snapshot(a, base))
				return !reflect.DeepEqual(before, p.result(a, newSupportMesh(a, protocol, sample.origin, with).snapshot(a, base)))
			})
			if declared := m.settings[i].Unmet(p.has) == 0; declared != changes && !strings.Contains(sample.except, p.name) {
				t.Errorf("%s of %s with %s: declared as applied: %v, but changes the proxy: %v", sample.path, sample.origin, p.name, declared, changes)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("testdata/support.txt has no sample for %q", slices.Sorted(maps.Keys(missing)))
	}
}
