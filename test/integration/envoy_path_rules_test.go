//go:build ci || release

package integration

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// releasedJWTExample is from the manual of 0.5.0.
const releasedJWTExample = `Kind = "service-intentions"
Name = "api"
JWT = { Providers = [{ Name = "okta" }] }
Sources = [{ Name = "web", Permissions = [
  { Action = "allow", HTTP = { PathPrefix = "/admin" },
    JWT = { Providers = [{ Name = "okta", VerifyClaims = [{ Path = ["role"], Value = "admin" }] }] } },
  { Action = "deny", HTTP = { PathPrefix = "/admin" } },
  { Action = "allow", HTTP = { PathPrefix = "/" } }] }]
`

func currentJWTExample(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/mesh/intentions.md")
	example := regexp.MustCompile(`(?s)## JSON web tokens.*?(Kind = "service-intentions".*?\n)END`).FindSubmatch(page)
	if example == nil {
		t.Fatalf("the manual has no example with a JWT: %v", err)
	}
	return string(example[1])
}

// writeWithWarning runs consul config write, which has to print a warning with a text, or none for "".
func (m *meshAgent) writeWithWarning(entry, want string) {
	m.Helper()
	file := filepath.Join(m.TempDir(), "entry.hcl")
	m.must(os.WriteFile(file, []byte(entry), 0o600))
	var out strings.Builder
	code := runCommand(m.ctx, m, &out, &out, "config", "write", file)
	if code != 0 || !strings.Contains(out.String(), want) || want == "" && strings.Contains(out.String(), "Warning") {
		m.Errorf("config write = %d with %q, want 0 and the warning %q", code, &out, want)
	}
}

func TestEnvoy_JWTExample(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	okta := jwttest.New(t)
	m.setProtocol("api", "http")
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: okta.URL, JSONWebKeySet: &api.JSONWebKeySet{
		Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, okta)))},
	}})
	m.setIntention("web", "*", api.IntentionActionAllow)
	m.writeWithWarning(releasedJWTExample, "")
	port := freePort(t)
	m.sidecar("api", namedHTTPServer(t, "api"))
	m.sidecar("web", freePort(t), api.Upstream{DestinationName: "api", LocalBindPort: port})

	get := func(role, path string) string {
		token := okta.Sign(t, map[string]any{"exp": time.Now().Add(time.Hour).Unix(), "role": role})
		return literalGet(port, nil, "api", path+"?access_token="+token)
	}
	arrives := func(role, path string) bool { return strings.HasPrefix(get(role, path), "200 ") }
	spellings := []string{"//admin", "//admin/a", "///admin/a", "/%2fadmin/a", "/%5Cadmin/a", `/\admin/a`}
	testkit.Eventually(t, "the released example", func() bool { return arrives("admin", "/admin/a") && get("guest", "/admin/a") == "403" })
	for _, path := range spellings {
		if got := get("guest", path); got != "403" {
			t.Errorf("SAFETY: GET %s of a guest with the released example = %s, want 403", path, got)
		}
	}

	m.writeWithWarning(currentJWTExample(t), "")
	testkit.Eventually(t, "the current example", func() bool { return get("guest", "/") == "403" })
	if !arrives("guest", "/orders/7") || !arrives("admin", "/admin/a") {
		t.Error("SAFETY: the example denies a request that it lists")
	}
	spellings = append(spellings, "/admin", "/admin/a", "/%61dmin/a", "/;a/admin/a", "/ADMIN/a",
		"/orders/../admin/a", "/orders/..;/admin/a", "/orders/%2e%2e;/admin/a", "/orders/..%2fadmin/a", `/orders/..\admin/a`)
	for _, path := range spellings {
		if got := get("guest", path); got != "403" && got != "400" {
			t.Errorf("SAFETY: GET %s of a guest = %s, want 403 or 400", path, got)
		}
	}

	for _, tc := range []struct{ setting, path string }{
		{`PathWithEscapedSlashesAction = "KEEP_UNCHANGED"`, "/orders/..%2fadmin/a"},
		{"InsecureDisablePathNormalization = true", "/orders/../admin/a"},
	} {
		m.writeWithWarning("Kind = \"mesh\"\nHTTP = { Incoming = { RequestNormalization = { "+tc.setting+" } } }", "weakens")
		testkit.Eventually(t, "the bypass with "+tc.setting, func() bool { return arrives("guest", tc.path) })
	}
}
