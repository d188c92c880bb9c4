package acceptance

import (
	"fmt"
	"slices"
	"strings"
)

// check tests an assumption about AWS.
type check struct {
	name       string
	assumption string
	source     string // the file that makes the assumption, if it is one of the local AWS or of the manual
	run        func(*trial)

	formerNames []string // of released checks that it has replaced, which still select it

	needs  []feature      // beside those of its group
	mesh   []string       // its services with a sidecar, apart from callers
	target *targetRequest // nil without a load balancer

	tasks   int64 // the most that it runs at a time, of a quarter vCPU each
	minutes int   // an estimate for AWS
	group   *group
}

// group is a list of checks that can be selected by one name.
type group struct {
	name       string
	needs      []feature
	concurrent bool
	checks     []*check
}

const (
	localAWS = "internal/dev/awslocal/"
	localECS = localAWS + "ecsdeploy/"
)

var (
	oneGroup         = &targetRequest{DrainSeconds: drainSeconds}
	ecsGroups        = &targetRequest{DrainSeconds: 5, ShiftedBy: "ECS"}
	codeDeployGroups = &targetRequest{DrainSeconds: 5, ShiftedBy: "CodeDeploy"}
)

// groups returns all checks, in the order in which they start.
func groups() []*group {
	all := []*group{
		{name: "state", needs: []feature{terraformState}, checks: []*check{{
			name: "no_secret_values", run: noSecretValues, assumption: "Terraform's state has the servers' secrets without their values",
		}}},
		{name: "start", needs: []feature{runningTasks}, checks: startChecks()},
		// The journey replaces the name table, so it runs alone, and before the checks that write theirs.
		{name: "short", needs: []feature{runningTasks, ownResources}, checks: []*check{{
			name: "journey", formerNames: []string{"rollback_behind_alb", "beside_service_connect"},
			run: wholeJourney, mesh: []string{journeyWeb, journeyStock}, target: oneGroup, tasks: 5, minutes: 50,
			assumption: "from Service Connect into the mesh and out again, only a bad revision fails calls, and that is rolled back",
			source:     "docs/start/from-service-connect.md",
		}}},
		{name: "platform", needs: []feature{runningTasks, ownResources}, concurrent: true, checks: platformChecks()},
		{name: "tasks", needs: []feature{runningTasks, ownResources}, concurrent: true, checks: taskChecks()},
		{name: "deployments", needs: []feature{runningTasks, ownResources}, concurrent: true, checks: deploymentChecks()},
		{name: "servers", needs: []feature{runningTasks}, checks: serverChecks()},
	}
	for _, g := range all {
		for _, c := range g.checks {
			c.group = g
		}
	}
	return all
}

// startChecks need a mesh that no other check has changed.
func startChecks() []*check {
	return []*check{{
		name: "three_voters", run: (*trial).awaitVoters,
		assumption: "new servers start one cluster through a conditional write to S3, and Session Manager reaches one",
	}, {
		name: "web_ui", run: webUI,
		assumption: "the link of lictor connect logs in to the web UI through Session Manager",
	}, {
		name: "first_call", run: firstCall, needs: []feature{demoServices}, minutes: 1,
		assumption: "Cloud Map lists the servers, sidecars log in by the tags of their roles, the servers relay a call, and web calls api",
	}, {
		name: "security_review", run: securityReview,
		assumption: "lictor doctor -security passes on the module's defaults",
	}, {
		name: "alarms", run: alarmsAreOK, needs: []feature{cloudWatch}, minutes: 3,
		assumption: "the metric filters match, and all alarms are OK",
	}}
}

