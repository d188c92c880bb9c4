package finding

import "slices"

// Mistakes in a task definition with a sidecar.
var (
	SidecarVariableRejected = defineLocal(Definition{
		Code: "sidecar-variable-rejected", Severity: Error,
		What:     "the sidecar of {task} does not start with the {variable}",
		Remedy:   "correct the variable; docs/reference/settings/sidecar.md lists all of them",
		Explains: preventsJoin,
	})
	SidecarVariableIgnored = defineLocal(Definition{
		Code: "sidecar-variable-ignored", Severity: Warning,
		What:   "the sidecar of {task} has the {variable}",
		Remedy: "correct the variable; docs/reference/settings/sidecar.md lists all of them",
	})
	SidecarVariableInvalid = defineLocal(Definition{
		Code: "sidecar-variable-invalid", Severity: Error,
		What:     "the sidecar of {task} cannot start: {error}",
		Remedy:   "correct the variable; docs/reference/settings/sidecar.md lists all of them",
		Explains: preventsJoin,
	})
	SidecarWithoutCommand = defineLocal(Definition{
		Code: "sidecar-without-command", Severity: Error,
		What:     "the sidecar of {task} has no command",
		Remedy:   `add "command": ["sidecar"] to container {container}`,
		Explains: preventsJoin,
	})
	SidecarWithoutHealthCheck = defineLocal(Definition{
		Code: "sidecar-without-health-check", Severity: Warning,
		What:   "the sidecar of {task} has no health check, so ECS does not know when its proxy is ready",
		Remedy: `add a healthCheck with the command ["CMD", "consul-ecs", "health"] to container {container}`,
	})
	SidecarNotEssential = defineLocal(Definition{
		Code: "sidecar-not-essential", Severity: Warning,
		What:   "the sidecar of {task} is not essential, so a task keeps running without the mesh after it fails",
		Remedy: `set "essential": true in container {container}`,
	})
	SidecarImageWithoutEnvoy = defineLocal(Definition{
		Code: "sidecar-image-without-envoy", Severity: Error,
		What:     "the sidecar of {task} is set to run Envoy, which the image {image} lacks",
		Remedy:   "use the image consul-ecs-envoy",
		Explains: preventsJoin,
	})
	SidecarNotRoot = defineLocal(Definition{
		Code: "sidecar-not-root", Severity: Error,
		What:     "the sidecar of {task} does not start as root, which names and the transparent proxy need",
		Remedy:   `add "user": "0" to container {container}; the sidecar drops root after its start`,
		Explains: preventsJoin,
	})
	SidecarReadOnly = defineLocal(Definition{
		Code: "sidecar-read-only", Severity: Error,
		What:     "the sidecar of {task} cannot write names to /etc/hosts: its root file system is read-only",
		Remedy:   "remove readonlyRootFilesystem from container {container}",
		Explains: preventsJoin,
	})
	SidecarWithoutNetAdmin = defineLocal(Definition{
		Code: "sidecar-without-net-admin", Severity: Error,
		What:     "the sidecar of {task} cannot redirect traffic without NET_ADMIN",
		Remedy:   "add NET_ADMIN to linuxParameters.capabilities.add of container {container}, and run the task on EC2",
		Explains: preventsJoin,
	})
	ApplicationDoesNotWait = defineLocal(Definition{
		Code: "application-does-not-wait", Severity: Warning,
		What:   "the application of {task} does not wait for its sidecar, so its first calls can fail",
		Remedy: `add "dependsOn": [{"containerName": "{sidecar}", "condition": "HEALTHY"}] to container {container}`,
	})
	SidecarWithoutPort = defineLocal(Definition{
		Code: "sidecar-without-port", Severity: Warning,
		What:   "{task} receives no calls from the mesh: it has no port, although container {container} maps port {port}",
		Remedy: "set CONSUL_ECS_PORT in container {sidecar} to that port, or to 0 if the service only makes calls",
	})
	HealthSyncContainerMissing = defineLocal(Definition{
		Code: "health-sync-container-missing", Severity: Error,
		What:   "{task} reports the health of {container}, but has no such application container with a health check",
		Remedy: "correct CONSUL_ECS_HEALTH_SYNC, or add the healthCheck",
	})
	ApplicationWithoutHealthCheck = defineLocal(Definition{
		Code: "application-without-health-check", Severity: Warning,
		What: "no health check of {task} covers the application, so a deployment can stop the old tasks before the new ones " +
			"listen",
		Remedy: "give the application a healthCheck, or add consul-ecs-drain with lictor task-definition -kind sidecar -drain",
	})
	DrainDoesNotDelay = defineLocal(Definition{
		Code: "drain-does-not-delay", Severity: Warning,
		What:   "container {container} of {task} does not delay the application's SIGTERM",
		Remedy: "make container {container} depend on the application, with the condition START",
	})
	DrainPortDiffers = defineLocal(Definition{
		Code: "drain-port-differs", Severity: Error,
		What:   "container {container} of {task} does not use the sidecar's health port, {port}",
		Remedy: "set CONSUL_ECS_HEALTH_PORT to the same port in both containers",
	})
)

