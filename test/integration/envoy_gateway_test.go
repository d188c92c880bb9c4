//go:build ci || release

package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// taskCluster is the node of all ECS tasks.
const taskCluster = "arn:aws:ecs:eu-west-1:123456789012:cluster/shop"

// gateway registers a gateway like an ECS task and starts its Envoy with a separate token.
func (m *meshAgent) gateway(kind api.ServiceKind, name string) sidecar {
	m.Helper()
	admin := onLoopback(freePort(m.T))
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{
		Node: taskCluster, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}, SkipNodeUpdate: true,
		Service: &api.AgentService{Kind: kind, ID: name + "-1", Service: name, Address: "127.0.0.1", Port: 8443},
	}, nil)
	m.must(err)
	token, _, err := m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: name}}}, nil)
	m.must(err)
	bootstrap, err := envoyconfig.Bootstrap{
		ID: name + "-1", NodeName: taskCluster, Cluster: name, Kind: string(kind), Datacenter: "dc1", Token: logging.Secret(token.SecretID),
		Admin: netip.MustParseAddrPort(admin), Agent: envoyconfig.Agent{Addr: netip.MustParseAddrPort(m.grpc)}, Recent: true,
	}.JSON()
	m.must(err)
	realenvoy.Start(m, bootstrap, "--drain-time-s", m.drainTime)
	return sidecar{admin: admin}
}

// The example from Consul's documentation: two http-routes, one with two services.
func TestEnvoy_APIGateway(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	for _, name := range []string{"client", "server-one", "server-two"} {
		m.setProtocol(name, "http")
		m.sidecar(name, namedHTTPServer(t, name))
		m.setIntention("api-gateway", name, api.IntentionActionAllow)
	}
	port := freePort(t)
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "api-gateway", Listeners: []api.APIGatewayListener{{Name: "api-gw-http-listener", Port: port, Protocol: "http"}}})
	parents := []api.ResourceReference{{Kind: api.APIGateway, Name: "api-gateway", SectionName: "api-gw-http-listener"}}
	path := func(match api.HTTPPathMatchType, value string) []api.HTTPMatch {
		return []api.HTTPMatch{{Path: api.HTTPPathMatch{Match: match, Value: value}}}
	}
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "client", Parents: parents, Rules: []api.HTTPRouteRule{
		{Matches: path(api.HTTPPathMatchPrefix, "/ui"), Services: []api.HTTPService{{Name: "client"}}},
		{Matches: path(api.HTTPPathMatchPrefix, "/api"), Filters: api.HTTPFilters{URLRewrite: &api.URLRewrite{Path: "/"}}, Services: []api.HTTPService{{Name: "client"}}},
	}})
	shared := &api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "servers", Parents: parents, Rules: []api.HTTPRouteRule{{
		Matches: path(api.HTTPPathMatchExact, "/"), Services: []api.HTTPService{{Name: "server-one", Weight: 50}, {Name: "server-two", Weight: 50}},
	}}}
	m.write(shared)
	m.gateway(api.ServiceKindAPIGateway, "api-gateway")

	url, caller := "http://"+onLoopback(port), &http.Client{Transport: &http.Transport{}, Timeout: soon}
	t.Cleanup(caller.CloseIdleConnections)
	testkit.Eventually(t, "a route to client in the gateway", func() bool { return responseOf(caller, url+"/ui/a") == "client /ui/a " })
	testkit.Eventually(t, "responses of both servers through the gateway", func() bool { return responseOf(caller, url) == "server-two / " })
	testkit.Eventually(t, "calls to the second instance", func() bool { return responseOf(caller, url) == "server-one / " })
	for path, want := range map[string]string{"/api/a?b=/api/c": "/a", "/api": "/"} {
		if got := responseOf(caller, url+path); got != "client "+want+" " {
			t.Errorf("%s with its prefix replaced by /: %q", path, got)
		}
	}
	if got := httpStatus(url + "/other"); got != http.StatusNotFound {
		t.Errorf("a path that no route has: %d", got)
	}
	lost := m.callContinuously(url)
	count := map[string]int{}
	const calls = 2000
	for range calls {
		count[responseOf(caller, url)]++
	}
	if n := count["server-one / "]; n < calls*40/100 || n > calls*60/100 || n+count["server-two / "] != calls {
		t.Errorf("of %d calls shared 50/50 came: %v", calls, count)
	}
	for weight := 1; weight <= 4; weight++ {
		shared.Rules[0].Services[0].Weight = weight
		m.write(shared)
	}
	shared.Rules[0].Services = []api.HTTPService{{Name: "server-two", Filters: api.HTTPFilters{Headers: []api.HTTPHeaderFilter{{Set: map[string]string{"x-way": "new"}}}}}}
	shared.Rules[0].Filters = api.HTTPFilters{URLRewrite: &api.URLRewrite{Path: "/v2"}, TimeoutFilter: &api.TimeoutFilter{RequestTimeout: soon}}
	m.write(shared)
	testkit.Eventually(t, "all calls go to one server", func() bool { return responseOf(caller, url) == "server-two /v2 new" })
	if n := lost(); n > 0 {
		t.Errorf("SAFETY: %d calls got no answer while routes were written", n)
	}
	m.setIntention("api-gateway", "client", api.IntentionActionDeny)
	testkit.Eventually(t, "an intention denies the gateway", func() bool { return httpStatus(url+"/ui") == http.StatusForbidden })
	found, _, err := m.client.ConfigEntries().Get(api.HTTPRoute, "servers", nil)
	m.must(err)
	if s := found.(*api.HTTPRouteConfigEntry).Status.Conditions; len(s) != 2 || s[0].Reason != "Accepted" || s[1].Reason != "Bound" || s[1].LastTransitionTime == nil {
		t.Errorf("status: %+v", s)
	}
}

