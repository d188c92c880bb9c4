package taskdefinition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	oldService = `"bootstrapDir":"/consul","consulLogin":{"enabled":true,"method":"tasks","includeEntity":false},` +
		`"service":{"name":"checkout","port":9000,"tags":["v1"],"meta":{"team":"a"},"weights":{"passing":3,"warning":1},"namespace":""%s},` +
		`"proxy":{"publicListenerPort":21000,"config":{"protocol":"http"},` +
		`"upstreams":[{"destinationName":"stock","localBindPort":1234,"meshGateway":{"mode":"local"}}]%s}`
	oldVolumes = onFargate + `,"volumes":[{"name":"consul_data","host":{}},{"name":"consul_binary","host":{}}]`
)

func oldHelper(name, config, secret string) string {
	return fmt.Sprintf(`{"name":%q,"image":"hashicorp/consul-ecs:0","essential":false,"secrets":[{"name":%q,"valueFrom":"old-ca"}],`+
		`"environment":[{"name":"CONSUL_ECS_CONFIG_JSON","value":%q}]}`, name, secret, "{"+config+"}")
}

// withAgent has the shape of consul-ecs 0.5 and 0.6.
func withAgent() string {
	config := fmt.Sprintf(oldService, `,"checks":[{"name":"tcp","tcp":"127.0.0.1:9000","interval":"5s"}]`,
		"") + `,"consulHTTPAddr":"https://old.example:8501"`
	script := "consul login -method agents \\\n -type aws-iam\nretry_join = [\n  \"a.example\",\n  \"b.example\",\n]"
	return task(oldVolumes,
		web(`"entryPoint":["/consul/consul-ecs","app-entrypoint","-shutdown-delay=5s"]`, `"command":["/web"]`,
			`"healthCheck":{"command":["CMD","a"]}`,
			`"mountPoints":[{"sourceVolume":"consul_data","containerPath":"/consul"}]`,
			`"dependsOn":[{"containerName":"sidecar-proxy","condition":"HEALTHY"}]`),
		oldHelper(meshInit, config, "CONSUL_CACERT_PEM"),
		fmt.Sprintf(`{"name":"consul-client","image":"consul","command":[%q],`+
			`"environment":[{"name":"CONSUL_DATACENTER","value":"west"}]}`, script),
		`{"name":"sidecar-proxy","image":"envoy"}`)
}

// withoutAgent has the shape of consul-ecs 0.7 with controlPlane, and of later versions with meshInit.
func withoutAgent(helper, more string) string {
	config := fmt.Sprintf(oldService, "",
		`,"healthCheckPort":23000`) + `,"consulServers":{"hosts":"exec=servers","defaults":{"tlsServerName":"old"}}` + more
	return task(oldVolumes, web(`"dependsOn":[{"containerName":"`+helper+`","condition":"SUCCESS"}]`),
		oldHelper(helper, config, "CONSUL_GRPC_CACERT_PEM"), `{"name":"consul-dataplane","image":"hashicorp/consul-dataplane:1"}`)
}

