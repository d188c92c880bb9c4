package caapi_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func leafRequest(t testing.TB, uris ...*url.URL) caapi.LeafRequest {
	t.Helper()
	csr, _, err := ca.NewCSR(uris...)
	if err != nil {
		t.Fatal(err)
	}
	return caapi.LeafRequest{CSR: string(csr)}
}

// customRequest returns a request with a CSR from a template.
func customRequest(t testing.TB, template x509.CertificateRequest) caapi.LeafRequest {
	t.Helper()
	key := apitest.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	der := apitest.Must(x509.CreateCertificateRequest(rand.Reader, &template, key))(t)
	return caapi.LeafRequest{CSR: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))}
}

func signedLeaf(t testing.TB, a *caapi.LeafAnswer) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode([]byte(a.CertPEM))
	return apitest.Must(x509.ParseCertificate(block.Bytes))(t)
}

const writesWeb = `service "web" { policy = "write" }`

func TestLeaf_OfCaller(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	const callsAsWeb = `caller "web" { policy = "write" }`
	for _, rules := range []string{callsAsWeb, callsAsWeb + writesWeb} {
		request := leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))
		a := apitest.Must(w.Leafs().Sign(apitest.Ctx, w.Caller(tenancy.Default, rules), request))(t)
		if want := w.Clock.Add(time.Hour); !a.ValidBefore.Equal(want) {
			t.Errorf("with %s the leaf is valid until %v, want %v", rules, a.ValidBefore, want)
		}
	}

	person := w.Caller(tenancy.Default, callsAsWeb)
	if _, err := w.Leafs().Sign(apitest.Ctx, person, leafRequest(t, apitest.ServiceURI(tenancy.Default, "db"))); !apitest.Denied(err) {
		t.Errorf("Sign() for another name = %v, want a denial", err)
	}
	shared := caapi.LeafRead{Service: "web", Scope: tenancy.Default}
	if err := shared.Authorize(person); !apitest.Denied(err) {
		t.Errorf("Authorize() for the agent's own key = %v, want a denial", err)
	}
}

func TestLeaf_Sign(t *testing.T) {
	w := apitest.NewWorld(t)
	root := w.MeshRoot()
	east := w.In("east", "team")
	for _, s := range []tenancy.Scope{tenancy.Default, east} {
		caller := w.Caller(s, writesWeb)
		a := apitest.Must(w.Leafs().Sign(apitest.Ctx, caller, leafRequest(t, apitest.ServiceURI(s, "web"))))(t)
		cert := signedLeaf(t, a)
		if cert.URIs[0].String() != apitest.ServiceURI(s, "web").String() || a.ServiceURI != cert.URIs[0].String() || a.Service != "web" {
			t.Errorf("URIs %v, answer %+v", cert.URIs, a)
		}
		if !a.ValidBefore.Equal(w.Clock.Add(72*time.Hour)) || !a.ValidAfter.Equal(cert.NotBefore) || a.RootID != root.ID || a.Index < 2 || a.SerialNumber == "" {
			t.Errorf("got %+v", a)
		}
	}
}

// An agent requests a leaf for a key that a proxy created.
func TestLeaf_CSRWithoutName(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	caller := w.Caller(tenancy.Default, `service_prefix "" { policy = "write" }`)
	r := leafRequest(t)
	r.For = ca.ServiceID{TrustDomain: apitest.MeshCluster + ".consul", Datacenter: "dc1", Service: "web", Scope: tenancy.Default}
	text := apitest.Must(json.Marshal(r))(t)
	var arrived caapi.LeafRequest
	if err := json.Unmarshal(text, &arrived); err != nil {
		t.Fatal(err)
	}
	a := apitest.Must(w.Leafs().Sign(apitest.Ctx, caller, arrived))(t)
	if a.ServiceURI != apitest.ServiceURI(tenancy.Default, "web").String() {
		t.Errorf("it is for %s", a.ServiceURI)
	}
	if _, err := w.Leafs().Sign(apitest.Ctx, w.Caller(tenancy.Default, `service "db" { policy = "write" }`), arrived); errs.KindOf(err) != errs.Denied {
		t.Errorf("who may not write the service: %v", err)
	}
	for _, name := range []string{"", "web/svc/admin", "../admin"} {
		arrived.For.Service = name
		if _, err := w.Leafs().Sign(apitest.Ctx, caller, arrived); errs.KindOf(err) != errs.Invalid {
			t.Errorf("a leaf for %q: %v", name, err)
		}
	}
}

