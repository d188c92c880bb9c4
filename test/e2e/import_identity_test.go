package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/test/support/tier"
)

// rewritten returns the move with the old cluster behind a proxy that changes requests, or their target.
func (m *move) rewritten(t *testing.T, rewrite func(*http.Request)) *move {
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", m.from.http
			rewrite(r.Out)
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	})
	t.Cleanup(server.Close)
	return newMove(t, &serverFiles{http: server.Listener.Addr().String(), management: m.from.management}, m.to)
}

func (m *move) finishPlan() string {
	return "finish -plan -from-token-file token -from http://" + m.from.http
}

func TestImport_MisroutedRequests(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	const autoEncrypt = "auto_encrypt { allow_tls = true }"
	m := aSharedRoot(t, aServer(t, oldManagement), autoEncrypt)
	m.from.must(t, "PUT", "namespace", `{"Name":"shop"}`)
	m.from.must(t, "PUT", "acl/policy?ns=shop", `{"Name":"p"}`)
	m.from.registerPassing(t, "cart", "?ns=shop")
	m.run(t, "consul -yes", 0)
	toNew := func(f *serverFiles, prefix string) func(*http.Request) {
		return func(r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/v1/"+prefix) {
				r.URL.Host = f.http
			}
		}
	}
	dropScope := func(r *http.Request) {
		r.URL.RawQuery = ""
		r.Header.Del("X-Consul-Namespace")
	}
	const isNew, noQuery = "-from points to the new cluster", "query string"
	for name, tc := range map[string]struct {
		rewrite func(*http.Request)
		want    string
	}{"catalog of the new cluster": {toNew(m.to, "catalog/services"), isNew}, "no scope": {dropScope, noQuery}} {
		wrong := m.rewritten(t, tc.rewrite)
		t.Run(name+"/import", func(t *testing.T) { wrong.run(t, "consul -plan", 1, tc.want) })
		t.Run(name+"/finish", func(t *testing.T) { wrong.run(t, wrong.finishPlan(), 1, tc.want) })
		t.Run(name+"/mirror", func(t *testing.T) {
			mirror := startProcess(t, wrong.command("consul", "-mesh", "-yes"))
			if err := mirror.Await("Cannot mirror the old cluster", 1); err != nil {
				t.Error(err)
			}
		})
	}
	t.Run("client agent of the new cluster", func(t *testing.T) {
		m.rewritten(t, toNew(m.to.inPartition(t, "east"), "acl/roles")).run(t, "consul -plan", 1, isNew)
	})
	t.Run("new cluster without the header", func(t *testing.T) {
		var switched atomic.Bool
		wrong := m.rewritten(t, func(r *http.Request) {
			if r.Header.Del("X-Lictor-Responder"); switched.Load() || r.URL.Path == "/v1/namespaces" {
				switched.Store(true)
				r.URL.Host = m.to.http
			}
		})
		wrong.run(t, "consul -plan", 1, isNew)
		wrong.run(t, wrong.finishPlan(), 1, isNew)
	})
	t.Run("no query on one route", func(t *testing.T) {
		m.rewritten(t, func(r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/v1/acl/polic") {
				r.URL.RawQuery = ""
			}
		}).run(t, "consul -plan", 0, "Nothing to change.")
	})
}

func TestImport_FinishWaitsForGateways(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := aSharedRoot(t, aServer(t, oldManagement))
	for _, kind := range []string{"ingress-gateway", "api-gateway", "mesh-gateway"} {
		m.from.must(t, "PUT", "catalog/register", `{"Node":"arn:task","Address":"127.0.0.1","Service":{"Service":%q,"Kind":%[1]q,"Port":1}}`,
			kind)
	}
	m.run(t, m.finishPlan(), 1, "ingress-gateway: 1", "api-gateway: 1", "mesh-gateway: 1")
}

