//go:build ci || release

package rotation

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// outage is one server that signs with KMS, ECS tasks, and an AWS whose services a test takes away.
type outage struct {
	*mesh
	aws    *awslocal.Server
	faults sync.Map // awslocal.Fault by service
	server *cluster.Agent
	ecs    *ecstask.ECS
}

// startOutage calls patch, which may be nil, with the bytes of the server's program.
func startOutage(t *testing.T, patch func([]byte)) *outage {
	dir, err := os.MkdirTemp("", "lictor-outage-")
	o := &outage{mesh: &mesh{T: t, consul: filepath.Join(dir, "consul"), calls: map[string]func() error{}, counts: map[string]int{}}}
	o.must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	o.must(os.Chmod(dir, 0o755)) // sidecars drop root
	o.aws = startAWSWith(t, awslocal.Options{Fault: func(service, _ string) awslocal.Fault {
		stored, _ := o.faults.Load(service)
		fault, _ := stored.(awslocal.Fault)
		return fault
	}})
	o.must(programs.Build(o.consul, "cmd/consul"))
	if patch != nil {
		program, err := os.ReadFile(o.consul)
		o.must(err)
		patch(program)
		o.consul += "-patched"
		o.must(os.WriteFile(o.consul, program, 0o755))
	}
	application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response) }))
	t.Cleanup(application.Close)
	o.application = application.Listener.Addr().(*net.TCPAddr).Port
	key := o.aws.CreateSigningKey(awslocal.DemoAccount, ecstask.Region)
	o.west = o.startCluster(1, 0, fmt.Sprintf(`connect { ca_provider = "aws-kms", ca_config { key_id = %q } }`, key))
	o.server = o.west.Servers[0]
	o.must(ecstask.SetUp(o.client(o.server)))
	o.ecs, err = ecstask.New(dir, o.aws, o.west, 7, 5*time.Second)
	o.must(err)
	t.Cleanup(func() { o.ecs.Close() })
	o.ports, err = freeport.Take(8)
	o.must(err)
	o.intention("*", api.IntentionActionAllow)
	return o
}

func (o *outage) intention(destination string, action api.IntentionAction) {
	o.write(o.server, &api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: destination, Sources: []*api.SourceIntention{{Name: "*", Action: action}},
	})
}

// run starts a task, and adds its call as "NAME → UPSTREAM".
func (o *outage) run(s ecstask.Service) *taskrun.Task {
	s.Port = o.application
	task, upstream, err := o.ecs.Run(s, nil)
	o.must(err)
	o.logOnFailure(s.Name, func() string { return task.Log(ecstask.Proxy(task)) })
	o.addCall(s.Name+" → "+s.Upstream, upstream)
	return task
}

func (o *outage) awaitAllCalls() {
	o.Helper()
	for name, call := range o.calls {
		o.await(name, call)
	}
}

// awaitText waits until the response to a GET contains a text that many times.
func (o *outage) awaitText(path, text string, times int) {
	o.Helper()
	o.await(path, func() error {
		var body json.RawMessage
		_, err := o.client(o.server).Raw().Query(path, &body, nil)
		if n := bytes.Count(body, []byte(text)); err == nil && n != times {
			err = fmt.Errorf("has %q %d times, want %d: %s", text, n, times, body)
		}
		return err
	})
}

// startGateway starts the Envoy of a gateway at the server.
func (o *outage) startGateway(kind string) {
	o.must(o.client(o.server).Agent().ServiceRegister(&api.AgentServiceRegistration{
		Kind: api.ServiceKind(kind + "-gateway"), Name: kind, Address: loopback, Port: o.port(),
	}))
	bootstrap, err := o.command(o.server, "connect", "envoy", "-bootstrap", "-gateway", kind, "-proxy-id", kind,
		"-admin-bind", fmt.Sprint(loopback, ":", o.port())).Output()
	o.must(err)
	realenvoy.Start(o, bootstrap)
}

