//go:build ci || release

// Package build tests the parts of what is released that need neither an engine nor a package manager.
package build

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// TestEntrypoint runs the images' entry point with programs that print how they are called.
func TestEntrypoint(t *testing.T) {
	tier.In(t, "ci:long")
	for _, test := range []struct {
		name string
		env  []string
		root bool
		args []string
		want string
	}{
		{"the agent", nil, false, []string{"agent", "-server"},
			"consul agent -data-dir DIR/data -config-dir DIR/config -server"},
		{"options alone are the agent's", nil, false, []string{"-dev", "-client", "0.0.0.0"},
			"consul agent -data-dir DIR/data -config-dir DIR/config -dev -client 0.0.0.0"},
		{"interfaces", []string{"CONSUL_BIND_INTERFACE=eth0", "CONSUL_CLIENT_INTERFACE=lo"}, false, []string{"agent"},
			`consul agent -data-dir DIR/data -config-dir DIR/config -bind {{ GetInterfaceIP "eth0" }} -client {{ GetInterfaceIP "lo" }}`},
		{"another command of consul", nil, false, []string{"members", "-detailed"}, "consul members -detailed"},
		{"another program", nil, false, []string{"lictor", "dev", "-once"}, "lictor dev -once"},
		{"root", nil, true, []string{"agent"},
			"chown consul:consul DIR/data DIR/config\ncontainer-init -user 65532 consul agent -data-dir DIR/data -config-dir DIR/config"},
		{"root, and volumes that stay as they are", []string{"CONSUL_DISABLE_PERM_MGMT=1"}, true, []string{"agent"},
			"container-init -user 65532 consul agent -data-dir DIR/data -config-dir DIR/config"},
		{"root, and low ports", []string{"CONSUL_DISABLE_PERM_MGMT=1", "CONSUL_ALLOW_PRIVILEGED_PORTS=1"}, true, []string{"agent"},
			"container-init -user 65532 -privileged-ports consul agent -data-dir DIR/data -config-dir DIR/config"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			uid := "65532"
			if test.root {
				uid = "0"
			}
			program(t, dir, "id", "echo "+uid)
			program(t, dir, "consul", `[ "$2" != -h ] || [ "$1" = members ] || exit 127
[ "$2" = -h ] || echo consul "$@"`)
			for _, name := range []string{"lictor", "chown", "container-init"} {
				program(t, dir, name, "echo "+name+` "$@"`)
			}
			out := run(t, dir, test.env, test.args...)
			if got := strings.ReplaceAll(out, dir, "DIR"); got != test.want+"\n" {
				t.Errorf("got\n%s\nwant\n%s", got, test.want)
			}
		})
	}
}

func TestEntrypointWritesTheLocalConfiguration(t *testing.T) {
	tier.In(t, "ci:long")
	dir := t.TempDir()
	program(t, dir, "id", "echo 65532")
	program(t, dir, "consul", "cat "+dir+"/config/local.json")
	config := `{"node_name": "a\nb", "log_level": "$HOME %s"}`
	if got := run(t, dir, []string{"CONSUL_LOCAL_CONFIG=" + config}, "agent"); got != config+"\n" {
		t.Errorf("got %s, want %s", got, config)
	}
}

// Docker copies the image's directories only into an empty volume, and mesh-init may have written to it first.
func TestEntrypointCreatesTheDefaultDirectories(t *testing.T) {
	tier.In(t, "ci:long")
	dir := t.TempDir()
	program(t, dir, "id", "echo 65532")
	program(t, dir, "mkdir", `echo mkdir "$@"; exit 1`) // as in a read-only volume
	program(t, dir, "consul", "echo started")
	got := run(t, dir, []string{"CONSUL_DATA_DIR=", "CONSUL_CONFIG_DIR="}, "agent")
	if want := "mkdir -p /consul/data\nmkdir -p /consul/config\nstarted\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// program makes a shell script in dir.
func program(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}

// run returns what the entry point prints with the programs in dir.
func run(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "config"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("image/docker-entrypoint", args...)
	cmd.Env = append([]string{"PATH=" + dir + ":/usr/bin:/bin", "CONSUL_DATA_DIR=" + dir + "/data", "CONSUL_CONFIG_DIR=" + dir + "/config"}, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}
