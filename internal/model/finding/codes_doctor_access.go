package finding

import "slices"

const setupAgain = "run lictor setup with your file, or lictor setup -repair -partition {partition} if a controller had set that up"

// LostPolicy is the remedy for a role that lacks a permission which the Terraform modules grant.
const LostPolicy = "if Terraform manages the role with managed_policy_arns, inline_policy or an aws_iam_role_*_exclusive resource, " +
	"each apply removes Lictor's policy: add the modules' policy outputs there (see docs/ecs/terraform.md#roles). " +
	"Otherwise grant the permission"

// Findings about AWS credentials and task roles.
var (
	TaskWithoutCredentials = defineLocal(Definition{
		Code: "task-without-credentials", Severity: Error,
		Headline: "This task has no AWS credentials",
		What:     "{error}",
		Remedy:   "set taskRoleArn in the task definition",
	})
	CredentialsMissing = defineLocal(Definition{
		Code: "credentials-missing", Severity: Error,
		Headline: "This machine has no AWS credentials",
		What:     "{error}",
		Remedy:   "set AWS_PROFILE, or log in to AWS",
	})
	RegionMissing = defineLocal(Definition{
		Code: "region-missing", Severity: Error,
		What:   "no AWS region is set",
		Remedy: "set AWS_REGION or -region",
	})
	AWSConfigInvalid = defineLocal(Definition{
		Code: "aws-config-invalid", Severity: Error,
		Headline: "The AWS configuration is invalid",
		What:     "{error}",
		Remedy:   "correct the AWS configuration",
	})
	CredentialsOfUser = defineLocal(Definition{
		Code: "credentials-of-user", Severity: Error,
		What:   "the AWS credentials do not belong to a task role",
		Remedy: "remove access keys from the task's environment, and set taskRoleArn in the task definition",
	})
	TaskRoleMissing = defineLocal(Definition{
		Code: "task-role-missing", Severity: Error,
		What:     "{task} has no task role, so it cannot log in",
		Remedy:   "lictor task-definition -task-role {arn}",
		Explains: preventsJoin,
	})
	TaskRoleDiffers = defineLocal(Definition{
		Code: "task-role-differs", Severity: Error,
		What: "{task} has the task role {role}, not {selected}",
		Remedy: "lictor task-definition -task-role {arn}; or, to keep this role, " +
			`list it under "roles" in the file of lictor setup or in the servers' stack, with all its services`,
		Explains: preventsLogin,
	})
	TaskRoleOfOtherService = defineLocal(Definition{
		Code: "task-role-of-other-service", Severity: Error,
		What: "{task} has the task role {role}, which is for the service {service}",
		Remedy: "lictor task-definition -task-role {arn}; or, to keep this role, " +
			`list it under "roles" in the file of lictor setup or in the servers' stack, with all its services`,
		Explains: preventsLogin,
	})
	RoleCannotReadItself = defineLocal(Definition{
		Code: "role-cannot-read-itself", Severity: Error,
		What:     "role {role} is not allowed to call iam:GetRole on itself, so logins with a signed request fail",
		Remedy:   LostPolicy,
		Command:  "aws iam put-role-policy --role-name {role} --policy-name consul-login --policy-document {policy}",
		Explains: slices.Concat(preventsLogin, atSubject(AuthMethodNeedsGetRole)),
	})
	RoleTagInWrongCase = defineLocal(Definition{
		Code: "role-tag-in-wrong-case", Severity: Error,
		What: "role {role} has the tag {found}, but tag keys are case-sensitive: the servers expect {key}",
		Remedy: "aws iam untag-role --role-name {quoted_role} --tag-keys {quoted_found} && aws iam tag-role --role-name " +
			"{quoted_role} --tags {quoted_tag}",
		Explains: preventsLogin,
	})
	RoleTagMissing = defineLocal(Definition{
		Code: "role-tag-missing", Severity: Error,
		What:     "role {role} has no tag {key}",
		Command:  "aws iam tag-role --role-name {role} --tags Key={key},Value={value}",
		Explains: preventsLogin,
	})
	RoleTagDiffers = defineLocal(Definition{
		Code: "role-tag-differs", Severity: Error,
		What: "the tag {key} of role {role} is {found}, but the task registers with {field} {registered}",
		Remedy: "give the task the role of its service, or correct what it registers. Change the tag only if nothing else uses this " +
			"role, since all its tasks would log in as the other service",
		Command:  "aws iam tag-role --role-name {role} --tags Key={key},Value={value}",
		Explains: preventsLogin,
	})
	RoleNotForTasks = defineLocal(Definition{
		Code: "role-not-for-tasks", Severity: Error,
		What:     "role {role} cannot be assumed by ECS tasks",
		Remedy:   "add ecs-tasks.amazonaws.com as a principal to the role's trust policy",
		Explains: preventsLogin,
	})
	RoleAssumableByOthers = defineLocal(Definition{
		Code: "role-assumable-by-others", Severity: Warning,
		What: "role {role} can also be assumed by {principals}",
		Remedy: "let only ecs-tasks.amazonaws.com assume the role. Anyone else who can assume it can choose the session name, " +
			"and so log in as any of its tasks. With sts:TagSession, they can also forge the tags in web identity tokens",
	})
	RoleListedForOthers = defineLocal(Definition{
		Code: "role-listed-for-others", Severity: Error,
		What:     "role {role} is listed for {services}, but its task registers as {service}",
		Remedy:   `add {quoted_service} to the role's entry under "roles"; the tags of a listed role are ignored`,
		Explains: preventsLogin,
	})
	RoleNamespaceMissing = defineLocal(Definition{
		Code: "role-namespace-missing", Severity: Error,
		What:     "role {role} is listed for {service}, but that namespace does not exist",
		Command:  "consul namespace create -name {namespace} -partition {partition}",
		Explains: preventsLogin,
	})
	RoleIsShared = defineLocal(Definition{
		Code: "role-is-shared", Severity: Warning,
		What:   "role {role} is shared by {services}: a task with this role can act as any of them",
		Remedy: "give a service its own role if intentions must separate it from the others",
	})
	RoleOfOtherCluster = defineLocal(Definition{
		Code: "role-of-other-cluster", Severity: Error,
		What:     "role {role} is tagged for another cluster, {cluster}",
		Remedy:   `list the role under "roles" in the file of lictor setup, or give it the tag or the path that the servers trust`,
		Explains: slices.Concat(preventsLogin, atSubject(AuthMethodDistrustsRole)),
	})
	RoleNotTrusted = defineLocal(Definition{
		Code: "role-not-trusted", Severity: Error,
		What:     "role {role} is not listed, and the servers trust neither its tags nor its path {path}",
		Remedy:   `list the role under "roles" in the file of lictor setup, or give it the tag or the path that the servers trust`,
		Explains: slices.Concat(preventsLogin, atSubject(AuthMethodDistrustsRole)),
	})
	RolePathUnexpected = defineLocal(Definition{
		Code: "role-path-unexpected", Severity: Warning,
		What: "role {role} has the path {path}, not {expected}",
		Remedy: `set -role-path, or tag the role with lictor.cluster, or list it under "roles" in the file of lictor setup or in ` +
			"the servers' stack",
	})
)