func platformChecks() []*check {
	return []*check{{
		name: "deployment_calls", run: deploymentCalls, mesh: []string{"deployed"}, target: oneGroup, tasks: 5, minutes: 9,
		assumption: "no call fails during a rolling deployment, through the built-in proxy or through a load balancer",
		source:     "docs/ecs/ecs-tasks.md",
	}, {
		name: "restarted_container", run: restartedContainer, mesh: []string{"restarted"}, tasks: 2, minutes: 6,
		assumption: "a container that its restartPolicy restarts keeps its task and its volume, and gets calls again",
		source:     localAWS + "taskrun/container.go",
	}, {
		name: "restarted_exec_agent", run: restartedExecAgent, tasks: 1, minutes: 5,
		assumption: "Session Manager reaches a container, and may lose it when its restartPolicy restarts it",
		source:     localAWS + "tunnel/manager.go",
	}, {
		name: "metric_lines", run: metricLines, mesh: []string{"logged"}, tasks: 2, minutes: 6,
		assumption: "the sidecar's lines in the embedded metric format reach the log group unchanged",
		source:     "docs/operate/observability.md",
	}, {
		name: "metrics", run: metrics, needs: []feature{cloudWatch}, mesh: []string{"measured"}, tasks: 2, minutes: 8,
		assumption: "CloudWatch turns those lines into metrics",
		source:     "docs/operate/observability.md",
	}, {
		name: "arm64", run: arm64, needs: []feature{armTasks}, mesh: []string{"arm"}, tasks: 2, minutes: 5,
		assumption: "the images for ARM64 run on Fargate, and take calls through the mesh",
		source:     "docs/start/install.md",
	}, {
		name: "cloudformation", run: ownTemplates, needs: []feature{cloudFormation}, tasks: 3, minutes: 20,
		assumption: "control-plane.yaml starts a server, and the task of service.yaml joins its mesh",
		source:     "docs/ecs/cloudformation.md",
	}}
}

func taskChecks() []*check {
	return []*check{{
		name: "protected_target", run: protectedTarget, target: oneGroup, tasks: 2, minutes: 8,
		assumption: "an old task with scale-in protection stays in its target group, and does not count for the circuit breaker",
		source:     localAWS + "task_protection.go",
	}, {
		name: "protected_endpoint", run: protectedEndpoint, tasks: 3, minutes: 8,
		assumption: "an old task with scale-in protection stays in Service Connect",
		source:     localAWS + "task_protection.go",
	}, {
		name: "draining_task", run: drainingTask, target: oneGroup, tasks: 2, minutes: 5,
		assumption: "a task that a load balancer drains is DEACTIVATING in the API, gets no signal, and is RUNNING in its metadata",
		source:     localAWS + "task_stop.go",
	}, {
		name: "target_registration", run: targetRegistration, target: oneGroup, tasks: 1, minutes: 3,
		assumption: "a task is RUNNING only after its target is registered",
		source:     localAWS + "loadbalancer/target.go",
	}, {
		name: "service_connect_drain", run: serviceConnectDrain, tasks: 3, minutes: 8,
		assumption: "Service Connect stops calling a task before that gets its signal",
		source:     localAWS + "serviceconnect/serviceconnect.go",
	}, {
		name: "service_connect_retry", run: serviceConnectRetry, tasks: 2, minutes: 5,
		assumption: "Service Connect retries a call after the status 503",
		source:     localAWS + "serviceconnect/bootstrap.go",
	}, {
		name: "service_connect_ejection", run: serviceConnectEjection, tasks: 3, minutes: 7,
		assumption: "Service Connect avoids a failing task even if it is one of only two",
		source:     localAWS + "serviceconnect/bootstrap.go",
	}, {
		name: "service_connect_user", run: serviceConnectUser, needs: []feature{connectProxyUser}, tasks: 1, minutes: 3,
		assumption: "the proxy of Service Connect runs as the user 20000",
		source:     "internal/task/names/observer.go",
	}, {
		name: "shared_hosts", run: sharedHosts, mesh: []string{"named"}, tasks: 2, minutes: 5,
		assumption: "the containers of a task share one /etc/hosts, which root can make writable for group 0",
		source:     "docs/ecs/names.md",
	}, {
		name: "shared_sockets", run: sharedSockets, mesh: []string{"socket"}, tasks: 2, minutes: 5,
		assumption: "the containers of a task share abstract Unix sockets",
	}, {
		name: "shared_lock", run: sharedLock, tasks: 1, minutes: 3,
		assumption: "flock works between containers, also on a read-only mount",
		source:     "docs/decisions/0048-deployments-of-tasks.md",
	}, {
		name: "traced", run: traced, mesh: []string{"traced", "behind-traced"}, tasks: 3, minutes: 7,
		assumption: `Fargate lets a sidecar write /etc/hosts and drop root, and consul-ecs trace an application, for listen = "trace"`,
		source:     "docs/ecs/names.md",
	}, {
		name: "service_name", run: serviceName, tasks: 1, minutes: 3,
		assumption: "the metadata of a task on Fargate names its ECS service",
		source:     localECS + "config.go",
	}, {
		name: "pending_unhealthy", run: pendingUnhealthy, tasks: 1, minutes: 4,
		assumption: "a task whose application waits for an unhealthy container is neither replaced nor counted as failed",
		source:     localECS + "scheduler.go",
	}, {
		name: "existing_cluster", run: existingCluster,
		assumption: "CreateCluster returns an existing cluster of that name",
	}, {
		name: "gateway_ready", run: gatewayReady, needs: []feature{networkBalancers}, minutes: 1,
		assumption: "a load balancer reaches a gateway's readiness port",
	}}
}