func TestLeaf_TTL(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	if err := w.CaConfigs().Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: map[string]any{"LeafCertTTL": "2h"}}); err != nil {
		t.Fatal(err)
	}
	a := apitest.Must(w.Leafs().Sign(apitest.Ctx, w.Root, leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))))(t)
	if !a.ValidBefore.Equal(w.Clock.Add(2 * time.Hour)) {
		t.Errorf("until %v", a.ValidBefore)
	}
	w.RotateCA()
	a = apitest.Must(w.Leafs().Sign(apitest.Ctx, w.Root, leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))))(t)
	if n := strings.Count(a.CertPEM, "BEGIN CERTIFICATE"); n != 2 {
		t.Errorf("%d certificates in the chain after a rotation", n)
	}
}

// A token gets leaf certificates only for services with service:write, whatever the CSR contains.
func TestCVE_2022_40716_DeniedLeafs(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	east, team := w.In("east", "default"), w.In("default", "team")
	web, db := apitest.ServiceURI(tenancy.Default, "web"), apitest.ServiceURI(tenancy.Default, "db")
	own := w.Caller(tenancy.Default, writesWeb)
	reader := w.Caller(tenancy.Default, `service_prefix "" { policy = "read" } node_prefix "" { policy = "write" }`)
	changed := func(change func(*ca.ServiceID)) *url.URL {
		id := ca.ServiceID{TrustDomain: apitest.MeshCluster + ".consul", Datacenter: "dc1", Service: "web", Scope: tenancy.Default}
		change(&id)
		return id.URI()
	}
	for _, tc := range []struct {
		name   string
		caller acl.Caller
		req    caapi.LeafRequest
		kind   errs.Kind
		says   string
	}{
		{"for another service", own, leafRequest(t, db), errs.Denied, `lacks permission 'service:write' on "db"`},
		{"for a service name with the same prefix", own, leafRequest(t, apitest.ServiceURI(tenancy.Default, "web2")), errs.Denied, `'service:write' on "web2"`},
		{"for two services, the first its own", own, leafRequest(t, web, db), errs.Invalid, "expected one URI"},
		{"for two services, the last its own", own, leafRequest(t, db, web), errs.Invalid, "expected one URI"},
		{"without a URI", own, leafRequest(t), errs.Invalid, "expected one URI"},
		{"of another namespace", own, leafRequest(t, apitest.ServiceURI(team, "web")), errs.Denied, `in namespace "team"`},
		{"of another partition", own, leafRequest(t, apitest.ServiceURI(east, "web")), errs.Denied, `in partition "east"`},
		{"of a namespace that does not exist", w.Root, leafRequest(t, apitest.ServiceURI(tenancy.Scope{Partition: "default", Namespace: "none"}, "web")), errs.Invalid, `Namespace "none" does not exist`},
		{"of a foreign trust domain", own, leafRequest(t,
			changed(func(id *ca.ServiceID) { id.TrustDomain = "ffffffff-0000-4000-8000-000000000001.consul" })), errs.Invalid,
			"does not match this cluster's trust domain"},
		{"of another datacenter", own, leafRequest(t, changed(func(id *ca.ServiceID) { id.Datacenter = "dc2" })), errs.Invalid, `this server is in datacenter "dc1", not in "dc2"`},
		{"with a server's DNS name", own, customRequest(t,
			x509.CertificateRequest{URIs: []*url.URL{web}, DNSNames: []string{"server.dc1.consul"}}), errs.Invalid, "expected one URI"},
		{"for an agent", w.Root, leafRequest(t, ca.AgentID{TrustDomain: apitest.MeshCluster + ".consul", Datacenter: "dc1", Node: "n1"}.URI()),
			errs.Invalid, "the URI is not a service ID"},
		{"for the CA", w.Root, leafRequest(t, &url.URL{Scheme: "spiffe", Host: apitest.MeshCluster + ".consul"}), errs.Invalid,
			"the URI is not a service ID"},
		{"with a token that reads", reader, leafRequest(t, web), errs.Denied, `'service:write' on "web"`},
		{"without a token", w.Resolve(""), leafRequest(t, web), errs.Denied, "'service:write'"},
		{"without a CSR", own, caapi.LeafRequest{}, errs.Invalid, "expected exactly one PEM certificate request"},
		{"with a huge CSR", own, caapi.LeafRequest{CSR: strings.Repeat("a", 1<<20)}, errs.Invalid, "CSR too large"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a, err := w.Leafs().Sign(apitest.Ctx, tc.caller, tc.req)
			if err == nil || errs.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("got %+v, %v: %v", a, errs.KindOf(err), err)
			}
		})
	}
}

