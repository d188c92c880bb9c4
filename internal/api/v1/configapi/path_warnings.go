package configapi

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// pathWarnings reports the rules about paths that a request can bypass: those of a written entry, or of the gateways of a route.
// Each entry is reported once for a change.
func (c *change) pathWarnings(caller acl.Caller, kind configentry.Kind, name configentry.Service) (warnings []string) {
	if kind != configentry.KindHTTPRoute && !slices.Contains(pathrules.Kinds, kind) {
		return nil
	}
	if kind == configentry.KindMesh { // the published client sends no name
		name = configentry.Service{Name: configentry.MeshName, Scope: kind.ScopeFor(name.Scope)}
	}
	e := c.entry(c.after, kind, name)
	if e == nil || slices.Contains(c.pathsChecked, e) || !Reads(caller, e) {
		return nil
	}
	c.pathsChecked = append(c.pathsChecked, e)
	for _, parent := range e.Parents() {
		warnings = append(warnings, c.pathWarnings(caller, configentry.KindAPIGateway, parent.Of(e.Scope))...)
	}

	entries := operation.ConfigEntries(c.after, nil)
	found, err := pathrules.Check(e, c.intentions.DefaultAllow(), &entries)
	c.err = cmp.Or(c.err, err)
	for _, f := range found {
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
