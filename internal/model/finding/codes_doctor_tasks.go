package finding

// Findings about the tasks that ECS runs.
var (
	TasksInOtherRegion = defineLocal(Definition{
		Code: "tasks-in-other-region", Severity: Error,
		What:    "no {tasks} found in {region}: this cluster's tasks run in {other}",
		Command: "lictor doctor -region {other}",
	})
	TasksNotFound = defineLocal(Definition{
		Code: "tasks-not-found", Severity: Warning,
		What:   "no running or recently stopped {tasks} found {place}",
		Remedy: "start a task with aws ecs run-task, or set -region and -cluster",
	})
	ServiceDropsTags = defineLocal(Definition{
		Code: "service-drops-tags", Severity: Warning,
		What: "tasks of {task} lack the tags of their task definition, from which the controller creates their namespace",
		Command: "aws ecs update-service --cluster {cluster} --service {service} --propagate-tags TASK_DEFINITION " +
			"--force-new-deployment",
	})
	TaskDropsTags = defineLocal(Definition{
		Code: "task-drops-tags", Severity: Warning,
		What:   "tasks of {task} lack the tags of their task definition, from which the controller creates their namespace",
		Remedy: "start the tasks with aws ecs run-task --propagate-tags TASK_DEFINITION",
	})
	ProxyContainerUnhealthy = defineLocal(Definition{
		Code: "proxy-container-unhealthy", Severity: Error,
		What:        "the proxy of task {id} of {service} is not healthy",
		Command:     "aws logs tail {group} --log-stream-names {stream}",
		ExplainedBy: []Relation{{Groups: []string{"proxies", "checks"}, At: SameSubject}},
	})
	ProxyNotStarted = defineLocal(Definition{
		Code: "proxy-not-started", Severity: Error,
		What:     "the proxy of task {id} of {service} has not started",
		Command:  "aws logs tail {group} --log-stream-names {stream}",
		Explains: atSubject(TasksNotRegistered),
	})
	ProxyNotRegistered = defineLocal(Definition{
		Code: "proxy-not-registered", Severity: Error,
		What:     "the proxy of task {id} of {service} has not started: container {container} has not registered the proxy yet",
		Command:  "aws logs tail {group} --log-stream-names {stream}",
		Explains: atSubject(TasksNotRegistered),
	})
	TaskNotInCatalog = defineLocal(Definition{
		Code: "task-not-in-catalog", Severity: Error,
		What:     "task {id} of {service} is running but is not in the catalog",
		Remedy:   "check that the task reaches the servers and can log in",
		Command:  "aws logs tail {group} --log-stream-names {stream}",
		Explains: atSubject(TasksNotRegistered),
	})
	TaskRevoked = defineLocal(Definition{
		Code: "task-revoked", Severity: Error,
		What:     "task {id} of {service} is running, but was revoked {time}: it cannot log in again, and gets no calls",
		Remedy:   "stop the task, so that ECS starts another one",
		Command:  "aws ecs stop-task --cluster {cluster} --task {task}",
		Explains: atSubject(TaskLoginDenied, ProxyTokenInvalid, TasksNotRegistered),
	})
	TaskCheckCritical = defineLocal(Definition{
		Code: "task-check-critical", Severity: Error,
		What:        "check {check} of task {id} of {service} is critical: {output}",
		Remedy:      "fix what the check reports. If the application hangs, stop the task, so that ECS starts another one",
		Command:     "aws logs tail {group} --log-stream-names {stream}",
		Explains:    atSubject(InstanceUnhealthy),
		ExplainedBy: []Relation{{Codes: []Code{InstanceInMaintenance}, Groups: []string{"proxies"}, At: SameSubject}},
	})
	ControllerMissing = defineLocal(Definition{
		Code: "controller-missing", Severity: Error,
		What: "no controller runs in ECS cluster {cluster}, and none stopped in the last hour; " +
			"the controller creates the auth method and the catalog node that tasks need, and deregisters killed tasks",
		Remedy: "add the ECS cluster to controller_clusters of the Terraform module; if it is there, omit -cluster. " +
			"Without the module, generate the controller's task definition with lictor task-definition -kind controller, " +
			"register that, and start it with aws ecs run-task --cluster {quoted_cluster}",
		Explains: preventsJoin,

		Threshold: "None is expected if the cluster's node has the meta controller = \"none\"",
	})
)

