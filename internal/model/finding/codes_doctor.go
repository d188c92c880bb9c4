package finding

// defineLocal adds a row for a finding of lictor doctor, which needs AWS or the local machine.
func defineLocal(d Definition) Code {
	d.Group = "doctor"
	d.Permission = Local
	return define(d)
}

// Reasons for which lictor doctor skips a check. Its own text names the part that was skipped.
var (
	SkippedForToken = defineLocal(Definition{
		Code: "skipped-for-token", Severity: Skipped, Unknown: true,
		What:   "The ACL token is missing, or lacks a permission",
		Remedy: "use a token that may read everything, such as that of a viewer; the test of a login needs acl:write",
	})
	SkippedForAWSAccess = defineLocal(Definition{
		Code: "skipped-for-aws-access", Severity: Skipped, Unknown: true,
		What:   "The AWS credentials are missing, or lack a permission",
		Remedy: "use credentials with the permissions in docs/operate/troubleshooting.md#permissions",
	})
	SkippedWithoutServers = defineLocal(Definition{
		Code: "skipped-without-servers", Severity: Skipped, Unknown: true,
		What:   "The servers do not respond, or have no leader",
		Remedy: "solve the error of the check servers",
	})
	SkippedByServers = defineLocal(Definition{
		Code: "skipped-by-servers", Severity: Skipped, Unknown: true,
		What: "The servers report that their findings may be incomplete",
	})
	SkippedAfterFailure = defineLocal(Definition{
		Code: "skipped-after-failure", Severity: Skipped, Unknown: true,
		What:   "A request that the check needs has failed",
		Remedy: "run lictor doctor again",
	})
	SkippedAtLimit = defineLocal(Definition{
		Code: "skipped-at-limit", Severity: Skipped, Unknown: true,
		What:   "The check has reached its timeout or its limit",
		Remedy: "select one service with -role, or increase -timeout",
	})
	SkippedForInput = defineLocal(Definition{
		Code: "skipped-for-input", Severity: Skipped, Unknown: true,
		What:   "The check needs a role or an ECS cluster",
		Remedy: "set -role or -cluster",
	})
	SkippedDuringChange = defineLocal(Definition{
		Code: "skipped-during-change", Severity: Skipped, Unknown: true,
		What:   "A task or server starts or stops, or a service is scaled to zero",
		Remedy: "run lictor doctor again later",
	})
	SkippedAsUndecidable = defineLocal(Definition{
		Code: "skipped-as-undecidable", Severity: Skipped, Unknown: true,
		What:   "The result depends on something that lictor doctor cannot see from this machine",
		Remedy: "run lictor doctor in the task, or test a call with lictor explain",
	})
	SkippedAsUnmeasured = defineLocal(Definition{
		Code: "skipped-as-unmeasured", Severity: Skipped, Unknown: true,
		What:   "the proxies have seen only connections to {services}, so responses such as 500 are not noticed",
		Remedy: `for a service that speaks HTTP without its own TLS, set the protocol "http" ` + whereProtocol,
	})
	SkippedWithoutCalls = defineLocal(Definition{
		Code: "skipped-without-calls", Severity: Skipped, Unknown: true,
		What:   "no successful call {calls} was measured in the last minute, so it is unknown whether calls work",
		Remedy: "make a call through the mesh, and run lictor doctor again. Only responses of HTTP and gRPC are measured",
	})
	SkippedAsUnneeded = defineLocal(Definition{
		Code: "skipped-as-unneeded", Severity: Skipped,
		What: "There is nothing to check, such as no agent or no gossip key",
	})
)