func TestInherit_KeepsSettings(t *testing.T) {
	common := []string{
		`\"name\":\"checkout\"`, `\"port\":9000`, `\"tags\":[\"v1\"]`, `\"meta\":{\"team\":\"a\"}`, `\"weights\":{\"passing\":3`,
		`\"publicListenerPort\":21000`, `\"localBindPort\":1234,\"meshGateway\":{\"mode\":\"local\"}}]`, `\"config\":{\"protocol\":\"http\"}`,
		`\"method\":\"tasks\"`, `\"includeEntity\":false`,
	}
	for _, c := range []struct {
		name, in, args string
		containers     int
		has            []string
		note           string
	}{
		{"0.5", withAgent(), "", 5, []string{
			`"-method","agents","-retry-join","a.example","-retry-join","b.example"`, `"value":"west"`, `"valueFrom":"old-ca"`,
			`"-shutdown-delay","5s"]`, `\"checks\":[`, "https://old.example:8501",
		}, "kept these consul-ecs settings from the input task definition (-kind client)"},
		{"0.5 to a sidecar", withAgent(), "-kind=sidecar", 3,
			[]string{`\"hosts\":\"old.example\"`, `healthSyncContainers\":[\"web\"]`}, "service.checks from the existing task definition"},
		{"0.7", withoutAgent(controlPlane, ""), "-kind=sidecar", 3,
			[]string{`"23000"`, "exec=servers", `\"tlsServerName\":\"old\"`, `"valueFrom":"old-ca"`},
			"replaced the containers consul-ecs-control-plane, consul-dataplane"},
		{"0.7 with other servers", withoutAgent(controlPlane, ""), "-kind=sidecar -server-addr=https://new.example", 3, []string{"new.example"},
			"secret CONSUL_GRPC_CACERT_PEM"},
		{"0.7 to an agent", withoutAgent(controlPlane, ""), "-server-addr=https://new.example -retry-join=new.example", 6, nil,
			"healthCheckPort from 23000"},
		{"written by hand", withoutAgent("init", ""), "-kind=sidecar", 3, nil, "replaced the containers init"},
		{"0.9, transparent", withoutAgent(meshInit,
			`,"transparentProxy":{"enabled":true,"excludeOutboundPorts":[5432],"consulDNS":{"enabled":false}}`),
			"-kind=sidecar -launch-type=EC2", 3, []string{"NET_ADMIN", `\"consulDNS\":{\"enabled\":false}`, `\"excludeOutboundPorts\":[5432]`}, ""},
		{"0.9, no longer transparent", withoutAgent(meshInit, `,"transparentProxy":{"enabled":true}`), "-kind=sidecar -transparent=false", 3, nil,
			"transparentProxy.enabled was true"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := succeed(t, c.in, strings.Fields(c.args)...)
			if len(r.Containers) != c.containers {
				t.Errorf("%d containers, want %d", len(r.Containers), c.containers)
			}
			var text string
			if c := r.container(sidecar); c.Name != "" {
				config, _ := ecsconfig.SidecarJSON(c.Getenv) // succeed has parsed it
				text = r.text + string(rawJSON(string(config)))
			} else { // The stored copy of the old settings must not satisfy the test.
				text = strings.Replace(r.text, string(rawJSON(r.container(meshInit).Environment[1].Value)), "", 1)
			}
			for _, want := range slices.Concat(common, c.has) {
				if !strings.Contains(text, want) {
					t.Errorf("no %s in %s", want, text)
				}
			}
			r.wantNotes(t, c.note)
		})
	}
}

func TestInherit_SettingsOverride(t *testing.T) {
	r := succeed(t, withAgent(), "-service=cart", "-upstream=none")
	if s := r.config.Service; s.Name != "cart" || s.Port != 9000 || len(r.config.Proxy.Upstreams) != 0 {
		t.Errorf("service = %+v, upstreams = %v, want cart at 9000 without upstreams", s, r.config.Proxy.Upstreams)
	}
	r.wantNotes(t, `changed service.name from "checkout" to "cart"`, "proxy.upstreams was")
	if again := succeed(t, r.text); again.text != succeed(t, withAgent()).text {
		t.Errorf("a run on the output = %s, want the same as on the original", again.text)
	}
}

// The flags of an earlier run are not defaults, or a setting could not be removed from a pipeline.
func TestInherit_NotFromOwnOutput(t *testing.T) {
	first := succeed(t, task(onFargate, web()), realArgs("-kind=client -retry-join=s -upstream=stock:1234")...)
	second := succeed(t, first.text, realArgs("-kind=client -retry-join=s")...)
	if got := second.config.Proxy.Upstreams; len(got) != 0 {
		t.Errorf("upstreams = %v, want none", got)
	}
	second.wantNotes(t, `proxy.upstreams was [{"destinationName":"stock","localBindPort":1234}] and is now unset`)
}

func TestInherit_ExistingLongName(t *testing.T) {
	succeed(t, strings.Replace(withAgent(), "checkout", strings.Repeat("a", 72), 1)).wantNotes(t, "only if the service exists already")
}
