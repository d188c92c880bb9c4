package leader

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// entry stores a config entry.
func (s *server) entry(text string) configentry.Entry {
	s.t.Helper()
	e, err := configentry.DecodeJSON([]byte(text))
	if err != nil {
		s.t.Fatal(err)
	}
	e.Scope = tenancy.Default
	if err := e.Normalize(); err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.raft.Propose(s.t.Context(), fsm.ConfigEntrySet{Entry: *e}); err != nil {
		s.t.Fatal(err)
	}
	return *e
}

func (s *server) virtual(service string) string {
	s.t.Helper()
	v, err := s.state.Read().VirtualIP(nil, tenancy.Default, service)
	if err != nil {
		s.t.Fatal(err)
	}
	if v == nil {
		return ""
	}
	return v.Address
}

// The first attempt can fail. A state from before derived addresses needs the switch all the same.
func TestVirtualIPs_DerivedAfterRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		failing := true
		s.raft.refuse = func(c fsm.Command) error {
			if _, ok := c.(fsm.VirtualIPsDerive); ok && failing {
				return errors.New("the disk is full")
			}
			return nil
		}
		s.run()
		defer s.stop()
		synctest.Wait()
		if s.state.Read().DerivesVirtualIPs() {
			t.Error("virtual IPs are derived from names although the command failed")
		}
		s.raft.mu.Lock()
		failing = false
		s.raft.mu.Unlock()
		time.Sleep(lastRetry)
		synctest.Wait()
		if !s.state.Read().DerivesVirtualIPs() {
			t.Error("virtual IPs are not derived from names after a retry")
		}
	})
}

func TestVirtualIPs_ConfigEntriesOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.entry(`{"Kind":"service-defaults","Name":"plain","Protocol":"http"}`)
		s.entry(`{"Kind":"service-defaults","Name":"Outside","Destination":{"Addresses":["example.com"],"Port":443}}`)
		s.run()
		defer s.stop()
		if s.virtual("outside") == "" || s.virtual("plain") != "" {
			t.Errorf("a destination has %q, a service without proxies %q", s.virtual("outside"), s.virtual("plain"))
		}
		first := s.virtual("outside")
		var logs []configentry.Entry
		for i := range batch + 1 {
			logs = append(logs, s.entry(fmt.Sprintf(`{"Kind":"service-resolver","Name":"r%d","Redirect":{"Service":"plain"}}`, i)))
		}
		synctest.Wait()
		for _, e := range logs {
			if s.virtual(e.Name) == "" {
				t.Fatalf("%s has no virtual IP", e.Name)
			}
		}
		for _, e := range logs {
			if _, err := s.raft.Propose(t.Context(), fsm.ConfigEntryDelete{Kind: e.Kind, Scope: e.Scope, Name: e.Name}); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if current, err := s.state.Read().KeptVirtualIPs(); err != nil || len(current) != 1 || current[0].Address != first {
			t.Errorf("left are %+v, %v", current, err)
		}
	})
}

func TestVirtualIPs_TerminatingGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.entry(`{"Kind":"terminating-gateway","Name":"way-out","Services":[{"Name":"Legacy"},{"Name":"*"}]}`)
		s.run()
		defer s.stop()
		if s.virtual("legacy") == "" || s.virtual("db") != "" {
			t.Errorf("a linked service has %q, one that is not there %q", s.virtual("legacy"), s.virtual("db"))
		}
		db := fsm.Register{Node: catalog.Node{Node: "n", Address: "db.example.com", Scope: tenancy.Default}, Instance: &catalog.Instance{
			Node: "n", Service: catalog.Service{ID: "db", Service: "db", Port: 5432, Scope: tenancy.Default},
		}}
		if _, err := s.raft.Propose(t.Context(), db); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if s.virtual("db") == "" {
			t.Error("one that the wildcard stands for has none")
		}
	})
}