// certificateAndResponse connects to a host over TLS and returns the serial number of the certificate and the response.
func certificateAndResponse(address, host string, roots *x509.CertPool) (serial, answer string) {
	c := &http.Client{Timeout: soon, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: host},
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		},
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: host}}).DialContext(ctx, "tcp", address)
			if err == nil {
				serial = conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
			}
			return conn, err
		},
	}}
	return serial, responseOf(c, "https://"+host+"/")
}

// inlineCertificate returns a certificate for a host and the inline-certificate entry.
func inlineCertificate(t *testing.T, name, host string) (*x509.Certificate, *api.InlineCertificateConfigEntry) {
	t.Helper()
	c := testkit.Certificate(t, x509.Certificate{DNSNames: []string{host}}, nil)
	certificate, key := testkit.PEM(t, c)
	return c.Leaf, &api.InlineCertificateConfigEntry{Kind: api.InlineCertificate, Name: name, Certificate: certificate, PrivateKey: key}
}

func TestEnvoy_APIGatewayCertificates(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("web", "http")
	m.sidecar("web", namedHTTPServer(t, "web"))
	m.sidecar("db", greetingServer(t))
	roots, port, raw := x509.NewCertPool(), freePort(t), freePort(t)
	var listeners []api.APIGatewayListener
	for _, name := range []string{"shop", "blog"} {
		leaf, entry := inlineCertificate(t, name, name+".example")
		roots.AddCert(leaf)
		m.write(entry)
		listeners = append(listeners, api.APIGatewayListener{Name: name, Hostname: name + ".example", Port: port, Protocol: "http", TLS: api.APIGatewayTLSConfiguration{
			Certificates: []api.ResourceReference{{Kind: api.InlineCertificate, Name: name}}, MinVersion: "TLSv1_3",
		}})
	}
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: append(listeners, api.APIGatewayListener{Name: "db", Port: raw, Protocol: "tcp"})})
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "web", Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "door"}}, Rules: []api.HTTPRouteRule{{Services: []api.HTTPService{{Name: "web"}}}}})
	m.write(&api.TCPRouteConfigEntry{Kind: api.TCPRoute, Name: "db", Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "door", SectionName: "db"}}, Services: []api.TCPService{{Name: "db"}}})
	m.gateway(api.ServiceKindAPIGateway, "door")
	at, before := onLoopback(port), ""
	for _, host := range []string{"shop.example", "blog.example"} {
		testkit.Eventually(t, "clients of "+host+" see its certificate", func() bool {
			serial, answer := certificateAndResponse(at, host, roots)
			before = serial
			return answer == "web / "
		})
	}
	testkit.Eventually(t, "a connection to the TCP service", func() bool { _, first := greeting(t, onLoopback(raw)); return first == "hello" })
	// A new certificate counts for new connections, and costs no call.
	held := &http.Client{Timeout: soon, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "blog.example"}}}
	t.Cleanup(held.CloseIdleConnections)
	request, err := http.NewRequest("GET", "https://"+at+"/", nil)
	m.must(err)
	request.Host = "blog.example:443"
	lost := 0
	call := func() {
		r, err := held.Do(request)
		if err != nil || r.StatusCode != http.StatusOK {
			lost++
			return
		}
		_ = r.Body.Close()
	}
	leaf, entry := inlineCertificate(t, "blog", "blog.example")
	roots.AddCert(leaf)
	m.write(entry)
	testkit.Eventually(t, "the new certificate in the handshake", func() bool {
		call()
		serial, answer := certificateAndResponse(at, "blog.example", roots)
		return answer == "web / " && serial != before
	})
	if lost > 0 {
		t.Errorf("SAFETY: %d calls got no answer while the certificate changed", lost)
	}
}

