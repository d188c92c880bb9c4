package routestest

import (
	"context"
	"strings"

	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/logging"
)

// FakeGossip is a gossip cluster with configurable results and a record of all calls.
type FakeGossip struct {
	members []gossip.Member
	Coords  []gossip.NodeCoordinate
	Ring    gossip.Keys
	Err     error // returned by all methods that can fail
	Calls   []string
}

func (f *FakeGossip) record(words ...string) error {
	f.Calls = append(f.Calls, strings.Join(words, " "))
	return f.Err
}

func (f *FakeGossip) Members() []gossip.Member { return f.members }

func (f *FakeGossip) Coordinates() []gossip.NodeCoordinate { return f.Coords }

func (f *FakeGossip) Join(_ context.Context, addrs []string) (int, error) {
	return len(addrs), f.record("join", strings.Join(addrs, " "))
}

func (f *FakeGossip) ForceLeave(name string, prune bool) error {
	if prune {
		name += " prune"
	}
	return f.record("leave", name)
}

func (f *FakeGossip) Keys(relay uint8, localOnly bool) (gossip.Keys, error) {
	return f.Ring, f.record("keys", string('0'+rune(relay)), map[bool]string{true: "local", false: "all"}[localOnly])
}

func (f *FakeGossip) change(what string, key logging.Secret, relay uint8) error {
	return f.record(what, key.Reveal(), string('0'+rune(relay)))
}

func (f *FakeGossip) InstallKey(key logging.Secret, relay uint8) error {
	return f.change("install", key, relay)
}

func (f *FakeGossip) UseKey(key logging.Secret, relay uint8) error {
	return f.change("use", key, relay)
}

func (f *FakeGossip) RemoveKey(key logging.Secret, relay uint8) error {
	return f.change("remove", key, relay)
}

// SomeCluster returns a cluster of two servers, and one agent in each of two partitions.
func SomeCluster() *FakeGossip {
	member := func(name, partition string, server bool) gossip.Member {
		return gossip.Member{
			Name: name, Addr: "10.0.0.1", Port: 8301, Status: gossip.Alive, Partition: partition, Server: server,
			Tags: map[string]string{"ap": partition, "dc": "dc1"}, ProtocolCur: 2, DelegateCur: 4,
		}
	}
	f := &FakeGossip{members: []gossip.Member{
		member("srv1", "default", true), member("srv2", "default", true),
		member("web1", "default", false), member("pay1", "pay", false),
	}}
	f.members[3].Segment = "alpha"
	for i, m := range f.members {
		f.Coords = append(f.Coords, gossip.NodeCoordinate{
			Node: m.Name, Segment: m.Segment, Partition: m.Partition,
			Coord: &gossip.Coordinate{Vec: make([]float64, 8), Error: 1.5, Height: float64(i + 1)},
		})
	}
	return f
}

func WithGossip(g *FakeGossip) func(*Served) { return func(a *Served) { a.setGossip(g) } }

func OnServer(a *Served) { a.Server = true }

// Names returns the names of a list of members or coordinates.
func Names[T any](list []T, name func(T) string) string {
	var out []string
	for _, v := range list {
		out = append(out, name(v))
	}
	return strings.Join(out, " ")
}
