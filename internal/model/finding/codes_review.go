package finding

// defineReview adds a row for a finding of lictor doctor -security. An error is "not met" there, and a skipped check "not checked".
func defineReview(d Definition) Code {
	d.Group = reviewGroup
	d.Permission = ReadPartition
	return define(d)
}

const reviewGroup = "security review"

// IsOfReview reports whether a code is one of lictor doctor -security.
func (c Code) IsOfReview() bool { return c.Definition().Group == reviewGroup }

// ReadPartition is the permission for the security review.
const ReadPartition Permission = "`operator:read`, and read access to all ACLs, nodes, services and intentions of the partition"

// Findings of the security review about the servers, and about its own scope. Their texts follow the subject.
var (
	PartitionNotReviewed = defineReview(Definition{
		Code: "partition-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "the token cannot read all its ACLs, nodes, services and intentions",
		Remedy: "log in as a viewer",
	})
	ServerNotReviewed = defineReview(Definition{
		Code: "server-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "the server does not report its settings: {error}",
		Remedy: "start, upgrade or remove the server",
	})
	AuditSinkFailed = defineReview(Definition{
		Code: "audit-sink-failed", Severity: Error,
		What:   "its sink {sink} {problem}",
		Remedy: "repair the sink's file or syslog server; then restart the server",
	})
	AuditSinksUnconfirmed = defineReview(Definition{
		Code: "audit-sinks-unconfirmed", Severity: Skipped, Unknown: true,
		What:   "sends events only by UDP, which confirms none",
		Remedy: "add a file sink, or look for the events yourself",
	})
	ClientAgentsNotReviewed = defineReview(Definition{
		Code: "client-agents-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "client agents do not report their settings to the servers",
		Remedy: "review acl, tls, auto_encrypt and audit in their configuration; or use tasks with a sidecar",
	})
	LineOfOtherRelease = defineReview(Definition{
		Code: "line-of-other-release", Severity: Skipped, Unknown: true,
		What:   "the servers and this lictor are of different releases",
		Remedy: "upgrade the older one",
	})
	ServerWithoutACLs = defineReview(Definition{
		Code: "server-without-acls", Severity: Error,
		What:   "ACLs are disabled",
		Remedy: "in the server's configuration (extra_config of the module), set acl.enabled = true; then restart it",
	})
	ServerAllowsByDefault = defineReview(Definition{
		Code: "server-allows-by-default", Severity: Error,
		What:   "allows what no rule denies",
		Remedy: `in the server's configuration (extra_config of the module), set acl.default_policy = "deny"; then restart it`,
	})
	ServerAllowsWhenDown = defineReview(Definition{
		Code: "server-allows-when-down", Severity: Error,
		What:   "has the down policy allow",
		Remedy: `in the server's configuration (extra_config of the module), set acl.down_policy = "extend-cache"; then restart it`,
	})
	ServerHasDefaultToken = defineReview(Definition{
		Code: "server-has-default-token", Severity: Error,
		What:   "uses its default token for requests without one",
		Remedy: "in the server's configuration (extra_config of the module), remove acl.tokens.default; then restart it",
	})
	ServerAcceptsAnyAgent = defineReview(Definition{
		Code: "server-accepts-any-agent", Severity: Error,
		What: "accepts agents without a certificate",
		Remedy: "in the server's configuration (extra_config of the module), set tls.internal_rpc.verify_incoming = true; " +
			"then restart it",
	})
	ServerDialsWithoutTLS = defineReview(Definition{
		Code: "server-dials-without-tls", Severity: Error,
		What: "does not require TLS from other servers",
		Remedy: "in the server's configuration (extra_config of the module), set tls.internal_rpc.verify_outgoing = true; " +
			"then restart it",
	})
	ServerIgnoresHostnames = defineReview(Definition{
		Code: "server-ignores-hostnames", Severity: Error,
		What: "does not verify servers' names",
		Remedy: "in the server's configuration (extra_config of the module), set tls.internal_rpc.verify_server_hostname = true; " +
			"then restart it",
	})
	ServerServesPlainHTTP = defineReview(Definition{
		Code: "server-serves-plain-http", Severity: Error,
		What: "serves HTTP without TLS",
		Remedy: `in the server's configuration (extra_config of the module), set ports.https, and addresses.http = "127.0.0.1"; ` +
			"then restart it",
	})
	ServerServesPlainGRPC = defineReview(Definition{
		Code: "server-serves-plain-grpc", Severity: Error,
		What: "serves gRPC without TLS",
		Remedy: "in the server's configuration (extra_config of the module), set ports.grpc_tls, and ports.grpc = -1; " +
			"then restart it",
	})
	ServerWithoutGossipKey = defineReview(Definition{
		Code: "server-without-gossip-key", Severity: Error,
		What: "has no gossip key",
		Remedy: "in the server's configuration (extra_config of the module), " +
			"set encrypt to one key from consul keygen for all agents; then restart it",
	})
	ServerGossipsInPlaintext = defineReview(Definition{
		Code: "server-gossips-in-plaintext", Severity: Error,
		What: "accepts or sends plaintext",
		Remedy: "in the server's configuration (extra_config of the module), " +
			"remove encrypt_verify_incoming and encrypt_verify_outgoing; then restart it",
	})
	ServerWithoutAuditSink = defineReview(Definition{
		Code: "server-without-audit-sink", Severity: Error,
		What: "has no sink for all writes",
		Remedy: "in the server's configuration (extra_config of the module), set audit.enabled = true, " +
			`with a sink that excludes at most "GET" and "accepted-reports"; then restart it`,
	})
	ServerAllowsCallsByDefault = defineReview(Definition{
		Code: "server-allows-calls-by-default", Severity: Error,
		What:   "allows calls without an intention",
		Remedy: `in the server's configuration (extra_config of the module), set default_intention_policy = "deny"; then restart it`,
	})
)

