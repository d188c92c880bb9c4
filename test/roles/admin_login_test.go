//go:build ci || release

package roles

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// logins creates an auth method with the built-in roles, and returns a function that logs in with it.
func (c *cluster) logins() func(role, name string) response {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		c.t.Fatal(err)
	}
	for role, policy := range map[string]string{admin: "global-management", operator: operator, viewer: viewer} {
		c.must("PUT /v1/acl/role", `{"Name":"lictor-%s","Policies":[{"Name":%q}]}`, role, policy)
	}
	c.must("PUT /v1/acl/auth-method", `{"Name":"sso","Type":"jwt","MaxTokenTTL":"1h","Config":{"JWTValidationPubKeys":[%q],
		"JWTSupportedAlgs":["EdDSA"],"BoundAudiences":["lictor"],"ClaimMappings":{"role":"role"}}}`,
		pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
	c.must("PUT /v1/acl/binding-rule", `{"AuthMethod":"sso","BindType":"role","BindName":"lictor-${value.role}"}`)
	return func(role, name string) response {
		part := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":%q,"role":%q,"aud":"lictor","iat":%d,"exp":%d}`,
			name, role, time.Now().Unix(), time.Now().Add(time.Hour).Unix())
		signed := part([]byte(`{"alg":"EdDSA"}`)) + "." + part(claims)
		return c.must("POST /v1/acl/login", `{"AuthMethod":"sso","BearerToken":%q}`, signed+"."+part(ed25519.Sign(key, []byte(signed))))
	}
}

// An admin's login reads neither the management token nor the secret of a colleague, at any route but that of snapshots.
func TestAdminLogin_Secrets(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	const alice, plan = "alice", "GET /v1/connect/revocations/person/alice"
	c := newCluster(t)
	c.plantSecrets()
	login := c.logins()
	c.tokens[alice] = login(admin, alice).field("SecretID")
	check := func(request, body, secret string, want bool) response {
		t.Helper()
		r := c.send(alice, request, body)
		if strings.Contains(r.header+r.body, secret) != want {
			t.Errorf("%s = %d %.200s; want it to have the secret: %t", request, r.status, r.body, want)
		}
		return r
	}

	check("GET /v1/acl/tokens?redact", "", c.tokens[viewer], false)
	check("GET /v1/query", "", c.must("GET /v1/acl/token/"+c.ids["accessor"], "").field("SecretID"), true)
	if got := c.must(plan, "").body; strings.Count(got, "AccessorID") != 2 || !strings.Contains(got, c.ids["accessor"]) {
		t.Errorf("%s = %s, want the login and the token of the query", plan, got)
	}
	check("GET /v1/acl/tokens", "", c.tokens[viewer], true)
	check("GET /v1/acl/tokens", "", c.tokens[alice], true)
	check("PUT /v1/acl/token", `{"Principal":"bob (sso)"}`, "bob", false)

	for _, token := range []response{c.must("GET /v1/acl/token/self", ""), login(admin, "bob")} {
		secret := token.field("SecretID")
		c.ids["accessor"] = token.field("AccessorID")
		c.must("PUT /v1/query/"+c.ids["query"], `{"Name":"web","Token":%q,"Service":{"Service":"web"}}`, secret)
		for _, route := range httpserver.Public((&routes.All{}).Subjects()) {
			for _, request := range c.requests(route) {
				if route.Method == http.MethodGet && route.Path != "/v1/snapshot" {
					check(request, "", secret, false)
				}
			}
		}
		path := "/v1/acl/token/" + c.ids["accessor"]
		if r := check("PUT "+path, c.send(alice, "GET "+path, "").body, secret, false); r.status != http.StatusOK {
			t.Errorf("writing back %s = %d %s, want 200", path, r.status, r.body)
		}
		check("PUT "+path+"/clone", "{}", secret, false)
		if got := c.must("GET "+path, "").field("SecretID"); got != secret {
			t.Errorf("a static token reads the secret of %s as %q", path, got)
		}
	}

	earlier := c.must("PUT /v1/acl/token", `{"Description":"Initial Management Token"}`)
	check("PUT /v1/acl/token/"+earlier.field("AccessorID"), `{"Description":"renamed"}`, earlier.field("SecretID"), false)
	check("GET /v1/acl/tokens", "", earlier.field("SecretID"), false)
	check("GET /v1/acl/tokens", "", localserver.Management, false)
}
