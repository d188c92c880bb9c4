package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestReadSetupFile_Invalid(t *testing.T) {
	const accounts = `accounts = ["123456789012"]` + "\n"
	tests := []struct{ name, text, want string }{
		{"nothing", ``, "accounts: at least one AWS account is required"},
		{"no account", `accounts = ["12"]`, `accounts: "12" is not an AWS account ID: use 12 digits, in quotes`},
		{"an account that HCL takes for a wrong octal number", `accounts = [012345678901]`,
			`illegal octal number: quote account IDs that start with 0`},
		{"an account that HCL takes for an octal number", `accounts = [012345670123]`, `is not an AWS account ID: use 12 digits, in quotes`},
		{"an unknown setting", accounts + `colour = "red"`, `invalid config key "colour"`},
		{"a setting of the wrong type", accounts + `namespaces = "perhaps"`, "namespaces"},
		{"tags without accounts", `cluster = "prod" roles = {}`, "accounts: at least one"},
		{"a path without accounts", `role_path = "/x/" roles = {}`, "accounts: at least one"},
		{"an ECS cluster", accounts + `cluster = "arn:aws:ecs:us-east-1:123456789012:cluster/a"`, "is not the name of a Lictor cluster"},
		{"the name of a role", `roles = { web = ["web"] }`, `roles: "web": use the ARN of an IAM role`},
		{"half a path", accounts + `role_path = "consul-ecs"`, `role_path: "consul-ecs" must start and end with a slash`},
		{"another policy", accounts + `client_policy = "all"`, `client_policy: "all" must be "own-node" or "any-node"`},
		{"a partition with a space", accounts + `partition = "a b"`, "partition: "},
		{"a life of a second", accounts + `token_ttl = "1s"`, `token_ttl: "1s" is not a duration from 1m to 24h`},
		{"secrets of nothing", accounts + `secrets { prefix = "x" }`, "secrets: set at least one of ca_file, https_ca_file and gossip_key_file"},
		{"another store", accounts + `secrets { store = "vault" ca_file = "x" }`, `secrets.store: "vault" must be`},
		{"a prefix with a space", accounts + `secrets { prefix = "a b" ca_file = "x" }`, `secrets.prefix: "a b" may contain only`},
		{"a path of parameters without a root", accounts + `secrets { store = "ssm" prefix = "my/consul" ca_file = "x" }`,
			`secrets.prefix: "my/consul" is not valid for Parameter Store: use a name or an absolute path of letters, digits and _.- that ` +
				`does not start with aws or ssm`},
		{"a parameter with a sign for secrets alone", accounts + `secrets { store = "ssm" prefix = "a+b" ca_file = "x" }`,
			`secrets.prefix: "a+b" is not valid for Parameter Store: use a name or an absolute path of letters, digits and _.- that does not ` +
				`start with aws or ssm`},
		{"a parameter of AWS", accounts + `secrets { store = "ssm" prefix = "/AWS/consul" ca_file = "x" }`,
			`secrets.prefix: "/AWS/consul" is not valid for Parameter Store: use a name or an absolute path of letters, digits and _.- that ` +
				`does not start with aws or ssm`},
		{"secrets twice", accounts + `secrets { ca_file = "x" } secrets { ca_file = "y" }`,
			"secrets: expected an object, got a list of length 2"},
		{"accounts twice", accounts + `accounts = ["210987654321"]`, `duplicate key "accounts"`},
		{"accounts twice in JSON", `{"accounts": ["123456789012"], "accounts": ["210987654321"]}`, `duplicate key "accounts"`},
		{"no HCL", `{`, ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f, err := parseSetup([]byte(tc.text))
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %+v, %v; want …%s…", f, err, tc.want)
			}
		})
	}
}

func TestReadSetupFile_TrailingComma(t *testing.T) {
	if f, err := parseSetup([]byte(`{"accounts": ["123456789012"],}`)); err != nil || len(f.accounts()) != 1 {
		t.Errorf("%+v, %v", f, err)
	}
}

