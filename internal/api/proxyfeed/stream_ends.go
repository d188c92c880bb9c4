package proxyfeed

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// minPruned is the number of ends below which none is removed.
const minPruned = 100

// streamEnds has the last end of each proxy's stream at this server. A denied proxy cannot report anything itself.
type streamEnds struct {
	mu      sync.Mutex // guards the fields below
	byProxy map[endKey]proxycfg.StreamEnd
	pruneAt int // the size at which the ends of deregistered proxies are removed
}

type endKey struct {
	scope    tenancy.Scope
	node, id string
}

func (s *streamEnds) add(tx *state.Tx, end proxycfg.StreamEnd) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byProxy == nil {
		s.byProxy = map[endKey]proxycfg.StreamEnd{}
	}
	if len(s.byProxy) >= max(s.pruneAt, minPruned) {
		maps.DeleteFunc(s.byProxy, func(key endKey, _ proxycfg.StreamEnd) bool {
			i, _ := tx.Instance(nil, key.scope, key.node, key.id) // nil after an error
			return i == nil
		})
		s.pruneAt = 2 * len(s.byProxy)
	}
	s.byProxy[endKey{end.Scope, tenancy.Fold(end.Node), end.ID}] = end
}

// StreamEnds returns how the last stream of each proxy at this server has ended.
func (e *Proxies) StreamEnds() []proxycfg.StreamEnd {
	e.ends.mu.Lock()
	defer e.ends.mu.Unlock()
	return slices.AppendSeq([]proxycfg.StreamEnd{}, maps.Values(e.ends.byProxy))
}

// streamEnd checks the token again, since a client agent or the watch of a leaf can find its denial before the feed does.
func (f *Feed) streamEnd() proxycfg.StreamEnd {
	s := f.authorized
	end := proxycfg.StreamEnd{Scope: s.Scope, Node: f.node, ID: s.ID, Service: s.Identity(), Time: f.Time()}
	if f.token == nil {
		return end
	}
	caller, err := f.Resolver.Refresh(f.Store.Read(), nil, acl.Caller{Token: f.token})
	caller.Uses = nil // this check is not a use of the token
	switch {
	case errors.Is(err, acl.ErrNotFound):
		end.Denial = proxycfg.TokenInvalid
		end.AuthMethod = f.token.AuthMethod
		end.AuthMethodScope.Partition = f.token.Partition
		end.AuthMethodScope.Namespace = cmp.Or(f.token.AuthMethodNamespace, tenancy.DefaultName)
	case err == nil && operation.RequireProxy(caller, s) != nil:
		end.Denial = proxycfg.PermissionMissing
	}
	return end
}
