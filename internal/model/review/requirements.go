// Package review has the requirements of a security review, and its results.
package review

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
		{ID: ACLs, Requirement: "ACLs are enabled and deny by default"},
		{ID: AgentTLS, Requirement: "Agents verify each other with TLS"},
		{ID: APITLS, Requirement: "The servers' APIs require TLS from the network"},
		{ID: GossipEncryption, Requirement: "Gossip is encrypted"},
		{ID: AuditLog, Requirement: "The audit log has all writes"},
		{ID: ClientAgents, Requirement: "Client agents have ACLs, TLS and an audit log"},
		{ID: RootKey, Requirement: "No server or snapshot has a root's key"},
		{ID: AnonymousToken, Requirement: "A request without a token has no permission"},
		{ID: EmergencyToken, Requirement: "The management token was not used for 7 days"},
		{ID: AdminTokens, Requirement: "Other administrators have to log in"},
		{ID: TokenExpiry, Requirement: "Tokens expire"},
		{ID: UnusedTokens, Requirement: "No token is unused for 90 days"},
		{ID: TaskTokens, Requirement: "No task can change other services, the mesh or ACLs"},
		{ID: LoginBinding, Requirement: "An IAM login is bound to this cluster"},
		{ID: LoginReplay, Requirement: "An IAM login works once"},
		{ID: LoginExpiry, Requirement: "Auth methods issue tokens that expire"},
		{ID: LoginExceptions, Requirement: "No role is exempt from strict logins"},
		{ID: TrustedRoles, Requirement: "No auth method trusts a whole AWS account"},
		{ID: SharedRoles, Requirement: "Each service has its own task role"},
		{ID: AssumeRole, Requirement: "Only ECS can assume a task role"},
		{ID: TaskLogins, Requirement: "Tasks log in with their IAM role"},
		{ID: TaskTLS, Requirement: "Tasks verify the servers with TLS"},
		{ID: TaskSecrets, Requirement: "Task definitions contain no token or gossip key"},
		{ID: DefaultDeny, Requirement: "A call without an intention is denied"},
		{ID: WildcardAllow, Requirement: "Intentions that allow name both services"},
		{ID: AuditMode, Requirement: "No service is in audit mode"},
		{ID: Fallbacks, Requirement: "No name falls back to plaintext"},
		{ID: PermissiveTLS, Requirement: "Proxies require mutual TLS"},
		{ID: ExposedPaths, Requirement: "Proxies expose no path without mutual TLS"},
		{ID: ApplicationPorts, Requirement: "Applications are reachable only through proxies"},
		{ID: MetricsPorts, Requirement: "The metrics ports of proxies are closed"},
		{ID: Revocations, Requirement: "All proxies refuse revoked certificates"},
	}
}

// Manual returns what the security model leaves to the user, and no line covers.
func Manual() []string {
	return []string{
		"who may create, tag or pass task roles, and the issuers of other auth methods",
		"who may read the cluster's secrets and snapshots, open a shell in a server, or sign with the root's key",
		"encryption of disks and buckets, a copy of the audit log, alarms, and the servers' network and rate limits",
		"outbound traffic, services without a proxy, ports that no service has registered, and the listeners of gateways",
		"tasks without a registered proxy, such as a separate controller: their tokens in environment, TLS and trust policies",
		"what images, scripts and files set in a container, and the access of tasks to keys, sessions, events, queries and agents",
		"the identity of end users, and applications that trust localhost",
	}
}