// The leaf uses nothing but the key of the CSR.
func TestAttack_CSRForACA(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	isCA := pkix.Extension{Id: []int{2, 5, 29, 19}, Critical: true, Value: []byte{0x30, 3, 1, 1, 0xff}}
	mayDoAll := pkix.Extension{Id: []int{2, 5, 29, 15}, Critical: true, Value: []byte{3, 2, 0, 0xff}}
	req := customRequest(t, x509.CertificateRequest{
		Subject: pkix.Name{CommonName: "server.dc1.consul"}, URIs: []*url.URL{apitest.ServiceURI(tenancy.Default, "web")},
		ExtraExtensions: []pkix.Extension{isCA, mayDoAll},
	})
	cert := signedLeaf(t, apitest.Must(w.Leafs().Sign(apitest.Ctx, w.Root, req))(t))
	if cert.IsCA || !cert.BasicConstraintsValid || cert.KeyUsage&x509.KeyUsageCertSign != 0 || cert.Subject.String() != "" {
		t.Errorf("CA %v, usage %b, subject %s", cert.IsCA, cert.KeyUsage, cert.Subject)
	}
}

func TestLeaf_TokenDeletedOnLeader(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	caller := w.Caller(tenancy.Default, writesWeb)
	req := leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))
	w.WaitConsistent = func(context.Context, operation.Read) error {
		w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: caller.AccessorID})
		return nil
	}
	if _, err := w.Leafs().Sign(apitest.Ctx, caller, req); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("a token whose end this server had not heard of got a leaf: %v", err)
	}
	w.WaitConsistent = func(context.Context, operation.Read) error { return errs.New(errs.Unavailable, "No cluster leader") }
	if _, err := w.Leafs().Sign(apitest.Ctx, w.Root, req); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("a server that knows no leader signed: %v", err)
	}
}

func TestAttack_LeafForExpiredToken(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	p := w.Policy(tenancy.Default, "web", writesWeb)
	end := w.Clock.Add(time.Hour)
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}, ExpirationTime: &end})
	caller := w.Resolve(token.SecretID)
	req := leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))
	apitest.Must(w.Leafs().Sign(apitest.Ctx, caller, req))(t)
	w.Clock = end
	if _, err := w.Leafs().Sign(apitest.Ctx, caller, req); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("got %v", err)
	}
}

func TestLeaf_MeshOff(t *testing.T) {
	w := apitest.NewWorld(t)
	e, req := w.Leafs(), leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))
	_, err := e.Sign(apitest.Ctx, w.Root, req)
	apitest.WantError(t, err, errs.Unavailable, "the mesh CA has no root certificate yet")
	e.Off = true
	_, err = e.Sign(apitest.Ctx, w.Root, req)
	apitest.WantError(t, err, errs.Invalid, "Connect must be enabled in order to use this endpoint")
}