func TestEnvoy_IngressGateway(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	for _, name := range []string{"web", "api"} {
		m.setProtocol(name, "http")
		m.sidecar(name, namedHTTPServer(t, name))
	}
	m.sidecar("db", greetingServer(t))
	plain, secure, raw := freePort(t), freePort(t), freePort(t)
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "door", Listeners: []api.IngressListener{
		{Port: plain, Protocol: "http", Services: []api.IngressService{
			{Name: "*"}, {Name: "web", Hosts: []string{"shop.example"}, RequestHeaders: &api.HTTPHeaderModifiers{Set: map[string]string{"x-way": "door"}}},
		}},
		{Port: secure, Protocol: "http", TLS: &api.GatewayTLSConfig{Enabled: true}, Services: []api.IngressService{
			{Name: "web", Hosts: []string{"shop.example", fmt.Sprint("port.example:", secure)}}, {Name: "api"},
		}},
		{Port: raw, Services: []api.IngressService{{Name: "db"}}},
	}})
	m.gateway(api.ServiceKindIngressGateway, "door")
	asks := func(host string) string {
		request, err := http.NewRequest("GET", "http://"+onLoopback(plain)+"/", nil)
		m.must(err)
		request.Host = host
		r, err := (&http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
		if err != nil {
			return err.Error()
		}
		defer r.Body.Close()
		text := make([]byte, 100)
		n, _ := r.Body.Read(text)
		return fmt.Sprint(r.StatusCode, " ", string(text[:n]))
	}
	for host, want := range map[string]string{"shop.example": "200 web / door", "shop.example:80": "200 web / door", "api.ingress.consul": "200 api / ", "db.ingress.consul": "404 "} {
		testkit.Eventually(t, host+" gets "+want, func() bool { return asks(host) == want })
	}
	testkit.Eventually(t, "a connection to the TCP service", func() bool { _, first := greeting(t, onLoopback(raw)); return first == "hello" })
	authorities, _, err := m.client.Agent().ConnectCARoots(nil)
	m.must(err)
	roots := x509.NewCertPool()
	for _, r := range authorities.Roots {
		roots.AppendCertsFromPEM([]byte(r.RootCertPEM))
	}
	for host, want := range map[string]string{"shop.example": "web", "port.example": "web", "api.ingress.consul": "api"} {
		testkit.Eventually(t, host+" is called over TLS", func() bool {
			_, answer := certificateAndResponse(onLoopback(secure), host, roots)
			return strings.HasPrefix(answer, want)
		})
	}
}