// Findings about a task's connections to the servers and to its upstreams.
var (
	GRPCRequiresCertificate = defineLocal(Definition{
		Code: "grpc-requires-certificate", Severity: Error,
		What:   "{address} requires a client certificate, and this task has none",
		Remedy: "set tls.grpc.verify_incoming = false on the servers",
	})
	TaskPartitionMissing = defineLocal(Definition{
		Code: "task-partition-missing", Severity: Error,
		What: "{task} registers in partition {partition}, which does not exist",
		Remedy: "consul partition create -name {quoted_partition}, then run lictor setup for it, " +
			"or correct the partition in the task definition",
		Explains: slices.Concat(preventsJoin, anywhere(AuthMethodMissing)),
	})
	TaskExpectsOtherName = defineLocal(Definition{
		Code: "task-expects-other-name", Severity: Error,
		What: "{task} expects the name {expected} in the certificate of {address}, but the certificate is for {names}",
		Remedy: "set tlsServerName under consulServers in CONSUL_ECS_CONFIG_JSON to a name in the certificate, " +
			"or use such a name in lictor task-definition -server-addr",
		Explains: preventsJoin,
	})
	TaskAddressNotResolved = defineLocal(Definition{
		Code: "task-address-not-resolved", Severity: Error,
		What:     "{task} connects to the servers at {host}, which does not resolve from this machine",
		Remedy:   "set {setting} to the servers' address; names in a private hosted zone resolve only inside its VPC",
		Explains: preventsJoin,
	})
	ServerPortBlocked = defineLocal(Definition{
		Code: "server-port-blocked", Severity: Error,
		What: "{task} cannot connect to the servers' {protocol} port: {address} does not respond",
		Remedy: "let the servers' security group admit the task at port {port}. With managed servers, give the task their " +
			"task_security_group; if it has that, terraform apply restores the module's rule",
		Explains: preventsJoin,
	})
	TaskHasOtherCA = defineLocal(Definition{
		Code: "task-has-other-ca", Severity: Error,
		What: "the CA certificate in the secret {secret} did not sign the certificate of the servers at {address}",
		Remedy: "if the secret belongs to other servers, name that of these in the task definition. Otherwise run " +
			"aws secretsmanager put-secret-value --secret-id {quoted_secret} --secret-string file://consul-agent-ca.pem, " +
			"then start the tasks again",
		Explains: preventsJoin,
	})
	TaskUsesOtherCluster = defineLocal(Definition{
		Code: "task-uses-other-cluster", Severity: Error,
		What:     "{task} registers with the cluster at {address}, but lictor doctor is checking a different cluster, at {checked}",
		Remedy:   "set {setting} to {checked}, or CONSUL_HTTP_ADDR to {address}",
		Explains: preventsJoin,
	})
	ApplicationStartedEarly = defineLocal(Definition{
		Code: "application-started-early", Severity: Warning,
		What:   "the application of task {id} may have started before its proxy: container {container} exited with code {code}",
		Remedy: "read the log of {container}, and check that {task} has the current image of consul-ecs",
	})
	UpstreamWithoutIntention = defineLocal(Definition{
		Code: "upstream-without-intention", Severity: Error,
		What:     "{service} cannot call {upstream}: no intention allows it",
		Remedy:   allowCalls,
		Command:  "consul intention create -allow {service} {upstream}",
		Explains: []Relation{{Codes: []Code{CallsDeniedByDefault, CallsDeniedByIntention}, At: SameCalls}},
	})
	EgressRuleMissing = defineLocal(Definition{
		Code: "egress-rule-missing", Severity: Error,
		What: "{task} cannot connect to {target}: its security group {groups} has no egress rule for this target",
		Command: "aws ec2 authorize-security-group-egress --group-id {group} --protocol tcp --port {port} --source-group " +
			"{peer_group}",
		Explains: preventsConnections,
	})
	IngressRuleMissing = defineLocal(Definition{
		Code: "ingress-rule-missing", Severity: Error,
		What: "{task} cannot connect to {target}: the target's security group {groups} has no ingress rule for this task",
		Command: "aws ec2 authorize-security-group-ingress --group-id {group} --protocol tcp --port {port} --source-group " +
			"{peer_group}",
		Explains: preventsConnections,
	})
	SidecarWithoutLogin = defineLocal(Definition{
		Code: "sidecar-without-login", Severity: Error,
		What:     "{task} does not log in to get an ACL token, but the servers require one",
		Remedy:   "in container {container}, remove CONSUL_ECS_LOGIN",
		Explains: preventsJoin,
	})
	TaskWithoutLogin = defineLocal(Definition{
		Code: "task-without-login", Severity: Error,
		What:     "{task} does not log in to get an ACL token, but the servers require one",
		Remedy:   "set consulLogin.enabled in CONSUL_ECS_CONFIG_JSON, or rerun lictor task-definition without -login=false",
		Explains: preventsJoin,
	})
	SidecarUsesClosedPort = defineLocal(Definition{
		Code: "sidecar-uses-closed-port", Severity: Error,
		What: "{task} cannot connect to the servers' {protocol} port: nothing listens at {address}",
		Remedy: "in container {container}, correct CONSUL_HTTP_ADDR or CONSUL_ECS_GRPC_PORT, or open the port on the servers: " +
			"ports { https = 8501, grpc_tls = 8503 }",
		Explains: preventsJoin,
	})
	TaskUsesClosedPort = defineLocal(Definition{
		Code: "task-uses-closed-port", Severity: Error,
		What: "{task} cannot connect to the servers' {protocol} port: nothing listens at {address}",
		Remedy: "rerun lictor task-definition with the right -server-addr and -grpc-port, or open the port on the servers: " +
			"ports { https = 8501, grpc_tls = 8503 }",
		Explains: preventsJoin,
	})
	SidecarWithoutCA = defineLocal(Definition{
		Code: "sidecar-without-ca", Severity: Error,
		What:     "{task} has no CA certificate for the servers at {address}",
		Remedy:   "in container {container}, add the secret {variable}",
		Explains: preventsJoin,
	})
	TaskWithoutCA = defineLocal(Definition{
		Code: "task-without-ca", Severity: Error,
		What:     "{task} has no CA certificate for the servers at {address}",
		Remedy:   "run lictor task-definition with -https-ca-secret",
		Explains: preventsJoin,
	})
)

