//go:build ci || release

package setup

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestTerraform(t *testing.T) {
	tier.In(t, "ci:long")
	tests := []struct{ name, text string }{
		{"least", `{"accounts": ["123456789012"], "strict": false}`},
		{"roles", `accounts = ["123456789012"] cluster = "prod" strict = false
client_agent_roles = ["arn:aws:iam::123456789012:role/Shop-TaskRole"]
roles = {
  "arn:aws:iam::123456789012:role/Shop-TaskRole" = ["web", "api.shop"]
  "arn:aws:iam::210987654321:role/a.b/edge"      = ["api-gateway:edge"]
}`},
		{"list", `strict = true server_id = "a.lictor" roles = { "arn:aws:iam::123456789012:role/ci" = ["ci"] }`},
		{"full", `
accounts      = ["123456789012", "210987654321"]
role_path     = "/consul-ecs/"
partition     = "team-a"
namespaces    = true
client_policy = "any-node"
token_ttl     = "1h"
single_use    = true
strict        = false
names { client_method = "clients" }
secrets {
  prefix = "my-consul"
  ca_file = "consul-agent-ca.pem"
  https_ca_file = "consul-agent-ca.pem"
  gossip_key_file = "gossip.key"
}`},
		// This one has no resource that cannot be destroyed.
		{"default", `accounts = ["123456789012"] strict = false partition = "default" region = "eu-central-1" secrets { ca_file = "ca.pem" }`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f, err := parseSetup([]byte(tc.text))
			if err != nil {
				t.Fatal(err)
			}
			clitest.Golden(t, tc.name+".tf", f.terraform())
			if text := f.terraform(); string(hclwrite.Format([]byte(text))) != text {
				t.Errorf("terraform fmt would change\n%s", text)
			}
		})
	}
}

func TestQuote_TerraformReadsTheSameText(t *testing.T) {
	tier.In(t, "ci:long")
	for _, text := range []string{"web", `a"b\c`, "${path.cwd}", "%{if true}", "$${a}", "a\nb\a\b\v\x1b\x7f", "\u202e日本", "'"} {
		expr, wrong := hclsyntax.ParseExpression([]byte(quote(text)), "", hcl.InitialPos)
		if wrong.HasErrors() {
			t.Errorf("%s: %v", quote(text), wrong)
			continue
		}
		if got, wrong := expr.Value(nil); wrong.HasErrors() || got.AsString() != text {
			t.Errorf("%s is %#v, want %q, %v", quote(text), got, text, wrong)
		}
	}
}
