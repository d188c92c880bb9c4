//go:build ci || release

package roles

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/test/support/testkit"
)

const taskID = "0123456789abcdef0123456789abcdef"

// plantSecrets creates an object of each kind, most of them named web, with a secret wherever one belongs.
func (c *cluster) plantSecrets() {
	c.plant("any private key", "PRIVATE KEY-----")
	c.plant("the gossip key", c.GossipKey.Reveal())
	c.must("PUT /v1/kv/web", "%s", c.plant("the value of a key", ""))
	c.must("PUT /v1/kv/web?ns=team", "%s", c.plant("the value of a key in team", ""))
	c.must("PUT /v1/event/fire/web", "%s", c.plant("the payload of an event", ""))
	c.must("PUT /v1/partition", `{"Name":"web"}`)
	c.must("POST /v1/peering/token", `{"PeerName":"web"}`)
	c.must("PUT /v1/acl/policy", `{"Name":%q}`, ecsstatus.CrossNamespacePolicy) // lets the controller create namespaces
	c.plantACLs()
	c.plantCatalog()

	key := c.Authority.Key.Reveal()
	c.plant("the key of a certificate", strings.Split(key, "\n")[1])
	c.must("PUT /v1/config", `{"Kind":"inline-certificate","Name":"web","Certificate":%q,"PrivateKey":%q}`, c.Authority.Cert, key)
	c.must("PUT /v1/config", `{"Kind":"jwt-provider","Name":"web","JSONWebKeySet":{"Local":{"JWKS":%q}}}`,
		c.plant("a symmetric JWT key", encode(`{"keys":[{"kty":"oct","alg":"HS256","k":"`+strings.Repeat("abcd", 11)+`"}]}`)))
	c.must("PUT /v1/config", `{"Kind":"api-gateway","Name":"edge","Listeners":[{"Name":"a","Port":8443,"Protocol":"http",
		"TLS":{"Certificates":[{"Kind":"inline-certificate","Name":"web"}]}}]}`)
	c.ids["intention"] = c.must("POST /v1/connect/intentions", `{"SourceName":"a","DestinationName":"db","Action":"allow"}`).field("ID")
}

func (c *cluster) plantACLs() {
	token := c.must("PUT /v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`)
	c.ids["accessor"] = token.field("AccessorID")
	c.ids["query"] = c.must("POST /v1/query", `{"Name":"web","Token":%q,"Service":{"Service":"web"}}`,
		c.plant("the token of a query", token.field("SecretID"))).field("ID")
	c.plant("a token in team", c.must("PUT /v1/acl/token?ns=team", `{}`).field("SecretID"))
	c.ids["policy_id"] = c.must("PUT /v1/acl/policy", `{"Name":"web"}`).field("ID")
	c.ids["role_id"] = c.must("PUT /v1/acl/role", `{"Name":"web"}`).field("ID")

	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"issuer":%[1]q,"jwks_uri":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,
			"keys":[{"kty":"RSA","e":"AQAB","n":%q}]}`, "https://"+r.Host, strings.Repeat("_", 344))
	}))
	c.t.Cleanup(provider.Close)
	cert, part := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), base64.RawURLEncoding.EncodeToString
	c.must("PUT /v1/acl/auth-method", `{"Name":"web","Type":"oidc","MaxTokenTTL":"1h","Config":{"OIDCDiscoveryURL":%q,
		"OIDCDiscoveryCACert":%q,"OIDCClientID":"a","oidcclientsecret":%q,"AllowedRedirectURIs":["http://127.0.0.1/"]}}`,
		provider.URL, cert, c.plant("an OIDC secret", ""))
	c.must("PUT /v1/acl/auth-method", `{"Name":"pods","Type":"kubernetes","MaxTokenTTL":"1h",
		"Config":{"Host":%q,"CACert":%q,"ServiceAccountJWT":%q}}`,
		provider.URL, cert, c.plant("a Kubernetes token", part([]byte(`{"alg":"RS256"}`))+"."+part([]byte(`{"sub":"a"}`))+".abcd"))
	c.ids["binding_rule"] = c.must("PUT /v1/acl/binding-rule", `{"AuthMethod":"web","BindType":"role","BindName":"web"}`).field("ID")
}

func (c *cluster) plantCatalog() {
	const register, node = "PUT /v1/catalog/register", `"Node":"web","Address":"127.0.0.1"`
	c.must(register, `{%s,"Service":{"Service":"web","Port":1},"Check":{"CheckID":"web","Name":"web","ServiceID":"web","Status":"passing",
		"Definition":{"HTTP":"http://127.0.0.1:1/","Header":{"Authorization":[%q]},"Body":%q}}}`,
		node, c.plant("the header of a check", ""), c.plant("the body of a check", ""))
	c.must(register, `{%s,"Service":{"Kind":"connect-proxy","Service":"proxy","Port":2,"Proxy":{"DestinationServiceName":"web"}}}`, node)
	c.must(register, `{%s,"Service":{"Kind":"api-gateway","Service":"edge","Port":3}}`, node)
	c.ids["session"] = c.must("PUT /v1/session/create", `{"Node":"web","NodeChecks":[]}`).field("ID")
	for _, query := range []string{"", "?ns=team"} {
		c.must("PUT /v1/agent/service/register"+query, `{"Name":"web","Address":"127.0.0.1","Port":1,"Check":{"CheckID":"web","TTL":"1h"},
			"Connect":{"SidecarService":{"Check":{"TTL":"1h"}}}}`)
		testkit.Eventually(c.t, "the catalog has the agent's services", func() bool {
			body := c.send(admin, "GET /v1/catalog/node/server-1"+query, "").body
			return strings.Contains(body, `"web-sidecar-proxy":`) && strings.Contains(body, `"web":`)
		})
	}
}

// protectedState returns what no role but admin may change.
func (c *cluster) protectedState() map[string]string {
	state := map[string]string{}
	for path := range strings.FieldsSeq(`acl/tokens?ns=* acl/policies?ns=* acl/roles?ns=* acl/auth-methods?ns=* acl/binding-rules?ns=*
		namespaces partitions connect/ca/configuration connect/ca/roots operator/keyring operator/autopilot/configuration peerings query
		kv/?recurse kv/?recurse&ns=team session/list catalog/node/web agent/services config/inline-certificate
		config/file-system-certificate config/jwt-provider config/mesh config/exported-services config/api-gateway`) {
		state[path] = c.must("GET /v1/"+path, "").body
	}
	state["connect/ca/roots"], _, _ = strings.Cut(strings.TrimRight(state["connect/ca/roots"], "}\n"), `,"Generations"`) // of revocations
	return state
}
