package attentionapi

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// viewOf returns the problems as a caller may see them.
func (a *API) viewOf(caller acl.Caller, tx *state.Tx) *view.View {
	v := &view.View{
		State: a.History.state(), Now: a.Time(), Changes: a.Changes,
		Reader: servicehistory.Reader{Caller: caller, ReadsEntry: a.CanRead}, ReadsCatalog: readsCatalog(caller, tx),
	}
	addIntent(v, tx)
	return v
}

// storedSilences returns the silences of all partitions, with those that have just expired. A table that cannot be read silences nothing.
func storedSilences(tx *state.Tx) map[configentry.Service]*silence.Silence {
	all := map[configentry.Service]*silence.Silence{}
	partitions, _ := tx.Partitions(nil)
	for _, p := range partitions {
		silences, _ := tx.Silences(nil, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		for _, s := range silences {
			all[s.Of()] = s
		}
	}
	return all
}

// addIntent gives a view the silences and the routes. A route that cannot be read hides no finding.
func addIntent(v *view.View, tx *state.Tx) {
	v.Silences = storedSilences(tx)
	partitions, _ := tx.Partitions(nil)
	for _, p := range partitions {
		scope := tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard}
		for _, kind := range configentry.ChainKinds {
			entries, _ := tx.ConfigEntries(nil, kind, scope)
			v.AddRoutes(entries)
		}
	}
}

// hasPermission reports whether the caller has a permission, and otherwise stores the missing permission in c.
func (l *request) hasPermission(c *Concern, s tenancy.Scope, p acl.Permission) bool {
	if l.caller.Allowed(s, p, "") {
		return true
	}
	c.Needs = p.String()
	return false
}

// noteHidden stores in c that the caller may not see the problems of some services. That does not depend on whether there are any.
func (l *request) noteHidden(c *Concern) {
	if !readsCatalogOf(l.caller, l.scope.Partition) {
		c.Unknown = "the token may not read all services and nodes"
	}
}

func readsCatalogOf(caller acl.Caller, partition string) bool {
	all := tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}
	return caller.Authorizer.AllowedAll(all, acl.ServiceRead) && caller.Authorizer.AllowedAll(all, acl.NodeRead)
}

// readsCatalog reports whether the caller may read the services and nodes of all partitions.
func readsCatalog(caller acl.Caller, tx *state.Tx) bool {
	partitions, err := tx.Partitions(nil)
	for _, p := range partitions {
		if !readsCatalogOf(caller, p.Name) {
			return false
		}
	}
	return err == nil
}
