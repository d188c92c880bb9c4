package configapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxNamedProxies is how many proxies a warning names.
const maxNamedProxies = 20

// txnStillAdmitting is stillAdmitting for the destinations whose intentions a transaction may change.
func (a *API) txnStillAdmitting(ctx context.Context, caller acl.Caller, c *change, ops []fsm.ConfigEntryOp) (all []configentry.TxnMessage) {
	entries, err := c.after.AllIntentions(nil)
	c.err = cmp.Or(c.err, err)
	var changed []configentry.Service
	for _, e := range entries {
		isChanged := func(op fsm.ConfigEntryOp) bool { return changesIntentionsOf(op, e.Destination()) }
		if len(intention.ExactDenials(intention.All(e))) > 0 && slices.ContainsFunc(ops, isChanged) {
			changed = append(changed, e.Destination())
		}
	}

	warnings := a.stillAdmitting(ctx, caller, c, changed)
	for _, to := range slices.SortedFunc(maps.Keys(warnings), configentry.Service.Compare) {
		all = append(all, configentry.TxnMessage{OpIndex: opAbout(ops, to), What: warnings[to]})
	}
	return all
}

// stillAdmitting returns a warning for each destination in audit mode with an exact denial that some of its proxies may not apply.
// 0.7.0 requires it: during an upgrade, its servers let their proxies admit every caller. The release of the sidecar does not matter;
// see proxycfg.Snapshot.Encodable.
func (a *API) stillAdmitting(ctx context.Context, caller acl.Caller, c *change, all []configentry.Service) map[configentry.Service]string {
	all = slices.DeleteFunc(all, func(to configentry.Service) bool {
		rules := c.rulesOf(c.after, to)
		return !rules.Audit || len(intention.ExactDenials(rules.Intentions)) == 0 || !caller.Allowed(to.Scope, acl.IntentionRead, to.Name)
	})
	if len(all) == 0 || a.Streams == nil {
		return nil
	}
	streams, _ := a.Streams(ctx) // lictor apply names the proxies of a silent server as disconnected
	streams = slices.DeleteFunc(streams, func(s proxycfg.SyncStatus) bool { return s.ExactDenials })

	warnings := map[configentry.Service]string{}
	for _, to := range all {
		if names := c.proxiesOf(caller, to, streams); len(names) > 0 {
			warnings[to] = fmt.Sprintf("these proxies of %s may still admit the callers of its exact denials, since their server runs "+
				"0.7.0: %s. Finish the upgrade of the servers", to, plural.List(names, maxNamedProxies))
		}
	}
	return warnings
}

// proxiesOf returns the IDs of the sidecars and terminating gateways of a service among streams.
func (c *change) proxiesOf(caller acl.Caller, to configentry.Service, streams []proxycfg.SyncStatus) (names []string) {
	gateways, _, err := c.after.LinkedGateways(nil, to.Scope, to.Name)
	c.err = cmp.Or(c.err, err)
	for _, s := range streams {
		isGateway := func(g *catalog.Instance) bool { return g.Scope == s.Scope && tenancy.SameName(g.Identity(), s.Service) }
		switch {
		case !to.Covers(configentry.Service{Name: s.Service, Scope: s.Scope}) && !slices.ContainsFunc(gateways, isGateway):
		case caller.Allowed(s.Scope, acl.ServiceRead, s.Service):
			names = append(names, cmp.Or(s.ID, s.Service))
		default:
			names = append(names, "some that the token cannot read")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