// Failed requests of lictor doctor. {request} says what it has tried.
var (
	UntrustedCA = defineLocal(Definition{
		Code: "untrusted-ca", Severity: Error,
		What:   "{request}: the certificate is signed by an untrusted CA",
		Remedy: "set the CA certificate with -ca-file, CONSUL_CACERT or consulCACertFile",
	})
	PresentedCertificateExpired = defineLocal(Definition{
		Code: "presented-certificate-expired", Severity: Error,
		What: "{request}: the certificate expired at {time}",
		Remedy: "create a new certificate with consul tls cert create -server, install it as the servers' cert_file, " +
			"and run consul reload",
	})
	PresentedCertificateEarly = defineLocal(Definition{
		Code: "presented-certificate-early", Severity: Error,
		What:   "{request}: the certificate is not valid before {time}",
		Remedy: "check the clocks of this machine and of the servers",
	})
	CertificateForOtherName = defineLocal(Definition{
		Code: "certificate-for-other-name", Severity: Error,
		Headline: "The certificate is for another name",
		What:     "{request}: {error}",
		Remedy:   "connect to a name in the certificate, or set -tls-server-name",
	})
	CertificateLacksUsage = defineLocal(Definition{
		Code: "certificate-lacks-usage", Severity: Error,
		Headline: "The certificate is not for a server",
		What:     "{request}: the certificate lacks the extended key usage serverAuth",
		Remedy:   "replace it with one that has serverAuth, and also clientAuth if the agent uses it for tls.internal_rpc",
	})
	PortWithoutTLS = defineLocal(Definition{
		Code: "port-without-tls", Severity: Error,
		What:   "{request}: no TLS on this port",
		Remedy: "use http:// (default port 8500), or the HTTPS port (default 8501)",
	})
	PortRequiresTLS = defineLocal(Definition{
		Code: "port-requires-tls", Severity: Error,
		Headline: "The port requires TLS",
		What:     "{request}: status {status}: {body}",
		Remedy:   "use https://",
	})
	HostNotResolved = defineLocal(Definition{
		Code: "host-not-resolved", Severity: Error,
		What:   "{request}: the name {host} does not resolve",
		Remedy: "check the address and the network's DNS resolver",
	})
	RequestConnectionRefused = defineLocal(Definition{
		Code: "request-connection-refused", Severity: Error,
		What:   "{request}: connection refused",
		Remedy: "check the address and port, and that the agent or server is running",
	})
	RequestTimedOut = defineLocal(Definition{
		Code: "request-timed-out", Severity: Error,
		What:   "{request}: timed out",
		Remedy: "check security groups and routes, or increase -timeout",
	})
	RequestTokenUnknown = defineLocal(Definition{
		Code: "request-token-unknown", Severity: Error,
		Headline: "The servers do not know the token",
		What:     "{request}: status {status}: {body}",
		Remedy:   "the token was deleted or has expired: log in again, or use another token",
	})
	RequestDenied = defineLocal(Definition{
		Code: "request-denied", Severity: Error,
		Headline: "The token lacks a permission",
		What:     "{request}: status {status}: {body}",
		Remedy:   "pass a token with this permission in -token-file",
	})
	RequestFailedAtServer = defineLocal(Definition{
		Code: "request-failed-at-server", Severity: Error,
		Headline: "A server has responded with an error",
		What:     "{request}: status {status}: {body}",
		Remedy:   "check the server logs",
	})
	RequestRejected = defineLocal(Definition{
		Code: "request-rejected", Severity: Error,
		Headline: "A request was rejected",
		What:     "{request}: status {status}: {body}",
		Remedy:   "check the log of the agent or server that responded",
	})
	RequestFailed = defineLocal(Definition{
		Code: "request-failed", Severity: Error,
		Headline: "A request has failed",
		What:     "{request}: {error}",
		Remedy:   "check the network and the settings",
	})
	AWSRejectsCredentials = defineLocal(Definition{
		Code: "aws-rejects-credentials", Severity: Error,
		Headline: "AWS rejects the credentials",
		What:     "{request}: {type}: {message}",
		Remedy:   "refresh the AWS credentials",
	})
	AWSRejectsSignature = defineLocal(Definition{
		Code: "aws-rejects-signature", Severity: Error,
		Headline: "AWS rejects the signature",
		What:     "{request}: {type}: {message}",
		Remedy:   "check the system clock and the secret access key",
	})
	AWSDeniesAccess = defineLocal(Definition{
		Code: "aws-denies-access", Severity: Error,
		Headline: "The AWS credentials lack a permission",
		What:     "{request}: {type}: {message}",
		Remedy:   "allow this action in the role's IAM policy",
	})
	AWSThrottles = defineLocal(Definition{
		Code: "aws-throttles", Severity: Error,
		Headline: "AWS throttles requests",
		What:     "{request}: {type}: {message}",
		Remedy:   "retry later; if tasks are affected, request a higher quota from AWS",
	})
	AWSRequestFailed = defineLocal(Definition{
		Code: "aws-request-failed", Severity: Error,
		Headline: "A request to AWS has failed",
		What:     "{request}: {type}: {message}",
		Remedy:   "see the AWS documentation for this error",
	})
)

