//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const relayPort = 8081 // the setting load_balancer_port

// taskShapes has the flags for both proxies in both kinds of task, by the name of a service.
var taskShapes = map[string][]string{
	"sidecar":         nil,
	"sidecar-envoy":   {"-proxy=envoy"},
	"dataplane":       {"-kind=dataplane"},
	"dataplane-envoy": {"-kind=dataplane", "-envoy-image=envoy"},
}

// dependents are services with one task each. The service web calls them through the mesh, and a customer as a load balancer would.
type dependents struct {
	*harness.System
	tasks map[string]*harness.Task
}

// startDependents starts a service of each shape. edit changes the mesh's containers.
func startDependents(t *testing.T, shapes map[string][]string, edit func(*types.ContainerDefinition)) dependents {
	d := dependents{System: newSystem(t, harness.Config{}), tasks: map[string]*harness.Task{}}
	d.Write(t, &api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, AccessLogs: &api.AccessLogsConfig{Enabled: true}})
	editDefinition := func(in *ecs.RegisterTaskDefinitionInput) {
		for i, c := range in.ContainerDefinitions {
			if strings.HasPrefix(*c.Name, "consul-") {
				edit(&in.ContainerDefinitions[i])
			}
		}
	}
	web := harness.ServiceSpec{Name: "web"}
	var specs []harness.ServiceSpec
	for name, flags := range shapes {
		spec := harness.ServiceSpec{Name: name, Port: appPort, Flags: flags, EditDefinition: editDefinition}
		if !slices.Contains(flags, "-kind=dataplane") {
			spec.LoadBalancerPort = relayPort
		}
		specs = append(specs, spec)
		web.Calls = append(web.Calls, workload.Load{To: name, Rate: 1, NewConnections: true})
	}
	d.Start(t, append(specs, web)...)

	var loads []workload.Load
	for name := range shapes {
		d.tasks[name] = d.Service(name).Tasks()[0]
		addr := fmt.Sprint(d.tasks[name].IPv4, ":", cmp.Or(d.Service(name).Spec().LoadBalancerPort, appPort))
		loads = append(loads, workload.Load{To: name, Addr: addr, Protocol: "http", Rate: 1, NewConnections: true})
	}
	d.StartCaller(t, "customer", loads...)
	d.awaitCalls(t, "web", time.Now())
	return d
}

// awaitCalls waits for a successful call to each service that begins after a time. All tasks have to stay healthy meanwhile.
func (d dependents) awaitCalls(t *testing.T, caller string, after time.Time) {
	t.Helper()
	harness.Await(t, "the calls of "+caller+" succeed", func() (err error) {
		calls := d.successes(caller, after)
		for name, task := range d.tasks {
			for _, container := range []string{harness.SidecarContainer, "consul-dataplane", "consul-ecs-drain"} {
				if task.Reason() != "" || task.Container(container).Health == awslocal.Unhealthy {
					return fmt.Errorf("the task of %s is unhealthy or stops (%s): %w", name, task.Reason(), harness.ErrNever)
				}
			}
			if len(calls.Of(workload.Pair{From: caller, To: name})) == 0 {
				err = errors.Join(err, fmt.Errorf("none to %s has", name))
			}
		}
		return err
	})
}

// successes leaves out the calls of web that have not used the mesh.
func (d dependents) successes(caller string, after time.Time) workload.Calls {
	return d.Calls().Where(func(c workload.Call) bool {
		return c.From == caller && c.Began.After(after) && !c.Failed() && c.InMesh() == (caller == "web")
	})
}

func (d dependents) cutOffServers(t *testing.T) (heal func() error) {
	heal, err := d.VPC.Network.Cut(d.Plane.Tasks()...)
	harness.Must(t, err)
	return heal
}

// setRoot rotates to a root with an expiry. No leaf outlives it, while LeafCertTTL is at least an hour.
func (d dependents) setRoot(t *testing.T, expiry time.Time) {
	roots, _, err := d.API.Connect().CARoots(nil)
	harness.Must(t, err)
	template := x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: expiry,
		URIs: []*url.URL{{Scheme: "spiffe", Host: roots.TrustDomain}},
	}
	template.Subject.CommonName = fmt.Sprint("until ", expiry.Unix())
	cert, key := testkit.PEM(t, testkit.Certificate(t, template, nil))
	config := &api.CAConfig{Provider: "consul", Config: map[string]any{"RootCert": cert, "PrivateKey": key}, ForceWithoutCrossSigning: true}
	_, err = d.API.Connect().CASetConfig(config, nil)
	harness.Must(t, err)
}

// failFast shortens the time after which a failing health check makes a container unhealthy to less than healthTime.
func failFast(c *types.ContainerDefinition) {
	if c.HealthCheck != nil {
		c.HealthCheck.Interval, c.HealthCheck.Retries = new(int32(5)), new(int32(4))
	}
}

const healthTime = 30 * time.Second

