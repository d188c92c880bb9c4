package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() { register(commands{144: ConfigEntryTxn{}}) }

// ConfigEntryTxn changes several config entries at one index, or none. An entry occurs at most once. The order of Ops does not
// matter, and discovery chains only have to be valid after the last one.
type ConfigEntryTxn struct {
	Ops []ConfigEntryOp
	// RenamesGroup deletes sameness groups first, so that another one can take their place. Otherwise they are deleted last.
	RenamesGroup bool `codec:",omitempty"`
}

// NewConfigEntryTxn returns the command for operations. It sets RenamesGroup if they replace a sameness group.
func NewConfigEntryTxn(ops []ConfigEntryOp) ConfigEntryTxn {
	written := map[string]bool{} // partitions
	for _, op := range ops {
		if op.Set != nil && op.Set.Entry.Kind == configentry.KindSamenessGroup {
			written[op.Set.Entry.Partition] = true
		}
	}
	renames := slices.ContainsFunc(ops, func(op ConfigEntryOp) bool { return op.deletesGroup() && written[op.Delete.Scope.Partition] })
	return ConfigEntryTxn{Ops: ops, RenamesGroup: renames}
}

func (op ConfigEntryOp) deletesGroup() bool {
	return op.Delete != nil && op.Delete.Kind == configentry.KindSamenessGroup
}

// ConfigEntryOp is an operation of a ConfigEntryTxn. Exactly one field is set.
type ConfigEntryOp struct {
	Set    *ConfigEntrySet    `codec:",omitempty"`
	Delete *ConfigEntryDelete `codec:",omitempty"`
	Check  *ConfigEntryCheck  `codec:",omitempty"`
}

// ConfigEntryCheck fails with ErrChanged unless an entry has the ModifyIndex IfIndex, 0 if there is none.
type ConfigEntryCheck struct {
	Kind    configentry.Kind
	Scope   tenancy.Scope
	Name    string
	IfIndex uint64
}

// ConfigEntryErrors has the errors of a ConfigEntryTxn, by the position of the operation.
type ConfigEntryErrors map[int]error

// Error implements error.
func (e ConfigEntryErrors) Error() string { return fmt.Sprint("operations failed: ", map[int]error(e)) }

func (e ConfigEntryErrors) add(op int, err error) {
	if err != nil && e[op] == nil {
		e[op] = err
	}
}

func (e ConfigEntryErrors) orNil() error {
	if len(e) == 0 {
		return nil
	}
	return errs.Errorf(errs.Conflict, "%w", e)
}

// Apply implements Command. Its error wraps a ConfigEntryErrors; the store then discards the changes.
func (c ConfigEntryTxn) Apply(tx *state.Tx) error {
	failed := ConfigEntryErrors{}
	for i, op := range c.Ops {
		if c.RenamesGroup && op.deletesGroup() {
			failed.add(i, dropGroup(tx, op.Delete))
		}
	}
	for _, i := range c.order(ConfigEntryOp.writeRank) {
		if op := c.Ops[i]; c.RenamesGroup && op.deletesGroup() {
			failed.add(i, checkGroupUnused(tx, op.Delete.Scope, op.Delete.Name))
		} else {
			failed.add(i, op.apply(tx))
		}
	}
	return failed.orNil()
}

// order returns the positions of the operations by rising rank.
func (c ConfigEntryTxn) order(rank func(ConfigEntryOp) int) []int {
	positions := make([]int, len(c.Ops))
	for i := range positions {
		positions[i] = i
	}
	slices.SortStableFunc(positions, func(a, b int) int { return cmp.Compare(rank(c.Ops[a]), rank(c.Ops[b])) })
	return positions
}

// writeRank puts first the entries that Apply of others requires, and deletes them last.
func (op ConfigEntryOp) writeRank() int {
	switch {
	case op.Set != nil && (op.Set.Entry.Kind == configentry.KindMesh || op.Set.Entry.Kind == configentry.KindSamenessGroup):
		return 0
	case op.Set != nil && op.Set.Entry.Namespace == tenancy.Wildcard: // narrower intentions inherit its mode
		return 1
	case op.Set != nil && op.Set.Entry.Name == tenancy.Wildcard:
		return 2
	case op.Delete == nil:
		return 3
	case op.Delete.Kind != configentry.KindSamenessGroup:
		return 4
	}
	return 5
}

// blameRank puts first the entries that define discovery chains: an invalid chain is most likely their error.
func (op ConfigEntryOp) blameRank() int {
	if op.Set != nil {
		if rank := slices.Index(configentry.ChainKinds, op.Set.Entry.Kind); rank >= 0 {
			return rank
		}
	}
	return len(configentry.ChainKinds)
}

func (op ConfigEntryOp) apply(tx *state.Tx) error {
	switch {
	case op.Set != nil:
		return op.Set.Apply(tx)
	case op.Delete != nil:
		return op.Delete.Apply(tx)
	}
	stored, _, err := tx.ConfigEntry(nil, op.Check.Kind, op.Check.Scope, op.Check.Name)
	if err == nil && indexOf(stored) != op.Check.IfIndex {
		err = ErrChanged
	}
	return err
}

func (c ConfigEntryTxn) precheck(tx *state.Tx) error {
	_, err := c.Try(tx)
	return err
}

// Try applies c to a copy of the read-only tx, validates the result and returns it. Its error wraps a ConfigEntryErrors.
func (c ConfigEntryTxn) Try(tx *state.Tx) (*state.Tx, error) {
	after := tx.Scratch()
	if err := c.Apply(after); err != nil {
		return nil, err
	}
	failed, compiled, gatewaysChecked := ConfigEntryErrors{}, map[configentry.Service]bool{}, false
	for _, i := range c.order(ConfigEntryOp.blameRank) {
		var changed *configentry.Entry
		switch op := c.Ops[i]; {
		case op.Set != nil:
			changed = &op.Set.Entry
			failed.add(i, op.Set.check(tx, after))
			failed.add(i, checkTargets(entriesOf(after), changed))
		case op.Delete != nil:
			changed = &configentry.Entry{Kind: op.Delete.Kind, Name: op.Delete.Name, Scope: op.Delete.Scope}
			if changed.Kind == configentry.KindJWTProvider {
				failed.add(i, checkProviderUnused(after, changed.Scope, changed.Name))
			}
		default:
			continue
		}
		if !gatewaysChecked && (changed.Kind == configentry.KindServiceDefaults || changed.Kind == configentry.KindProxyDefaults) {
			gatewaysChecked = true
			failed.add(i, checkIngressGateways(after, changed.Kind, entriesOf(tx), entriesOf(after)))
		}
		if compiled[configentry.Service{Name: tenancy.Fold(changed.Name), Scope: changed.Scope}] &&
			changed.Kind != configentry.KindProxyDefaults {
			continue // with all services that route to it
		}
		affected, err := affectedBy(after, changed)
		failed.add(i, err)
		affected = slices.DeleteFunc(affected, func(s configentry.Service) bool { return compiled[s] })
		for _, s := range affected {
			compiled[s] = true
		}
		failed.add(i, checkAffected(entriesOf(tx), entriesOf(after), affected))
	}
	return after, failed.orNil()
}
