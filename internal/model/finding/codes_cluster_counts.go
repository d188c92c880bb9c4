package finding

import (
	"slices"
	"time"
)

const (
	// placementDelay is the time in which ECS replaces a task, or adds an instance for it.
	placementDelay = 3 * time.Minute
	// registrationDelay is the time in which the sidecar of a running task logs in and registers.
	registrationDelay = 2 * time.Minute

	ecsServiceRuns = "The ECS service {ecs_service} in cluster {cluster} runs {running} of {desired} tasks"
)

// explainsAbsence has the findings of callers that only notice that a service has no task in the mesh.
var explainsAbsence = []Relation{{
	At: CalledTasks,
	Codes: []Code{
		CalledStopped, CalledUnknown, CalledNameUnknown, CalledWithoutSidecar, ProxyHasNoInstance, ExplainNoInstance, ExplainMisspelled,
	},
}}

// Findings about the numbers of an ECS service's desired, running and registered tasks.
var (
	TasksMissing = define(Definition{
		Code: "tasks-missing", Group: "tasks", Severity: Error, Permission: ReadService, Delay: placementDelay,
		Explains: slices.Concat(explainsAbsence, atSubject(AppErrors, AppTooLate, AppStalled)), // the remaining tasks are overloaded
		Headline: "ECS runs too few tasks of {name}",
		What:     ecsServiceRuns + ", with {pending} pending. {event}",
		Remedy: "remove the cause in ECS's event. If it lacks capacity or addresses, add subnets in other zones or another capacity " +
			"provider, or raise the quota. If tasks start and stop, 'lictor doctor' shows why",
		Command:     "aws ecs describe-services --cluster {cluster} --services {ecs_service} --query services[0].events[:10]",
		ExplainedBy: atSubject(CrashLoop, TasksOutOfMemory, TasksKeepExiting, TasksTurnUnhealthy),
	})
	TasksNotRegistered = define(Definition{
		Code: "tasks-not-registered", Group: "tasks", Severity: Error, Permission: ReadService, Delay: registrationDelay,
		Explains: explainsAbsence,
		Headline: "Tasks of {name} run, but are not in the mesh",
		What:     ecsServiceRuns + ", but only {registered} are registered, although they have the sidecar",
		Remedy:   "read the sidecar's log, and check that it reaches the servers and may log in",
		Command:  "lictor doctor -cluster {cluster}",
	})
	TasksWithoutSidecar = define(Definition{
		Code: "tasks-without-sidecar", Group: "tasks", Severity: Error, Permission: ReadService, Delay: registrationDelay,
		Explains: explainsAbsence,
		Headline: "{name} is deployed without its sidecar",
		What:     ecsServiceRuns + ", but only {registered} are registered: the others have no sidecar, so none of their calls use the mesh",
		Remedy: "deploy a task definition with the sidecar, and correct the pipeline that has dropped it. If {name} has left the mesh " +
			"on purpose, delete the intentions that name it: this is then a warning, and ends after a day",
	})
)

// SidecarTooOld is for a service with tasks of a release before version.Oldest.
var SidecarTooOld = define(Definition{
	Code: "sidecar-too-old", Group: "tasks", Severity: Warning, Permission: ReadService,
	Headline: "{name} runs a sidecar that is too old",
	What: "{count} of {all} tasks of {name} run the sidecar of {releases}. The servers support {oldest} and later, so figures and " +
		"findings about these tasks may be missing",
	Remedy: "deploy {name} with the current sidecar's image",
})
