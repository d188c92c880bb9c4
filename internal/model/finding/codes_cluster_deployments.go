package finding

const withdrawnCounts = "The mesh has withdrawn {revision} of {name} at {time}: {failed} of {calls} {kind_of_calls} failed in a minute, " +
	"compared with {earlier_failed} of {earlier_calls} in {previous}"

// Findings about a revision that did worse than the previous one. A deployment has one of them at a time. The alarms match the
// common prefix of their codes.
var (
	RevisionWithdrawn = define(Definition{
		Code: "revision-withdrawn", Group: "deployments", Severity: Error, Permission: ReadService, Past: true,
		Headline: "{revision} of {name} was withdrawn",
		What:     withdrawnCounts + ". {progress}",
		Remedy:   "read the log of its tasks, and fix {revision} before you deploy it again",
	})
	RollbackFails = define(Definition{
		Code: "revision-withdrawn-rollback-fails", Group: "deployments", Severity: Error, Permission: ReadService,
		Headline: "{revision} of {name} was withdrawn, but ECS does not roll it back",
		What:     withdrawnCounts + ". The controller cannot stop the deployment: {error}",
		Remedy: "roll back now. The controller needs ecs:StopServiceDeployment: check that allow_rollback is not false " +
			"(AllowRollback in CloudFormation), and that a permissions boundary allows the action",
		Command: "aws ecs stop-service-deployment --stop-type ROLLBACK --service-deployment-arn {id}",
	})
	CodeDeployNeedsStop = define(Definition{
		Code: "revision-withdrawn-needs-stop", Group: "deployments", Severity: Error, Permission: ReadService,
		Headline: "{revision} of {name} was withdrawn, and CodeDeploy has to be stopped",
		What:     withdrawnCounts + ". The controller does not stop deployments of CodeDeploy",
		Remedy:   "stop the deployment now, before CodeDeploy stops the old tasks",
		Command:  "aws deploy stop-deployment --auto-rollback-enabled --deployment-id {id}",
	})
	BadRevisionDeployed = define(Definition{
		Code: "revision-withdrawn-but-deployed", Group: "deployments", Severity: Error, Permission: ReadService,
		Headline: "{revision} of {name} was withdrawn, but not rolled back",
		What:     withdrawnCounts + ". The deployment has ended with the status \"{status}\", so its tasks get calls again",
		Remedy:   "deploy {previous} to the ECS service {ecs_service} again. For the next time, check that the controller may stop deployments",

		Threshold: "It lasts for an hour",
	})
)

// Findings about deployments that the mesh cannot follow or judge.
var (
	DeploymentNotJudged = define(Definition{
		Code: "deployment-not-judged", Group: "deployments", Severity: Warning, Permission: ReadService, Unknown: true,
		Headline: "{revision} of {name} was not judged",
		What: "{revision} of {name} has rollback, but was not judged: {reason}. {failed} of its {calls} calls failed in a minute, " +
			"compared with {earlier_failed} of {earlier_calls} in {previous}",
		Remedy: "check the new revision yourself. docs/mesh/canary.md#why-a-deployment-is-not-judged has the remedies",

		Threshold: "It appears after the trial, except for a first deployment, and ends 15 minutes after the deployment",
	})
	DeploymentStale = define(Definition{
		Code: "deployment-stale", Group: "deployments", Severity: Warning, Permission: ReadService,
		Headline: "The deployment of {name} is no longer followed",
		What: "No controller has reported the deployment of the ECS service {ecs_service} for two minutes. Its revisions keep their " +
			"last weights, new tasks get calls as usual, and ECS may not be asked to roll back",
		Remedy:  "check that the controller runs, and reaches ECS and the servers",
		Command: "lictor doctor -cluster {cluster}",
	})
	DeploymentsDenied = define(Definition{
		Code: "deployments-denied", Group: "deployments", Severity: Warning, Permission: ReadACL,
		Headline: "The controller of ECS cluster {cluster} lacks {action}",
		What: "The role of the controller lacks {action}, so calls to {services} in ECS cluster {cluster} do not follow deployments, " +
			"and none is rolled back: {error}",
		Remedy: "apply the module or template of this release, or allow {action} for the controller's role",
	})
	DeploymentsUnknown = define(Definition{
		Code: "deployments-unknown", Group: "deployments", Severity: Warning, Permission: ReadACL, Delay: controllerDelay,
		Headline: "Deployments in ECS cluster {cluster} are not followed",
		What:     "Calls to {services} in ECS cluster {cluster} may not follow deployments, because {action} fails: {error}",
		Remedy:   "read the controller's log, and check the AWS Health Dashboard and the account's rate of requests to ECS",
	})
)

const unheldTasks = "so new tasks of {services} in ECS cluster {cluster} get calls from the mesh before their load balancer finds them " +
	"healthy, and their trial does not wait for it: {error}"

// Findings about target groups that the controller cannot read.
var (
	TargetsDenied = define(Definition{
		Code: "targets-denied", Group: "deployments", Severity: Warning, Permission: ReadACL,
		Headline: "The controller of ECS cluster {cluster} may not read the health of targets",
		What:     "The role of the controller lacks {action}, " + unheldTasks,
		Remedy:   "apply the module or template of this release, or allow {action} on * for the controller's role",
	})
	TargetsUnknown = define(Definition{
		Code: "targets-unknown", Group: "deployments", Severity: Warning, Permission: ReadACL, Delay: controllerDelay,
		Headline: "The controller of ECS cluster {cluster} cannot read the health of targets",
		What:     "{action} fails, " + unheldTasks,
		Remedy: "without a route to the internet, add the VPC endpoint for elasticloadbalancing. " +
			"Otherwise check the AWS Health Dashboard and the account's rate of requests to Elastic Load Balancing",
	})
)

var withdrawals = []Relation{{Codes: []Code{RevisionWithdrawn, RollbackFails, CodeDeployNeedsStop, BadRevisionDeployed}}}

// WithdrawnCalls is the value of Finding.Explains for the minute after a withdrawal. Callers still report the calls that the revision
// has failed, when the task that explains them may be gone.
var WithdrawnCalls = []Relation{{Codes: []Code{CallsFail, CallsFailWithResult, CallsBeginToFail, CallerGivesUp}}}
