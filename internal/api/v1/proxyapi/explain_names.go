package proxyapi

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const maxSameName = 10 // services in Explanation.SameName

// findService is the stage that suggests a similar name for a destination that does not exist, in place of advice that assumes it does.
func (x *explainer) findService() (Stage, error) {
	to := x.Destination
	if !x.called.Chain.Default || len(x.called.Targets) > 1 {
		return Stage{}, nil
	}
	for _, found := range x.called.Targets {
		if len(found.List) > 0 || found.Hidden {
			return Stage{}, nil
		}
	}
	linking, _, err := x.tx.LinkingEntries(x.ws, to.Scope, to.Name)
	if err != nil || len(linking) > 0 {
		return Stage{}, err
	}
	all, err := x.tx.ServiceNames(nil, to.Scope)
	var names []string
	for _, n := range all {
		if tenancy.SameName(n.Name, to.Name) {
			return Stage{}, err
		}
		if n.Kind == "" && x.caller.Allowed(n.Scope, acl.ServiceRead, n.Name) {
			names = append(names, n.Name)
		}
	}
	similar := strict.Suggest(to.Name, names...)
	if similar == "" {
		return Stage{}, err
	}
	return stageOf(x.problem(finding.ExplainMisspelled, finding.Values{"suggestion": similar})), err
}

// leaveCaller is the stage in which the source's application reaches its sidecar, which does not normalize the request.
func (x *explainer) leaveCaller() (Stage, error) {
	if x.Source.Peer != "" || x.passage.byGateway {
		return Stage{}, nil
	}
	x.request = x.joinRepeatedHeaders(atCaller, x.request)
	problem, err := x.checkAddress()
	if problem == nil && x.called.Protocol != proxycfg.TCP {
		problem = x.malformed(atCaller, x.request)
	}
	return stageOf(problem), err
}

// findUnregistered finds names that may be misspelled. A destination may exist only in config entries, so it is checked
// only if no instance gets the requests.
func (x *explainer) findUnregistered() error {
	out := x.out
	ends := []configentry.Service{x.Source, x.Destination}
	serves := func(o CallOrder) bool { return slices.ContainsFunc(o.Steps, func(s CallStep) bool { return s.Serves }) }
	if slices.ContainsFunc(out.Order, serves) {
		ends = ends[:1]
	}
	if x.Source.Peer != "" || out.ByPeople {
		ends = ends[1:]
	}
	for _, s := range ends {
		if name, err := x.tx.ServiceName(s.Scope, s.Name); err != nil {
			return err
		} else if name == nil {
			out.Unregistered = append(out.Unregistered, s.String())
			if err := x.findSameName(out, s.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// findSameName finds services in any namespace that the token may read. A missing namespace or partition is a frequent
// mistake.
func (x *explainer) findSameName(out *Explanation, service string) error {
	partitions, err := x.tx.Partitions(nil)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		namespaces, err := x.tx.Namespaces(nil, p.Name)
		if err != nil {
			return err
		}
		for _, n := range namespaces {
			s := configentry.Service{Name: service, Scope: tenancy.Scope{Partition: p.Name, Namespace: n.Name}}
			if len(out.SameName) == maxSameName || !x.caller.Allowed(s.Scope, acl.ServiceRead, s.Name) {
				continue
			}
			if name, err := x.tx.ServiceName(s.Scope, s.Name); err != nil {
				return err
			} else if name != nil && !slices.Contains(out.SameName, s.String()) {
				out.SameName = append(out.SameName, s.String())
			}
		}
	}
	return nil
}