// The server restarts while KMS refuses and IAM does not respond.
func TestOutage_Restart(t *testing.T) {
	tier.In(t, "ci:faults")
	o, envoy := startOutage(t, nil), realenvoy.Path(t)
	client := o.client(o.server)
	o.run(ecstask.Service{Name: "web", Upstream: "api", Sidecar: true})
	o.run(ecstask.Service{Name: "api", Upstream: "legacy", Sidecar: true, Envoy: envoy})
	o.must(client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "legacy", Address: loopback, Port: o.application}))
	o.write(o.server, &api.TerminatingGatewayConfigEntry{
		Kind: api.TerminatingGateway, Name: "terminating", Services: []api.LinkedService{{Name: "legacy"}},
	})
	ingress := &api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "ingress"}
	expose := func(service string) {
		port := o.port()
		ingress.Listeners = append(ingress.Listeners, api.IngressListener{Port: port, Services: []api.IngressService{{Name: service}}})
		o.write(o.server, ingress)
		o.addCall("ingress → "+service, fmt.Sprint(loopback, ":", port))
	}
	expose("web")
	o.startGateway("terminating")
	o.startGateway("ingress")
	o.awaitAllCalls()

	stop := sync.OnceFunc(o.callConstantly())
	defer stop()
	o.faults.Store("kms", awslocal.Fault{Status: http.StatusBadRequest, Code: "KMSInvalidStateException"})
	o.faults.Store("iam", awslocal.Fault{Delay: time.Hour})
	o.server.Kill()
	o.must(o.server.Start())
	o.awaitText("/v1/connect/proxies/unsynced", "State", 0)
	o.awaitCalls()
	stop()

	expose("api")
	o.awaitAllCalls()
	o.intention("*", api.IntentionActionDeny)
	for name, call := range o.calls {
		testkit.Eventually(t, "the denial of "+name, func() bool { return call() != nil })
	}
	o.intention("*", api.IntentionActionAllow)
	o.awaitAllCalls()

	// A new task logs in, and its Envoy waits for a certificate.
	late := o.run(ecstask.Service{Name: "web", Upstream: "legacy", Sidecar: true, Envoy: envoy})
	o.awaitText("/v1/operator/attention", "Logins use stored responses of AWS IAM", 1)
	o.awaitText("/v1/connect/proxies/unsynced", late.ID, 1)
	o.faults.Delete("kms")
	o.awaitAllCalls()
}

// Tasks of each kind lose the trust in their role, and get it back.
func TestOutage_UnlistedRole(t *testing.T) {
	tier.In(t, "release:rotation")
	o, envoy := startOutage(t, nil), realenvoy.Path(t)
	client, lictor := o.client(o.server), filepath.Join(t.TempDir(), "lictor")
	o.must(programs.Build(lictor, "cmd/lictor"))
	_, err := client.ACL().AuthMethodDelete(ecstask.Method, nil)
	o.must(err)
	list := func(roles ...string) string {
		entries := map[string][]string{ecstask.RolePath + "web": {"web"}}
		for _, role := range roles {
			entries[ecstask.RolePath+role] = []string{role}
		}
		file := filepath.Join(t.TempDir(), "setup.json")
		text, err := json.Marshal(object{"roles": entries})
		o.must(errors.Join(err, os.WriteFile(file, text, 0o600)))
		cmd := o.command(o.server, "setup", "-yes", file)
		cmd.Path, cmd.Args[0] = lictor, lictor
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("lictor setup: %v\n%s", err, out)
		}
		return string(out)
	}
	list("api")
	web := o.run(ecstask.Service{Name: "web", Upstream: "api", Sidecar: true})
	var tasks []*taskrun.Task
	for _, s := range []ecstask.Service{{Sidecar: true}, {Sidecar: true, Envoy: envoy}, {}, {Envoy: envoy}} {
		s.Name, s.Upstream = "api", "web"
		tasks = append(tasks, o.run(s))
	}
	o.awaitText("/v1/health/connect/api", `"passing"`, len(tasks))
	o.awaitAllCalls()

	plan := list()
	for _, task := range tasks {
		if !strings.Contains(plan, task.ID) || strings.Contains(plan, web.ID) {
			t.Errorf("the plan does not name exactly the tasks of api, such as %s:\n%s", task.ID, plan)
		}
	}
	o.awaitText("/v1/operator/attention", "Tasks of api may not log in again", 1)
	tokens, _, err := client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{ServiceName: "api"}, nil)
	o.must(err)
	for _, token := range tokens {
		_, err := client.ACL().TokenDelete(token.AccessorID, nil)
		o.must(err)
	}
	o.awaitText("/v1/health/state/critical", "can no longer log in", 2*len(tasks))
	for _, task := range tasks[:2] {
		if out, err := task.Exec(t.Context(), ecstask.Sidecar, "consul-ecs", "health"); err != nil {
			t.Errorf("the health check of a denied task fails: %v: %s", err, out)
		}
	}

	// From the first instance that returns, no call reaches one that has not.
	list("api")
	delete(o.calls, "api → web")
	o.awaitAllCalls()
	defer o.callConstantly()()
	o.awaitText("/v1/health/state/critical", "CheckID", 0)
	o.awaitCalls()
}

