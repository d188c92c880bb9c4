package fsm

import (
	"io"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	generators[119] = func(r *random) Command {
		c := VirtualIPsKeep{Keep: []configentry.Service{{Name: r.name(), Scope: r.scope()}}}
		if v := one[catalog.VirtualIP](r, state.TableVirtualIPs); v != nil {
			c.Drop = []configentry.Service{{Name: v.Name, Scope: v.Scope}}
		}
		return c
	}
	generators[130] = func(*random) Command { return VirtualIPsDerive{} }
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return []Command{VirtualIPsKeep{Keep: []configentry.Service{meshService("lonely")}}}, []sample{
			{119, VirtualIPsKeep{Keep: []configentry.Service{meshService("legacy")}, Drop: []configentry.Service{meshService("Lonely")}}, false},
			{130, VirtualIPsDerive{}, false},
		}
	})
}

func TestVirtualIPsKeep_WithoutInstances(t *testing.T) {
	m := newMachine()
	nowhere := configentry.Service{Name: "web", Scope: tenancy.Scope{Partition: "default", Namespace: "gone"}}
	if err := m.apply(t, VirtualIPsKeep{Keep: []configentry.Service{nowhere, meshService("web")}})[0]; err != nil {
		t.Fatal(err)
	}
	next := newMachine()
	if err := next.Restore(io.NopCloser(m.snapshot(t))); err != nil {
		t.Fatal(err)
	}
	kept, err := next.store.Read().KeptVirtualIPs()
	if err != nil || len(kept) != 1 || kept[0].Name != "web" || kept[0].Address != "240.0.0.1" {
		t.Errorf("after a snapshot: %+v, %v", kept, err)
	}
}

func TestVirtualIPs_DerivedAfterRestore(t *testing.T) {
	m := newMachine()
	m.apply(t, VirtualIPsDerive{})
	next := newMachine()
	if err := next.Restore(io.NopCloser(m.snapshot(t))); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*machine{m, next} {
		m.apply(t, VirtualIPsKeep{Keep: []configentry.Service{meshService("web")}})
		if v, err := m.store.Read().VirtualIP(nil, tenancy.Default, "web"); err != nil || v.Address != "249.198.125.83" {
			t.Errorf("%+v, %v", v, err)
		}
	}
}

func TestVirtualIPs_PurgedNamespace(t *testing.T) {
	m := newMachine()
	team := tenancy.Scope{Partition: "default", Namespace: "team"}
	m.apply(t, NamespaceSet{Namespace: tenancy.Namespace{Partition: "default", Name: "team"}})
	m.apply(t, VirtualIPsKeep{Keep: []configentry.Service{{Name: "web", Scope: team}, {Name: "db", Scope: team}, meshService("web")}})
	m.apply(t, NamespaceDelete{Partition: "default", Name: "team", Now: sampleTime}, NamespacePurge{Scope: team, Limit: 1}, NamespacePurge{Scope: team, Limit: 5}, NamespacePurge{Scope: team, Limit: 5})
	n, err := m.store.Read().Namespace(nil, "default", "team")
	if err != nil || n != nil {
		t.Fatalf("the namespace is still there: %+v, %v", n, err)
	}
	if kept, err := m.store.Read().KeptVirtualIPs(); err != nil || len(kept) != 1 || kept[0].Scope != tenancy.Default {
		t.Errorf("left: %+v, %v", kept, err)
	}
}
