package aclapi

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// page returns a page of the readable rows, sorted by accessor, and the position of the next page.
func (e *Tokens) page(tx *state.Tx, ws memdb.WatchSet, caller acl.Caller, req TokenList, f state.TokenFilter) (rows []*acl.Token, next string, filtered bool, err error) {
	limit, after, err := req.Page.Check()
	if err != nil {
		return nil, "", false, err
	}
	now := e.Time()
	may := map[tenancy.Scope]bool{}
	rows, next, err = tx.TokensAfter(ws, req.Scope, f, after, limit, func(t *acl.Token) bool {
		yes, known := may[t.Scope]
		if !known {
			yes = caller.Allowed(t.Scope, acl.ACLRead, "")
			may[t.Scope] = yes
		}
		filtered = filtered || !yes
		return yes && !t.Expired(now)
	})
	return rows, operation.EncodePosition(next), filtered && !caller.Anonymous(), err
}
