package configapi

import (
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// pathWarnings returns the findings of pathrules about a written entry.
func (c *change) pathWarnings(caller acl.Caller, kind configentry.Kind, name configentry.Service) (warnings []string) {
	if kind != configentry.KindMesh {
		return nil
	}
	name = configentry.Service{Name: configentry.MeshName, Scope: kind.ScopeFor(name.Scope)} // the published client sends no name
	e := c.entry(c.after, kind, name)
	if e == nil || !Reads(caller, e) {
		return nil
	}
	for _, f := range pathrules.Check(e) {
		warnings = append(warnings, f.What+"; "+f.Remedy)
	}
	return warnings
}

// txnPathWarnings is pathWarnings for each operation of a transaction.
func (c *change) txnPathWarnings(caller acl.Caller, ops []fsm.ConfigEntryOp) (warnings []configentry.TxnMessage) {
	for i, op := range ops {
		kind, name := target(op)
		for _, text := range c.pathWarnings(caller, kind, name) {
			warnings = append(warnings, configentry.TxnMessage{OpIndex: i, What: text})
		}
	}
	return warnings
}