// An empty list disables logins with tokens signed by AWS. Without the setting they are unchanged.
func TestIssuers_EmptyOrMissing(t *testing.T) {
	for text, want := range map[string]any{``: nil, `issuers = []`: []string{}, `issuers = ["https://a"]`: []string{"https://a"}} {
		f, err := parseSetup([]byte(`accounts = ["123456789012"] client_policy = "any-node" ` + text))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range f.resources().Methods {
			if got := m.Config["WebIdentityIssuers"]; !reflect.DeepEqual(got, want) {
				t.Errorf("%q: %s has %#v", text, m.Name, got)
			}
		}
	}
}

// Files of earlier releases call the policy "documents".
func TestClientPolicy_BothNames(t *testing.T) {
	parse := func(policy string) *SetupFile {
		f, err := parseSetup([]byte(`accounts = ["123456789012"] issuers = ["https://a"] client_policy = "` + policy + `"`))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	current, earlier := parse("any-node"), parse("documents")
	if earlier.ClientPolicy != "any-node" {
		t.Errorf("ClientPolicy = %q, want any-node", earlier.ClientPolicy)
	}
	if got, want := earlier.resources(), current.resources(); !reflect.DeepEqual(got, want) {
		t.Errorf("resources() of documents = %+v, want %+v", got, want)
	}
	if got, want := earlier.terraform(), current.terraform(); got != want {
		t.Errorf("terraform() of documents = %s, want %s", got, want)
	}
	if got := current.resources().Policies; len(got) != 1 || !strings.Contains(got[0].Rules, `node_prefix ""`) {
		t.Errorf("policies of any-node = %+v, want one for all nodes", got)
	}
}

func TestResources_AWSPartition(t *testing.T) {
	file := filepath.Join(t.TempDir(), "setup.hcl")
	for _, tc := range []struct{ region, environment, want string }{
		{"", "", "arn:aws:iam::"},
		{"eu-west-1", "us-gov-west-1", "arn:aws:iam::"},
		{"us-gov-west-1", "", "arn:aws-us-gov:iam::"},
		{"", "cn-north-1", "arn:aws-cn:iam::"},
		{"eusc-de-east-1", "", "arn:aws-eusc:iam::"},
	} {
		for _, name := range []string{"AWS_DEFAULT_REGION", "AWS_PROFILE"} {
			t.Setenv(name, "")
		}
		t.Setenv("AWS_CONFIG_FILE", os.DevNull)
		t.Setenv("AWS_REGION", tc.environment)
		if err := os.WriteFile(file, []byte(`accounts = ["123456789012"] strict = false region = "`+tc.region+`"`), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, complaints bytes.Buffer
		env := &command.Env{Out: &out, Err: &complaints, Getenv: os.Getenv}
		if code := command.Run(t.Context(), env, Command(), []string{"-terraform", "-", file}); code != 0 || !strings.Contains(out.String(), tc.want+"123456789012:role/consul-ecs/*") {
			t.Errorf("%+v: exit code %d, %s%s", tc, code, complaints.String(), out.String())
		}
	}
}

func FuzzSetupFile(f *testing.F) {
	f.Add([]byte(`accounts = ["123456789012"]` + "\nsecrets { ca_file = \"x\" }"))
	f.Add([]byte(`{"accounts": ["123456789012"], "token_ttl": "1h"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := parseSetup(text); err == nil && len(s.accounts()) == 0 && s.Roles == nil {
			t.Errorf("%q trusts nobody", text)
		}
	})
}

func TestTerraform_MatchesThePlan(t *testing.T) {
	file := filepath.Join(t.TempDir(), "setup.hcl")
	if err := os.WriteFile(file, []byte(`accounts = ["123456789012"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flag := range []string{"-destroy", "-plan", "-yes"} {
		var out, complaints bytes.Buffer
		env := &command.Env{Out: &out, Err: &complaints, Getenv: func(string) string { return "" }}
		code := command.Run(t.Context(), env, Command(), []string{"-terraform", "-", flag, file})
		if code != 1 || out.Len() > 0 || !strings.Contains(complaints.String(), "-terraform cannot be combined with") {
			t.Errorf("%s: %d %q %q", flag, code, out.String(), complaints.String())
		}
	}
}
