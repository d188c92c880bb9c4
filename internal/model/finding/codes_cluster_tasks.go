package finding

import (
	"slices"
	"time"
)

const (
	// reconnectDelay is the time in which proxies find another server, as after the restart of theirs.
	reconnectDelay = 18 * time.Second
	// loginDelay is the time in which a task replaces a token that was deleted.
	loginDelay = 8 * time.Second
	// controllerDelay lets a controller repeat a round, or report to a new leader.
	controllerDelay = 28 * time.Second
)

// Findings about proxies.
var (
	ProxyAuthMethodDeleted = define(Definition{
		Code: "proxy-auth-method-deleted", Group: "proxies", Severity: Error, Cause: "disconnected", Permission: ReadService,
		Headline: "The auth method of {name} was deleted",
		What: "{count} of {all} proxies of {name} get no configuration and deny all calls, " +
			"because the auth method of their tokens was deleted",
		Remedy: "create the auth method and its binding rules again: with 'lictor setup', or 'lictor setup -repair' for a controller's. " +
			"See docs/ecs/controller.md#undo-a-removal. Running tasks then log in by themselves",
		Command: "consul acl auth-method list",
	})
	ProxyTokenInvalid = define(Definition{
		Code: "proxy-token-invalid", Group: "proxies", Severity: Error, Cause: "disconnected", Permission: ReadService, Delay: loginDelay,
		Headline: "Proxies of {name} have no valid token",
		What: "{count} of {all} proxies of {name} get no configuration, because their tokens were deleted or have expired. " +
			"They deny all calls, unless their new logins only wait for AWS",
		Remedy:      "a task logs in again by itself: see why its login is denied, or read its log. Restart any other proxy with a valid token",
		ExplainedBy: atTask(TaskLoginDenied),
	})
	ProxyTokenLacksPermission = define(Definition{
		Code: "proxy-token-lacks-permission", Group: "proxies", Severity: Error, Cause: "disconnected", Permission: ReadService,
		Delay:    loginDelay,
		Headline: "Proxies of {name} have lost their permission",
		What: "{count} of {all} proxies of {name} get no configuration and deny all calls, " +
			"because their tokens no longer have service:write on {name}",
		Remedy: "restore the policy, role or service identity of their tokens",
	})
	TaskLoginDenied = define(Definition{
		Code: "task-login-denied", Group: "proxies", Severity: Error, Permission: ReadInstance,
		ExplainedBy: atSubject(ProxyAuthMethodDeleted),
		Headline:    "A task of {name} can no longer log in",
		What:        "The proxy of {name} {place} does not work: {output}",
		Remedy:      "see why its login is denied, and trust its IAM role again, or stop the task",
		Plural:      "Tasks of {name} can no longer log in",
	})
	ProxyDisconnected = define(Definition{
		Code: "proxy-disconnected", Group: "proxies", Severity: Error, Cause: "disconnected", Permission: ReadInstance,
		Delay:    reconnectDelay,
		Headline: "A proxy of {name} has lost the servers",
		What: "The proxy of {name} in {instance} has no connection to a server, " +
			"so it gets no changes of instances, intentions or certificates",
		Remedy: "read the proxy's log, and check its token and that security groups let it reach the servers. " +
			"If the task has stopped, check the controller, which deregisters it",
		Plural: "Proxies of {name} have lost the servers",
	})
	ProxyRejectedConfig = define(Definition{
		Code: "proxy-rejected-config", Group: "proxies", Severity: Error, Cause: "rejected", Permission: ReadInstance,
		Headline: "Envoy of {name} rejected its configuration",
		What:     "Envoy of {name} in {instance} rejected a part of its configuration: {error}",
		Remedy:   "correct or revert the setting. Envoy runs without that change, and new tasks may fail to start",
	})
	ProxyStale = define(Definition{
		Code: "proxy-stale", Group: "proxies", Severity: Warning, Permission: ReadInstance, Delay: 2 * time.Minute,
		Headline: "A proxy of {name} does not apply its configuration",
		What:     "The proxy of {name} in {instance} is connected to a server, but has not acknowledged its current configuration",
		Remedy:   "read the proxy's log, and check the task's CPU",
		Plural:   "Proxies of {name} do not apply their configuration",
	})
	ProxyHangs = define(Definition{
		Code: "proxy-hangs", Group: "proxies", Severity: Error, Cause: "hanging", Permission: ReadInstance,
		Headline:    "A proxy of {name} does not work",
		What:        "The proxy of {name} {place} does not work: {output}",
		Remedy:      "check the log of the proxy's container",
		Plural:      "Proxies of {name} do not work",
		ExplainedBy: proxyLacksConfig,
	})
	ProxyUnhealthy = define(Definition{
		Code: "proxy-unhealthy", Group: "proxies", Severity: Error, Permission: ReadInstance,
		Headline:    "A proxy of {name} does not work",
		What:        "The proxy of {name} {place} does not work: {output}",
		Remedy:      "check the log of the proxy's container",
		Plural:      "Proxies of {name} do not work",
		ExplainedBy: proxyLacksConfig,
	})
	ApplicationPortClosed = define(Definition{
		Code: "application-port-closed", Group: "proxies", Severity: Error, Permission: ReadInstance,
		Headline: "A proxy of {name} cannot reach its application",
		What:     "The proxy of {name} {place} gets no calls: {output}",
		Remedy:   "check the application's log, that it listens on that port, and that nothing in the task blocks the port",
		Plural:   "Proxies of {name} cannot reach their applications",
	})
	ProxiesNotStarted = define(Definition{
		Code: "proxies-not-started", Group: "proxies", Severity: Warning, Permission: ReadService, Unknown: true,
		Headline: "No proxy of {name} is known to have run",
		What:     "The proxies of {name} are registered, but none is known to have connected to a server",
		Remedy:   "start them, or check that they reach the servers and have a valid token",
	})
	ApplicationPortUnused = define(Definition{
		Code: "application-port-unused", Group: "proxies", Severity: Warning, Permission: ReadInstance,
		Headline: "{name} has a port, and does not listen",
		What:     "{name} {place} runs as a worker, and gets no calls: {output}",
		Remedy:   "if it is a worker, set its port to 0. Otherwise read the application's log, and check on which port it listens",
	})
	ProxiesUnverified = define(Definition{
		Code: "proxies-unverified", Group: "proxies", Severity: Warning, Permission: ReadService, Unknown: true,
		Headline: "No proxy of {name} is known to work",
		What:     "No proxy of {name} is known to work and to get its configuration from a server",
		Remedy:   "check that its proxies run, reach the servers and have a valid token",
	})
)