// Findings about the doctor's own task or machine, its agent, and its view of the servers.
var (
	OwnVariableInvalid = defineLocal(Definition{
		Code: "own-variable-invalid", Severity: Error,
		Headline: "A variable of this sidecar is invalid",
		What:     "{error}",
		Remedy:   "correct the variable; docs/reference/settings/sidecar.md lists all of them",
	})
	OwnConfigInvalid = defineLocal(Definition{
		Code: "own-config-invalid", Severity: Error,
		Headline: "The configuration of this task is invalid",
		What:     "CONSUL_ECS_CONFIG_JSON: {error}",
		Remedy:   "correct the configuration; docs/reference/ecs-config.schema.json lists the valid fields",
	})
	TaskMetadataMissing = defineLocal(Definition{
		Code: "task-metadata-missing", Severity: Warning,
		Headline: "The task metadata is not available",
		What:     "{error}",
		Remedy:   "run lictor doctor in one of the task's containers, where ECS provides the task metadata",
	})
	TaskMetadataUnreadable = defineLocal(Definition{
		Code: "task-metadata-unreadable", Severity: Error,
		What:   "cannot read the task metadata: {error}",
		Remedy: "use Fargate platform version 1.4.0 or later, or ECS agent 1.39.0 or later",
	})
	LeaderMissing = defineLocal(Definition{
		Code: "leader-missing", Severity: Error,
		What:   "{address} responds, but there is no leader",
		Remedy: "check the server logs: a majority of the servers must be able to reach each other",

		ExplainedBy: anywhere(ServerCertificateRejected),
	})
	ServerCertificateRejected = defineLocal(Definition{
		Code: "server-certificate-rejected", Severity: Error,
		Headline: "The servers reject the certificate of {address}",
		What:     "the servers cannot work with {address}: its certificate (tls.internal_rpc) {fault}",
		Remedy: "give that server a certificate like those of consul tls cert create -server, from a CA that all servers trust, " +
			"and run consul reload there: see docs/operate/cluster.md#1-certificates-and-keys",
	})
	TokenSentUnencrypted = defineLocal(Definition{
		Code: "token-sent-unencrypted", Severity: Warning,
		What:   "{address}: tokens are sent unencrypted",
		Remedy: "use an https:// address (default port 8501)",
	})
	TokenNotSet = defineLocal(Definition{
		Code: "token-not-set", Severity: Error,
		What:   "no ACL token is set, and most checks need one",
		Remedy: "set CONSUL_HTTP_TOKEN or -token-file",
	})
	OwnTokenExpired = defineLocal(Definition{
		Code: "own-token-expired", Severity: Error,
		What:   "token {accessor} expired at {time}",
		Remedy: "log in again",
	})
	AgentWithoutLeader = defineLocal(Definition{
		Code: "agent-without-leader", Severity: Error,
		What:        "{address} responds, but has no leader",
		Remedy:      "check the agent's log: retry_join, the gossip key and the CA must match the servers",
		ExplainedBy: anywhere(NoQuorum, LeaderMissing),
	})
	DNSTokenUnknown = defineLocal(Definition{
		Code: "dns-token-unknown", Severity: Warning,
		What:   "the agent cannot answer DNS queries for {query}: its DNS token does not exist",
		Remedy: "set acl.tokens.dns on the agent to an existing token: see docs/reference/consul-features.md#dns",
	})
	DNSTokenLacksPermission = defineLocal(Definition{
		Code: "dns-token-lacks-permission", Severity: Warning,
		What:   "the agent cannot answer DNS queries for {query}: its DNS token lacks {permission}",
		Remedy: "set acl.tokens.dns on the agent to a token with this permission: see docs/reference/consul-features.md#dns",
	})
	AgentNotAlive = defineLocal(Definition{
		Code: "agent-not-alive", Severity: Error,
		What:   "agent {agent} is not alive in the gossip pool",
		Remedy: "check the agent's log, and that security groups allow TCP and UDP port 8301",
	})
	MembersFailed = defineLocal(Definition{
		Code: "members-failed", Severity: Warning,
		What:   "{count} of {all} failed: {members}",
		Remedy: "check these members; remove those that are gone for good with consul force-leave",
	})
	OwnNodeCheckCritical = defineLocal(Definition{
		Code: "own-node-check-critical", Severity: Error,
		What:   "check {check} of node {node} is critical",
		Remedy: "see the output of the check: /v1/health/node/{node}",
	})
	OwnNodeCheckWarns = defineLocal(Definition{
		Code: "own-node-check-warns", Severity: Warning,
		What:   "check {check} of node {node} is in warning",
		Remedy: "see the output of the check: /v1/health/node/{node}",
	})
	ClockFarOff = defineLocal(Definition{
		Code: "clock-far-off", Severity: Error,
		What:     "the local clock is {offset} {direction} {peer}",
		Remedy:   "synchronize the clock with chrony or the Amazon Time Sync Service",
		Explains: anywhere(AWSRejectsSignature, PresentedCertificateEarly, CertificateNotYetValid),

		Threshold: "It takes four minutes",
	})
	ClockOff = defineLocal(Definition{
		Code: "clock-off", Severity: Warning,
		What:   "the local clock is {offset} {direction} {peer}",
		Remedy: "synchronize the clock with chrony or the Amazon Time Sync Service",

		Threshold: "It takes one minute",
	})
	AgentProxySettingInvalid = defineLocal(Definition{
		Code: "agent-proxy-setting-invalid", Severity: Error,
		Headline: "A proxy of the agent has an invalid setting",
		What:     "{proxy}: {error}",
		Remedy:   "this setting is ignored: remove it and register the proxy again",
	})
	AgentProxySettingUnused = defineLocal(Definition{
		Code: "agent-proxy-setting-unused", Severity: Warning,
		Headline: "A proxy of the agent has a setting without effect",
		What:     "{proxy}: {warning}",
		Remedy:   "register the proxy again without this setting",
	})
	SelectedPartitionMissing = defineLocal(Definition{
		Code: "selected-partition-missing", Severity: Error,
		What:   "partition {partition} does not exist; the cluster has {partitions}",
		Remedy: "correct -partition or CONSUL_PARTITION",
	})
	DataMayBeLost = defineLocal(Definition{
		Code: "data-may-be-lost", Severity: Error, Precedes: true,
		What: "{missing}. A task that needs it is running, so the servers may have lost their data",
		Remedy: "if the servers have started empty, create nothing, and restore a snapshot (docs/operate/runbooks.md#restore-a-snapshot). " +
			"Otherwise {remedy}",
		Explains: missingData,
	})
	MoreProblems = defineLocal(Definition{
		Code: "more-problems", Severity: Warning,
		What:   "more problems with {kind} are not shown here ({count})",
		Remedy: "see the overview in the web UI",
	})
	MoreFailingCalls = defineLocal(Definition{
		Code: "more-failing-calls", Severity: Warning,
		What:   "more problems with calls are not shown here ({count})",
		Remedy: "list all with GET /v1/connect/problems",
	})
	OnlyOneServer = defineLocal(Definition{
		Code: "only-one-server", Severity: Warning,
		What:   "1 server, healthy, with a failure tolerance of 0: if one server fails, the cluster loses its quorum",
		Remedy: "run three or five servers",
	})
)
