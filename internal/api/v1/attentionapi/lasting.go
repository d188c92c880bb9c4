package attentionapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// lastingErrors handles GET /v1/operator/lasting-errors.
func (a *API) lastingErrors(r *httpserver.Request) (any, error) {
	return r.Answer(a.LastingErrors(r.Context(), r.Caller))
}

// LastingErrors returns the lasting errors of all partitions that the caller may read. It needs operator:read.
func (a *API) LastingErrors(ctx context.Context, caller acl.Caller) (lasting.Report, operation.Meta, error) {
	a.CatchUp(ctx)
	var report lasting.Report
	meta, err := a.Block(ctx, caller, operation.Read{}, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		if err := caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
			return 0, err
		}
		v := a.viewOf(caller, tx)
		report = v.Alarms()
		exempt, err := a.exemptions(tx, v)
		report.Exempt = exempt
		return 1, err
	})
	return report, meta, err
}

// exemptions returns the services that the reader may read, and for which the team has replaced the default rule.
func (a *API) exemptions(tx *state.Tx, v *view.View) (all []lasting.Exemption, err error) {
	var declared judge.Declarations
	if a.Declarations != nil {
		if declared, err = a.Declarations(tx); err != nil {
			return nil, err
		}
	}
	services, err := declaredServices(tx, declared)
	reasons := map[configentry.Service]lasting.Reason{}
	for _, service := range services {
		switch d := declared.Of(service); {
		case d.HasLimit(), d.For > 0:
			reasons[service] = lasting.Limit
		case d.ExcusesErrors():
			reasons[service] = lasting.Expected
		}
	}
	for _, service := range v.Silenced() {
		reasons[service] = lasting.Silenced
	}

	for _, service := range slices.SortedFunc(maps.Keys(reasons), configentry.Service.Compare) {
		if v.Reader.Caller.Allowed(service.Scope, acl.ServiceRead, service.Name) {
			all = append(all, lasting.Exemption{Service: service, Reason: reasons[service]})
		}
	}
	return all, err
}

// declaredServices returns the services that some entries name, and for a wildcard the registered ones.
func declaredServices(tx *state.Tx, declared judge.Declarations) (all []configentry.Service, err error) {
	for entry := range declared {
		if entry.Name != tenancy.Wildcard {
			all = append(all, entry)
			continue
		}
		names, err := tx.ServiceNames(nil, configentry.AlarmScope(entry.Scope, entry.Name))
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			if n.Kind == catalog.KindTypical {
				all = append(all, configentry.Service{Name: n.Name, Scope: n.Scope}.Folded())
			}
		}
	}
	return all, nil
}

// Gauges is what the leader's metrics have.
type Gauges struct {
	lasting.Report
	Findings, Muted view.Counts   // see view.View.Counts
	Age             time.Duration // since the last round of a leader
}

// Gauges returns the problems of all partitions.
func (a *API) Gauges() Gauges {
	tx := a.Store.Read()
	v := view.Unrestricted(a.History.state(), a.Time())
	addIntent(v, tx)
	g := Gauges{Report: v.Alarms(), Age: v.Now.Sub(v.State.Time)}
	g.Exempt, _ = a.exemptions(tx, v) // Without them, the alerts skip no service.
	g.Findings, g.Muted = v.Counts()
	return g
}
