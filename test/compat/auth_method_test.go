//go:build ci || release

package compat

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Terraform and similar tools create an auth method of type kubernetes whose API server cannot be reached, expect all
// values of its Config unchanged, and replace the method with one of type jwt and the same name.
func TestAuthMethodsAsCode(t *testing.T) {
	tier.In(t, "ci:race")
	c := newWorld(t, management).client(management, "", "").ACL()
	issuer := testkit.Certificate(t, x509.Certificate{}, nil)
	der, err := x509.MarshalPKIXPublicKey(issuer.Leaf.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	public := string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	cert, _ := testkit.PEM(t, issuer)
	reviewer := jwttest.Sign(t, jose.SigningKey{Algorithm: jose.HS256, Key: []byte(strings.Repeat("k", 32))}, map[string]any{"sub": "1", "iat": 1})
	config := map[string]any{"Host": "https://192.0.2.42:8443", "CACert": cert + "\n", "ServiceAccountJWT": reviewer}
	minikube := &api.ACLAuthMethod{
		Name: "minikube", DisplayName: "Minikube", Type: "kubernetes", MaxTokenTTL: 2 * time.Minute, TokenLocality: "global", Config: config,
		NamespaceRules: []*api.ACLAuthMethodNamespaceRule{{
			Selector: "serviceaccount.namespace==default and serviceaccount.name!=vault", BindNamespace: "prefixed-${serviceaccount.name}",
		}},
	}
	must(c.AuthMethodCreate(minikube, nil))(t)
	read := must(c.AuthMethodRead("minikube", nil))(t)
	equal(t, "config", read.Config, config)
	equal(t, "rules", read.NamespaceRules, minikube.NamespaceRules)
	must(c.BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: "minikube", Selector: "serviceaccount.namespace==default", BindType: "service", BindName: "minikube",
	}, nil))(t)
	config["Host"] = "https://localhost:8443"
	must(c.AuthMethodUpdate(&api.ACLAuthMethod{Name: "minikube", Type: "kubernetes", Config: config}, nil))(t)
	read = must(c.AuthMethodRead("minikube", nil))(t)
	if read.DisplayName != "" || read.MaxTokenTTL != 0 || read.TokenLocality != "" || read.Config["Host"] != config["Host"] {
		t.Errorf("updated: %s", text(read))
	}
	if err := errorOf(c.AuthMethodDelete("minikube", nil)); err != nil {
		t.Error(err)
	}
	signed := map[string]any{
		"BoundIssuer": "corp-issuer", "JWTValidationPubKeys": []any{public},
		"ClaimMappings":     map[string]any{"http://example.com/first_name": "first_name"},
		"ListClaimMappings": map[string]any{"http://example.com/groups": "groups"},
	}
	must(c.AuthMethodCreate(&api.ACLAuthMethod{Name: "minikube", Type: "jwt", Config: signed}, nil))(t)
	equal(t, "config", must(c.AuthMethodRead("minikube", nil))(t).Config, signed)
}

// A SPIFFE JWT-SVID has the workload in sub and the recipient in aud.
func TestJWTLogin(t *testing.T) {
	tier.In(t, "ci:race")
	w := newWorld(t, management)
	c := w.client(management, "", "").ACL()
	issuer, stranger := jwttest.New(t), jwttest.New(t)
	config := map[string]any{
		"OIDCDiscoveryURL": issuer.URL, "OIDCDiscoveryCACert": issuer.CACert, "JWTSupportedAlgs": []string{"ES256"},
		"BoundAudiences": []string{"lictor"}, "ClaimMappings": map[string]string{"sub": "workload", "service": "service"}, "SingleUseTokens": true,
	}
	must(c.AuthMethodCreate(&api.ACLAuthMethod{Name: "spiffe", Type: "jwt", MaxTokenTTL: time.Hour, Config: config}, nil))(t)
	must(c.BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: "spiffe", Selector: `value.workload matches "^spiffe://shop.test/"`, BindType: "service", BindName: "${value.service}",
	}, nil))(t)
	now := time.Now()
	claims := func(changes ...any) map[string]any {
		all := map[string]any{"sub": "spiffe://shop.test/web", "service": "web", "aud": []string{"lictor"}, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
		for i := 0; i < len(changes); i += 2 {
			all[changes[i].(string)] = changes[i+1]
		}
		return all
	}
	login := func(bearer string) (*api.ACLToken, error) {
		token, _, err := w.client("", "", "").ACL().Login(&api.ACLLoginParams{AuthMethod: "spiffe", BearerToken: bearer}, nil)
		return token, err
	}
	good := issuer.Sign(t, claims())
	token, err := login(good)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "identities", token.ServiceIdentities, []*api.ACLServiceIdentity{{ServiceName: "web"}})
	for _, test := range []struct{ name, bearer, want string }{
		{"another audience", issuer.Sign(t, claims("aud", "vault")), "aud claim does not match any bound audience"},
		{"another issuer", issuer.Sign(t, claims("iss", stranger.URL)), "invalid issuer claim (iss)"},
		{"unsigned", "eyJhbGciOiJub25lIn0." + strings.Split(good, ".")[1] + ".", `unexpected signature algorithm "none"`},
		{"differently signed", stranger.Sign(t, claims("iss", issuer.URL)), "no known key successfully validated the token signature"},
		{"old", issuer.Sign(t, claims("exp", now.Add(-time.Hour).Unix())), "token is expired (exp)"},
		{"used before", good, "bearer token was used before"},
		{"a workload that no rule names", issuer.Sign(t, claims("sub", "spiffe://bank.test/web")), "Permission denied"},
	} {
		_, err := login(test.bearer)
		if err == nil || !strings.Contains(err.Error(), "403") || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
	explain := func() string {
		var out strings.Builder
		env := &command.Env{In: strings.NewReader(""), Out: &out, Err: &out, Getenv: func(name string) string {
			return map[string]string{"CONSUL_HTTP_ADDR": w.addr, "CONSUL_HTTP_TOKEN": management}[name]
		}}
		command.Run(t.Context(), env, consul.Root(), []string{
			"acl", "auth-method", "explain", "-name=spiffe", "-identity=value.workload=spiffe://shop.test/api", "-identity=value.service=api",
		})
		return out.String()
	}
	if said := explain(); !strings.Contains(said, "allowed") || !strings.Contains(said, `grants the service "api"`) ||
		strings.Contains(said, "Issuer") {
		t.Errorf("an identity by hand: %s", said)
	}
	issuer.SetClockOffset(-10 * time.Minute)
	if said := explain(); !strings.Contains(said, "-10m") {
		t.Errorf("an issuer with another time: %s", said)
	}
	issuer.SetDown(true)
	if said := explain(); !strings.Contains(said, "error checking OIDCDiscoveryURL") || !strings.Contains(said, "status 503") {
		t.Errorf("an issuer that does not answer: %s", said)
	}
	if _, err := login(issuer.Sign(t, claims("jti", "later"))); err != nil {
		t.Errorf("during the outage: %v", err)
	}
	config["OIDCDiscoveryURL"] = issuer.URL + "/nowhere"
	_, _, err = c.AuthMethodCreate(&api.ACLAuthMethod{Name: "wrong", Type: "jwt", Config: config}, nil)
	wantError(t, err, 400, `Invalid Auth Method: error checking OIDCDiscoveryURL: Get "`+issuer.URL+`/nowhere/.well-known/openid-configuration": status 503`)
}
