//go:build ci || release

package integration

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// loginAs creates the auth method tasks, and returns the token of a login as a service.
func (m *meshAgent) loginAs(service string) *api.ACLToken {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	m.must(err)
	_, _, err = m.client.ACL().AuthMethodCreate(&api.ACLAuthMethod{Name: "tasks", Type: "jwt", Config: map[string]any{
		"JWTValidationPubKeys": []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))},
		"JWTSupportedAlgs":     []string{"EdDSA"}, "BoundAudiences": []string{"lictor"},
	}}, nil)
	m.must(err)
	_, _, err = m.client.ACL().BindingRuleCreate(&api.ACLBindingRule{AuthMethod: "tasks", BindType: "service", BindName: service}, nil)
	m.must(err)

	part := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":"task","aud":"lictor","iat":%d,"exp":%d}`, time.Now().Unix(), time.Now().Add(time.Hour).Unix())
	signed := part([]byte(`{"alg":"EdDSA"}`)) + "." + part(claims)
	signed += "." + part(ed25519.Sign(key, []byte(signed)))
	token, _, err := m.client.ACL().Login(&api.ACLLoginParams{AuthMethod: "tasks", BearerToken: signed}, nil)
	m.must(err)
	return token
}

func TestDiagnosis_DeniedProxy(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	for code, c := range map[string]struct {
		deny func(*api.ACL, *api.ACLToken) error
		want string
	}{
		"proxy-auth-method-deleted": {func(acl *api.ACL, _ *api.ACLToken) error {
			_, err := acl.AuthMethodDelete("tasks", nil)
			return err
		}, "1 of 1 proxies of web get no configuration and deny all calls, because the auth method of their tokens was deleted"},
		"proxy-token-lacks-permission": {func(acl *api.ACL, token *api.ACLToken) error {
			token.ServiceIdentities = nil
			_, _, err := acl.TokenUpdate(token, nil)
			return err
		}, "their tokens no longer have service:write on web"},
	} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			m := startMesh(t)
			web, db := &brokenService{meshAgent: m, name: "web"}, &brokenService{meshAgent: m, name: "db", source: "web"}
			token := m.loginAs("web")
			db.allow().task(1, 1)
			web.runWith(web.registration(1, 1), token)
			if got := m.overview(); got != "" {
				t.Fatalf("the overview reports %q, want nothing", got)
			}

			m.must(c.deny(m.client.ACL(), token))
			testkit.Eventually(t, "the finding", func() bool { return strings.Contains(m.overview(), c.want) })
			if got := m.command(mesh.Explain(), "web", "db"); got.Code != 1 || !strings.Contains(got.Out, c.want) {
				t.Errorf("explain = %+v, want exit code 1 and %q", got, c.want)
			}
			testkit.Eventually(t, "the metric", func() bool {
				metrics, err := m.client.Agent().Metrics()
				m.must(err)
				return strings.Contains(fmt.Sprint(metrics.Gauges), "findings 1 map[code:"+code+" severity:error]")
			})
		})
	}
}
