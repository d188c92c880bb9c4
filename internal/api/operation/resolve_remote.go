package operation

import (
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ResolveRequest is the body of POST /internal/acl/resolve, with which a client agent resolves the secret of a request.
// "" is the anonymous token.
type ResolveRequest struct {
	Secret logging.Secret
}

// ResolveResponse describes the token of a secret and all its permissions. For an unknown secret the response is status
// 403 with the text of acl.ErrNotFound; any other status is a temporary failure.
type ResolveResponse struct {
	AccessorID     string
	Description    string     `json:",omitempty"`
	AuthMethod     string     `json:",omitempty"`
	CreateTime     *time.Time `json:",omitempty"`
	Scope          tenancy.Scope
	ExpirationTime *time.Time `json:",omitempty"`

	GatewayNeedsMeshWrite bool `json:",omitempty"` // see acl.Caller

	Grants        []ResolvedGrant // from the token's policies, roles and identities
	DefaultGrants []ResolvedGrant // from its namespace, used where Grants have no matching rule
	Key           string          // acl.Authorizer.Key

	// Index is the index of the last change of tokens or permissions in the state behind this response. Changes up to
	// this index are included.
	Index uint64
}

// ResolvedGrant is the text of the rules of a policy or identity, and their scope.
type ResolvedGrant struct {
	PolicyID string
	Rules    string
	Scope    tenancy.Scope
}

// The kinds of Change.
const (
	ChangeToken = "token" // the token with Accessor changed, or was removed if Gone is set
	ChangeAll   = "all"   // permissions of any token may have changed: by a policy, role, namespace or restored snapshot
	ChangeAlive = "alive" // nothing changed; this server is up to date
	ChangeCalls = "calls" // nothing changed; the server requests the call counters of the agent, if the agent supports it
)

// Change is a line of GET /internal/acl/changes, an endless stream of JSON values separated by newlines. The first line
// is a ChangeAll, after which the agent has to verify its whole cache. New tokens are not sent, because agents do not
// cache missing tokens.
type Change struct {
	Kind     string
	Accessor string `json:",omitempty"`
	Gone     bool   `json:",omitempty"` // deleted, logged out or expired
	Index    uint64 // of the state with the change; 0 for a restored snapshot
}

const (
	// ChangeHeartbeat is the interval of ChangeAlive lines on an idle stream. A server without contact to the leader for
	// this time sends nothing, since it could miss a revocation.
	ChangeHeartbeat = 250 * time.Millisecond

	// ChangeTimeout is the time without a line after which the agent drops the stream.
	ChangeTimeout = 3 * ChangeHeartbeat
)