func TestVirtualIPs_ReplacedService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		called := s.entry(`{"Kind":"service-intentions","Name":"API","Sources":[{"Name":"web","Action":"allow"}]}`)
		s.run()
		defer s.stop()
		propose := func(c fsm.Command) {
			t.Helper()
			if _, err := s.raft.Propose(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		proxy := func(of string) fsm.Register {
			return fsm.Register{Node: catalog.Node{Node: "n", Address: "10.0.0.1", Scope: tenancy.Default}, Instance: &catalog.Instance{Node: "n", Service: catalog.Service{
				ID: of + "-proxy", Service: of + "-proxy", Kind: catalog.KindConnectProxy, Port: 20000, Scope: tenancy.Default, Proxy: catalog.Proxy{DestinationServiceName: of},
			}}}
		}
		if got := s.virtual("api"); got != "" {
			t.Errorf("a service that was never there has %s", got)
		}
		propose(proxy("api"))
		first := s.virtual("api")
		propose(fsm.Deregister{Scope: tenancy.Default, Node: "n"})
		propose(proxy("other"))
		propose(proxy("api"))
		if got := s.virtual("api"); first == "" || got != first {
			t.Errorf("the service had %q, and has %q", first, got)
		}
		propose(fsm.Deregister{Scope: tenancy.Default, Node: "n"})
		propose(fsm.ConfigEntryDelete{Kind: called.Kind, Scope: called.Scope, Name: called.Name})
		if got := s.virtual("api"); got != "" {
			t.Errorf("nobody speaks of the service any more, and it has %s", got)
		}
	})
}

// With a default sameness group a service has an address while another member offers it.
func TestVirtualIPs_SamenessGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.run()
		defer s.stop()
		propose := func(c fsm.Command) {
			t.Helper()
			if _, err := s.raft.Propose(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		register := func(in tenancy.Scope) {
			service := catalog.Service{ID: "api", Service: "api", Port: 80, Scope: in, Connect: catalog.Connect{Native: true}}
			node := catalog.Node{Node: "n", Address: "127.0.0.1", Scope: in}
			propose(fsm.Register{Node: node, Instance: &catalog.Instance{Node: "n", Service: service}})
		}
		team := tenancy.Scope{Partition: "team", Namespace: tenancy.DefaultName}
		propose(fsm.PartitionSet{Partition: tenancy.Partition{Name: "team"}})
		propose(fsm.PeeringSet{Peering: peering.Peering{ID: "p", Name: "west", Scope: tenancy.Default, State: peering.Active}})
		s.entry(`{"Kind":"sameness-group","Name":"all","DefaultForFailover":true,"IncludeLocal":true,
			"Members":[{"Peer":"west"},{"Partition":"team"}]}`)
		register(tenancy.Default)
		first := s.virtual("api")
		check := func(when, want string) {
			t.Helper()
			if got := s.virtual("api"); got != want || first == "" {
				t.Errorf("%s: the address is %q, want %q", when, got, want)
			}
		}
		api := peering.Import{Name: "api", Scope: tenancy.Default}
		propose(fsm.ImportSet{Peering: "p", Import: api, Nodes: []catalog.Node{{Node: "far", Address: "127.0.0.1"}},
			Instances: []catalog.Instance{{Node: "far", Service: catalog.Service{ID: "api", Service: "api"}}}})
		propose(fsm.Deregister{Scope: tenancy.Default, Node: "n"})
		check("only the peer has instances", first)
		register(team)
		propose(fsm.ImportSet{Peering: "p", Import: api})
		check("the other partition does not export its instances", "")
		propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindExportedServices, Name: "team", Scope: team,
			ExportedServices: &configentry.ExportedServices{Services: []configentry.ExportedService{
				{Name: "api", Namespace: tenancy.DefaultName, Consumers: []configentry.Consumer{{Partition: tenancy.DefaultName}}},
			}}}})
		check("the other partition exports them", first)
		propose(fsm.Deregister{Scope: team, Node: "n"})
		check("no member has instances", "")
	})
}
