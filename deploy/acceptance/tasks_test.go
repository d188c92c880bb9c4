package acceptance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	elbtypes "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2/types"
)

const (
	drainSeconds = 30
	taskMetadata = "curl -s $ECS_CONTAINER_METADATA_URI_V4/task"
	// schedulerTime is how long a check watches for something that ECS is assumed not to do.
	schedulerTime = time.Minute
)

func protectedTarget(t *trial) {
	s := t.start(plain(server("old")), t.behindBalancer(appContainer, appPort), withCircuitBreaker)
	old := s.awaitTask()
	release := t.protect(old)
	deployment := s.deploy(plain(server("new")))
	next := t.awaitStatus(s.awaitTask(old), "RUNNING")
	t.await("the new target is healthy", func() error {
		state := t.targetState(next)
		return expect(state == elbtypes.TargetHealthStateEnumHealthy, "it is %s", state)
	})

	t.observe(schedulerTime, func() {
		if state := t.targetState(old); state != elbtypes.TargetHealthStateEnumHealthy {
			t.fatalf("the protected task is %s in its target group", state)
		}
		if failed := s.describe().Deployments[0].FailedTasks; failed > 0 {
			t.fatalf("the deployment counts %d failed tasks", failed)
		}
	})
	// A second run of lictor leave renews a protection in this state, and accepts DEPLOYMENT_BLOCKED.
	t.notef("a renewal of the protection: %s", cmp.Or(t.requestProtection(old), "accepted"))
	release()
	t.wantStatus(s.record(deployment, sample.ended), types.ServiceDeploymentStatusSuccessful)
}

// startConnectPair starts a server of Service Connect and its caller, and returns the index of the first call that has succeeded.
func startConnectPair(t *trial, app object) (s, caller *service, first int) {
	s = t.start(plain(app), t.connectServer)
	caller = t.startCaller(plain(client(s.connectURL())), t.connectClient)
	return s, caller, caller.awaitResponse(s.connectURL(), hello("old"))
}

func protectedEndpoint(t *trial) {
	s, caller, _ := startConnectPair(t, server("old"))
	url := s.connectURL()
	t.protect(s.awaitTask())
	s.deploy(plain(server("new")))
	caller.awaitResponse(url, hello("new"))

	t.pause(schedulerTime)
	responses := caller.awaitCalls(url, len(caller.responses(url)), 20)
	if !slices.Contains(responses, hello("old")) {
		t.fatalf("the protected task has got none of the last %d calls", len(responses))
	}
}

func serviceConnectDrain(t *trial) {
	s, caller, _ := startConnectPair(t, server("old"))
	wantCallsSurviveDeployment(t, s, caller, hello("old"), s.connectURL())
}

func serviceConnectRetry(t *trial) {
	everyThirdFails := application("echo errors >/tmp/fault", serve("old", "-fault-file /tmp/fault"))
	s, caller, first := startConnectPair(t, everyThirdFails)
	caller.wantNoFailure(s.connectURL(), first)
}

func serviceConnectEjection(t *trial) {
	s, caller, _ := startConnectPair(t, server("old"))
	url := s.connectURL()
	t.protect(s.awaitTask())
	s.deploy(plain(brokenServer("0.0.0.0")))
	firstFailure := caller.awaitResponse(url, brokenResponse)

	// Round robin would alternate between the two tasks.
	responses := caller.awaitCalls(url, firstFailure, 60)
	if !strings.Contains(strings.Join(responses, ""), strings.Repeat(hello("old"), 10)) {
		t.fatalf("the failing task has got one of every 10 calls, among %d", len(responses))
	}
}

func serviceConnectUser(t *trial) {
	const listeners = `cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" && $8 == 20000 { print "yes"; exit }'`
	t.start(plain(application(serve("old"), printFact("listener-of-20000", listeners))), t.connectServer).wantFact("listener-of-20000", "yes")
}

func drainingTask(t *trial) {
	app := application(serve("drained"), `trap 'echo state $(date +%s) SIGNAL; exit 0' TERM`,
		`while :; do echo state $(date +%s) $(`+taskMetadata+` | jq -r .DesiredStatus); sleep 1; done`)
	s := t.start(plain(app), t.behindBalancer(appContainer, appPort))
	task := s.awaitTask()
	s.scale(0)
	t.awaitStatus(task, "DEACTIVATING")
	stopping := aws.ToTime(t.awaitStatus(task, "STOPPED").StoppingAt)

	var noticed int64
	var state string
	t.awaitWithin(2*time.Minute, "the task logs its stop", func() error {
		for _, line := range s.logged("state ") {
			if n, _ := fmt.Sscan(line, &noticed, &state); n == 2 && state != "RUNNING" {
				return nil
			}
		}
		return fmt.Errorf("its last state is %s", state)
	})
	const tolerance = 5 * time.Second
	after := time.Unix(noticed, 0).Sub(stopping).Round(time.Second)
	if after < drainSeconds*time.Second-tolerance {
		t.fatalf("the task has seen %s after %v, within the deregistration delay of %d s", state, after, drainSeconds)
	}
	t.notef("the task saw %s after %v", state, after)
}

