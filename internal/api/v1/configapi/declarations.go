package configapi

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Declarations returns the service-alarm entries of all partitions.
func Declarations(tx *state.Tx) (judge.Declarations, error) {
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return nil, err
	}
	all := judge.Declarations{}
	for _, p := range partitions {
		entries, err := tx.ConfigEntries(nil, configentry.KindServiceAlarm, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			all[e.Destination().Folded()] = e.ServiceAlarm
		}
	}
	return all, nil
}
