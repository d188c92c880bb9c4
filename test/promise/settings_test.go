//go:build linux && (ci || release)

package promise

import (
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/lictor/lictor/test/support/programs"
)

// settingsBuild keeps parallel tests from writing the same files.
var settingsBuild sync.Mutex

// settingsProgram builds the command settings. A release has its own, which suits its packages.
func settingsProgram(t *testing.T, b build) string {
	const pkg = "test/promise/settings"
	if b == workingTree {
		return programs.Path(pkg)
	}
	settingsBuild.Lock()
	defer settingsBuild.Unlock()

	dir := b.source(t, pkg)
	output(t, exec.Command("go", "-C", dir, "build", "-buildvcs=false"))
	return filepath.Join(dir, "settings")
}

func agentSettings(t *testing.T, b build) object {
	program := settingsProgram(t, b)
	settings := object{}
	for name, flags := range map[string][]string{
		"dev":    {"-dev"},
		"client": {"-data-dir=/data", "-bind=127.0.0.1"},
		"server": {"-data-dir=/data", "-bind=127.0.0.1", "-server"},
		"server with ACLs": {
			"-data-dir=/data", "-bind=127.0.0.1", "-server", "-bootstrap-expect=3", "-hcl=acl { enabled = true }",
			`-hcl=audit { enabled = true, sink "file" {
				type = "file", format = "json", path = "/data/audit.json", delivery_guarantee = "best-effort", rotate_duration = "24h"
			} }`,
		},
	} {
		cmd := exec.Command(program, append([]string{"agent"}, flags...)...)
		cmd.Env = []string{}
		settings[name] = output(t, cmd)
	}
	return settings
}

func taskSettings(t *testing.T, b build) object {
	program := settingsProgram(t, b)
	load := func(kind string, variables ...string) string {
		cmd := exec.Command(program, kind)
		cmd.Env = variables
		return output(t, cmd)
	}

	const (
		address = "CONSUL_HTTP_ADDR=127.0.0.1"
		config  = `CONSUL_ECS_CONFIG_JSON={"bootstrapDir": "/consul", "consulServers": {"hosts": "127.0.0.1"}, `
	)
	return object{
		"sidecar":    load("sidecar", address, "CONSUL_ECS_PORT=8080", "CONSUL_ECS_UPSTREAMS=api:1234"),
		"names":      load("sidecar", address, "CONSUL_ECS_PORT=8080", "CONSUL_ECS_NAME_PORTS=8080", "CONSUL_ECS_LISTEN=loopback"),
		"gateway":    load("sidecar", address, "CONSUL_ECS_GATEWAY=mesh-gateway"),
		"client":     load("task", config+`"service": {"port": 8080}, "consulLogin": {"enabled": true}}`),
		"dataplane":  load("task", config+`"service": {"port": 8080}, "transparentProxy": {}}`),
		"controller": load("task", config+`"controller": {}}`),
	}
}
