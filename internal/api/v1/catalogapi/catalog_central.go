package catalogapi

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// watchCentral watches all config entries if v.Central is set, and returns the index of the last change.
func (v *view) watchCentral(ws memdb.WatchSet, index uint64) (uint64, error) {
	if !v.Central {
		return index, nil
	}
	return max(index, v.tx.LastIndex(state.TableConfigEntries)), v.tx.WatchConfigEntries(ws)
}

// central merges config entries into the configuration of a proxy if v.Central is set. The proxy's own settings take
// precedence.
func (v *view) central(i *catalog.Instance) (*catalog.Instance, error) {
	if !v.Central || i.Kind == catalog.KindTypical {
		return i, nil
	}
	out := *i
	var err error
	out.Service, err = proxycfg.WithDefaults(i.Service, v.entry, func(to configentry.Service) bool {
		return v.caller.Allowed(to.Scope, acl.ServiceRead, to.Name)
	})
	return &out, err
}

// entry returns a config entry, or an empty entry if it does not exist.
func (v *view) entry(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
	e, _, err := v.tx.ConfigEntry(nil, k, s, name)
	if e == nil {
		e = &configentry.Entry{}
	}
	return e, err
}