func targetRegistration(t *trial) {
	s := t.newService("")
	t.must(s.create(plain(server("registered")), t.behindBalancer(appContainer, appPort)))
	task := t.awaitStatus(s.awaitTask(), "RUNNING")
	state := t.targetState(task)
	if state == elbtypes.TargetHealthStateEnumUnused {
		t.fatalf("the task is RUNNING, and not in its target group")
	}
	t.notef("the target was %s", state)
}

// sharedHosts has the kind dataplane, in which one container prepares the file, a second one writes it, and a third one reads it.
func sharedHosts(t *trial) {
	const name = "named"
	t.start(meshServer(name))
	probe := script(appContainer, printFact("mode", "stat -c '%a %g' /etc/hosts"), callLoop(meshURL(name)))
	probe["user"] = "65534:65534"
	probe["readonlyRootFilesystem"] = true
	caller := t.startCaller(meshCaller(probe, "-kind=dataplane"))
	caller.awaitResponse(meshURL(name), hello(name))
	caller.wantFact("mode", "664 0")
}

// sharedSockets calls a socket of Envoy. The built-in proxy gets calls by name without one.
func sharedSockets(t *trial) {
	const name = "socket"
	const sockets = `$(sed -n 's/.* @\(lictor-name-.*\)/\1/p' /proc/net/unix | sort -u)` // one for each name
	t.start(meshServer(name))
	callAll := "for s in " + sockets + "; do curl -s --max-time 20 --abstract-unix-socket $s " + meshURL(name) + "; done"
	probe := script(appContainer, "until "+callAll+" | grep -q 'Hello from "+name+"'; do sleep 1; done", printFact("called", "echo yes"))
	t.startCaller(meshCaller(probe, "-proxy=envoy")).wantFact("called", "yes")
}

func sharedLock(t *trial) {
	const file = volumePath + "/lock"
	holder := script("holder", "exec 9>"+file, "flock -s 9", "touch "+file+".held")
	reader := script(appContainer, "until [ -e "+file+".held ]; do sleep 1; done", "exec 9<"+file,
		printFact("locks", "flock -n -x 9 && echo exclusive; flock -n -s 9 && echo shared"))
	t.start(plain(withVolume(holder, false), withVolume(reader, true))).wantFact("locks", "shared")
}

// traced has an application that listens on all addresses, at the port at which it also calls another service by name.
func traced(t *trial) {
	t.newService("-api").start(meshServer("behind-traced"))
	app := application()
	app["entryPoint"] = []string{"lictor", "demo-service"}
	app["command"] = []string{"-upstream", fmt.Sprint("api=behind-traced.mesh:", appPort), fmt.Sprint("0.0.0.0:", appPort)}
	t.start(definition{containers: []object{app}, mesh: "traced", flags: []string{"-listen=trace", fmt.Sprint("-name-port=", appPort)}})

	url := meshURL("traced") + "api"
	t.startCaller(meshCaller(client(url))).awaitResponse(url, "api says: "+hello("behind-traced"))
}

func serviceName(t *trial) {
	s := t.start(plain(script(appContainer, printFact("ServiceName", taskMetadata+" | jq -r .ServiceName"))))
	s.wantFact("ServiceName", s.name)
}

func pendingUnhealthy(t *trial) {
	unhealthy := script("unhealthy")
	unhealthy["healthCheck"] = object{"command": []string{"CMD-SHELL", "exit 1"}, "interval": 5, "timeout": 5, "retries": 1}
	app := server("waiting")
	app["dependsOn"] = []object{{"containerName": "unhealthy", "condition": "HEALTHY"}}
	s := t.newService("")
	t.must(s.create(plain(unhealthy, app), withCircuitBreaker))
	task := s.awaitTask()

	wantKept := func() {
		task = t.current(task)
		failed := s.describe().Deployments[0].FailedTasks
		if *task.DesiredStatus != "RUNNING" || failed > 0 {
			t.fatalf("the task is to be %s, and %d count as failed: %s", *task.DesiredStatus, failed, aws.ToString(task.StoppedReason))
		}
	}
	t.await("the container is unhealthy", func() error {
		wantKept()
		isUnhealthy := func(c types.Container) bool { return c.HealthStatus == types.HealthStatusUnhealthy }
		return expect(slices.ContainsFunc(task.Containers, isUnhealthy), "the task is %s and %s", *task.LastStatus, task.HealthStatus)
	})
	t.observe(schedulerTime, wantKept)
}

func existingCluster(t *trial) {
	out, err := t.ecs.CreateCluster(t.ctx, &ecs.CreateClusterInput{ClusterName: &t.Cluster})
	t.must(err)
	if got, want := *out.Cluster.ClusterArn, *t.servers().describe().ClusterArn; got != want {
		t.fatalf("CreateCluster returns %s, want %s", got, want)
	}
}

// gatewayReady has a gateway without a config entry, so the port of its listener is closed.
func gatewayReady(t *trial) {
	gateway := &service{t: t, name: t.GatewayService}
	group := *gateway.describe().LoadBalancers[0].TargetGroupArn
	t.await("the gateway's target is healthy", func() error {
		targets := t.targetHealth(group)
		ready := func(target elbtypes.TargetHealthDescription) bool {
			return aws.ToString(target.HealthCheckPort) == "22000" && target.TargetHealth.State == elbtypes.TargetHealthStateEnumHealthy
		}
		return expect(slices.ContainsFunc(targets, ready), "the targets are %s", encode(targets))
	})
}
