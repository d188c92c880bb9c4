package ecsserver

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/serf/serf"

	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

// removeEnded marks the servers of ended tasks as left, so that autopilot removes them at once whatever its settings are, and then
// removes them from the member list, where they would stay for days.
func (p *plane) removeEnded(ctx context.Context) {
	for pause(ctx, 3*time.Second) {
		record, o := p.record.Load(), p.observed.Load()
		if record == nil {
			continue
		}
		var members []api.AgentMember
		servers := (&api.QueryOptions{Filter: `Tags.role == "consul"`}).WithContext(ctx)
		if _, err := p.client.Raw().Query("/v1/agent/members", &members, servers); err != nil { // autopilot removes them too, later
			continue
		}
		for _, m := range members {
			id, status := m.Tags["id"], serf.MemberStatus(m.Status)
			inRecord := slices.ContainsFunc(record.Members, func(m membership.Member) bool { return m.ID == id || m.ID == "" })
			if !p.disk.isMemberID(id) || inRecord || status != serf.StatusFailed && status != serf.StatusLeft {
				continue
			}
			options := api.ForceLeaveOpts{Prune: !slices.Contains(o.log.Servers(), id)}
			err := p.client.Agent().ForceLeaveOptions(m.Name, options, new(api.QueryOptions).WithContext(ctx))
			if err != nil && !errors.Is(err, context.Canceled) {
				p.log.Warn("cannot remove the server of a stopped task", "node", m.Name, "err", err)
			}
		}
	}
}