// Findings of the security review about the mesh CA, intentions and proxies.
var (
	RootKeyOnServers = defineReview(Definition{
		Code: "root-key-on-servers", Severity: Error,
		What: "the root's key is on every server and in every snapshot",
		Remedy: `write a configuration with the Provider "aws-kms", and your key's ARN as KeyID in its Config, to ca.json, ` +
			"and run consul connect ca set-config -config-file ca.json -end-trust",
	})
	FormerRootKeyInSnapshots = defineReview(Definition{
		Code: "former-root-key-in-snapshots", Severity: Error,
		What:   "this root is trusted too, and snapshots have its key",
		Remedy: "once an external provider is active, run consul connect ca rotation -end-trust",
	})
	VaultCredentialsStored = defineReview(Definition{
		Code: "vault-credentials-stored", Severity: Error,
		What: "the servers have stored credentials with which Vault signs",
		Remedy: `write the configuration with an AuthMethod of the Type "aws" to ca.json, ` +
			"run consul connect ca set-config -config-file ca.json -end-trust, and revoke those credentials",
	})
	RevocationsUnconfirmed = defineReview(Definition{
		Code: "revocations-unconfirmed", Severity: Skipped, Unknown: true,
		Headline: "The servers cannot list the proxies that enforce revocations",
		What:     "{error}",
		Remedy:   "review again when all servers respond",
	})
	RevocationsNotEnforced = defineReview(Definition{
		Code: "revocations-not-enforced", Severity: Error,
		What:   "proxy {proxy} is not known to enforce the revocations",
		Remedy: "redeploy the service with the current image of consul-ecs",
	})
	DeniedCallsPass = defineReview(Definition{
		Code: "denied-calls-pass", Severity: Error,
		What:    "lets denied calls pass",
		Remedy:  "allow the calls that consul intention suggest lists; then enforce",
		Command: "consul intention enforce {destination}",
	})
	PlaintextFallback = defineReview(Definition{
		Code: "plaintext-fallback", Severity: Error,
		What:   "calls to {host}:{port} can leave the mesh whenever the service is in audit mode",
		Remedy: "remove Fallback from that entry of Names in proxy-defaults",
	})
	PermissiveMutualTLS = defineReview(Definition{
		Code: "permissive-mutual-tls", Severity: Error,
		What:   "{kind} admits plaintext, which bypasses intentions",
		Remedy: `set MutualTLSMode = "strict" in {kind}`,
	})
	CheckPathsExposed = defineReview(Definition{
		Code: "check-paths-exposed", Severity: Error,
		What:   "{source} exposes the paths of health checks",
		Remedy: "remove Expose from {source}",
	})
	PathsExposed = defineReview(Definition{
		Code: "paths-exposed", Severity: Error,
		Headline: "A proxy exposes paths without mutual TLS",
		What:     "{source} exposes {paths}",
		Remedy:   "remove Expose from {source}",
	})
	WildcardAllows = defineReview(Definition{
		Code: "wildcard-allows", Severity: Error,
		What:    "allows calls by a wildcard",
		Remedy:  "list each call in services.yaml, or else add an intention for it; then remove this one, also from the files of lictor apply",
		Command: "consul intention delete {source} {destination}",
	})
)

