package proxyapi

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Bypass describes a source without a proxy. The stages do not apply to the calls that it makes meanwhile.
type Bypass struct {
	Runs bool   // it is known to run without a sidecar; otherwise it may not run at all
	What string // what that means for its calls
}

// findBypass returns nil for a source with a proxy, and for people, who start theirs. problems are those of the tasks on the path.
func (x *explainer) findBypass(tx *state.Tx, problems []finding.Finding) (*Bypass, error) {
	if x.Source.Peer != "" {
		return nil, nil
	}
	if registered, err := hasProxy(tx, x.Source); registered || err != nil {
		return nil, err
	}
	runs, err := x.runsWithoutSidecar(tx, problems)
	if err != nil {
		return nil, err
	}
	if x.out.ByPeople && !runs {
		return nil, nil
	}
	consequence := "its calls bypass the mesh: no intention or route applies to them, and they arrive if security groups allow " +
		"them and " + x.Destination.String() + " listens outside of its task"
	if runs {
		return &Bypass{Runs: true, What: x.Source.String() + " runs without a sidecar, so " + consequence}, nil
	}
	return &Bypass{What: x.Source.String() + " has no registered proxy. If it runs without a sidecar, " + consequence}, nil
}

// runsWithoutSidecar looks for a source without a proxy in the catalog, in ECS's counts, and in the destination's sockets.
func (x *explainer) runsWithoutSidecar(tx *state.Tx, problems []finding.Finding) (bool, error) {
	name, err := tx.ServiceName(x.Source.Scope, x.Source.Name)
	dropped := func(f finding.Finding) bool {
		return f.Code == finding.TasksWithoutSidecar && sameService(f.Service(), x.Source)
	}
	if err != nil || name != nil || slices.ContainsFunc(problems, dropped) {
		return err == nil, err
	}
	if !x.caller.Allowed(x.Destination.Scope, acl.IntentionRead, x.Destination.Name) {
		return false, nil
	}

	isSource := func(o observed.Outsider) bool {
		_, owner, _ := strings.Cut(o.Owner.Group, ":")
		return tenancy.SameName(owner, x.Source.Name)
	}
	reports, err := x.sockets()
	return slices.ContainsFunc(reports, func(r observed.Sockets) bool {
		return x.isDestination(r.Service) && slices.ContainsFunc(r.Callers, isSource)
	}), err
}

// hasProxy reports whether a service has a sidecar, uses the mesh natively, or is a gateway.
func hasProxy(tx *state.Tx, s configentry.Service) (bool, error) {
	sidecars, err := tx.ConnectInstances(nil, s.Scope, s.Name)
	if err != nil || len(sidecars) > 0 {
		return len(sidecars) > 0, err
	}
	instances, err := tx.ServiceInstances(nil, s.Scope, s.Name)
	return slices.ContainsFunc(instances, func(i *catalog.Instance) bool { return i.Identity() != "" }), err
}