// Findings about auth methods, logins and their tokens.
var (
	IssuerTestFailed = defineLocal(Definition{
		Code: "issuer-test-failed", Severity: Error,
		What:   "auth method {method}: the servers cannot reach its issuer: {error}",
		Remedy: "permit connections from the servers to the address in the auth method, and check its CA certificate",
	})
	IssuerClockFarOff = defineLocal(Definition{
		Code: "issuer-clock-far-off", Severity: Error,
		What:   "auth method {method}: its issuer's clock is {offset} {direction} the servers, so tokens are rejected",
		Remedy: "synchronize the servers' clocks with chrony or the Amazon Time Sync Service",
	})
	IssuerClockOff = defineLocal(Definition{
		Code: "issuer-clock-off", Severity: Warning,
		What:   "auth method {method}: its issuer's clock is {offset} {direction} the servers",
		Remedy: "synchronize the servers' clocks with chrony or the Amazon Time Sync Service",
	})
	LoginWithoutACLs = defineLocal(Definition{
		Code: "login-without-acls", Severity: Error,
		What:   "the task is configured to log in, but ACLs are disabled on the servers",
		Remedy: "enable ACLs, or set consulLogin.enabled to false",
	})
	AuthMethodOfOtherType = defineLocal(Definition{
		Code: "auth-method-of-other-type", Severity: Error,
		What:     "auth method {method} is of type {type}, not aws-iam",
		Remedy:   "run lictor setup",
		Explains: preventsAllLogins,
	})
	AuthMethodInvalid = defineLocal(Definition{
		Code: "auth-method-invalid", Severity: Error,
		What:   "auth method {method}: its configuration cannot be read: {error}",
		Remedy: "run lictor setup",
	})
	AuthMethodIgnoresTag = defineLocal(Definition{
		Code: "auth-method-ignores-tag", Severity: Error,
		What: "auth method {method} does not list the tag consul.hashicorp.com.service-name in IAMEntityTags, " +
			"so logins cannot get the service name from the role",
		Remedy:   setupAgain,
		Explains: preventsAllLogins,
	})
	AuthMethodDistrustsRole = defineLocal(Definition{
		Code: "auth-method-distrusts-role", Severity: Error,
		What:     "auth method {method} trusts {trusted}, not {arn}",
		Remedy:   `list the role under "roles" in the file of lictor setup, or give it the tag or the path that the servers trust`,
		Explains: preventsLogin,
	})
	AuthMethodNeedsGetRole = defineLocal(Definition{
		Code: "auth-method-needs-get-role", Severity: Error,
		What: "auth method {method} requires task roles to have the iam:GetRole permission on themselves, " +
			"but role {role} lacks it",
		Remedy:   LostPolicy,
		Command:  "aws iam put-role-policy --role-name {role} --policy-name consul-login --policy-document {policy}",
		Explains: preventsLogin,
	})
	BindingRuleMissing = defineLocal(Definition{
		Code: "binding-rule-missing", Severity: Error,
		What:     "auth method {method} has no binding rule, so every login is denied",
		Remedy:   setupAgain,
		Explains: preventsAllLogins,
	})
	BindingRuleRoleMissing = defineLocal(Definition{
		Code: "binding-rule-role-missing", Severity: Error,
		What:     "a binding rule of {method} grants the role {role}, which does not exist",
		Remedy:   "correct the rule if it has a wrong name. Otherwise " + setupAgain,
		Explains: preventsAllLogins,
	})
	OutboundFederationDisabled = defineLocal(Definition{
		Code: "outbound-federation-disabled", Severity: Error,
		What:    "outbound identity federation is disabled in the AWS account, but auth method {method} expects its tokens",
		Command: "aws iam enable-outbound-web-identity-federation",
	})
	RoleCannotGetWebIdentity = defineLocal(Definition{
		Code: "role-cannot-get-web-identity", Severity: Error,
		What: "role {role} is not allowed to call sts:GetWebIdentityToken, " +
			"so its tasks log in with signed sts:GetCallerIdentity requests instead",
		Command: "aws iam put-role-policy --role-name {role} --policy-name consul-login-token --policy-document {policy}",
	})
	WebIdentityUnparsable = defineLocal(Definition{
		Code: "web-identity-unparsable", Severity: Error,
		What:   "cannot parse the web identity token from AWS: {error}",
		Remedy: "upgrade lictor",
	})
	AccountIssuerNotTrusted = defineLocal(Definition{
		Code: "account-issuer-not-trusted", Severity: Error,
		What:   "auth method {method} does not trust the AWS account's issuer {issuer}",
		Remedy: `add "{issuer}" to the "issuers" list in the lictor setup file`,
	})
	ExpiredTokensRemain = defineLocal(Definition{
		Code: "expired-tokens-remain", Severity: Warning,
		What:   "{tokens} expired but not deleted",
		Remedy: "check the log of the leader, which deletes expired tokens",
	})
	StaleTokensRemain = defineLocal(Definition{
		Code: "stale-tokens-remain", Severity: Warning,
		What: "stopped tasks left behind {tokens} that will never expire",
		Remedy: "run a controller in their ECS cluster, or set token_ttl in the lictor setup file so that tokens expire; " +
			"consul acl token delete -accessor-id {accessor} deletes one of these tokens",
	})
	AuthMethodMissing = defineLocal(Definition{
		Code: "auth-method-missing", Severity: Error,
		What:     "auth method {method} does not exist",
		Remedy:   setupAgain,
		Explains: preventsAllLogins,
	})
	AuthMethodNotInPartition = defineLocal(Definition{
		Code: "auth-method-not-in-partition", Severity: Error,
		What:     "auth method {method} does not exist",
		Remedy:   setupAgain + "; or set the partition of the tasks with -partition",
		Explains: preventsAllLogins,
	})
	TestLoginDenied = defineLocal(Definition{
		Code: "test-login-denied", Severity: Error,
		What:     "a login with {method} would be denied: {reason}",
		Remedy:   "{explain} shows details",
		Explains: preventsJoin,
	})
	WebIdentityBlockedByRules = defineLocal(Definition{
		Code: "web-identity-blocked-by-rules", Severity: Warning,
		What: "auth method {method} is configured for web identity tokens but cannot accept them: {reason}. " +
			"Tasks log in with signed sts:GetCallerIdentity requests instead",
		Remedy: "remove entity_id and session_name from the auth method's binding rules and namespace rules. " +
			"If you do not need web identity tokens, remove WebIdentityIssuers from the auth method",
	})
	WebIdentityUnavailable = defineLocal(Definition{
		Code: "web-identity-unavailable", Severity: Warning,
		What: "auth method {method} is configured for web identity tokens but cannot accept them: {reason}. " +
			"Tasks log in with signed sts:GetCallerIdentity requests instead",
		Remedy: "check that the servers can reach {issuers}. In a cluster without a mesh CA, " +
			"also set ServerIDHeaderValue on the auth method. If you do not need web identity tokens, " +
			"remove WebIdentityIssuers from the auth method",
	})
)