func TestImport_ReplacedObjects(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	const node = `{"Node":%q,"ID":%q,"Address":"127.0.0.%d","Service":{"Service":%q},"Check":{"Name":%[4]q,"ServiceID":%[4]q}}`
	replaceNode := func(t *testing.T, name, id string, address int) {
		m.from.must(t, "PUT", "catalog/deregister", `{"Node":%q}`, name)
		m.from.must(t, "PUT", "catalog/register", node, name, id, address, "db")
	}
	t.Run("denial with an ID in an entry with Meta", func(t *testing.T) {
		const entry = `{"Kind":"service-intentions","Name":"db","Meta":{"a":"b"},"Sources":[{"Name":"*","Action":"allow"}]}`
		m.from.must(t, "PUT", "config", entry)
		m.from.must(t, "POST", "connect/intentions", `{"SourceName":"web","DestinationName":"db","Action":"deny"}`)
		m.run(t, "consul -yes", 0)
		m.from.must(t, "PUT", "config", entry)
		m.run(t, "consul -yes", 0)
		m.to.expect(t, "config/service-intentions/db", "allow", "!deny")
	})
	t.Run("node without its ID", func(t *testing.T) {
		for _, id := range []string{accessorID(1), ""} {
			replaceNode(t, "cache", id, 2)
			m.run(t, "consul -yes", 0)
		}
		m.from.must(t, "PUT", "catalog/deregister", `{"Node":"cache"}`)
		m.run(t, "consul -yes", 0, "- node cache")
	})
	t.Run("auth method", func(t *testing.T) {
		issuer := jwttest.New(t)
		const method = `{"Name":"ci","Type":"jwt","Description":%q,
			"Config":{"OIDCDiscoveryURL":%q,"OIDCDiscoveryCACert":%q,"JWTSupportedAlgs":["ES256","RS256"],"BoundAudiences":["a"]}}`
		const rule = `{"AuthMethod":"ci","BindType":"service","BindName":%q}`
		createAgain := func(report ...string) {
			m.from.must(t, "DELETE", "acl/auth-method/ci", "")
			m.from.must(t, "PUT", "acl/auth-method", method, "", issuer.URL, issuer.CACert)
			m.from.must(t, "PUT", "acl/binding-rule", rule, "job")
			m.run(t, "consul -yes", 0, report...)
		}
		login := func() {
			bearer := issuer.Sign(t, map[string]any{"sub": "u", "aud": "a", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
			(&serverFiles{http: m.to.http}).must(t, "POST", "acl/login", `{"AuthMethod":"ci","BearerToken":%q}`, bearer)
		}
		m.from.must(t, "PUT", "acl/auth-method", method, "", issuer.URL, issuer.CACert)
		createAgain()
		login()
		m.from.must(t, "PUT", "acl/auth-method/ci", method, "updated", issuer.URL, issuer.CACert)
		m.run(t, "consul -yes", 0)
		m.to.expect(t, "acl/tokens", `"job"`)
		createAgain("- auth method ci")
		m.to.expect(t, "acl/tokens", `!"job"`)
		m.run(t, "consul -plan", 0)

		login()
		own := m.to.must(t, "PUT", "acl/binding-rule", rule, "own")
		createAgain("auth method ci: deleted and created again")
		m.to.expect(t, "acl/tokens", `"job"`)
		m.to.must(t, "DELETE", "acl/binding-rule/"+own, "")

		m.from.must(t, "DELETE", "acl/auth-method/ci", "")
		m.from.must(t, "PUT", "acl/auth-method", `{"Name":"ci","Type":"aws-iam",
			"Config":{"BoundIAMPrincipalARNs":["arn:aws:iam::111111111111:role/a"]}}`)
		defer m.from.must(t, "DELETE", "acl/auth-method/ci", "")
		m.run(t, "consul -yes", 0)
		createAgain()
		login()
	})
	t.Run("renamed node with a service of the new cluster", func(t *testing.T) {
		m.from.must(t, "PUT", "catalog/register", node, "before", accessorID(5), 5, "queue")
		m.run(t, "consul -yes", 0)
		m.to.must(t, "PUT", "catalog/register", node, "before", accessorID(5), 5, "own")
		m.from.must(t, "PUT", "catalog/register", node, "after", accessorID(5), 5, "queue")
		m.run(t, "consul -yes", 0, "node after: imported without its ID")
		m.to.expect(t, "catalog/node/before", `"own"`, `!"queue"`)
		m.run(t, "consul -plan", 0)
		m.to.must(t, "PUT", "catalog/deregister", `{"Node":"before"}`)
		m.run(t, "consul -yes", 0)
		m.to.expect(t, "catalog/node/after", accessorID(5), `"queue"`)
	})
	t.Run("merged auth method", func(t *testing.T) {
		for name, f := range map[string]*serverFiles{"app": m.from, "ops": m.to} {
			f.must(t, "PUT", "acl/auth-method", `{"Name":"iam","Type":"aws-iam",
				"Config":{"BoundIAMPrincipalARNs":["arn:aws:iam::111111111111:role/%s"]}}`, name)
			f.must(t, "PUT", "acl/binding-rule", `{"AuthMethod":"iam","BindType":"service","BindName":%q}`, name)
		}
		m.from.must(t, "PUT", "kv/early", "1")
		m.run(t, "consul -yes", 1, "nothing was written", "own auth method iam", "service ops to arn:aws:iam::111111111111:role/app",
			"service app to arn:aws:iam::111111111111:role/ops")
		m.to.expect(t, "acl/auth-method/iam", "!role/app")
		m.to.must(t, "DELETE", "acl/auth-method/iam", "")
		m.run(t, "consul -yes", 0, "+ key early")
		m.from.must(t, "PUT", "acl/binding-rule", `{"AuthMethod":"iam","BindType":"service","BindName":"later"}`)
		m.run(t, "consul -yes", 0)
		m.to.expect(t, "acl/binding-rules", `"app"`, `"later"`, `!"ops"`)
	})
	t.Run("node with another ID", func(t *testing.T) {
		for _, n := range []int{2, 3} {
			replaceNode(t, "rds", accessorID(n), n)
			m.run(t, "consul -yes", 0)
		}
		m.to.expect(t, "health/service/db", accessorID(3), "127.0.0.3", "critical")
		m.to.must(t, "PUT", "catalog/register", node, "rds", "", 3, "own")
		replaceNode(t, "rds", accessorID(4), 4)
		m.run(t, "consul -yes", 0, "node rds: it keeps its ID")
		m.to.expect(t, "catalog/node/rds", "127.0.0.4", `"own"`, `"db"`)
		m.run(t, "consul -plan", 0)
	})
}