func deploymentChecks() []*check {
	return []*check{{
		name: "late_health", run: lateHealth, target: oneGroup, tasks: 2, minutes: 8,
		assumption: "a task that is healthy only after 100 s keeps the old one in ECS and in the load balancer",
		source:     "docs/mesh/canary.md",
	}, {
		name: "late_health_cloud_map", run: lateHealthInCloudMap, needs: []feature{cloudMap}, tasks: 2, minutes: 7,
		assumption: "such a task keeps the old one in Cloud Map too",
	}, {
		name: "ends_while_draining", run: endsWhileDraining, target: &targetRequest{DrainSeconds: 120}, tasks: 2, minutes: 8,
		assumption: "a deployment ends while a load balancer still drains the old tasks",
		source:     localECS + "scheduler.go",
	}, {
		name: "stop_rolls_back", run: stopRollsBack, tasks: 2, minutes: 6,
		assumption: "StopServiceDeployment rolls back, keeps the target, and can be repeated five times a second",
		source:     localECS + "deployment.go",
	}, {
		name: "inactive_rollback", run: inactiveRollback, tasks: 2, minutes: 17,
		assumption: "ECS rolls back to a task definition that was deregistered over ten minutes ago, and starts tasks of it",
		source:     "docs/mesh/canary.md",
	}, {
		name: "scarce_room", run: scarceRoom, tasks: 4, minutes: 5,
		assumption: "if maximumPercent leaves room for one task, the new revision gets it",
		source:     localECS + "scheduler.go",
	}, {
		name: "replaced_deployment", run: replacedDeployment, tasks: 3, minutes: 8,
		assumption: "the revision with the traffic stays when a blue/green deployment replaces an unfinished one",
		source:     localECS + "deployment.go",
	}, {
		name: "headless_blue_green", run: headlessBlueGreen, tasks: 2, minutes: 8,
		assumption: "blue/green without a load balancer has stages, no odd weights, and revisions that end in startedBy",
		source:     localECS + "config.go",
	}, {
		name: "current_deployment", run: currentDeployment, tasks: 2, minutes: 7,
		assumption: "a service names its unfinished deployment in currentServiceDeployment",
		source:     localECS + "config.go",
	}, {
		name: "headless_canary", run: func(t *trial) { headlessSteps(t, canary) }, tasks: 2, minutes: 4,
		assumption: "ECS refuses a canary without a load balancer, or reports its weights",
		source:     localECS + "config.go",
	}, {
		name: "headless_linear", run: func(t *trial) { headlessSteps(t, linear) }, tasks: 2, minutes: 4,
		assumption: "ECS refuses a linear deployment without a load balancer, or reports its weights",
		source:     localECS + "config.go",
	}, {
		name: "weights", run: func(t *trial) { linearWeights(t) }, target: ecsGroups, tasks: 2, minutes: 11,
		assumption: "a linear deployment reports its steps as weights that add up to 100",
		source:     localECS + "config.go",
	}, {
		name: "weights_as_listener", run: weightsAsListener, needs: []feature{weightedListeners}, target: ecsGroups, tasks: 2, minutes: 11,
		assumption: "those weights and the stage are at most 10 s behind the load balancer's weights",
		source:     localECS + "config.go",
	}, {
		name: "code_deploy", run: codeDeploy, target: codeDeployGroups, tasks: 2, minutes: 18,
		assumption: "CodeDeploy reports weights five times a second, by the startedBy of tasks, and a rollback keeps the IDs",
		source:     localECS + "config.go",
	}, {
		name: "code_deploy_listener", run: codeDeployAsListener, needs: []feature{weightedListeners}, target: codeDeployGroups,
		tasks: 2, minutes: 13,
		assumption: "CodeDeploy's weights are at most 10 s behind the load balancer's",
		source:     localECS + "config.go",
	}, {
		name: "stack_rolls_back", run: stackRollsBack, needs: []feature{cloudFormation}, tasks: 2, minutes: 10,
		assumption: "CloudFormation rolls its stack back after StopServiceDeployment",
		source:     "docs/mesh/canary.md",
	}}
}

