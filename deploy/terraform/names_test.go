//go:build ci || release

package terraform

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/tier"
)

// webWith returns a container at port 9090 with more fields, and other containers after it.
func webWith(fields string, others ...string) string {
	web := `{"name": "web", "image": "w", "portMappings": [{"containerPort": 9090}], ` + fields + "}"
	return "[" + strings.Join(append([]string{web}, others...), ", ") + "]"
}

const (
	program   = `"command": ["/web", "-v"]`
	traced    = `"name_ports": [9090], "listen": "trace"`
	portStart = `"systemControls": [{"namespace": "net.ipv4.ip_unprivileged_port_start", "value": "1024"}]`
	redis     = `{"name": "redis", "image": "r", "entryPoint": ["redis-server"], "portMappings": [{"containerPort": 6379}]}`
	ranged    = `{"name": "rtp", "image": "r", "command": ["rtp"], "portMappings": [{"containerPortRange": "7000-7010"}]}`
	datadog   = `{"name": "dd", "image": "datadog/agent:7", "command": ["agent"], "portMappings": [{"containerPort": 8126}]}`
	unmapped  = `[{"name": "migrate", "image": "m", "essential": false},
		{"name": "web", "image": "w", "command": ["/web"], "dependsOn": [{"containerName": "migrate", "condition": "SUCCESS"}]}]`
)

// acceptedNames has settings that are also variables, for TestSidecar_EqualsLictorCommand.
var acceptedNames = []struct{ containers, settings string }{
	{simple, `"name_ports": [10000, 6379, 8080, 6379]`},
	{simple, `"name_ports": [80], "outside": "open"`},
	{simple, `"name_ports": [9090], "listen": "loopback", "outside": "closed"`},
	{simple, `"name_ports": [9090], "listen": "port:9091", "outside": "open"`},
	{simple, `"listen": "port:81"`},
	{simple, `"ports": ["HTTP:9090", "grpc:9091"]`},
	{simple, `"ports": ["grpc:9091", "http:9090"], "port": 9090, "name_ports": [9091], "listen": "loopback"`},
	{several, `"ports": ["admin:81", "http:80"], "listen": "loopback"`},
	{agents, `"name_ports": [2000, 8126], "listen": "loopback"`},
	{nulls, `"name_ports": [9090], "listen": "loopback"`},
	{unmapped, `"name_ports": [8080]`},
	{unmapped, `"port": 9090, ` + traced},
	{webWith(portStart), `"name_ports": [8080]`},
	{webWith(program), traced},
	{webWith(program), `"ports": ["http:9090", "grpc:9091", "admin:9092"], "name_ports": [9092], "listen": "trace"`},
	{webWith(program), `"ports": ["http:9090", "grpc:9091"], "outside": "closed", ` + traced},
	{webWith(`"entryPoint": ["java"], "command": ["-jar", "web.jar"]`), traced},
	{webWith(program, redis, ranged), `"port": 9090, "name_ports": [9090, 6379, 7005], "listen": "trace"`},
}

// settingsFile writes the settings for the flag -config.
func settingsFile(t *testing.T, settings string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "settings.json")
	if err := os.WriteFile(file, []byte("{"+settings+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestSidecar_RefusedLikeLictorCommand expects an error from the module wherever the command has one.
func TestSidecar_RefusedLikeLictorCommand(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct{ containers, settings, cause string }{
		{simple, `"name_ports": [0]`, "name_ports"},
		{simple, `"name_ports": [65536]`, "name_ports"},
		{simple, `"name_ports": [80.5]`, "name_ports"},
		{simple, `"name_ports": [20000]`, "name_ports: port 20000 belongs to"},
		{simple, `"name_ports": [22000]`, "name_ports: port 22000 belongs to"},
		{simple, `"name_ports": [1234], "upstreams": ["api:1234"]`, "name_ports: port 1234 belongs to"},
		{simple, `"name_ports": [9090], "port": 9000`, "listens on"},
		{simple, `"name_ports": [80], "listen": "port:80"`, "listen: port 80 belongs to"},
		{simple, `"listen": "port:9090"`, "listen: port 9090 belongs to"},
		{simple, `"listen": "port:19000"`, "listen: port 19000 belongs to"},
		{simple, `"listen": "port:81", "ports": ["a:80", "b:81"]`, "listen: port 81 belongs to"},
		{simple, `"listen": "port:70000"`, "loopback, trace or port:N"},
		{simple, `"listen": "8081"`, "loopback, trace or port:N"},
		{simple, `"listen": "loopback", "port": 0`, "the service has no port"},
		{simple, `"listen": "loopback", "outside": "shut"`, "outside"},
		{simple, `"outside": "closed"`, "requires an application that listens on 127.0.0.1"},
		{simple, `"ports": ["grpc"]`, "name:port"},
		{simple, `"ports": ["grpc:0"]`, "name:port"},
		{simple, `"ports": ["a.b:80"]`, "1 to 63 letters"},
		{simple, `"ports": ["a:80", "A:81"]`, "given twice"},
		{simple, `"ports": ["a:80", "b:80"]`, "given twice"},
		{simple, `"ports": [` + strings.Repeat(`"a:80", `, 32) + `"b:81"]`, "the limit is 32"},
		{simple, `"ports": ["a:80"], "port": 9090`, "not among ports"},
		{simple, `"ports": ["a:80", "b:19000"]`, "19000"},
		{simple, `"ports": ["a:80", "b:81"], "upstreams": ["api:81"]`, "upstreams"},
		{simple, `"ports": ["a:80", "b:81"], "name_ports": [81], "listen": "port:82"`, "both need port 81"},
		{webWith(program, ranged), `"name_ports": [7005]`, "listens on"},
		{simple, traced, "set entryPoint"},
		{webWith(`"command": ["-v"]`), traced, "set entryPoint"},
		{webWith(`"command": ["web.jar"]`), traced, "set entryPoint"},
		{webWith(program + `, "mountPoints": [{"sourceVolume": "data", "containerPath": "/consul/"}]`), traced, "a volume at /consul"},
		{webWith(program, datadog), `"name_ports": [8126], "listen": "trace"`, `"dd" listens on a port in name_ports`},
	} {
		t.Run(tc.settings, func(t *testing.T) {
			var stderr bytes.Buffer
			in := fmt.Sprintf(`{"family": "web", "cpu": "256", "memory": "512", "volumes": [{"name": "data"}], "containerDefinitions": %s}`,
				tc.containers)
			env := &command.Env{In: strings.NewReader(in), Out: io.Discard, Err: &stderr, Getenv: func(string) string { return "" }}
			code := command.Run(t.Context(), env, taskdefinition.Command(), []string{
				"-kind=sidecar", "-task-role=" + role + "t", "-execution-role=" + role + "e", "-consul-ecs-image=helper:1",
				"-server-addr=http://127.0.0.1", "-config=" + settingsFile(t, tc.settings), "-",
			})
			if code != 1 || !strings.Contains(stderr.String(), tc.cause) {
				t.Errorf("the command: exit code %d and %q, want 1 and %q", code, &stderr, tc.cause)
			}
			if _, failed := sidecarPlan(t, `"container_definitions": `+tc.containers, tc.settings); failed == "" {
				t.Error("the module accepts it")
			}
		})
	}
}
