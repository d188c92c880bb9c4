package consul

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
)

func TestDispatch(t *testing.T) {
	tests := []struct {
		name     string
		args     []string
		code     int
		out, err string // substrings; "" expects no output
	}{
		{"no command is 127", nil, 127, "", "Usage: consul <command>"},
		{"an unknown command is 127", []string{"nosuch"}, 127, "", "consul has no command \"nosuch\".\n\nUsage: consul <command>"},
		{"-h shows every command", []string{"-h"}, 0, "Destroy a token created by consul login", ""},
		{"--help too", []string{"--help"}, 0, "Commands:", ""},
		{"help too", []string{"help"}, 0, "Commands:", ""},
		{"usage by the help command", []string{"help", "acl", "policy", "create"}, 0, "Usage: consul acl policy create [options]", ""},
		{"-v is version", []string{"-v"}, 0, "Consul v", ""},
		{"--version is version", []string{"--version"}, 0, "Consul v", ""},
		{"a group alone is a failure", []string{"acl"}, 1, "", "Usage: consul acl <command>"},
		{"an unknown command in a group is a failure", []string{"acl", "nosuch"}, 1, "", "Usage: consul acl <command>"},
		{"a group inside a group", []string{"acl", "policy"}, 1, "", "Usage: consul acl policy <command>"},
		{"help of a group", []string{"acl", "-h"}, 0, "binding-rule", ""},
		{"usage by the help command", []string{"acl", "token", "read", "-h"}, 0, "-accessor-id accessor", ""},
		{"help after flags", []string{"login", "-method", "m", "--help"}, 0, "-token-sink-file file", ""},
		{"an undefined flag shows the flags", []string{"acl", "token", "read", "-nosuch"}, 1, "", "flag provided but not defined: -nosuch\n\nUsage: consul acl token read"},
		{"a bad value", []string{"login", "-meta", "bad"}, 1, "", `invalid value "bad" for flag -meta: Missing "=" value in argument: bad`},
		{"a bad duration", []string{"acl", "token", "create", "-expires-ttl", "soon"}, 1, "",
			`invalid value "soon" for flag -expires-ttl: parse error: use the units ms, s, m and h, such as 10s or 1h30m`},
		{"another spelling of a bool", []string{"kv", "get", "-recurse=yes"}, 1, "",
			`invalid boolean value "yes" for -recurse: parse error: expected true or false`},
		{"a fraction", []string{"kv", "put", "-flags=1.5", "a", "b"}, 1, "",
			`invalid value "1.5" for flag -flags: parse error: expected an integer`},
		{"a flag in capitals", []string{"kv", "get", "-Recurse"}, 1, "", "flag provided but not defined: -Recurse: did you mean -recurse?\n"},
		{"a dash from a web page", []string{"kv", "get", "–recurse"}, 1, "",
			"–recurse begins with a typographic dash instead of a hyphen: write -recurse\n"},
		{"a letter too few", []string{"kv", "gt"}, 1, "", "consul kv has no command \"gt\": did you mean get?\n"},
		{"a missing flag shows the usage", []string{"acl", "policy", "create"}, 1, "", "Missing required '-name' flag\n\nUsage: consul acl policy create [options]"},
		{"an unknown format", []string{"acl", "policy", "list", "-format", "bogus"}, 1, "", "Unknown format: bogus\nUse pretty or json.\n"},
		{"flags with two dashes", []string{"version", "--format=json"}, 0, `"Prerelease": ""`, ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := clitest.Environment{}.Run(t, tc.args...)
			if got.Code != tc.code {
				t.Errorf("exit code %d, want %d", got.Code, tc.code)
			}
			clitest.Contains(t, "stdout", got.Out, tc.out)
			clitest.Contains(t, "stderr", got.Err, tc.err)
		})
	}
}

func TestRoot_ExtraCommandsLast(t *testing.T) {
	root := Root(&command.Command{Name: "extra", Short: "Something more"})
	if last := root.Sub[len(root.Sub)-1]; last.Name != "extra" {
		t.Errorf("the last command is %s", last.Name)
	}
}

// Each command and flag has a description, and names in a group are unique.
func TestCommands_Complete(t *testing.T) {
	var walk func(c *command.Command, path string)
	walk = func(c *command.Command, path string) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: Short is %q", path, c.Short)
		}
		if (c.Run == nil) == (len(c.Sub) == 0) {
			t.Errorf("%s is neither a command nor a group", path)
		}
		if c.Run != nil {
			usage := clitest.Environment{Root: c}.Run(t, "-h")
			if usage.Code != 0 || strings.Contains(usage.Out, " value\n") {
				t.Errorf("%s: a flag does not say what its value is:\n%s", path, usage.Out)
			}
		}
		names := map[string]bool{}
		for _, sub := range c.Sub {
			if names[sub.Name] {
				t.Errorf("%s has %s twice", path, sub.Name)
			}
			names[sub.Name] = true
			walk(sub, path+" "+sub.Name)
		}
	}
	walk(Root(), "consul")
}

func TestUsageLayout(t *testing.T) {
	clitest.Golden(t, "usage_acl", clitest.Environment{}.Run(t, "acl", "-h").Out)
	clitest.Golden(t, "usage_acl_policy_create", clitest.Environment{}.Run(t, "acl", "policy", "create", "-h").Out)
}

