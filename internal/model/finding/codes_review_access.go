package finding

// Findings of the security review about tokens. {description} is that of the token, in parentheses.
var (
	DefaultPolicyGrants = defineReview(Definition{
		Code: "default-policy-grants", Severity: Error,
		What:   "allows everything but ACLs unless a rule denies it",
		Remedy: "meet the line acls",
	})
	AccessNotDerived = defineReview(Definition{
		Code: "access-not-derived", Severity: Skipped, Unknown: true,
		What:   "cannot derive the access: {error}",
		Remedy: "correct or delete that object",
	})
	StaticToken = defineReview(Definition{
		Code: "static-token", Severity: Error,
		What:    "has {permissions} without a login{description}",
		Remedy:  "accept it; or let its user log in, and delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	ServerTokenAdministers = defineReview(Definition{
		Code: "server-token-administers", Severity: Error,
		What:    "is a server's agent or DNS token with {permission}{description}",
		Remedy:  "give the server a token with its node identity, or with builtin/dns; then delete this one",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	TokenUnused = defineReview(Definition{
		Code: "token-unused", Severity: Error,
		What:    "has no recorded use after {date}{description}",
		Remedy:  "delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	TokenUsesUnknown = defineReview(Definition{
		Code: "token-uses-unknown", Severity: Skipped, Unknown: true,
		What:   "no use of {tokens} is known, but uses are recorded only since {since}",
		Remedy: "review again after {date}",
	})
	OtherManagementToken = defineReview(Definition{
		Code: "other-management-token", Severity: Error,
		What:    "is a copy of the management token, an earlier one or the next one: the servers' is {current}",
		Remedy:  "if you are rotating to it, replace the servers; otherwise delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	ManagementTokenUnconfirmed = defineReview(Definition{
		Code: "management-token-unconfirmed", Severity: Skipped, Unknown: true,
		What:   "has the description of the management token, but is not known to be that of a server or of the bootstrap",
		Remedy: "review again when all servers respond; if it is your management token, set it as initial_management",
	})
	ManagementTokensDiffer = defineReview(Definition{
		Code: "management-tokens-differ", Severity: Error,
		What:   "the servers are configured with different management tokens: {accessors}",
		Remedy: "give all servers the same initial_management, or finish their deployment; then delete the other tokens",
	})
	ManagementTokenUsed = defineReview(Definition{
		Code: "management-token-used", Severity: Error,
		What:   "token {accessor} was last used on {name} (UTC)",
		Remedy: "find its user in the audit log, and let them use lictor login; the finding ends on {date}",
	})
	ManagementTokenUsesUnknown = defineReview(Definition{
		Code: "management-token-uses-unknown", Severity: Skipped, Unknown: true,
		What:   "uses are recorded only since {since}",
		Remedy: "review again after {date}",
	})
	TokensNotReviewed = defineReview(Definition{
		Code: "tokens-not-reviewed", Severity: Skipped, Unknown: true,
		What:   "ACLs are disabled",
		Remedy: "enable them",
	})
	NamespaceGrantsAnonymous = defineReview(Definition{
		Code: "namespace-grants-anonymous", Severity: Error,
		What:   "grants {permissions} to all its tokens, also to the anonymous one",
		Remedy: "move the namespace's PolicyDefaults and RoleDefaults to binding rules",
	})
	TokenLastsTooLong = defineReview(Definition{
		Code: "token-lasts-too-long", Severity: Error,
		What:    "is valid until {date}{description}",
		Remedy:  "let its user log in, or create a token with a shorter -expires-ttl; then delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	TokenNeverExpires = defineReview(Definition{
		Code: "token-never-expires", Severity: Error,
		What:    "never expires{description}",
		Remedy:  "let its user log in, or create a token with -expires-ttl; then delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	TaskTokensNeverExpire = defineReview(Definition{
		Code: "task-tokens-never-expire", Severity: Error,
		What:   "has issued {tokens} without an expiry to tasks",
		Remedy: "meet login-expiry, then redeploy the tasks; lictor doctor lists the tokens that stopped tasks have left",
	})
	StaticAdminToken = defineReview(Definition{
		Code: "static-admin-token", Severity: Error,
		What:    "has {permission} without a login{description}",
		Remedy:  "add its user's IAM role to admins, operators or controllers; then delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	AnonymousHasPermissions = defineReview(Definition{
		Code: "anonymous-has-permissions", Severity: Error,
		Headline: "The anonymous token has permissions",
		What:     "has {permissions}",
		Remedy:   "give DNS (acl.tokens.dns) and other clients a token, and send PUT /v1/acl/token/{accessor} with the body {}",
	})
	AnonymousHasControllerPolicy = defineReview(Definition{
		Code: "anonymous-has-controller-policy", Severity: Error,
		Headline: "The anonymous token has the policy of a controller",
		What:     "has {permissions}",
		Remedy: "give DNS (acl.tokens.dns) and other clients a token, and replace controllers that have a management token, " +
			"since they create this policy; then delete it",
		Command: "consul acl policy delete -name {policy} -partition {partition} -namespace {namespace}",
	})
	RevokedPersonKnowsToken = defineReview(Definition{
		Code: "revoked-person-knows-token", Severity: Error,
		What:    "{person} is revoked, but has received the secret of this token ({description})",
		Remedy:  "give its users a new token; then delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	TaskTokenWritesTooMuch = defineReview(Definition{
		Code: "task-token-writes-too-much", Severity: Error,
		What:   "has issued token {accessor} with {permissions}",
		Remedy: "remove that from what the binding rules or the namespace's defaults grant to tasks",
	})
	TaskTokenWritesAllNodes = defineReview(Definition{
		Code: "task-token-writes-all-nodes", Severity: Error,
		What: "has issued token {accessor} with {permissions}",
		Remedy: "remove that from what the binding rules or the namespace's defaults grant to tasks; " +
			`for client agents, set client_policy = "own-node" in the file of lictor setup, and redeploy the tasks`,
	})
	TaskRoleWritesTooMuch = defineReview(Definition{
		Code: "task-role-writes-too-much", Severity: Error,
		What: "is a task's role, and can log in with {method} to get {permissions}",
		Remedy: "give each service, person, pipeline and controller a role of its own; " +
			"then remove this one from admins, operators, namespace_operators, call_as, controllers or that auth method, " +
			"and list it for one service",
	})
	TaskAccessUnknown = defineReview(Definition{
		Code: "task-access-unknown", Severity: Skipped, Unknown: true,
		What:   "{method} gives a task {permissions} if its tags, claims or session match, which the servers cannot tell",
		Remedy: "accept it if no task matches; or let the binding rules select one entity_name each",
	})
	BindingRuleGrantsTooMuch = defineReview(Definition{
		Code: "binding-rule-grants-too-much", Severity: Error,
		What:   "this binding rule of {method} would give a task {permissions}",
		Remedy: "remove that from what the binding rules or the namespace's defaults grant to tasks",
	})
	RoleChoosesNode = defineReview(Definition{
		Code: "role-chooses-node", Severity: Error,
		What: "this binding rule of {method} gives node:write on the name of the session, which a caller outside ECS chooses, " +
			"to roles without a running task: {roles}",
		Remedy: "set client_agent_roles in the file of lictor setup to the roles whose tasks run a client agent, or to [], and apply it; " +
			"accept this if only ECS can assume the remaining roles",
	})
	BindingRuleGrantsAllNodes = defineReview(Definition{
		Code: "binding-rule-grants-all-nodes", Severity: Error,
		What: "this binding rule of {method} would give a task {permissions}",
		Remedy: "remove that from what the binding rules or the namespace's defaults grant to tasks; " +
			`for client agents, set client_policy = "own-node" in the file of lictor setup, and redeploy the tasks`,
	})
)

// Findings of the security review about access that lictor setup would not have granted.
var (
	DriftTrust = defineReview(Definition{
		Code: "drift-trust", Severity: Error,
		What:   "the auth method {method} trusts {arn}",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftTrustUnrecorded = defineReview(Definition{
		Code: "drift-trust-unrecorded", Severity: Skipped, Unknown: true,
		What:   "the auth method {method} trusts {arn}, which no owner of its other trust has recorded",
		Remedy: "accept it if it is in your file of lictor setup; otherwise remove it",
	})
	DriftTaskRoles = defineReview(Definition{
		Code: "drift-task-roles", Severity: Error,
		What:   "the auth method {method} has TaskRoles of the owner {owner}: {grants}",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftPeople = defineReview(Definition{
		Code: "drift-people", Severity: Error,
		What:   "the auth method {method} has People of the owner {owner}: {grants}",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftOwnerAbsent = defineReview(Definition{
		Code: "drift-owner-absent", Severity: Error,
		What:   "the auth method {method} has trust of the owner {owner}, of which the servers know nothing else: {grants}",
		Remedy: "if no such control plane or controller runs, remove that trust with consul acl auth-method update or delete",
	})
	DriftOwnerUnconfirmed = defineReview(Definition{
		Code: "drift-owner-unconfirmed", Severity: Skipped, Unknown: true,
		What: "the auth method {method} has trust of the owner {owner}, which has not reported a round for this partition lately: " +
			"{grants}",
		Remedy: "review again once that controller runs; if it is gone or now logs in, remove that trust with consul acl auth-method update",
	})
	DriftServerID = defineReview(Definition{
		Code: "drift-server-id", Severity: Error,
		What:   "the auth method {method} also accepts logins that were signed for the server ID {id}",
		Remedy: "remove it from OtherServerIDs with consul acl auth-method update; for tasks, lictor setup with strict = true does that",
	})
	QueryHoldsToken = defineReview(Definition{
		Code: "query-holds-token", Severity: Error,
		What: "anybody, also without a token, can execute {queries} with {token}, and so read the selected instances within: {permissions}",
		Remedy: "as an admin, find the queries with a Token in GET /v1/query; " +
			"delete them, or store them without it so that they use their caller's",
	})
	DriftNamespaceRule = defineReview(Definition{
		Code: "drift-namespace-rule", Severity: Error,
		What:   "the auth method {method} has a namespace rule for {namespace} with the selector {selector}",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftEndpoint = defineReview(Definition{
		Code: "drift-endpoint", Severity: Error,
		What:   "the auth method {method} lets {endpoint} decide who a caller is",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftIssuer = defineReview(Definition{
		Code: "drift-issuer", Severity: Skipped, Unknown: true,
		What:   "the auth method {method} accepts tokens of {issuer}, which is not a known issuer of AWS, for any trusted role",
		Remedy: "accept it if it is in your file of lictor setup; otherwise remove it",
	})
	DriftLifetime = defineReview(Definition{
		Code: "drift-lifetime", Severity: Error,
		What:   "the auth method {method} issues tokens that last for {lifetime} with renewals",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftNoExpiry = defineReview(Definition{
		Code: "drift-no-expiry", Severity: Error,
		What:   "the auth method {method} issues tokens that never expire",
		Remedy: "undo that with consul acl auth-method update",
	})
	DriftSecondMethod = defineReview(Definition{
		Code: "drift-second-method", Severity: Skipped, Unknown: true,
		What:   "the auth method {method} is one of several for the same purpose, and trusts {arns}",
		Remedy: "accept it if it is in your file of lictor setup; otherwise remove it",
	})
	DriftAuthMethod = defineReview(Definition{
		Code: "drift-auth-method", Severity: Error,
		What:    "the auth method {method} is not one of setup (principals: {principals})",
		Remedy:  "accept it, or delete it with its rules and tokens",
		Command: "consul acl auth-method delete -name {method_name} -partition {partition} -namespace {namespace}",
	})
	DriftRuleSelector = defineReview(Definition{
		Code: "drift-rule-selector", Severity: Error,
		What:    "a binding rule of {method} gives {bound} to every login{selection} (principals: {principals}){permissions}",
		Remedy:  "setup writes this rule with another selector: accept it if yours is meant to admit fewer logins; otherwise restore that one",
		Command: "consul acl binding-rule update -id {id} -selector {selector} -partition {partition} -namespace {namespace}",
	})
	DriftRuleReplaced = defineReview(Definition{
		Code: "drift-rule-replaced", Severity: Error,
		What: "a binding rule of {method} gives {bound} to every login{selection} (principals: {principals}){permissions}",
		Remedy: "logins may depend on it, since the rule of setup is missing: " +
			"accept it, or change it back with consul acl binding-rule update",
	})
	DriftRuleAdded = defineReview(Definition{
		Code: "drift-rule-added", Severity: Error,
		What: "a binding rule of {method} gives {bound} to every login{selection} (principals: {principals}){permissions}",
		Remedy: "if you have edited a rule of setup, restore it; if this one is to replace it, accept it; otherwise delete it, " +
			"after which login-tokens lists the tokens that keep it",
		Command: "consul acl binding-rule delete -id {id} -partition {partition} -namespace {namespace}",
	})
	DriftRuleWide = defineReview(Definition{
		Code: "drift-rule-wide", Severity: Error,
		What: "a binding rule of {method} gives {bound} to every login{selection}, so the rule {other} beside it, " +
			"with {restriction}, restricts nothing",
		Remedy: "if only the other rule should apply, delete this one, after which login-tokens lists the tokens that keep it; " +
			"if both should, accept this",
		Command: "consul acl binding-rule delete -id {id} -partition {partition} -namespace {namespace}",
	})
	DriftRuleWideReads = defineReview(Definition{
		Code: "drift-rule-wide-reads", Severity: Error,
		What: "{method} gives a service only to logins with {admitted}, but all other tagged roles still log in and read the catalog, " +
			"by the binding rule for cross-namespace-read",
		Remedy: "give that rule the same restriction. " +
			"If tasks get their service from a role or policy of another rule, add that rule's selector, or they lose these reads",
		Command: "consul acl binding-rule update -id {id} -selector {selector} -partition {partition} -namespace {namespace}",
	})
	DriftRuleWideGateway = defineReview(Definition{
		Code: "drift-rule-wide-gateway", Severity: Error,
		What:    "{method} gives a service only to logins with {admitted}, but all other roles with a gateway's tag still get the role {role}",
		Remedy:  "give that rule the same restriction",
		Command: "consul acl binding-rule update -id {id} -selector {selector} -partition {partition} -namespace {namespace}",
	})
	DriftPolicy = defineReview(Definition{
		Code: "drift-policy", Severity: Error,
		What:   "{policy} grants more than setup does (principals: {principals}): {permissions}",
		Remedy: "remove that from the policy with consul acl policy update",
	})
	DriftRole = defineReview(Definition{
		Code: "drift-role", Severity: Error,
		What:   "{role}, with {links}, grants more than setup does (principals: {principals}): {permissions}",
		Remedy: "remove that from the role or its policies",
	})
	DriftNamespaceDefaults = defineReview(Definition{
		Code: "drift-namespace-defaults", Severity: Error,
		What:   "every token of the namespace {scope} gets {links}: {permissions}",
		Remedy: "remove that from the namespace's PolicyDefaults and RoleDefaults, or from their policies",
	})
	DriftAnonymousToken = defineReview(Definition{
		Code: "drift-anonymous-token", Severity: Error,
		What:   "requests without a token get {links}: {permissions}",
		Remedy: "send PUT /v1/acl/token/{accessor} with the body {}",
	})
	LoginTokenKeepsAccess = defineReview(Definition{
		Code: "login-token-keeps-access", Severity: Error,
		What:    "{token} has {links}, which a new login with {method} would not get",
		Remedy:  "if its user should have that, restore the trust or the binding rule; otherwise redeploy its task, or delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	LoginTokenUntrusted = defineReview(Definition{
		Code: "login-token-untrusted", Severity: Error,
		What:    "{token} has {links}, but {reason}",
		Remedy:  "if its user should have that, restore the trust or the binding rule; otherwise redeploy its task, or delete it",
		Command: "consul acl token delete -accessor-id {accessor} -partition {partition} -namespace {namespace}",
	})
	LoginTokenUnlisted = defineReview(Definition{
		Code: "login-token-unlisted", Severity: Skipped, Unknown: true,
		What:   "{token} has {links}, but {reason}",
		Remedy: "if its user should have that, restore the trust or the binding rule; otherwise redeploy its task, or delete it",
	})
)
