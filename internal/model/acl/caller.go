package acl

import (
	"fmt"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ErrNotFound is the error for an unknown secret, and ErrNoSuch is part of the errors about other missing objects.
// Clients match their texts.
var (
	ErrNotFound = reason.With(reason.TokenNotFound, errs.New(errs.Denied, "ACL not found"))
	ErrNoSuch   = reason.With(reason.ACLObjectNotFound, errs.New(errs.Denied, "ACL not found"))

	// ErrLost is ErrNotFound for a token that was valid before an outage. The servers may have been rebuilt without
	// data. Released built-in proxies match the text up to "token".
	ErrLost = reason.With(reason.TokenLost, fmt.Errorf("%w: servers came back without this token after an outage, "+
		"and may have lost data; log in again or create a new token", ErrNotFound))
)

// ErrDisabled is the answer of every ACL operation where ACLs are off.
var ErrDisabled = reason.With(reason.ACLsDisabled, errs.New(errs.Unauthorized, "ACL support disabled"))

// Caller is the identity and the permissions of a request. Operations have a Caller as their first argument after the
// context, so that no operation omits the permission check.
type Caller struct {
	AccessorID string      // of the token, or a name such as "agent-recovery:n1"
	Token      *Token      // nil for callers without a stored token; read-only
	Authorizer *Authorizer // never nil; decides
	Uses       *Uses       // records permission checks; nil records nothing
	Unverified bool        // a client agent could not look up the token, and applies its down policy

	// GatewayNeedsMeshWrite reports whether the caller needs mesh:write to be a mesh gateway. It is nil for static tokens, which do not.
	GatewayNeedsMeshWrite func() bool

	// PermissionChecked is set to true by the first permission check of the request. The HTTP and gRPC layers provide the variable,
	// to find operations without a check.
	PermissionChecked *atomic.Bool
}

// Anonymous reports whether the request had no token.
func (c Caller) Anonymous() bool { return c.AccessorID == AnonymousAccessor }

// Allowed reports whether c has p on segment in s. Segment is "" for resources without names (acl, operator, keyring,
// mesh, peering).
func (c Caller) Allowed(s tenancy.Scope, p Permission, segment string) bool {
	if c.PermissionChecked != nil {
		c.PermissionChecked.Store(true)
	}
	allowed := c.Authorizer.Allowed(s, p, segment)
	// Without a narrow permission the broad one is checked and recorded.
	if c.Uses != nil && (allowed || !p.Resource.narrow()) {
		c.Uses.note(s, p, segment, allowed)
	}
	return allowed
}

// RequireSome returns nil if c has p on any name and any permission in the namespace of s, otherwise the error for an
// object in s. Lookups by a random ID call it for an unknown ID: a caller who may have had p on a deleted object gets
// "not found", all others the same error as for an existing object.
func (c Caller) RequireSome(s tenancy.Scope, p Permission) error {
	c.SkipCheck()
	if c.Authorizer.AllowedSome(p) && c.Authorizer.AnyIn(s) {
		return nil
	}
	return c.Denial(s, p, "")
}

// SkipCheck marks the permissions of the request as checked if its response needs none. Unlike Allowed it records no
// use.
func (c Caller) SkipCheck() {
	if c.PermissionChecked != nil {
		c.PermissionChecked.Store(true)
	}
}

// Require is Allowed with an error of kind errs.Denied. The error has Consul's text.
func (c Caller) Require(s tenancy.Scope, p Permission, segment string) error {
	if c.Allowed(s, p, segment) {
		return nil
	}
	return c.Denial(s, p, segment)
}

// RequireRouting requires routing:write in a scope, which may have the wildcard namespace, or else operator:write. The denial does not
// advise the latter, which controls the CA.
func (c Caller) RequireRouting(s tenancy.Scope) error {
	if c.Authorizer.Allowed(s.PartitionRoot(), OperatorWrite, "") {
		return c.Require(s.PartitionRoot(), OperatorWrite, "")
	}
	if s.Namespace == tenancy.Wildcard {
		return c.Require(s, RoutingWriteAll, "")
	}
	return c.Require(s, RoutingWrite, "")
}

// RequireSecrets returns errs.Denied if secrets are hidden from c. It guards responses that cannot be redacted, in addition to
// their permission.
func (c Caller) RequireSecrets() error {
	if !c.Authorizer.HidesSecrets() {
		return nil
	}
	return reason.WithMetadata(reason.PermissionMissing, reason.Metadata{reason.Accessor: c.AccessorID}, errs.Errorf(errs.Denied,
		`Permission denied: the response may contain secrets, and the token with AccessorID '%s' has the rule secrets = "deny"`, c.AccessorID))
}

// Denial returns the error of Require for a missing permission p. The error names segment, which is "" if c may not
// know of the object.
func (c Caller) Denial(s tenancy.Scope, p Permission, segment string) error {
	subject, note := fmt.Sprintf("token with AccessorID '%s'", c.AccessorID), ""
	if c.Anonymous() {
		subject = "anonymous token"
		note = ". The anonymous token is used implicitly when a request does not specify a token."
	}
	on, metadata := "", reason.Metadata{reason.Accessor: c.AccessorID, reason.Permission: p.String()}
	if segment != "" {
		on, metadata[reason.Name] = fmt.Sprintf(" on %q", segment), segment
	}
	if s = s.Importing(); s.Partition != tenancy.DefaultName {
		on += fmt.Sprintf(" in partition %q", s.Partition)
		metadata[reason.Partition] = s.Partition
	}
	if s.Namespace != tenancy.DefaultName {
		on += fmt.Sprintf(" in namespace %q", s.Namespace)
		metadata[reason.Namespace] = s.Namespace
	}
	code := reason.PermissionMissing
	if c.Unverified {
		code = reason.TokenUnverified
	}
	err := errs.Errorf(errs.Denied, "Permission denied: %s lacks permission '%s'%s%s", subject, p, on, note)
	return reason.WithMetadata(code, metadata, err)
}