func TestDependencies_ExpiredCertificates(t *testing.T) {
	tier.In(t, "release:dependencies")
	t.Parallel()
	d := startDependents(t, taskShapes, failFast)
	expiry := time.Now().Add(50 * time.Second)
	d.setRoot(t, expiry)
	d.awaitCalls(t, "web", expiry.Add(-10*time.Second))
	heal := d.cutOffServers(t)

	d.awaitCalls(t, "customer", expiry.Add(healthTime))
	if calls := d.successes("web", expiry.Add(2*time.Second)); len(calls) > 0 {
		t.Errorf("SAFETY: %d calls have succeeded with expired certificates, the first is %+v", len(calls), calls[0])
	}
	if !strings.Contains(d.Plane.Tasks()[0].Log(controlplane.Container), `"CertificateDays":0,`) {
		t.Error("no status line has CertificateDays 0")
	}

	harness.Must(t, heal())
	d.setRoot(t, time.Now().AddDate(1, 0, 0))
	d.awaitCalls(t, "web", time.Now())
}

const restartPeriod = time.Minute // the minimum of ECS

func TestDependencies_RestartWithoutServers(t *testing.T) {
	tier.In(t, "release:dependencies")
	t.Parallel()
	shapes := map[string][]string{"sidecar": nil, "sidecar-envoy": taskShapes["sidecar-envoy"]}
	d := startDependents(t, shapes, func(c *types.ContainerDefinition) {
		failFast(c)
		c.RestartPolicy = &types.ContainerRestartPolicy{Enabled: new(true), RestartAttemptPeriod: new(int32(restartPeriod.Seconds()))}
	})
	heal := d.cutOffServers(t)
	fresh := d.Run(t, d.Register(t, d.Service("sidecar").Spec()))
	fresh.AwaitStarted(t, harness.SidecarContainer)
	d.awaitCalls(t, "customer", time.Now().Add(restartPeriod))

	fresh.KillContainer(harness.SidecarContainer)
	for _, task := range d.tasks {
		task.KillContainer(harness.SidecarContainer)
	}
	d.awaitCalls(t, "customer", time.Now().Add(healthTime))
	for name, task := range d.tasks {
		if c := task.Container(harness.SidecarContainer); c.Restarts != 1 || c.Health != awslocal.Healthy {
			t.Errorf("the sidecar of %s is %+v, want it restarted and healthy", name, c)
		}
	}
	if c := fresh.Container(harness.SidecarContainer); c.Restarts != 1 || c.Health == awslocal.Healthy {
		t.Errorf("the sidecar of a new task is %+v, want it restarted and not healthy", c)
	}

	fresh.Kill()
	healed := time.Now()
	harness.Must(t, heal())
	d.awaitCalls(t, "web", healed)
	d.awaitCalls(t, "customer", time.Now())
	failed := d.Calls().Between(healed, time.Now()).Where(func(c workload.Call) bool { return c.From == "customer" && c.Failed() })
	if len(failed) > 0 {
		t.Errorf("calls of the customer have failed during the login: %+v", failed)
	}
}

// The tasks' logs are blocked from their start, and a new login and registration make them write more.
func TestDependencies_DeletionsAndBlockedLogs(t *testing.T) {
	tier.In(t, "release:dependencies")
	t.Parallel()
	d := startDependents(t, taskShapes, func(c *types.ContainerDefinition) {
		const fillPipe = `exec > >(exec sleep infinity) 2>&1; dd if=/dev/zero of=/dev/stdout bs=4096 oflag=nonblock 2>/dev/null; exec "$@"`
		if len(c.EntryPoint) == 0 {
			c.EntryPoint = []string{"consul-ecs"}
		}
		c.EntryPoint = append([]string{"bash", "-c", fillPipe, "bash"}, c.EntryPoint...)
	})
	instances, _, err := d.API.Catalog().Service("sidecar", "", nil)
	harness.Must(t, err)
	_, err = d.API.Catalog().Deregister(&api.CatalogDeregistration{Node: instances[0].Node}, nil)
	harness.Must(t, err)
	d.awaitRecovery(t, "the node")
	_, err = d.API.ACL().AuthMethodDelete(aclsetup.DefaultServiceMethod, nil)
	harness.Must(t, err)
	d.repair(t)
	d.awaitRecovery(t, "the auth method and its repair")

	for _, task := range d.tasks {
		task.Stop("the test is over")
	}
	for name, task := range d.tasks {
		task.AwaitStopped(t)
		for _, container := range []string{harness.SidecarContainer, "consul-dataplane", "consul-ecs-health-sync", "consul-ecs-drain"} {
			if code := task.Container(container).ExitCode; code != 0 {
				t.Errorf("%s of %s has exited with %d, want 0", container, name, code)
			}
		}
	}
}

func (d dependents) awaitRecovery(t *testing.T, deleted string) {
	const propagation = 5 * time.Second
	began := time.Now()
	d.awaitCalls(t, "web", began.Add(propagation))
	t.Logf("REPORT: calls succeed %v after the deletion of %s", time.Since(began).Round(time.Second), deleted)
}