var proxyLacksConfig = atTask(ProxyAuthMethodDeleted, ProxyTokenInvalid, ProxyTokenLacksPermission, TaskLoginDenied, ProxyRejectedConfig)

// nodeGetsNoCalls are the effects of a node's check on the services that have no other instance.
var nodeGetsNoCalls = atSubject(CalledUnhealthy)

// Findings about health checks.
var (
	InstanceUnhealthy = define(Definition{
		Code: "instance-unhealthy", Group: "checks", Severity: Error, Permission: ReadInstance,
		Headline: "An instance of {name} is unhealthy",
		What:     "{name} {place} fails the check {check}: {output}",
		Remedy:   "read the check's output and the task's log",
		Plural:   "Instances of {name} are unhealthy",
	})
	NodeUnhealthy = define(Definition{
		Code: "node-unhealthy", Group: "checks", Severity: Error, Permission: ReadInstance,
		Headline: "Node {name} is unhealthy",
		What:     "Node {name} fails the check {check}: {output}",
		Remedy:   "read the check's output and the task's log",
		Explains: nodeGetsNoCalls,
	})
	InstanceInMaintenance = define(Definition{
		Code: "instance-in-maintenance", Group: "checks", Severity: Error, Permission: ReadInstance,
		Headline: "An instance of {name} is in maintenance mode",
		What:     "{name} {place} gets no calls, because it has the check {check}: {output}",
		Remedy:   "at its agent, run consul maint -disable with the instance's ID in -service; without an agent, deregister that check",
		Plural:   "Instances of {name} are in maintenance mode",
	})
	NodeInMaintenance = define(Definition{
		Code: "node-in-maintenance", Group: "checks", Severity: Error, Permission: ReadInstance,
		Headline: "Node {name} is in maintenance mode",
		What:     "The instances on node {name} get no calls, because it has the check {check}: {output}",
		Remedy:   "end the maintenance with 'consul maint -disable' at its agent, or without an agent deregister that check",
		Explains: nodeGetsNoCalls,
	})
	TaskStartsSlowly = define(Definition{
		Code: "task-starts-slowly", Group: "checks", Severity: Warning, Permission: ReadInstance,
		Headline: "A new task of {name} is not healthy yet",
		What:     "{name} {place} has not become healthy yet, so its other instances get the calls: {output}",
		Remedy:   "wait if the application needs that long to start. Otherwise read the task's log",
		Plural:   "New tasks of {name} are not healthy yet",

		Threshold: "It appears 2 minutes after the task's start. After 30 minutes the task counts as unhealthy",
	})
	MirrorsStale = define(Definition{
		Code: "mirrors-stale", Group: "checks", Severity: Error, Permission: ReadOperator,
		Headline: "Instances from Consul are no longer synced",
		What: "'lictor import consul -mesh' has stopped syncing service instances from the Consul cluster, " +
			"so {count} of them receive no calls from this cluster",
		Remedy: "run 'lictor import consul -mesh' again, and check that it reaches both clusters; " +
			"after the migration, run 'lictor import finish'",
	})
)

