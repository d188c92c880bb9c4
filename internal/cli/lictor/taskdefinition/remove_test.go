package taskdefinition

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/test/support/dataplanetask"
)

const plainDefinition = `{"family": "Web", "cpu": "512", "memory": "1024", "networkMode": "awsvpc", "requiresCompatibilities": ["FARGATE"],
	"taskRoleArn": "arn:aws:iam::123456789012:role/web", "executionRoleArn": "arn:aws:iam::123456789012:role/execution",
	"containerDefinitions": [{"name": "app", "image": "web:1", "entryPoint": ["web"], "portMappings": [{"containerPort": 8080}]}]}`

var serverFlags = []string{"-server-addr=https://consul.internal:8501", "-consul-ecs-image=example.com/consul-ecs:1", "-https-ca-secret=ca"}

func described(definition string) []byte {
	return []byte(`{"taskDefinition": ` + definition + `, "tags": []}`)
}

func TestWithoutMesh_UndoesEachKind(t *testing.T) {
	for _, flags := range [][]string{
		{"-kind=sidecar"},
		{"-kind=sidecar", "-proxy=envoy", "-name-port=8080", "-listen=trace", "-rollback", "-load-balancer-port=20080"},
		{"-kind=sidecar", "-upstream=api:9191", "-shutdown-delay=5s"},
		{"-kind=sidecar", "-load-balancer-port=20080", "-load-balancer-port-name=sidecar"},
		{"-kind=dataplane"},
	} {
		out, err := dataplanetask.Generate(append(append(flags, serverFlags...), "-"), func(args []string) ([]byte, error) {
			out, complaint, code := decorateCommand(plainDefinition, args...)
			if code != 0 {
				t.Fatalf("%v: %s", flags, complaint)
			}
			return []byte(out), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		decorated := string(out)
		settings, err := ServiceSettings(described(decorated))
		if err != nil || settings == nil || settings.Service.Name != "web" || settings.Service.Port != 8080 {
			t.Errorf("%v: ServiceSettings() = %+v, %v, want web at port 8080", flags, settings, err)
		}
		got, err := WithoutMesh(described(decorated))
		if err != nil || !reflect.DeepEqual(decoded(t, string(got)), decoded(t, plainDefinition)) {
			t.Errorf("%v: WithoutMesh() = %s, %v, want the input of the command", flags, got, err)
		}
	}
}

func TestServiceSettings_NoService(t *testing.T) {
	const image = `"image": "example.com/consul-ecs:1"`
	const gateway = `{"name": "consul-ecs-sidecar", ` + image + `, "command": ["sidecar"], "environment": [
		{"name": "CONSUL_HTTP_ADDR", "value": "https://consul.internal:8501"}, {"name": "CONSUL_ECS_GATEWAY", "value": "api-gateway"}]}`
	for name, definition := range map[string]string{
		"no mesh":              plainDefinition,
		"a server":             `{"family": "mesh", "containerDefinitions": [{"name": "consul", ` + image + `}]}`,
		"a gateway":            `{"family": "edge", "containerDefinitions": [` + gateway + `]}`,
		"a gateway with agent": `{"family": "edge", "containerDefinitions": [` + gateway + `, {"name": "logs", "image": "fluent-bit"}]}`,
		"a reserved name":      `{"family": "other", "containerDefinitions": [{"name": "sidecar-proxy", "image": "nginx"}]}`,
	} {
		if settings, err := ServiceSettings(described(definition)); settings != nil || err != nil {
			t.Errorf("%s: ServiceSettings() = %+v, %v, want nil", name, settings, err)
		}
	}
}
