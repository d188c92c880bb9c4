package operation

import (
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AllowList checks the permission to list ACL objects. A list of a single namespace needs acl:read there; a list of all
// namespaces is filtered instead.
func (b *Backend) AllowList(caller acl.Caller, s tenancy.Scope) error {
	if s.Namespace == tenancy.Wildcard && b.Resolver.Enabled {
		return nil
	}
	return b.Allow(caller, s, acl.ACLRead)
}

// Readable returns the rows readable by the caller, and whether any were left out.
func Readable[R any](caller acl.Caller, rows []R, scope func(R) tenancy.Scope) (seen []R, filtered bool) {
	seen = make([]R, 0, len(rows))
	allowedScopes := map[tenancy.Scope]bool{}
	for _, row := range rows {
		s := scope(row)
		allowed, requested := allowedScopes[s]
		if !requested {
			allowed = caller.Allowed(s, acl.ACLRead, "")
			allowedScopes[s] = allowed
		}
		if allowed {
			seen = append(seen, row)
		}
	}
	return seen, len(seen) < len(rows) && !caller.Anonymous()
}