// Findings of the security review about auth methods.
var (
	AuthMethodsNotReviewed = defineReview(Definition{
		Code: "auth-methods-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read its auth methods: {error}",
		Remedy: "enable ACLs, and log in as a viewer",
	})
	LoginsLastTooLong = defineReview(Definition{
		Code: "logins-last-too-long", Severity: Error,
		What:   "issues tokens that last for {days} days with renewals",
		Remedy: "lower MaxTokenTTL, or MaxTokenLifetime in its Config",
	})
	ExternalLoginsNeverExpire = defineReview(Definition{
		Code: "external-logins-never-expire", Severity: Error,
		What:    "issues tokens that never expire",
		Remedy:  "once its clients can log in again, set a lifetime",
		Command: "consul acl auth-method update -name {method} -max-token-ttl 8h -partition {partition} -namespace {namespace}",
	})
	WholeAccountTrusted = defineReview(Definition{
		Code: "whole-account-trusted", Severity: Error,
		Headline: "An auth method trusts all roles or users of an AWS account",
		What:     "trusts {arn}",
		Remedy:   "trust a path (role_path), tags or a list (roles), and remove this entry from BoundIAMPrincipalARNs",
	})
	RoleListedForSeveral = defineReview(Definition{
		Code: "role-listed-for-several", Severity: Error,
		What:   "{method} lets it log in as any of {services}",
		Remedy: "give each service its own taskRoleArn, and list one service for each role in roles",
	})
	LoginsUnbound = defineReview(Definition{
		Code: "logins-unbound", Severity: Error,
		Headline: "An auth method accepts logins for other clusters",
		What:     "{weakness}",
		Remedy: "set strict = true in the module control-plane or, without it, in the file of lictor setup, and apply that; " +
			"in a method of your own, set ServerIDHeaderValue without OtherServerIDs",
	})
	LoginsReplayable = defineReview(Definition{
		Code: "logins-replayable", Severity: Error,
		Headline: "An auth method accepts a login request more than once",
		What:     "{weakness}",
		Remedy: "set strict = true in the module control-plane or the file of lictor setup; in a method of your own, " +
			"set SingleUseTokens",
	})
	LoginsNeverExpire = defineReview(Definition{
		Code: "logins-never-expire", Severity: Error,
		Headline: "An auth method issues tokens that never expire",
		What:     "{weakness}",
		Remedy: "set strict = true in the module control-plane or the file of lictor setup; in a method of your own, " +
			"set MaxTokenTTL",
	})
	LoginsWeakerForRoles = defineReview(Definition{
		Code: "logins-weaker-for-roles", Severity: Error,
		Headline: "Some roles are exempt from strict logins",
		What:     "{weakness}",
		Remedy:   "run these tasks with Lictor's consul-ecs; then empty published_consul_ecs",
	})
)

