package proxyapi

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// CallOrder is the order in which calls reach the instances of a destination. It can depend on where the caller is.
type CallOrder struct {
	Calls string             // Share and From in words
	From  []catalog.Location // of the source's instances; empty for one without a locality
	Share float32            // in percent of these calls
	Steps []CallStep         // the first with a healthy instance gets them
}

// CallStep has instances that are equally preferred.
type CallStep struct {
	Service   string              // the target service
	Subset    string              `json:",omitempty"` // the target's subset
	Why       string              // reason for the place in the order
	Instances []proxycfg.Endpoint // the instances of this step
	Serves    bool                // gets the calls now
}

// order returns the order of instances for each locality of the source. Localities with the same order are one element.
func (x *explainer) order() ([]CallOrder, error) {
	localities, err := x.sourceLocalities()
	if err != nil {
		return nil, err
	}
	var all []CallOrder
	for _, from := range localities {
		found, err := x.orderFrom(from)
		if err != nil {
			return nil, err
		}
		for _, o := range found {
			same := slices.IndexFunc(all, func(a CallOrder) bool { return a.Share == o.Share && reflect.DeepEqual(a.Steps, o.Steps) })
			switch {
			case same < 0:
				all = append(all, o)
			case !slices.Contains(all[same].From, from):
				all[same].From = append(all[same].From, from)
			}
		}
	}
	for i := range all {
		all[i].Calls = all[i].text()
	}
	return all, nil
}

func (o *CallOrder) text() string {
	text := "Calls"
	if o.Share < 100 {
		text = fmt.Sprintf("%v%% of the calls", o.Share)
	}
	var from []string
	for _, l := range o.From {
		name := cmp.Or(l.Zone, l.Region, "an unknown locality")
		if l.ZoneID != "" {
			name += " (" + l.ZoneID + ")"
		}
		from = append(from, name)
	}
	if len(from) == 1 && o.From[0] == (catalog.Location{}) {
		return text
	}
	return text + " from " + strings.Join(from, ", ")
}

// sourceLocalities returns the localities of the source's instances, at least the empty one.
func (x *explainer) sourceLocalities() ([]catalog.Location, error) {
	all := []catalog.Location{}
	if x.Source.Peer == "" {
		found, err := x.view.Instances(x.Source, configentry.ResolverSubset{})
		if err != nil {
			return nil, err
		}
		x.index = max(x.index, found.Index)
		for _, e := range found.List {
			all = append(all, e.Locality)
		}
	}
	if len(all) == 0 {
		return []catalog.Location{{}}, nil
	}
	slices.SortFunc(all, func(a, b catalog.Location) int {
		return cmp.Or(strings.Compare(a.Region, b.Region), strings.Compare(a.Zone, b.Zone), strings.Compare(a.ZoneID, b.ZoneID))
	})
	return slices.Compact(all), nil
}

// orderFrom returns the order for callers in a locality, for each possible branch of a traffic split.
func (x *explainer) orderFrom(from catalog.Location) (all []CallOrder, err error) {
	x.view.Source = x.Source
	if x.view.Locality = &from; from == (catalog.Location{}) {
		x.view.Locality = nil
	}
	called, err := x.destination()
	if err != nil {
		return nil, err
	}
	_, ends := x.trace(*called.Chain)
	for _, end := range ends {
		if end.Share == 0 {
			continue
		}
		o := CallOrder{From: []catalog.Location{from}, Share: end.Share}
		for i, id := range end.Resolver.TargetIDs() {
			why := "it is the destination"
			if i > 0 {
				why = failoverReason(end.Resolver.Failover)
			}
			o.Steps = append(o.Steps, stepsOf(called, id, why)...)
		}
		if i := slices.IndexFunc(o.Steps, func(s CallStep) bool { return proxyfeed.AcceptsCalls(s.Instances) }); i >= 0 {
			o.Steps[i].Serves = true
		}
		all = append(all, o)
	}
	return all, nil
}

func failoverReason(f *discoverychain.Failover) string {
	switch {
	case f.SamenessGroup:
		return "it is a member of the sameness group"
	case f.Policy != nil && f.Policy.Mode == configentry.OrderByLocality:
		return "failover to the nearest target first"
	}
	return "failover"
}

// stepsOf returns the steps of a target: one, or one for each distance from the caller that has instances.
func stepsOf(called *proxycfg.Upstream, id, why string) (all []CallStep) {
	t, list := called.Chain.Targets[id], called.Targets[id].List
	step := CallStep{Service: targetName(t), Subset: t.ServiceSubset, Why: why, Instances: append([]proxycfg.Endpoint{}, list...)}
	if t.PrioritizeByLocality == nil {
		return []CallStep{step}
	}
	from := called.TargetLocality(t)
	if from == nil {
		step.Why += "; nearby instances are not preferred, because the locality of the caller is unknown"
		return []CallStep{step}
	}
	distances := []string{"in the caller's zone", "in the caller's region", "in other regions, or of an unknown locality"}
	var total, leaving int // weights
	for _, e := range list {
		if total += e.Overflow; from.Distance(e.Locality) != catalog.SameZone {
			leaving += e.Overflow
		}
	}
	if leaving > 0 {
		percent := 100 * float64(leaving) / float64(total)
		distances[catalog.SameZone] += fmt.Sprintf("; %.0f%% of the calls overflow to zones with spare instances", percent)
	}
	for i, group := range proxycfg.ByLocality(list, from) {
		if len(group) > 0 {
			near := step
			near.Instances, near.Why = group, step.Why+", "+distances[i]
			all = append(all, near)
		}
	}
	if len(all) == 0 {
		return []CallStep{step}
	}
	return all
}

// targetName returns the name of a target's service in explanations.
func targetName(t *discoverychain.Target) string {
	to := configentry.Service{Name: t.Service, Scope: t.Scope(), Peer: t.Peer}
	if t.Peer != "" {
		return to.Name + " of peer " + t.Peer
	}
	return to.String()
}
