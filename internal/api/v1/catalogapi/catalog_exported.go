package catalogapi

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// importingPartition returns the partition of the caller's token, or "" if the caller reads its own partition.
func (v *view) importingPartition() string {
	if v.caller.Token == nil || v.caller.Token.Partition == v.Partition || v.IsImported() {
		return ""
	}
	return v.caller.Token.Partition
}

// watchExports watches the partition's exported-services entry if the caller is of another partition, and returns the
// index of the last change.
func (v *view) watchExports(ws memdb.WatchSet, index uint64) (uint64, error) {
	if v.importingPartition() == "" {
		return index, nil
	}
	_, last, err := v.tx.ExportRules(ws, v.Partition)
	return max(index, last), err
}

// imported reports whether the service is exported to the caller's partition, and the caller may use imported services
// in at least one namespace of that partition.
func (v *view) imported() (bool, error) {
	to := v.importingPartition()
	if to == "" {
		return false, nil
	}
	exports, _, err := v.tx.ExportRules(nil, v.Partition)
	if err != nil || exports == nil || !exports.Exports(v.Scope, v.Name, to) {
		return false, err
	}
	names, err := v.tx.Namespaces(nil, to)
	for _, n := range names {
		if v.caller.MayImport(tenancy.Scope{Partition: to, Namespace: n.Name}) {
			return true, err
		}
	}
	return false, err
}