// Findings of the security review that need AWS.
var (
	DefinitionNotReviewed = defineReview(Definition{
		Code: "definition-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read {arn}",
		Remedy: "redeploy the service with an active task definition",
	})
	TaskConfigNotReviewed = defineReview(Definition{
		Code: "task-config-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "{task} has no readable configuration of consul-ecs",
		Remedy: "review its login and TLS yourself",
	})
	SecretInDefinition = defineReview(Definition{
		Code: "secret-in-definition", Severity: Error,
		What:   "{container} has {variable} in its environment, command or overrides",
		Remedy: "replace the value; let the task log in instead of having a token, and name a gossip key in the container's secrets",
	})
	TaskHasServerSecret = defineReview(Definition{
		Code: "task-has-server-secret", Severity: Error,
		What:   "{container} gets {variable} from {secret}, which is named as the management token or a private key of the servers",
		Remedy: "remove it from the container's secrets, let the task log in, and rotate the secret; accept it if it is something else",
	})
	TaskTokenNotReviewed = defineReview(Definition{
		Code: "task-token-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "{container} gets {variable} from {secret}, and the review does not read which token that is",
		Remedy: "let the task log in; or find the token in the line static-tokens, and accept both",
	})
	TLSSwitchedOff = defineReview(Definition{
		Code: "tls-switched-off", Severity: Error,
		What:   "{container} has {setting}={value}",
		Remedy: "use the servers' https:// address and CA certificate, without a setting or override that disables TLS",
	})
	TaskTLSNotReviewed = defineReview(Definition{
		Code: "task-tls-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "{container} gets settings from {source}",
		Remedy: "move them to environment, or review its TLS yourself",
	})
	TaskDoesNotLogIn = defineReview(Definition{
		Code: "task-does-not-log-in", Severity: Error,
		What:   "{task} does not log in",
		Remedy: "set taskRoleArn and CONSUL_ECS_LOGIN=true (or consulLogin.enabled), and remove CONSUL_HTTP_TOKEN",
	})
	AgentTLSNotReviewed = defineReview(Definition{
		Code: "agent-tls-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "{task} has no address of the servers",
		Remedy: "review the TLS of its client agent yourself",
	})
	TaskUsesPlainHTTP = defineReview(Definition{
		Code: "task-uses-plain-http", Severity: Error,
		What:   "{task} uses HTTP without TLS",
		Remedy: "use the servers' https:// address and CA certificate, without a setting or override that disables TLS",
	})
	TaskUsesPlainGRPC = defineReview(Definition{
		Code: "task-uses-plain-grpc", Severity: Error,
		What:   "{task} uses gRPC without TLS",
		Remedy: "use the servers' https:// address and CA certificate, without a setting or override that disables TLS",
	})
	SecurityGroupsNotReviewed = defineReview(Definition{
		Code: "security-groups-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read its security groups: {error}",
		Remedy: "use AWS credentials with ec2:DescribeNetworkInterfaces and ec2:DescribeSecurityGroups",
	})
	ApplicationPortOpen = defineReview(Definition{
		Code: "application-port-open", Severity: Error,
		What: "{opening}, past its intentions",
		Remedy: "the port is closed without that rule, or with outside = \"closed\" in a task without Service Connect. Both cut off " +
			"load balancers and callers outside the mesh, and a rule applies to every task in its group. For imported services, " +
			"lictor doctor -move shows the observed calls that need it",
	})
	MetricsPortOpen = defineReview(Definition{
		Code: "metrics-port-open", Severity: Error,
		Headline: "A security group opens the metrics port of a proxy",
		What:     "{opening}",
		Remedy: "the port is closed without that rule, or with the metrics bound to 127.0.0.1. Both cut off a collector outside the " +
			"task, and the rule may also admit calls at other ports, to every task in its group",
	})
	RoleUsedBySeveral = defineReview(Definition{
		Code: "role-used-by-several", Severity: Error,
		What:   "is the task role of {services}",
		Remedy: "give each service its own taskRoleArn",
	})
	TrustPolicyNotReviewed = defineReview(Definition{
		Code: "trust-policy-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read its trust policy: {error}",
		Remedy: "use AWS credentials with iam:GetRole",
	})
	RoleNotOnlyForTasks = defineReview(Definition{
		Code: "role-not-only-for-tasks", Severity: Error,
		What:   "can also be assumed by {principals}",
		Remedy: "remove all principals except ecs-tasks.amazonaws.com from the role's trust policy",
	})
	ListedRoleMissing = defineReview(Definition{
		Code: "listed-role-missing", Severity: Error,
		What:   "is listed, but IAM has no such role, so whoever creates one of that name can log in",
		Remedy: "remove it from the list of roles, or create the role",
	})
	AccountRolesNotReviewed = defineReview(Definition{
		Code: "account-roles-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read the trust policies of its task roles: {error}",
		Remedy: "use AWS credentials of this account with iam:GetRole",
	})
	ProxyOutsideECS = defineReview(Definition{
		Code: "proxy-outside-ecs", Severity: Skipped, Unknown: true,
		What:   "its proxy is not registered as an ECS task",
		Remedy: "review its token, TLS and firewall yourself",
	})
	ClusterTasksNotReviewed = defineReview(Definition{
		Code: "cluster-tasks-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "cannot read the tasks of ECS cluster {cluster}: {error}",
		Remedy: "use AWS credentials of this account with ecs:DescribeTasks and ecs:DescribeTaskDefinition",
	})
	RegisteredTaskUnknown = defineReview(Definition{
		Code: "registered-task-unknown", Severity: Skipped, Unknown: true,
		What:   "ECS does not know its task {arn}",
		Remedy: "review again once the controller has deregistered it",
	})
)
