package objects

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// peeringRow is a connection to another cluster in the list.
type peeringRow struct {
	*api.Peering
	LastContact string // "" before the first message
}

// Status returns the state as the status of a check, for the CSS class.
func (p peeringRow) Status() string {
	switch p.State {
	case api.PeeringStateActive:
		return api.HealthPassing
	case api.PeeringStateFailing, api.PeeringStateTerminated:
		return api.HealthCritical
	}
	return api.HealthWarning
}

func newPeeringRow(r *frame.Request, p *api.Peering) peeringRow {
	row := peeringRow{Peering: p}
	if last := p.StreamStatus.LastReceive; last != nil {
		row.LastContact = r.Ago(*last)
	}
	return row
}

func showPeerings(r *frame.Request) (any, error) {
	q := r.Follow()
	all, _, err := r.Client.Peerings().List(q.Context(), q)
	if err != nil {
		return nil, err
	}
	rows := make([]peeringRow, len(all))
	for i, p := range all {
		rows[i] = newPeeringRow(r, p)
	}
	slices.SortStableFunc(rows, func(a, b peeringRow) int {
		return slices.Index(statuses, a.Status()) - slices.Index(statuses, b.Status())
	})
	return paginate(r, rows, func(p peeringRow) string { return p.Name + " " + string(p.State) + " " + p.Remote.Datacenter }), nil
}

// peeringPage is the data of peering.html.
type peeringPage struct {
	peeringRow
	Properties []property
	Exported   []frame.NamedLink
}

// exportedServices links the names of a peering's status, which have no namespace, unless several services have that name or none.
func exportedServices(r *frame.Request, names []string) (exported []frame.NamedLink) {
	all, _, _ := ReadServices(r, tenancy.Wildcard, r.Once()) // the page works without links
	byName := map[string][]configentry.Service{}
	for _, s := range all {
		byName[tenancy.Fold(s.Name)] = append(byName[tenancy.Fold(s.Name)], s.Service())
	}
	for _, name := range names {
		one := frame.NamedLink{Name: name}
		if found := byName[tenancy.Fold(name)]; len(found) == 1 {
			one.Link = r.ServiceLink("service", found[0])
		}
		exported = append(exported, one)
	}
	return exported
}

func showPeering(r *frame.Request) (any, error) {
	name := r.Get("name")
	r.Title = name
	q := r.Follow()
	p, _, err := r.Client.Peerings().Read(q.Context(), frame.Segment(name), q)
	if err != nil {
		return nil, err
	}
	if p == nil {
		return nil, frame.NotFound("peer", name)
	}
	row := newPeeringRow(r, p)
	return peeringPage{row, []property{
		{"Datacenter", p.Remote.Datacenter}, {"Partition", p.Remote.Partition}, {"Last contact", row.LastContact},
		{"Servers", strings.Join(p.PeerServerAddresses, ", ")}, {"Deleted", formatTime(p.DeletedAt)},
	}, exportedServices(r, p.StreamStatus.ExportedServices)}, nil
}