func TestCompletion(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		got := clitest.Environment{}.Run(t, "completion", shell)
		if got.Code != 0 || got.Err != "" {
			t.Fatalf("%s: exit code %d: %s", shell, got.Code, got.Err)
		}
		clitest.Contains(t, shell, got.Out, "consul completion words ")
	}
	clitest.Contains(t, "stderr", clitest.Environment{}.Run(t, "completion", "tcsh").Err, "Unknown shell: tcsh (use bash, zsh or fish)\n")
	clitest.Contains(t, "stderr", clitest.Environment{}.Run(t, "completion").Err, "Must specify exactly one argument: the shell")
}

// TestCompletion_Words completes the last word of command lines.
func TestCompletion_Words(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{
		"GET /v1/kv/conf?keys=&ns=team-1&separator=%2F": `["config/","conf:a","conf;reboot"]`,
		"GET /v1/catalog/services":                      `{"web":[],"api":[]}`,
		"GET /v1/catalog/datacenters":                   `["dc1"]`,
	})
	for _, c := range []struct {
		name  string
		words []string
		want  string
	}{
		{"a command", []string{"acl", "pol"}, "policy"},
		{"a subcommand", []string{"acl", "policy", ""}, "create delete list read"},
		{"a flag", []string{"acl", "policy", "create", "-na"}, "-name -namespace"},
		{"a flag with two hyphens", []string{"acl", "policy", "create", "--na"}, "-name -namespace"},
		{"the value of a flag", []string{"members", "-format", "j"}, "json"},
		{"the value after an equals sign", []string{"members", "-format=j"}, "-format=json"},
		{"nothing after an equals sign", []string{"members", "-format="}, "-format=pretty -format=json"},
		{"a key, with flags", []string{"kv", "get", "-recurse", "-namespace=team-1", "conf"}, "config/ conf:a"},
		{"a service", []string{"intention", "create", "-deny", "web", "a"}, "api"},
		{"a datacenter", []string{"kv", "get", "-datacenter", ""}, "dc1"},
		{"a datacenter for a command that calls no agent", []string{"agent", "-datacenter", ""}, ""},
		{"a file", []string{"validate", ""}, ""},
		{"the value of an unknown flag", []string{"kv", "get", "-nosuch", "-"}, "-base64"},
		{"an unknown command", []string{"nosuch", ""}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := api.Run(t, append([]string{"completion", "words"}, c.words...)...)
			var found []string
			for line := range strings.Lines(got.Out) {
				word, _, _ := strings.Cut(line, "\t")
				found = append(found, word)
			}
			if text := strings.Join(found, " "); text != c.want && (c.want == "" || !strings.HasPrefix(text, c.want)) || got.Code != 0 {
				t.Errorf("got %q, %+v, asked %v", text, got, api.Lines())
			}
		})
	}
}

// TestCompletion_Bash completes command lines with an address, which bash separates into several words.
func TestCompletion_Bash(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	script := clitest.Environment{}.Run(t, "completion", "bash").Out + `
consul() { printf '<%s>' "$@" >&2; printf '%s\t\n' "$found"; }
exec 2>&1
eval "COMP_WORDS=($parts)"
COMP_CWORD=$((${#COMP_WORDS[@]} - 1)) COMP_LINE=$line COMP_POINT=${#line}
_consul_complete consul "$current"
printf ' %s' "${COMPREPLY[@]}"
`
	script = strings.ReplaceAll(script, "2>/dev/null </dev/null", "</dev/null")
	for _, c := range []struct{ line, parts, current, found, want string }{
		{"consul kv get con", "consul kv get con", "con", "config/", "<completion><words><kv><get><con> config/"},
		{"consul kv get ", "consul kv get ''", "", "config/", "<completion><words><kv><get><> config/"},
		{"consul kv get -http-addr https://prod:8501 a", "consul kv get -http-addr https : //prod : 8501 a", "a", "api", "<completion><words><kv><get><-http-addr><https://prod:8501><a> api"},
		{"consul kv get -http-addr=prod:8501 ", "consul kv get -http-addr = prod : 8501 ''", "", "api", "<completion><words><kv><get><-http-addr=prod:8501><> api"},
		{"consul members -format=j", "consul members -format = j", "j", "-format=json", "<completion><words><members><-format=j> json"},
		{"consul members -format=", "consul members -format =", "", "-format=json", "<completion><words><members><-format=> json"},
		{"consul kv get a:b", "consul kv get a : b", "b", "a:bc", "<completion><words><kv><get><a:b> bc"},
	} {
		cmd := exec.Command(bash, "--norc", "-c", script)
		cmd.Env = append(os.Environ(), "line="+c.line, "parts="+c.parts, "current="+c.current, "found="+c.found)
		if out, err := cmd.Output(); err != nil || string(out) != c.want {
			t.Errorf("%s: %v, got %s, want %s", c.line, err, out, c.want)
		}
	}
}

func TestCompletion_Canceled(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"GET /v1/catalog/datacenters": `["dc1"]`})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	env := &command.Env{Out: &out, Err: io.Discard, Getenv: func(string) string { return "" }}
	if code := command.Run(ctx, env, Root(), []string{"completion", "words", "kv", "get", "-http-addr", api.URL, "-datacenter", ""}); code != 0 || out.Len() > 0 {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
