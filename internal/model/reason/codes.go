package reason

import "net/http"

// Code identifies the cause of an error. Codes are part of the API: they are never renamed or reused. The comments of the
// constants are their descriptions in the API reference.
type Code string

// Codes of errors without a more specific one.
const (
	Invalid         Code = "INVALID"         // the request is malformed or violates a rule
	Unauthenticated Code = "UNAUTHENTICATED" // the request needs a token
	Denied          Code = "DENIED"          // the request is not allowed
	NotFound        Code = "NOT_FOUND"       // the object or route does not exist
	Conflict        Code = "CONFLICT"        // the request conflicts with the stored state
	Throttled       Code = "THROTTLED"       // a limit of the agent or of AWS was reached; retry later
	Unavailable     Code = "UNAVAILABLE"     // a temporary failure; retry
	Internal        Code = "INTERNAL"        // any other failure
)

// Codes about tokens and logins.
const (
	ACLsDisabled       Code = "ACLS_DISABLED"         // the operation needs ACLs, which are disabled
	TokenNotFound      Code = "TOKEN_NOT_FOUND"       // the request's token does not exist, was deleted or has expired
	TokenLost          Code = "TOKEN_LOST"            // the token was not deleted, but the servers came back from an outage without it
	TokenUnverified    Code = "TOKEN_UNVERIFIED"      // the client agent reaches no server to verify the token; retry
	PermissionMissing  Code = "PERMISSION_MISSING"    // the token lacks the permission in the metadata
	ACLObjectNotFound  Code = "ACL_OBJECT_NOT_FOUND"  // the requested token, policy, role, auth method or binding rule does not exist
	IAMEntityMissing   Code = "IAM_ENTITY_MISSING"    // the login lacks the signed iam:GetRole or iam:GetUser request
	IAMServerIDMissing Code = "IAM_SERVER_ID_MISSING" // the login lacks the auth method's ServerIDHeaderValue
	IAMRequestRequired Code = "IAM_REQUEST_REQUIRED"  // the auth method's rules use attributes that web identity tokens lack
)

// Codes about requests and the stored state.
const (
	BodyUnreadable       Code = "BODY_UNREADABLE"        // the request body did not arrive completely; retry
	InvalidID            Code = "INVALID_ID"             // the ID of an intention is not a UUID
	Unsupported          Code = "UNSUPPORTED"            // the kind of config entry is unknown, or the feature is disabled
	ScopeNotFound        Code = "SCOPE_NOT_FOUND"        // the partition or namespace does not exist, or is being deleted
	ServiceNotRegistered Code = "SERVICE_NOT_REGISTERED" // the service of a check is not in the catalog
	IndexStale           Code = "INDEX_STALE"            // an operation of a transaction has another index than the stored object
	TaskUnreachable      Code = "TASK_UNREACHABLE"       // the relay has no address of the task, or cannot connect to it
)

// Codes about the cluster.
const (
	NoLeader        Code = "NO_LEADER"        // the cluster has no leader; retry
	NotLeader       Code = "NOT_LEADER"       // the peering stream was opened at a follower; try another server
	DiskFull        Code = "DISK_FULL"        // the disk of the data directory is full
	NotSaved        Code = "NOT_SAVED"        // the write is in force, but not yet in the servers' bucket; do not send it again
	UpgradeRequired Code = "UPGRADE_REQUIRED" // the write needs an upgrade of all servers
)

// Codes in the last line of the output of a task's health check.
const (
	PortClosed Code = "PORT_CLOSED" // the application does not accept connections on its port
	PortUnused Code = "PORT_UNUSED" // the application has never listened, and counts as a worker
	ProxyHangs Code = "PROXY_HANGS" // the proxy does not respond, or has not started
)

// ForStatus returns the code of an error response that has no more specific one.
func ForStatus(status int) Code {
	switch status {
	case http.StatusUnauthorized:
		return Unauthenticated
	case http.StatusForbidden:
		return Denied
	case http.StatusNotFound:
		return NotFound
	case http.StatusConflict:
		return Conflict
	case http.StatusTooManyRequests:
		return Throttled
	case http.StatusServiceUnavailable:
		return Unavailable
	}
	if status < http.StatusInternalServerError {
		return Invalid
	}
	return Internal
}
