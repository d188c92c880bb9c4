// Package review has the requirements of a security review, and its results.
package review

import "time"

// MaxLifetime is the longest time for which a token may be valid.
const MaxLifetime = 90 * 24 * time.Hour

// ID identifies a requirement. Pipelines depend on the values.
type ID string

// The requirements.
const (
	ACLs             ID = "acls"
	AgentTLS         ID = "agent-tls"
	APITLS           ID = "api-tls"
	GossipEncryption ID = "gossip-encryption"
	AuditLog         ID = "audit-log"
	ClientAgents     ID = "client-agents"
	RootKey          ID = "root-key"
	AnonymousToken   ID = "anonymous-token"
	EmergencyToken   ID = "emergency-token"
	AdminTokens      ID = "admin-tokens"
	TokenExpiry      ID = "token-expiry" //nolint:gosec // not a credential
	UnusedTokens     ID = "unused-tokens"
	TaskTokens       ID = "task-tokens"
	SetupDrift       ID = "setup-drift"
	StaticTokens     ID = "static-tokens"
	LoginTokens      ID = "login-tokens"
	LoginBinding     ID = "login-binding"
	LoginReplay      ID = "login-replay"
	LoginExpiry      ID = "login-expiry"
	LoginExceptions  ID = "login-exceptions"
	TrustedRoles     ID = "trusted-roles"
	SharedRoles      ID = "shared-roles"
	AssumeRole       ID = "assume-role"
	TaskLogins       ID = "task-logins"
	TaskTLS          ID = "task-tls"
	TaskSecrets      ID = "task-secrets"
	DefaultDeny      ID = "default-deny"
	WildcardAllow    ID = "wildcard-allow"
	AuditMode        ID = "audit-mode"
	Fallbacks        ID = "plaintext-fallbacks"
	PermissiveTLS    ID = "permissive-mtls"
	ExposedPaths     ID = "exposed-paths"
	ApplicationPorts ID = "application-ports"
	MetricsPorts     ID = "metrics-ports"
	Revocations      ID = "revocations"
)

// Requirements returns a line for each requirement, without results.
func Requirements() Lines {
	return Lines{
		{ID: ACLs, Requirement: "The servers have ACLs that deny by default"},
		{ID: AgentTLS, Requirement: "The servers verify other agents with TLS"},
		{ID: APITLS, Requirement: "The servers' APIs require TLS from the network"},
		{ID: GossipEncryption, Requirement: "The servers' gossip is encrypted"},
		{ID: AuditLog, Requirement: "Each server audits all writes, and has lost no event since its start"},
		{ID: ClientAgents, Requirement: "Client agents have ACLs, TLS and an audit log"},
		{ID: RootKey, Requirement: "No server or snapshot has a trusted root's key"},
		{ID: AnonymousToken, Requirement: "A request to the servers' API without a token has no permission"},
		{ID: EmergencyToken, Requirement: "The management token was not used for 7 days"},
		{ID: AdminTokens, Requirement: "Other tokens that write acl, operator, intentions, routing or revocation come from logins"},
		{ID: TokenExpiry, Requirement: "Other tokens expire within 90 days, unless they are renewed"},
		{ID: UnusedTokens, Requirement: "No other token is unused for 90 days"},
		{ID: TaskTokens, Requirement: "No known task role can log in to change other services, the mesh or ACLs, except as a gateway must"},
		{ID: SetupDrift, Requirement: "Auth methods, their rules and roles, and namespaces grant no more than setup can"},
		{ID: StaticTokens, Requirement: "Only the management token and the servers' own exist without a login"},
		{ID: LoginTokens, Requirement: "Tokens of logins have only what a new login could get, given the right tags or claims"},
		{ID: LoginBinding, Requirement: "An aws-iam login has to name one server ID, unless its role is exempt"},
		{ID: LoginReplay, Requirement: "An aws-iam login works once, unless its role is exempt"},
		{ID: LoginExpiry, Requirement: "Auth methods issue tokens for at most 90 days, except to exempt roles"},
		{ID: LoginExceptions, Requirement: "No role is exempt from strict logins"},
		{ID: TrustedRoles, Requirement: "No aws-iam auth method trusts all roles or users of an AWS account"},
		{ID: SharedRoles, Requirement: "No task role is listed for several services, or used by several registered ones"},
		{ID: AssumeRole, Requirement: "Only ECS can assume a task role that is listed, has logged in lately, or has a registered task"},
		{ID: TaskLogins, Requirement: "Registered tasks are configured to log in with their IAM role"},
		{ID: TaskTLS, Requirement: "The mesh containers of registered tasks are configured to verify the servers with TLS"},
		{ID: TaskSecrets, Requirement: "By their names, no variable, flag or secret of a registered task has a token, " +
			"a server's private key or a plaintext gossip key"},
		{ID: DefaultDeny, Requirement: "The default for calls without an intention is deny"},
		{ID: WildcardAllow, Requirement: "Intentions that allow name both services"},
		{ID: AuditMode, Requirement: "No service is in audit mode"},
		{ID: Fallbacks, Requirement: "No name falls back to plaintext"},
		{ID: PermissiveTLS, Requirement: "No config entry or registration makes mutual TLS permissive"},
		{ID: ExposedPaths, Requirement: "No config entry or registration exposes a path without mutual TLS"},
		{ID: ApplicationPorts, Requirement: "No security group opens an application's registered port, unless its task has closed it"},
		{ID: MetricsPorts, Requirement: "No security group opens a metrics port of a registration or of proxy-defaults"},
		{ID: Revocations, Requirement: "All proxies refuse revoked certificates"},
	}
}

// Manual returns what the security model leaves to the user, and no line covers.
func Manual() []string {
	return []string{
		"whether the accounts, roles and people in the list of access are the right ones: lictor setup -plan compares them with its file",
		"who may assume the roles of people; the agents' recovery tokens",
		"who may create, tag or pass task roles, and the issuers of other auth methods",
		"who may read the cluster's secrets and snapshots, open a shell in a server, or sign with the root's key",
		"encryption of disks and buckets, a copy of the audit log, alarms, and the servers' network and rate limits",
		"outbound traffic, services without a proxy, ports that no service has registered, and the listeners of gateways",
		"tasks without a registered proxy, such as a separate controller: their tokens in environment, TLS and trust policies",
		"the values of secrets and environmentFiles, and what images, scripts and files set in a container",
		"task roles that are not listed, have not logged in for 7 days, and have no registered task",
		"the identity of end users, and applications that trust localhost",
	}
}
