package trafficapi

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// hasMajorChange reports whether more than the numbers of instances may have changed on the map after an index: its services, its
// intentions, a node's health, or whether a service has a healthy instance left. Each replaced task changes these numbers several times.
func hasMajorChange(tx *state.Tx, s tenancy.Scope, after uint64) (bool, error) {
	if tx.LastIndex(state.TableConfigEntries, state.TableNamespaces, state.TableServiceNames) > after {
		return true, nil
	}
	failing, err := tx.FailingChecks(s)
	if err != nil {
		return false, err
	}
	for _, c := range failing {
		if c.ModifyIndex <= after {
			continue
		}
		if c.ServiceID == "" {
			return true, nil
		}
		if healthy, err := hasHealthyInstance(tx, c.Scope, c.ServiceName); err != nil || !healthy {
			return true, err
		}
	}
	return false, nil
}

func hasHealthyInstance(tx *state.Tx, s tenancy.Scope, service string) (bool, error) {
	instances, err := tx.ServiceInstances(nil, s, service)
	if err != nil {
		return false, err
	}
	for _, i := range instances {
		checks, err := tx.InstanceChecks(nil, i)
		if err != nil || !slices.ContainsFunc(checks, func(c *catalog.Check) bool { return c.Status != catalog.Passing }) {
			return err == nil, err
		}
	}
	return false, nil
}