// Findings about certificates, the gossip key, and the secrets that hold them.
var (
	FileUnreadable = defineLocal(Definition{
		Code: "file-unreadable", Severity: Error,
		Headline: "A file cannot be read",
		What:     "{error}",
		Remedy:   "check the file's path and permissions",
	})
	FileNotPEM = defineLocal(Definition{
		Code: "file-not-pem", Severity: Error,
		Headline: "A file is not in PEM format",
		What:     "{file}: {error}",
		Remedy:   "use a file in PEM format",
	})
	CertificateMalformed = defineLocal(Definition{
		Code: "certificate-malformed", Severity: Error,
		Headline: "A certificate is malformed",
		What:     "{source}: {error}",
		Remedy:   "store the certificate as plain PEM with its line breaks, or replace it if it is damaged",
		Explains: preventsJoin,
	})
	CertificateNotCA = defineLocal(Definition{
		Code: "certificate-not-ca", Severity: Error,
		What:   "{source}: {certificate} is not a CA certificate",
		Remedy: "use the certificate of the CA that signed it",
	})
	CertificateMissing = defineLocal(Definition{
		Code: "certificate-missing", Severity: Error,
		What:     "{source}: no certificate found",
		Remedy:   "check the file or its secret: it must be PEM-encoded",
		Explains: preventsJoin,
	})
	CertificateNotYetValid = defineLocal(Definition{
		Code: "certificate-not-yet-valid", Severity: Error,
		What:   "{source}: {certificate} is not valid before {time}",
		Remedy: "check the system clock",
	})
	CertificateHasExpired = defineLocal(Definition{
		Code: "certificate-has-expired", Severity: Error,
		What:   "{source}: {certificate} expired at {time}",
		Remedy: "renew the certificate",
	})
	CertificateExpiresSoon = defineLocal(Definition{
		Code: "certificate-expires-soon", Severity: Warning,
		What:   "{source}: {certificate} expires at {time}",
		Remedy: "renew the certificate",
	})
	GossipKeyInvalid = defineLocal(Definition{
		Code: "gossip-key-invalid", Severity: Error,
		What:   "the gossip key is not 16, 24 or 32 bytes in base64",
		Remedy: "check the secret: it must contain a key from consul keygen",
	})
	GossipKeyNotPrimary = defineLocal(Definition{
		Code: "gossip-key-not-primary", Severity: Warning,
		What:   "the gossip key is in the cluster's keyring, but is not the primary key",
		Remedy: "store the primary key in the gossip key's secret; consul keyring -list-primary shows it",
	})
	GossipKeyNotInKeyring = defineLocal(Definition{
		Code: "gossip-key-not-in-keyring", Severity: Error,
		What:     "the gossip key is not in the cluster's keyring",
		Remedy:   "store the primary key in the gossip key's secret; consul keyring -list-primary shows it",
		Explains: preventsJoin,
	})
	SecretInOtherRegion = defineLocal(Definition{
		Code: "secret-in-other-region", Severity: Error,
		What:     "the secret {secret} is in {secret_region}, but the task {task} runs in {region}",
		Remedy:   "run lictor setup in {region}, and use the secret that it creates there in the task definition",
		Explains: preventsStart,
	})
	ParameterMissing = defineLocal(Definition{
		Code: "parameter-missing", Severity: Error,
		What:     "the parameter {parameter} does not exist",
		Remedy:   "run lictor setup",
		Explains: preventsStart,
	})
	SecretEmpty = defineLocal(Definition{
		Code: "secret-empty", Severity: Error,
		What:     "the secret {secret} has no value",
		Command:  "aws secretsmanager put-secret-value --secret-id {secret} --secret-string file://value.txt",
		Explains: preventsStart,
	})
	SecretMissing = defineLocal(Definition{
		Code: "secret-missing", Severity: Error,
		What:     "the secret {secret} does not exist",
		Remedy:   "run lictor setup",
		Explains: preventsStart,
	})
	ExecutionRoleCannotReadSecret = defineLocal(Definition{
		Code: "execution-role-cannot-read-secret", Severity: Error,
		What:     "the execution role {role} lacks {action} on {secret}, so no new task with this role and secret can start",
		Remedy:   LostPolicy,
		Command:  "aws iam put-role-policy --role-name {role} --policy-name {policy_name} --policy-document {policy}",
		Explains: slices.Concat(stopsTasks, atSubject(StartSecretDenied, StoppedForOtherReason)),

		Threshold: "Without secretsmanager:GetResourcePolicy the doctor only gives advice. It skips the check if an unknown condition, the " +
			"organization or a policy of your own on the secret decides",
	})
	ExecutionRoleCannotStartSidecar = defineLocal(Definition{
		Code: "execution-role-cannot-start-sidecar", Severity: Error,
		What:     "the execution role {role} lacks {action} on {resource}, so no new task with this role can start its sidecar",
		Remedy:   LostPolicy,
		Explains: slices.Concat(stopsTasks, atSubject(ExecutionRoleLacksPermission, ImageDenied, StoppedForOtherReason)),
	})
	SecretNotGossipKey = defineLocal(Definition{
		Code: "secret-not-gossip-key", Severity: Error,
		What:     "the secret {secret} is not a gossip key",
		Remedy:   "store the servers' gossip key (from consul keygen) in the secret",
		Explains: preventsJoin,
	})
)
