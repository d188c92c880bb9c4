//go:build ci || release

package integration

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// forgets removes the peering to another cluster with everything that it exports.
func (m *peeredMesh) forgets(other *peeredMesh) {
	m.Helper()
	m.propose(fsm.ImportSet{Peering: "id-" + other.name, Import: peering.Import{Name: "api", Scope: tenancy.Default}})
	p, err := m.server.Store.Read().Peering(nil, "default", other.name)
	m.must(err)
	m.propose(fsm.PeeringDelete{Partition: "default", Name: other.name, IfIndex: p.ModifyIndex})
}

// group writes the sameness group "all" of a partition, which the partition's services use for failover.
func (m *peeredMesh) group(partition string, members ...api.SamenessGroupMember) {
	m.Helper()
	m.write(&api.SamenessGroupConfigEntry{Kind: api.SamenessGroup, Name: "all", Partition: partition, DefaultForFailover: true, IncludeLocal: true, Members: members})
}

// openToGroup exports api of a partition to its group, whose callers named web have this action.
func (m *peeredMesh) openToGroup(partition string, action api.IntentionAction) {
	m.Helper()
	m.write(&api.ExportedServicesConfigEntry{Name: partition, Partition: partition, Services: []api.ExportedService{{Name: "api", Consumers: []api.ServiceConsumer{{SamenessGroup: "all"}}}}})
	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Partition: partition, Sources: []*api.SourceIntention{{Name: "web", SamenessGroup: "all", Action: action}}})
}

// membersOf follows a service of the group with blocking queries, and returns where its instances are now: the partition
// or peer of the first.
func (m *peeredMesh) membersOf(service string) (now func() string) {
	var at atomic.Value
	at.Store("")
	go func() {
		q := (&api.QueryOptions{SamenessGroup: "all"}).WithContext(m.ctx)
		for m.ctx.Err() == nil {
			rows, meta, err := m.client.Health().Service(service, "", false, q)
			if err != nil {
				continue
			}
			q.WaitIndex = meta.LastIndex
			if len(rows) == 0 {
				at.Store("none")
			} else {
				at.Store(cmp.Or(rows[0].Node.PeerName, rows[0].Node.Partition, "default"))
			}
		}
	}()
	return func() string { return at.Load().(string) }
}

// A service of this partition, of another one and of a peer is the same. Everything on which the group depends changes,
// while a connection, a blocking query and the configuration stream of the caller's proxy are open.
func TestSamenessGroup_ChangesInUse(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for _, builtIn := range []bool{true, false} {
		t.Run(fmt.Sprintf("built-in proxy %v", builtIn), func(t *testing.T) { changeGroup(t, builtIn) })
	}
}

func changeGroup(t *testing.T, builtIn bool) {
	here, west := startPeered(t, "here"), startPeered(t, "west")
	inTeam, inWest := api.SamenessGroupMember{Partition: team}, api.SamenessGroupMember{Peer: "west"}
	service := func(greeting string) int {
		return serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) {
			_, _ = io.WriteString(c, greeting)
			_, _ = io.Copy(c, c)
		}).(*net.TCPAddr).Port
	}
	_, _, err := here.client.Partitions().Create(here.ctx, &api.Partition{Name: team}, nil)
	here.must(err)
	here.group("default", inTeam, inWest)
	here.group(team, api.SamenessGroupMember{Partition: "default"})
	west.group("default", api.SamenessGroupMember{Peer: "here"})
	here.openToGroup("default", api.IntentionActionAllow)
	here.openToGroup(team, api.IntentionActionAllow)
	west.openToGroup("default", api.IntentionActionAllow)

	here.builtIn("api", service("local"))
	here.teamProxy(&api.AgentService{Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-proxy", Port: freePort(t),
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api", LocalServicePort: service("other")}})
	inTeamIs := func(status string) {
		_, err := here.client.Catalog().Register(&api.CatalogRegistration{Node: "task", Address: "127.0.0.1", Partition: team,
			Service: &api.AgentService{Service: "api", Partition: team}, Check: &api.AgentCheck{Node: "task", CheckID: "task", Name: "task", Status: status, Partition: team}}, nil)
		here.must(err)
	}
	inTeamIs(api.HealthPassing)
	west.builtIn("api", service("there"))
	west.startGateway(builtIn)
	west.knows(here)
	here.knows(west)
	here.imports(west, "api", "tcp", catalog.Passing)

	port := freePort(t)
	if upstream := (api.Upstream{DestinationName: "api", LocalBindPort: port}); builtIn {
		here.builtIn("web", 1, upstream)
	} else {
		here.sidecar("web", 1, upstream)
	}
	found := here.membersOf("api")
	var open net.Conn
	for _, step := range []struct {
		name     string
		do       func()
		answers  string // to new connections; "" is none
		found    string // by the blocking query
		openEnds bool   // the connection of the step before
	}{
		{"all are healthy", func() {}, "local", "default", false},
		{"the last local instance is critical", func() { here.must(here.client.Agent().EnableServiceMaintenance("api", "test")) }, "other", team, false},
		{"the last instance of the other partition is critical", func() { inTeamIs(api.HealthCritical) }, "there", "west", false},
		{"the peer denies the group", func() { west.openToGroup("default", api.IntentionActionDeny) }, "", "west", true},
		{"the peer allows the group", func() { west.openToGroup("default", api.IntentionActionAllow) }, "there", "west", false},
		{"the peer is no member", func() { here.group("default", inTeam) }, "", "default", false},
		{"the peer is a member again", func() { here.group("default", inTeam, inWest) }, "there", "west", false},
		{"the peering is removed", func() { here.forgets(west) }, "", "default", false},
		{"the other partition has a healthy instance", func() { inTeamIs(api.HealthPassing) }, "other", team, false},
		{"the other partition denies the group", func() { here.openToGroup(team, api.IntentionActionDeny) }, "", team, true},
		{"the other partition allows the group", func() { here.openToGroup(team, api.IntentionActionAllow) }, "other", team, false},
		{"the other partition is removed", func() { _, err := here.client.Partitions().Delete(here.ctx, team, nil); here.must(err) }, "", "default", false},
		{"the local instance is healthy", func() { here.must(here.client.Agent().DisableServiceMaintenance("api")) }, "local", "default", false},
	} {
		step.do()
		if step.openEnds {
			testkit.Eventually(t, step.name+": the open connection ends", func() bool { return !echoes(open) })
		}
		testkit.Eventually(t, fmt.Sprintf("%s: new connections reach %q", step.name, step.answers), func() bool {
			c, first := greeting(t, onLoopback(port))
			if first != "" {
				open = c
			}
			return first == step.answers
		})
		testkit.Eventually(t, fmt.Sprintf("%s: the blocking query returns %q", step.name, step.found), func() bool { return found() == step.found })
	}
}