func TestLeaf_RateLimit(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	e, req := w.Leafs(), leafRequest(t, apitest.ServiceURI(tenancy.Default, "web"))
	configure := func(config map[string]any) {
		t.Helper()
		if err := w.CaConfigs().Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: config}); err != nil {
			t.Fatal(err)
		}
	}
	configure(map[string]any{"CSRMaxPerSecond": 0.001})
	apitest.Must(e.Sign(apitest.Ctx, w.Root, req))(t)
	if _, err := e.Sign(apitest.Ctx, w.Root, req); errs.KindOf(err) != errs.Throttled || !strings.Contains(err.Error(), "CSRMaxPerSecond") {
		t.Errorf("the second of a rate of one: %v", err)
	}
	configure(map[string]any{"CSRMaxPerSecond": 0.0})
	for range 100 {
		apitest.Must(e.Sign(apitest.Ctx, w.Root, req))(t)
	}
	configure(map[string]any{"CSRMaxPerSecond": 0.001, "CSRMaxConcurrent": 1.0})
	apitest.Must(e.Sign(apitest.Ctx, w.Root, req))(t)
	apitest.Must(e.Sign(apitest.Ctx, w.Root, req))(t)
	waiting := func(caller acl.Caller, n int) chan error {
		answer := make(chan error, 1)
		go func() {
			_, err := e.Sign(apitest.Ctx, caller, req)
			answer <- err
		}()
		for {
			if e.Waiting() == n {
				return answer
			}
			runtime.Gosched()
		}
	}
	done := apitest.Must(e.Enter(apitest.Ctx, "api"))(t)
	ended := w.Caller(tenancy.Default, `service "web" { policy = "write" }`)
	first, second := waiting(w.Root, 1), waiting(ended, 2)
	w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: ended.AccessorID})
	done()
	if err := <-first; err != nil {
		t.Errorf("who waited for another service: %v", err)
	}
	if err := <-second; !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("whose token ended while it waited: %v", err)
	}
}

// A service, or a client, with many requests blocked the first leaf of other services.
func TestAttack_SigningMonopolized(t *testing.T) {
	w := apitest.NewWorld(t)
	w.MeshRoot()
	e := w.Leafs()
	if err := w.CaConfigs().Set(apitest.Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: map[string]any{"CSRMaxPerSecond": 0.001}}); err != nil {
		t.Fatal(err)
	}
	for i, call := range []struct {
		source, service string
		signed          bool
	}{{"a", "web", true}, {"a", "web", false}, {"a", "api", true}, {"b", "web", false}, {"b", "db", true}} {
		_, err := e.Sign(limit.WithSource(apitest.Ctx, call.source), w.Root, leafRequest(t, apitest.ServiceURI(tenancy.Default, call.service)))
		if call.signed != (err == nil) || err != nil && errs.KindOf(err) != errs.Throttled {
			t.Errorf("call %d, of %s for %s: %v", i, call.source, call.service, err)
		}
	}
}

// The permission to register a sidecar is no second identity. A service that really has such a name gets its leaf.
func TestLeaf_SidecarName(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	w.MeshRoot()
	s := w.In("east", "team")
	w.Set(s, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"web-sidecar-proxy"}]}`)
	w.Set(s, `{"Kind":"terminating-gateway","Name":"other","Services":[{"Name":"web"}]}`)
	identities := func(names ...string) acl.Caller {
		var token acl.Token
		for _, name := range names {
			token.ServiceIdentities = append(token.ServiceIdentities, acl.ServiceIdentity{ServiceName: name})
		}
		return w.Resolve(w.Token(s, token).SecretID)
	}
	const writesSidecar = `service "web-sidecar-proxy" { policy = "write" }`
	for name, c := range map[string]struct {
		caller  acl.Caller
		allowed bool
	}{
		"the identity web":        {identities("web"), false},
		"its rules in a policy":   {w.Caller(s, writesWeb+"\n"+writesSidecar), false},
		"the gateway of web":      {identities("other", "web"), false},
		"its own identity":        {identities("web-sidecar-proxy"), true},
		"both identities":         {identities("web", "web-sidecar-proxy"), true},
		"its own rule":            {w.Caller(s, writesSidecar), true},
		"a prefix":                {w.Caller(s, `service_prefix "web" { policy = "write" }`), true},
		"its terminating gateway": {identities("out", "web"), true},
		"a management token":      {w.Root, true},
	} {
		for _, service := range []string{"web-sidecar-proxy", "Web-SIDECAR-proxy"} {
			_, err := w.Leafs().Sign(apitest.Ctx, c.caller, leafRequest(t, apitest.ServiceURI(s, service)))
			if (err == nil) != c.allowed || err != nil && errs.KindOf(err) != errs.Denied {
				t.Errorf("%s: Sign(%s) = %v, want allowed = %t", name, service, err, c.allowed)
			}
		}
	}
}
