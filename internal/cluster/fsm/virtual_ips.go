package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
)

func init() { register(commands{119: VirtualIPsKeep{}, 130: VirtualIPsDerive{}}) }

// VirtualIPsDerive switches the assignment of new virtual IPs to addresses derived from service names. Existing
// assignments are kept.
type VirtualIPsDerive struct{}

// Apply implements Command.
func (VirtualIPsDerive) Apply(tx *state.Tx) error { return tx.DeriveVirtualIPs() }

// VirtualIPsKeep reserves virtual IPs for the services in Keep even without instances, and ends the reservation for
// those in Drop.
type VirtualIPsKeep struct {
	Keep, Drop []configentry.Service
}

// Apply implements Command. Services in deleted namespaces are ignored.
func (c VirtualIPsKeep) Apply(tx *state.Tx) error {
	for _, s := range c.Drop {
		if err := tx.DropVirtualIP(s.Scope, s.Name); err != nil {
			return err
		}
	}
	for _, s := range c.Keep {
		if tx.CheckScope(s.Scope) != nil {
			continue
		}
		if err := tx.KeepVirtualIP(s.Scope, s.Name); err != nil {
			return err
		}
	}
	return nil
}