// trappingModule is a Proxy-Wasm module whose proxy_on_downstream_data is the instruction unreachable.
const trappingModule = "AGFzbQEAAAABFQRgAABgAX8Bf2ACf38AYAN/f38BfwMFBAABAgMFAwEAAQd0BQZtZW1vcnkCABdwcm94eV9hYmlfdmVyc2lvbl8w" +
	"XzJfMQAAGHByb3h5X29uX21lbW9yeV9hbGxvY2F0ZQABF3Byb3h5X29uX2NvbnRleHRfY3JlYXRlAAIYcHJveHlfb25fZG93bnN0" +
	"cmVhbV9kYXRhAAMKEAQCAAsEAEEICwIACwMAAAs="

func TestOutage_WasmTrap(t *testing.T) {
	tier.In(t, "release:rotation")
	o := startOutage(t, func(program []byte) {
		original, unread := os.ReadFile("../../internal/mesh/xds/revocation.wasm")
		module, invalid := base64.StdEncoding.DecodeString(trappingModule)
		offset := bytes.Index(program, original)
		if err := errors.Join(unread, invalid); err != nil || offset < 0 {
			t.Fatalf("cannot replace the module at offset %d: %v", offset, err)
		}
		padding := len(original) - len(module) - 3 // a custom section, whose size has two bytes
		copy(program[offset:], slices.Concat(module, []byte{0, byte(padding) | 0x80, byte(padding >> 7)}, make([]byte, padding)))
	})
	o.run(ecstask.Service{Name: "web", Upstream: "api", Sidecar: true})
	sidecar := o.run(ecstask.Service{Name: "api", Upstream: "shop", Sidecar: true, Envoy: realenvoy.Path(t)})
	o.run(ecstask.Service{Name: "shop", Upstream: "web", Envoy: realenvoy.Path(t)})
	for service, call := range map[string]string{"api": "web → api", "shop": "api → shop"} {
		o.await("the trap of "+service, func() error {
			result := o.calls[call]()
			checks, _, err := o.client(o.server).Health().Checks(service+"-sidecar-proxy", nil)
			if len(checks) == 1 && checks[0].Status == api.HealthCritical && strings.Contains(checks[0].Output, "RuntimeError: unreachable") {
				return nil
			}
			return errors.Join(errors.New("the instance is "+checks.AggregatedStatus()), result, err)
		})
	}
	if out, err := sidecar.Exec(t.Context(), ecstask.Sidecar, "consul-ecs", "health"); err == nil || !strings.Contains(out, "trapped") {
		t.Errorf("consul-ecs health = %q, %v, want the trap", out, err)
	}
}
