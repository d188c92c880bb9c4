package xds

import (
	"errors"
	"slices"
	"strings"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

// each calls f for every resource of a type in the golden snapshots.
func each(t *testing.T, kind Type, f func(t *testing.T, all Resources, m any)) {
	for _, c := range golden {
		all, err := build(c.snapshot, c.version)
		if err != nil {
			t.Fatal(err)
		}
		for name, r := range withoutRules(all)[kind] {
			t.Run(c.name+" "+name, func(t *testing.T) {
				m, err := r.Body.UnmarshalNew()
				if err != nil {
					t.Fatal(err)
				}
				f(t, all, m)
			})
		}
	}
}

// requiredNames returns the matchers for the URI of the peer's certificate, and whether CA roots are configured.
func requiredNames(t *testing.T, all Resources, c *tls.CommonTlsContext) (names []*matcher.StringMatcher, roots bool) {
	t.Helper()
	context := func(name string) *tls.CertificateValidationContext {
		s := &tls.Secret{}
		if err := all[Secret][name].Body.UnmarshalTo(s); err != nil {
			t.Fatal(err)
		}
		return s.GetValidationContext()
	}
	verify := c.GetCombinedValidationContext().GetDefaultValidationContext()
	trusted := context(c.GetCombinedValidationContext().GetValidationContextSdsSecretConfig().GetName() + c.GetValidationContextSdsSecretConfig().GetName())
	if verify == nil {
		verify = trusted
	}
	names = verify.GetMatchSubjectAltNames() //nolint:staticcheck // of older proxies
	for _, typed := range verify.MatchTypedSubjectAltNames {
		if typed.SanType == tls.SubjectAltNameMatcher_URI {
			names = append(names, typed.Matcher)
		}
	}
	return names, trusted.TrustedCa.GetInlineString() != ""
}

func TestCVE_2021_32574_UpstreamIdentity(t *testing.T) {
	each(t, Cluster, func(t *testing.T, all Resources, m any) {
		c := m.(*cluster.Cluster)
		if strings.TrimSuffix(c.Name, firstAttemptSuffix) == localApp || strings.HasPrefix(c.Name, "exposed_cluster_") {
			return // the local service
		}
		if c.Name == originalDestination || c.GetClusterType() != nil {
			return // outside the mesh, or an aggregate of other clusters
		}
		if strings.Contains(t.Name(), "a_mesh_gateway") && !strings.HasPrefix(c.Name, "peers~") || strings.Contains(t.Name(), "a_terminating_gateway") {
			if c.TransportSocket != nil {
				t.Errorf("what a sidecar has encrypted, or a service outside that has no CAFile, gets TLS: %v", c.TransportSocket)
			}
			return
		}
		up := &tls.UpstreamTlsContext{}
		if err := c.TransportSocket.GetTypedConfig().UnmarshalTo(up); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(c.Name, "jwks~") { // a server outside the mesh with keys for JWT verification
			if v := up.CommonTlsContext.GetValidationContext(); v.GetTrustedCa() == nil || len(v.MatchTypedSubjectAltNames) != 1 {
				t.Errorf("anybody may say which keys are good: %v", v)
			}
			return
		}
		names, roots := requiredNames(t, all, up.CommonTlsContext)
		if len(names) != 1 || !roots {
			t.Fatalf("names %v, roots %v", names, roots)
		}
		name := names[0].GetExact()
		service := name[strings.LastIndexByte(name, '/')+1:]
		if strings.HasSuffix(c.Name, ".external."+east.TrustDomain) {
			if name != "spiffe://"+east.TrustDomain+"/ns/default/dc/dc2/svc/stock" && name != "spiffe://"+east.TrustDomain+"/gateway/mesh/dc/dc2" {
				t.Errorf("a service of a peer may be %q", name)
			}
			return
		}
		if !strings.HasPrefix(name, "spiffe://"+trustDomain+"/") || !strings.Contains("."+c.Name[strings.LastIndexByte(c.Name, '~')+1:], "."+service+".") {
			t.Errorf("any upstream may be %q", name)
		}
	})
}

// Services outside the mesh have certificates of another CA.
func TestCVE_2021_32574_ExternalServiceIdentity(t *testing.T) {
	for _, version := range []Version{{}, {Major: 1, Minor: 21}} {
		all, err := build(gateway(func(s *proxycfg.Snapshot) {
			s.Linked[0].TLS, s.Linked[1].TLS = configentry.LinkedService{CAFile: "/ca.pem"}, configentry.LinkedService{CAFile: "/ca.pem", SNI: "db.example"}
		}), version)
		if err != nil {
			t.Fatal(err)
		}
		for name, r := range withoutRules(all)[Cluster] {
			c, up := &cluster.Cluster{}, &tls.UpstreamTlsContext{}
			if err := errors.Join(r.Body.UnmarshalTo(c), c.GetTransportSocket().GetTypedConfig().UnmarshalTo(up)); err != nil {
				t.Fatal(err)
			}
			verify := up.CommonTlsContext.GetValidationContext()
			names := verify.GetMatchSubjectAltNames() //nolint:staticcheck // of older proxies
			for _, typed := range verify.MatchTypedSubjectAltNames {
				names = append(names, typed.Matcher)
			}
			if verify.TrustedCa.GetFilename() != "/ca.pem" || up.Sni != "" && (len(names) != 1 || names[0].GetExact() != up.Sni) {
				t.Errorf("any server may be %s: %v", name, verify)
			}
		}
	}
}

// isPublic reports whether a golden listener is the public listener. Exposed paths have their own test.
func isPublic(l *listener.Listener) bool {
	past := strings.HasPrefix(l.Name, "exposed_paths:") || strings.HasPrefix(l.Name, "permissive:") // configured exceptions to mutual TLS
	return !past && l.TrafficDirection != core.TrafficDirection_OUTBOUND && !strings.HasPrefix(l.Name, "stock")
}

// authorizes reports whether a golden filter chain checks intentions. Others close connections, forward to another
// proxy, or are configured exceptions.
func authorizes(t *testing.T, chain *listener.FilterChain) bool {
	past := chain.FilterChainMatch.GetDestinationPort().GetValue() == 8080 && strings.Contains(t.Name(), "with_a_way_past_the_mesh")
	return len(chain.Filters) > 0 && !past && !strings.Contains(t.Name(), "a_mesh_gateway")
}

// The mesh CA also signs certificates of client agents. If the default is allow, no RBAC rule matches such a
// certificate.
func TestAttack_AgentCertificateAsCaller(t *testing.T) {
	each(t, Listener, func(t *testing.T, all Resources, m any) {
		l := m.(*listener.Listener)
		if !isPublic(l) {
			return
		}
		for _, chain := range l.FilterChains {
			if !authorizes(t, chain) {
				continue
			}
			down := &tls.DownstreamTlsContext{}
			if err := chain.TransportSocket.GetTypedConfig().UnmarshalTo(down); err != nil {
				t.Fatal(err)
			}
			names, roots := requiredNames(t, all, down.CommonTlsContext)
			if len(names) == 0 || !roots {
				t.Fatalf("names %v, roots %v", names, roots)
			}
			byRequest := down.CommonTlsContext.GetCombinedValidationContext() != nil
			for path, may := range map[string]bool{
				trustDomain + "/ns/default/dc/dc1/svc/web":         true,
				trustDomain + "/ap/team/ns/blue/dc/dc2/svc/a.b":    true,
				trustDomain + "/agent/client/dc/dc1/id/n1":         false,
				trustDomain + "/ap/team/agent/client/dc/dc1/id/n1": false,
				trustDomain: false,
				trustDomain + "/ns/default/dc/dc1/svc/web/x":                                   false,
				strings.Replace(trustDomain, "1", "2", 1) + "/ns/default/dc/dc1/svc/web":       false,
				"x.consul/spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web":              false,
				strings.Replace(trustDomain, ".consul", "xconsul", 1) + "/ns/a/dc/dc1/svc/web": false,
			} {
				got := slices.ContainsFunc(names, func(m *matcher.StringMatcher) bool { return matches(m, "spiffe://"+path) })
				if got && !may || byRequest && !got && may {
					t.Errorf("%s is let in: %v", path, !may)
				}
			}
		}
	})
}

func TestCVE_2024_10005_FilterOrder(t *testing.T) {
	each(t, Listener, func(t *testing.T, all Resources, m any) {
		l := m.(*listener.Listener)
		if !isPublic(l) {
			return
		}
		for _, chain := range l.FilterChains {
			if !authorizes(t, chain) {
				continue
			}
			down := &tls.DownstreamTlsContext{}
			if err := chain.TransportSocket.GetTypedConfig().UnmarshalTo(down); err != nil || !down.RequireClientCertificate.GetValue() {
				t.Errorf("no certificate is required: %v", err)
			}
			if chain.Filters[0].Name == filterRBAC {
				continue
			}
			http := &manager.HttpConnectionManager{}
			if err := chain.Filters[len(chain.Filters)-1].GetTypedConfig().UnmarshalTo(http); err != nil {
				t.Fatal(err)
			}
			first := http.HttpFilters[0].Name
			if strings.HasPrefix(first, filterJWT) { // intentions use the result of the JWT filter
				first = http.HttpFilters[1].Name
			}
			if first != "envoy.filters.http.rbac" {
				t.Errorf("%s comes before intentions", first)
			}
			if routes := all[Route][http.GetRds().GetRouteConfigName()]; !strings.Contains(string(routes.Body.GetValue()), "RBACPerRoute") {
				t.Errorf("no intentions decide: %v", routes)
			}
			if !http.NormalizePath.GetValue() {
				t.Error("intentions see paths that are not in their normal form")
			}
		}
	})
}

func TestAttack_InvalidSettingsOpenNothing(t *testing.T) {
	for _, c := range []struct {
		name     string
		snapshot *proxycfg.Snapshot
		listens  int // number of remaining listeners
	}{
		{"a public listener with invalid JSON", shop(configured("envoy_public_listener_json", "{"), calls(stock())), 2},
		{"a public listener without filter chains", shop(configured("envoy_public_listener_json", `{"name":"x"}`), calls(stock())), 2},
		{"an invalid port", shop(configured("bind_port", 70000), calls(stock())), 1},
		{"an upstream that is a prepared query", shop(calls(stock(func(u *proxycfg.Upstream) { u.DestinationType = "prepared_query" }))), 1},
		{"an upstream without a port", shop(calls(stock(func(u *proxycfg.Upstream) { u.LocalBindPort = 0 }))), 1},
		{"an instance with a hostname", shop(calls(stock(func(u *proxycfg.Upstream) { u.Endpoints[0].Address = "db.example" }))), 2},
		{"an upstream's cluster with invalid JSON", shop(calls(stock(func(u *proxycfg.Upstream) { u.Config = map[string]any{"envoy_cluster_json": "x"} }))), 2},
		{"a setting of another kind", shop(configured("max_inbound_connections", []any{"x"}), calls(stock())), 2},
	} {
		all, err := build(c.snapshot, Version{})
		if all = withoutRules(all); err == nil || len(all[Listener]) != c.listens {
			t.Errorf("%s: %d listeners, error %v", c.name, len(all[Listener]), err)
		}
	}
}

// FuzzBuild checks that any names, paths and settings result in valid resources or an error.
func FuzzBuild(f *testing.F) {
	f.Add("web", "/admin", "tcp", "127.0.0.1")
	f.Add("a.*$", "(", "http", "::1")
	f.Fuzz(func(t *testing.T, name, path, protocol, address string) {
		s := shop(configured("protocol", protocol), configured("bind_address", address), configured("envoy_local_cluster_json", path),
			intended(from(name, configentry.Allow, 9), from("*", "", 8,
				configentry.Permission{Action: configentry.Deny, HTTP: &configentry.HTTPPermission{PathPrefix: path, Methods: []string{name}}})),
			calls(stock(func(u *proxycfg.Upstream) {
				u.DestinationName, u.LocalBindAddress, u.Protocol = name, address, proxycfg.ProtocolOf(protocol)
			})))
		all, _ := build(s, Version{})
		for _, byName := range all {
			for _, r := range byName {
				m, err := r.Body.UnmarshalNew()
				if err != nil {
					t.Fatal(err)
				}
				if err := m.(message).ValidateAll(); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