// Findings about host names.
var (
	HostNameWithoutService = defineLocal(Definition{
		Code: "host-name-without-service", Severity: Warning,
		What:   "{host}:{port} points to {service}, which has no instance with a proxy",
		Remedy: "deploy the service in the mesh, or remove this host name from services.yaml, or else from Names in proxy-defaults",
	})
	HostNameLost = defineLocal(Definition{
		Code: "host-name-lost", Severity: Warning,
		What: "calls from {source} to {service} have lost their address, and fail unless the host name resolves without the mesh: {reason}",
		Remedy: "restore the host name and the port that {source} calls, in services.yaml, or else in Names in proxy-defaults. " +
			"If {source} no longer makes these calls, deny it by name, or remove any intention that allows it",
	})
	HostNamePortMissing = defineLocal(Definition{
		Code: "host-name-port-missing", Severity: Warning,
		What: "{host} cannot be called through the mesh from tasks of {services}: " +
			"name_ports in their task definitions lacks this port",
		Remedy: "{change}. With services.yaml, add the calls there instead, and deploy {services} without name_ports. " +
			"If {services} does not make these calls, deny it by name, or remove any intention that allows it",
	})
	HostNamePortCollides = defineLocal(Definition{
		Code: "host-name-port-collides", Severity: Warning,
		What: "tasks of {service} cannot call these names through the mesh, " +
			"because the port collides with the application's own: {hosts}",
		Remedy: "{change}. If {service} does not make these calls, deny it by name, or remove any intention that allows it",
	})
	ServicesBypassIntentions = defineLocal(Definition{
		Code: "services-bypass-intentions", Severity: Warning,
		What: "these services accept connections that bypass intentions: {services}",
		Remedy: "for imported services, lictor doctor -move shows which security group rules no observed call needs. A rule applies " +
			"to every task in its group. Without Service Connect, outside = \"closed\" closes the port of one service, also to load " +
			"balancers",
	})
)
