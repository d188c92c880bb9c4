package operation

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ConfigEntries returns an interface to the config entries in tx. Reads add their watch channels to ws.
func ConfigEntries(tx *state.Tx, ws memdb.WatchSet) gateway.Entries {
	return gateway.Entries{
		Find: func(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
			e, _, err := tx.ConfigEntry(ws, k, s, name)
			return e, err
		},
		RoutesTo: func(to configentry.Service) ([]*configentry.Entry, error) {
			return tx.RoutesTo(ws, to)
		},
		Services: func(of tenancy.Scope) ([]configentry.Service, error) {
			names, err := tx.ServiceNames(ws, of)
			var all []configentry.Service
			for i := range names {
				if names[i].Kind == catalog.KindTypical && !tenancy.SameName(names[i].Name, catalog.ServersName) {
					all = append(all, configentry.Service{Name: names[i].Name, Scope: names[i].Scope})
				}
			}
			return all, err
		},
	}
}
