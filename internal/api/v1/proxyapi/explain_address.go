package proxyapi

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
)

// ReadWorld implements configapi.ReadWorld.
func (a *API) ReadWorld(tx *state.Tx, caller acl.Caller, list *observed.List) (*arrival.World, error) {
	view, err := a.Proxies.NewView(caller, tx, nil)
	if err != nil {
		return nil, err
	}
	w, err := a.Proxies.Intentions.World(tx, caller, list)
	if err != nil {
		return nil, err
	}

	w.Datacenter = a.Proxies.Datacenter
	w.Obstacle = func(from configentry.Service, gatewayMode string, t *discoverychain.Target) (*finding.Finding, error) {
		view.Partition = from.Partition
		x := &explainer{Proxies: a.Proxies, tx: tx, caller: caller, view: view, mode: gatewayMode}
		x.Explain = &Explain{Source: from, Destination: configentry.Service{Name: t.Service, Scope: t.Scope()}}
		return x.obstacleBefore(t)
	}
	return w, nil
}

// obstacleBefore runs the stages targets and between for one target, apart from what depends on the health of its instances.
func (x *explainer) obstacleBefore(t *discoverychain.Target) (*finding.Finding, error) {
	found, err := x.view.LocalTarget(t, x.mode)
	if err != nil {
		return nil, err
	}
	target, err := x.target(t, *found)
	if err != nil {
		return nil, err
	}
	if target.remote == nil && len(found.List) == 0 && !found.Hidden {
		return x.problem(finding.ExplainNoInstance, finding.Values{"target": subsetOf(target.Service, target.Subset)}), nil
	}
	between, err := x.passGateways(target)
	if between.Result == Bad {
		return between.Finding, err
	}
	return nil, err
}

// checkAddress returns a finding if no task of the source has an address for the destination. Its remedy has all that is missing.
func (x *explainer) checkAddress() (*finding.Finding, error) {
	sidecars, err := x.tx.ConnectInstances(x.ws, x.Source.Scope, x.Source.Name)
	if err != nil || len(sidecars) == 0 {
		return nil, err
	}
	sockets, err := x.sockets()
	if err != nil {
		return nil, err
	}
	w, err := x.readWorld(x.tx, x.caller, &observed.List{Sockets: sockets})
	if err != nil {
		return nil, err
	}
	w.NeedsNodes = true
	p := arrival.Pair{Source: x.Source.Folded(), Destination: x.Destination.Folded()}
	missing := w.Missing(p)
	if missing == nil {
		x.out.predatesName = w.PredatesName(p)
		return nil, nil
	}

	f := x.problem(missing.Code, missing.Values())
	x.out.lacksAddress = true
	x.out.Missing, f.Remedy = w.Advise(p.Source, []tasknames.Target{w.Target(p)})
	return f, w.Err
}
