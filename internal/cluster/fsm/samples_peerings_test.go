package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	generators[133] = func(r *random) Command {
		id := r.id("peering")
		c := PeeringSet{Peering: peering.Peering{ID: id, Name: id, Scope: r.scope().PartitionRoot(), State: pick(r, peering.Active, peering.Failing)}}
		if old := one[peering.Peering](r, state.TablePeerings); old != nil && r.maybe() {
			c.Peering, c.IfIndex = *old, old.ModifyIndex
			if r.maybe() {
				c.Peering.State, c.Peering.DeletedAt = peering.Deleting, &r.now
			}
		}
		return c
	}
	generators[134] = func(r *random) Command {
		if old := one[peering.Peering](r, state.TablePeerings); old != nil {
			return PeeringDelete{Partition: old.Partition, Name: old.Name, IfIndex: old.ModifyIndex}
		}
		return PeeringDelete{Partition: "default", Name: r.name()}
	}
	generators[135] = func(r *random) Command {
		nodes := make([]string, r.IntN(4))
		for i := range nodes {
			nodes[i] = r.id("n")
		}
		c := importOf(r.name(), nodes...)
		c.Import.Scope = r.scope()
		if old := one[peering.Peering](r, state.TablePeerings); old != nil {
			c.Peering = old.ID
		}
		if old := one[peering.Import](r, state.TableImports); old != nil && r.maybe() {
			c.Import = *old
		}
		if r.maybe() {
			c.Difference = &peering.Difference{Base: pick(r, "", "r1"), Removed: []peering.InstanceKey{{Node: r.id("n"), ID: c.Import.Name + "1"}}}
		}
		return c
	}
	generators[136] = func(r *random) Command {
		c := ImportFail{Peering: "id-dc3", Namespace: "default", Name: r.name(), Output: "no message"}
		if old := one[peering.Import](r, state.TableImports); old != nil {
			p := one[peering.Peering](r, state.TablePeerings)
			c.Peering, c.Namespace, c.Name = p.ID, old.Namespace, old.Name
		}
		return c
	}
}

func peeringSetup() []Command {
	return []Command{
		PeeringSet{Peering: peering.Peering{ID: "id-old", Name: "old", Scope: tenancy.Default, State: peering.Pending, TokenHash: []byte{1}}},
		PeeringSet{Peering: peering.Peering{ID: "id-dc3", Name: "dc3", Scope: tenancy.Default, State: peering.Active, ConnectedHash: []byte{2}}},
		importOf("web", "n1", "n2"),
	}
}

// importOf returns the import of a service from dc3 with an instance on each node.
func importOf(name string, nodes ...string) ImportSet {
	c := ImportSet{Peering: "id-dc3", Import: peering.Import{Name: name, Scope: tenancy.Default, Protocol: "tcp", Revision: "r1"}}
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, catalog.Node{Node: n, Address: "10.0.0.1"})
		c.Instances = append(c.Instances, catalog.Instance{Node: n, Service: catalog.Service{ID: name + "1", Service: name, Scope: tenancy.Default, Weights: catalog.DefaultWeights}})
		c.Checks = append(c.Checks, catalog.Check{Node: n, CheckID: name, Name: name, Status: catalog.Passing, ServiceID: name + "1", Scope: tenancy.Default},
			catalog.Check{Node: n, CheckID: catalog.SerfHealth, Name: "gossip", Status: catalog.Passing})
	}
	return c
}

func peeringSamples() []sample {
	return []sample{
		{133, PeeringSet{Peering: peering.Peering{
			ID: "id-dc2", Name: "dc2", Scope: tenancy.Default, Meta: map[string]string{"a": "b"}, State: peering.Deleting, DeletedAt: &sampleTime,
			PeerID: "theirs", TokenHash: []byte{1}, ConnectedHash: []byte{2},
			Dialer: &peering.Dialer{
				CA: []string{"-----BEGIN"}, ServerName: "server.dc2.peering.u.consul", Addresses: []string{"10.0.0.1:8503"},
				ManualAddresses: []string{"nlb.example:8443"}, TokenSecret: "once", Secret: "kept",
			},
			Remote: peering.Remote{
				Datacenter: "dc2", Partition: "default", Region: "eu-west-1", Zone: "a", PeerName: "dc1", TrustDomain: "v.consul",
				Roots: []string{"-----BEGIN"}, Gateways: []peering.Address{{Host: "nlb.example", Port: 8443}},
			},
		}}, true},
		{134, PeeringDelete{Partition: "default", Name: "old", IfIndex: 53}, true},
		{135, importOf("web", "n2", "n3"), false},
		{136, ImportFail{Peering: "id-dc3", Namespace: "default", Name: "web", Output: "no message since noon"}, false},
	}
}