// serverChecks stop servers and tasks of the demo, so they run last, and one at a time.
func serverChecks() []*check {
	return []*check{{
		name: "audit_log", run: auditLog,
		assumption: "audit events reach their own log group",
	}, {
		name: "applier_is_admin", run: applierIsAdmin, minutes: 1,
		assumption: "whoever has applied the module logs in as an admin, and the audit log names them",
	}, {
		name: "backup", run: backup,
		assumption: "the leader writes snapshots with the bucket's key",
	}, {
		name: "private_bucket", run: privateBucket, needs: []feature{bucketPolicies},
		assumption: "the bucket's policy denies reading to everybody but the servers",
	}, {
		name: "followed", run: followed, needs: []feature{demoServices}, minutes: 4,
		assumption: "the controller follows a deployment with the module's permissions",
	}, {
		name: "stop_order", run: stopOrder, needs: []feature{demoServices}, minutes: 3,
		assumption: "the mesh containers of a stopped task exit before their timeouts",
	}, {
		name: "killed_server", run: killedServer, needs: []feature{execShells}, minutes: 6,
		assumption: "a new task takes the place of a killed server",
	}, {
		name: "replacement", run: replacement, minutes: 10,
		assumption: "a forced deployment, which stands in for Fargate's maintenance, replaces one server at a time",
	}, {
		name: "rollback", run: serverRollback, minutes: 10,
		assumption: "the circuit breaker rolls back servers that do not start",
	}, {
		name: "failed_apply", run: failedApply, needs: []feature{terraformState, ownResources}, minutes: 15,
		assumption: "terraform apply fails after that rollback",
	}, {
		name: "restart", run: restartServers, minutes: 6,
		assumption: "the last server that stops writes a snapshot, from which new ones start",
	}, {
		name: "two_lost_servers", run: twoLostServers, needs: []feature{execShells, cloudWatch}, minutes: 12,
		assumption: "ECS reports two killed servers as stopped, the cluster recovers with its last write, and an alarm fires",
	}, {
		name: "management_token", run: managementToken, needs: []feature{cloudWatch}, minutes: 3,
		assumption: "nothing so far has used the management token, and one read with it fires an alarm",
	}}
}

// unchecked has the assumptions without a check, and why.
var unchecked = []string{
	"the size limit of a web identity token: a check would have to enable outbound federation for the whole account",
	"the credentials of a task end with it: a check would have to take them out of the task",
	"names on EC2, on Managed Instances, with proxyConfiguration and in tasks with only IPv6: all checks run on Fargate with IPv4",
}

// selectChecks returns the checks and groups in a list with commas, in the order of groups. An empty list selects all.
func selectChecks(list string) (selected []*check, err error) {
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	var known []string
	for _, g := range groups() {
		for _, c := range g.checks {
			own := append([]string{g.name, c.name}, c.formerNames...)
			known = append(known, own...)
			if len(names) == 0 || slices.ContainsFunc(own, func(name string) bool { return slices.Contains(names, name) }) {
				selected = append(selected, c)
			}
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no check or group %q; -list shows them", name)
		}
	}
	return selected, nil
}

// obstacle returns why a check cannot run in an account, or "".
func (c *check) obstacle(a account) string {
	for _, f := range slices.Concat(c.group.needs, c.needs) {
		if reason := a.lacks(f); reason != "" {
			return reason
		}
	}
	return ""
}
