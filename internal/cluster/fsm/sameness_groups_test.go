package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestSamenessGroup_References(t *testing.T) {
	const (
		group    = `{"Kind":"sameness-group","Name":"Shops","IncludeLocal":true,"Members":[{"Peer":"west"}]}`
		redirect = `{"Kind":"service-resolver","Name":"web","Redirect":{"SamenessGroup":"shops"}}`
		failover = `{"Kind":"service-resolver","Name":"web","Failover":{"*":{"SamenessGroup":"SHOPS"}}}`
		source   = `{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"api","SamenessGroup":"shops","Action":"deny"}]}`
		exports  = `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Consumers":[{"SamenessGroup":"shops"}]}]}`
	)
	m := newMachine()
	east := tenancy.Scope{Partition: "east", Namespace: "default"}
	m.apply(t, PartitionSet{Partition: tenancy.Partition{Name: "east"}})
	unused := ConfigEntryDelete{Kind: configentry.KindSamenessGroup, Scope: tenancy.Default, Name: "shops"}
	for _, text := range []string{redirect, failover, source} {
		if err := m.precheckAndApply(t, tenancy.Default, text); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "write that config entry first") {
			t.Errorf("before the group: %s: %v", text, err)
		}
	}
	if err := m.precheckAndApply(t, tenancy.Default, exports); err != nil {
		t.Errorf("exports before the group: %v", err)
	}
	m.apply(t, ConfigEntryDelete{Kind: configentry.KindExportedServices, Scope: tenancy.Default, Name: "default"})
	for _, s := range []tenancy.Scope{tenancy.Default, east, tenancy.Default} { // each partition has its own, and can replace it
		if err := m.precheckAndApply(t, s, group); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.precheckAndApply(t, east, strings.Replace(group, "Shops", "more", 1)); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), `belongs to the sameness-group "Shops" already`) {
		t.Errorf("a second group: %v", err)
	}
	for _, text := range []string{redirect, failover, source, exports} {
		if err := m.precheckAndApply(t, tenancy.Default, text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if err := m.apply(t, unused)[0]; errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "cannot be deleted") {
			t.Errorf("%s: the group is deleted: %v", text, err)
		}
		e := entry(tenancy.Default, text)
		m.apply(t, ConfigEntryDelete{Kind: e.Kind, Scope: e.Scope, Name: e.Name})
		if err := errors.Join(m.apply(t, unused, ConfigEntrySet{Entry: entry(tenancy.Default, group)})...); err != nil {
			t.Error(err)
		}
	}
}

// Commands of one batch do not see each other when they are checked before the log.
func TestSamenessGroup_OneBatch(t *testing.T) {
	set := func(text string) Command { return ConfigEntrySet{Entry: entry(tenancy.Default, text)} }
	first := set(`{"Kind":"sameness-group","Name":"one","IncludeLocal":true,"Members":[{"Peer":"west"}]}`)
	second := set(`{"Kind":"sameness-group","Name":"two","DefaultForFailover":true,"IncludeLocal":true,"Members":[{"Peer":"west"}]}`)
	deny := set(`{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"api","SamenessGroup":"one","Action":"deny"}]}`)
	remove := ConfigEntryDelete{Kind: configentry.KindSamenessGroup, Scope: tenancy.Default, Name: "one"}
	for _, tc := range []struct {
		name    string
		cmds    []Command
		refused int
	}{
		{"two groups", []Command{first, second}, 1},
		{"a group that is used", []Command{first, deny, remove}, 2},
		{"a group that is deleted", []Command{first, remove, deny}, 2},
	} {
		m, again := newMachine(), newMachine()
		for i, err := range m.apply(t, tc.cmds...) {
			if (errs.KindOf(err) == errs.Invalid) != (i == tc.refused) {
				t.Errorf("%s: command %d: %v", tc.name, i, err)
			}
		}
		again.apply(t, tc.cmds...)
		if got, want := again.dump(t), m.dump(t); got != want {
			t.Errorf("%s: the same log has another result:\n%s\n%s", tc.name, got, want)
		}
	}
}

// Proxies have a rule for each member in place of a source with a group.
func TestSamenessGroup_TooManySources(t *testing.T) {
	group := func(members int) Command {
		var list []string
		for i := range members {
			list = append(list, fmt.Sprintf(`{"Peer":"p%d"}`, i))
		}
		return ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"sameness-group","Name":"all","IncludeLocal":true,"Members":[`+strings.Join(list, ",")+`]}`)}
	}
	var sources []string
	for i := range 2048 {
		sources = append(sources, fmt.Sprintf(`{"Name":"s%d","SamenessGroup":"all","Action":"allow"}`, i))
	}
	all := entry(tenancy.Default, `{"Kind":"service-intentions","Name":"web","Sources":[`+strings.Join(sources, ",")+`]}`)
	one := all.ServiceIntentions.Sources[0]
	one.Name = "more"
	m := newMachine()
	for i, step := range []struct {
		cmd     Command
		refused bool
	}{
		{group(2), false},
		{ConfigEntrySet{Entry: all}, true},
		{group(1), false},
		{ConfigEntrySet{Entry: all}, false},
		{group(2), true},
		{IntentionSet{Destination: all.Destination(), Source: one, Create: true}, true},
	} {
		if err := m.apply(t, step.cmd)[0]; (errs.KindOf(err) == errs.Invalid) != step.refused {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