// The effects of failing tasks. Those of another revision may have a problem of their own.
var (
	noTaskServes = atSubject(CalledStopped, CalledUnknown, CalledWithoutSidecar, CalledUnhealthy, ProxyHasNoInstance)
	tasksExit    = slices.Concat(noTaskServes, atTask(
		InstanceUnhealthy, TaskStartsSlowly, ApplicationPortClosed, ProxyUnhealthy, ProxyDisconnected,
		AppNotListening, AppDropsCalls, ProxyUnreachable,
	))
)

// Findings about controllers, and about the tasks that ECS has stopped. ECS does not know a task's service, so they need acl:read.
var (
	ControllerSilent = define(Definition{
		Code: "controller-silent", Group: "controllers", Severity: Error, Permission: ReadACL, Delay: controllerDelay,
		Headline: "The {controller} of ECS cluster {cluster} has no recent round",
		What: "The {controller} of ECS cluster {cluster} has not reported a round since {time}. " +
			"Tasks that were killed keep their tokens and stay registered",
		Remedy:  "check that it runs, reaches the servers and has a valid token",
		Command: "lictor doctor -cluster {cluster}",

		Threshold: "The delay begins after a minute without a report",
	})
	ControllerFails = define(Definition{
		Code: "controller-fails", Group: "controllers", Severity: Error, Permission: ReadACL, Delay: controllerDelay,
		Headline: "The {controller} of ECS cluster {cluster} fails",
		What:     "The {controller} of ECS cluster {cluster} cannot complete its rounds: {error}",
		Remedy:   "follow the error if it names a repair; otherwise read its log, and check the permissions of its task role and its token",
		Command:  "lictor doctor -cluster {cluster}",
	})
	CrashLoop = define(Definition{
		Code: "crash-loop", Group: "deployments", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "{revision} is in a crash loop",
		What: "{revision} is in a crash loop: {count} tasks failed soon after their start. " +
			"The last one, task {task}, stopped at {time}: {reason}",
		Remedy:   "read the log of that task",
		Command:  "lictor doctor -cluster {cluster}",
		Explains: tasksExit,
	})
	TasksOutOfMemory = define(Definition{
		Code: "tasks-out-of-memory", Group: "deployments", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "Tasks of {revision} run out of memory",
		What: "{count} tasks of {revision} ran out of memory in the last hour. " +
			"The last one, task {task}, stopped at {time} after {lifetime}: {reason}",
		Remedy:   "look for a memory leak, or raise memory in the task definition",
		Command:  "lictor doctor -cluster {cluster}",
		Explains: tasksExit,
	})
	TasksKeepExiting = define(Definition{
		Code: "tasks-keep-exiting", Group: "deployments", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "Tasks of {revision} keep failing",
		What: "{count} tasks of {revision} failed in the last hour. " +
			"The last one, task {task}, stopped at {time} after {lifetime}: {reason}",
		Remedy:   "read the end of that task's log",
		Command:  "lictor doctor -cluster {cluster}",
		Explains: tasksExit,

		Threshold: "Two tasks within an hour are a warning, as are jobs, and three are an error. It lasts for twice the tasks' lifetime or " +
			"an hour, also after a rollback",
	})
	TasksTurnUnhealthy = define(Definition{
		Code: "tasks-turn-unhealthy", Group: "deployments", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "Tasks of {revision} keep failing their health checks",
		What: "ECS has replaced {count} unhealthy tasks of {revision} in the last hour. " +
			"The last one, task {task}, stopped at {time} after {lifetime}: {reason}",
		Remedy:      "read the end of that task's log, and check the timeout of the container's or the load balancer's health check",
		Command:     "lictor doctor -cluster {cluster}",
		ExplainedBy: atTask(InstanceUnhealthy, ApplicationPortClosed, ProxyHangs), Explains: noTaskServes,

		Threshold: "The threshold is that of tasks-keep-exiting",
	})
)