// Reasons for which ECS has stopped the last task of a service, or the controller. {stop} says which, and when.
var (
	ImageWithoutRoute = defineLocal(Definition{
		Code: "image-without-route", Severity: Error,
		What:     "{stop}: the image {image} cannot be pulled: its subnet has no route to the internet or to AWS endpoints",
		Remedy:   "run the task with assignPublicIp=ENABLED in a public subnet, or add a NAT gateway or VPC endpoints to the subnet",
		Explains: stopsTasks,
	})
	ImageDenied = defineLocal(Definition{
		Code: "image-denied", Severity: Error,
		What:   "{stop}: the image {image} cannot be pulled: the execution role {role} may not read it",
		Remedy: LostPolicy,
		Command: "aws iam attach-role-policy --role-name {role} --policy-arn " +
			"arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy",
		Explains: stopsTasks,
	})
	ImageOfOtherArchitecture = defineLocal(Definition{
		Code: "image-of-other-architecture", Severity: Error,
		What:     "{stop}: the image {image} does not match the task's CPU architecture",
		Remedy:   "lictor task-definition -arch arm64 or -arch amd64, to match the image",
		Explains: stopsTasks,
	})
	ImageMissing = defineLocal(Definition{
		Code: "image-missing", Severity: Error,
		What:     "{stop}: the image {image} does not exist",
		Remedy:   "push the image with crane push, or correct its name in the task definition",
		Explains: stopsTasks,
	})
	ImageNotPulled = defineLocal(Definition{
		Code: "image-not-pulled", Severity: Error,
		What:     "{stop}: the image {image} cannot be pulled: {reason}",
		Remedy:   "fix the error that ECS reports",
		Explains: stopsTasks,
	})
	LogGroupMissing = defineLocal(Definition{
		Code: "log-group-missing", Severity: Error,
		What:     "{stop}: its log group {group} does not exist",
		Command:  "aws logs create-log-group --log-group-name {group}",
		Explains: stopsTasks,
	})
	LogGroupNotCreated = defineLocal(Definition{
		Code: "log-group-not-created", Severity: Error,
		What:     "{stop}: the execution role {role} lacks the permission {action}",
		Command:  "aws logs create-log-group --log-group-name {group}",
		Explains: stopsTasks,
	})
	StartSecretEmpty = defineLocal(Definition{
		Code: "start-secret-empty", Severity: Error,
		What:     "{stop}: the secret {secret} has no value",
		Command:  "aws secretsmanager put-secret-value --secret-id {secret} --secret-string file://value.txt",
		Explains: stopsTasks,
	})
	StartSecretMissing = defineLocal(Definition{
		Code: "start-secret-missing", Severity: Error,
		What: "{stop}: the secret {secret} does not exist",
		Remedy: "aws secretsmanager create-secret --name {secret_name} --secret-string file://value.txt, " +
			"or correct the ARN in the task definition",
		Explains: stopsTasks,
	})
	StartMeshSecretMissing = defineLocal(Definition{
		Code: "start-mesh-secret-missing", Severity: Error,
		What:     "{stop}: the secret {secret} does not exist",
		Remedy:   "create the secret with lictor setup, or correct the ARN in the task definition",
		Explains: stopsTasks,
	})
	StartSecretNotDecrypted = defineLocal(Definition{
		Code: "start-secret-not-decrypted", Severity: Error,
		What:     "{stop}: the execution role {role} may not decrypt the secret {secret}",
		Remedy:   "grant the role kms:Decrypt on the secret's KMS key",
		Explains: stopsTasks,
	})
	StartSecretDenied = defineLocal(Definition{
		Code: "start-secret-denied", Severity: Error,
		What:     "{stop}: the execution role {role} may not read the secret {secret}",
		Remedy:   LostPolicy,
		Command:  "aws iam put-role-policy --role-name {role} --policy-name {policy_name} --policy-document {policy}",
		Explains: stopsTasks,
	})
	ExecutionRoleLacksPermission = defineLocal(Definition{
		Code: "execution-role-lacks-permission", Severity: Error,
		What:   "{stop}: the execution role {role} lacks the permission {action}",
		Remedy: LostPolicy,
		Command: "aws iam attach-role-policy --role-name {role} --policy-arn " +
			"arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy",
		Explains: stopsTasks,
	})
	SubnetWithoutRoute = defineLocal(Definition{
		Code: "subnet-without-route", Severity: Error,
		What: "{stop}: its subnet has no route to the internet or to AWS endpoints, " +
			"so ECS cannot read its secrets or log in to the registry",
		Remedy:   "run the task with assignPublicIp=ENABLED in a public subnet, or add a NAT gateway or VPC endpoints to the subnet",
		Explains: stopsTasks,
	})
	StoppedOutOfMemory = defineLocal(Definition{
		Code: "stopped-out-of-memory", Severity: Error,
		What:        "{stop}: a container exceeded its memory limit",
		Remedy:      "raise memory in the task definition",
		ExplainedBy: keepFailing,
		Explains:    atSubject(CalledStopped, CalledUnknown, ProxyHasNoInstance),
	})
	StoppedByLoadBalancer = defineLocal(Definition{
		Code: "stopped-by-load-balancer", Severity: Error,
		What:        "{stop}: it failed the load balancer's health checks",
		Remedy:      "check the target group's health check, and healthCheckGracePeriodSeconds of the ECS service",
		ExplainedBy: keepFailing,
		Explains:    atSubject(CalledStopped, CalledUnknown, ProxyHasNoInstance),
	})
	ContainerExited = defineLocal(Definition{
		Code: "container-exited", Severity: Error,
		What:        "{stop}: its container {container} exited with code {code}",
		Command:     "aws logs tail {group} --log-stream-names {stream}",
		ExplainedBy: notReplaced,
		Explains:    atSubject(CalledStopped, CalledUnknown, ProxyHasNoInstance),
	})
	StoppedForOtherReason = defineLocal(Definition{
		Code: "stopped-for-other-reason", Severity: Error,
		Headline:    "The last task has stopped",
		What:        "{stop}: {reason}",
		Remedy:      "{run_task}, with the stopped task's --network-configuration",
		ExplainedBy: notReplaced,
		Explains:    atSubject(CalledStopped, CalledUnknown, ProxyHasNoInstance),
	})
)
