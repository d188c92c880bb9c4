package proxyfeed

import (
	"maps"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
)

// watchedRevocations are the revocations with the rows that they were read from.
type watchedRevocations struct {
	list *ca.Revocations
	rows memdb.WatchSet
}

// addRevocations adds the revoked leaves. They have no names, so every proxy may read them.
func (v *View) addRevocations(s *proxycfg.Snapshot) error {
	key := stateKey{v.tx.RestoredCh(), v.tx.LastIndex(state.TableRevocations, state.TableCARoots)}
	found, err := v.sharedRevocations.Get(v.refs, key, func(*refcache.Refs) (r watchedRevocations, err error) {
		r.rows = memdb.NewWatchSet()
		r.list, err = v.tx.RevokedLeaves(r.rows, s.TrustDomain, s.Datacenter)
		return r, err
	})
	maps.Copy(v.ws, found.rows)
	s.Revocations = found.list
	s.Generation = s.GenerationOf(v.Source)
	return err
}
