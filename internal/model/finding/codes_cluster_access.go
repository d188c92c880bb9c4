package finding

// Findings about logins and tokens.
var (
	LoginDenied = define(Definition{
		Code: "login-denied", Group: "logins", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "{identity} cannot log in",
		What:     "{principal} was refused by {method}: {reason}",
		Remedy:   "remove the cause of the denial",
		Command:  "consul acl auth-method explain -login-id {name}",

		Threshold: "It lasts for an hour, as a warning after two minutes without another attempt",
	})
	IssuerUnreachable = define(Definition{
		Code: "issuer-unreachable", Group: "issuers", Severity: Error, Permission: ReadACL, Past: true,
		Headline: "The servers cannot reach {issuer}",
		What:     "The servers cannot reach {issuer}, so logins with {method} fail: {reason}",
		Remedy: "check that service's status, its address in the auth method, and the servers' route to it: " +
			"DNS, security groups, and a NAT gateway or VPC endpoint",

		Threshold: "It lasts until a login succeeds, or for an hour",
	})
	IAMFallback = define(Definition{
		Code: "iam-fallback", Group: "issuers", Severity: Warning, Permission: ReadACL,
		Headline: "Logins use stored responses of AWS IAM",
		What: "The servers cannot reach AWS IAM. Roles log in with their last known tags and path, for {days} days after " +
			"IAM last described them; new roles cannot log in",
		Remedy: "check the status of IAM and the servers' route to it. A listed role needs no IAM",
	})
	TokenExpires = define(Definition{
		Code: "token-expires", Group: "tokens", Severity: Warning, Permission: ReadACL,
		Headline: "Token {id} expires soon",
		What:     "Token {id} ({description}) expires at {time}",
		Remedy: "if it is still needed, create a token with the same grants and lifetime, give its users the new secret, and delete " +
			"the old token. One that lasts a week or less is listed here from its start",
		Command: "consul acl token create -partition {partition} -namespace {namespace} -expires-ttl {lifetime} {grants}",

		Threshold: "It appears 7 days before",
	})
	TaskRoleUntrusted = define(Definition{
		Code: "task-role-untrusted", Group: "task-roles", Severity: Warning, Permission: ReadACL,
		Headline: "Tasks of {name} may not log in again",
		What:     "{name} runs with {role} in {tasks}, and may not log in again: {reason}. {effect}",
		Remedy:   "trust the role again, or deploy the service with a trusted one. If it is to lose its access, stop or revoke the tasks",
	})
)
