package fsm

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func webDefaults(protocol string) configentry.Entry {
	return entry(tenancy.Default, `{"Kind":"service-defaults","Name":"web","Protocol":"`+protocol+`"}`)
}

func TestConfigEntry_CompareAndSet(t *testing.T) {
	m := newMachine()
	apply := func(c Command) error { return m.apply(t, c)[0] }
	set := func(protocol string, index uint64) error {
		return apply(ConfigEntrySet{Entry: webDefaults(protocol), Compare: true, IfIndex: index})
	}
	remove := func(index uint64) error {
		return apply(ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: tenancy.Default, Name: "web", Compare: true, IfIndex: index})
	}
	made := m.index + 2
	for _, c := range []struct {
		name string
		err  error
		want error
	}{
		{"changed before it is there", set("http", 5), ErrChanged},
		{"created", set("http", 0), nil},
		{"created again", set("grpc", 0), ErrChanged},
		{"the same content with another index", set("http", 1), nil},
		{"changed with another index", set("grpc", made+1), ErrChanged},
		{"changed", set("grpc", made), nil},
		{"deleted with an old index", remove(made), ErrChanged},
		{"deleted", remove(made + 4), nil},
		{"deleted again", remove(made + 4), ErrChanged},
	} {
		if !errors.Is(c.err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, c.err, c.want)
		}
	}
}

func TestConfigEntry_Validation(t *testing.T) {
	permissive := `"MutualTLSMode":"permissive"`
	for _, c := range []struct {
		name    string
		command Command
		text    string
	}{
		{"a namespace that does not exist", ConfigEntrySet{Entry: entry(tenancy.Scope{Partition: "default", Namespace: "nope"}, `{"Kind":"service-defaults","Name":"web"}`)}, `Namespace "nope" does not exist`},
		{"a partition that does not exist", IntentionSet{Destination: configentry.Service{Name: "*", Scope: tenancy.Scope{Partition: "nope", Namespace: "*"}},
			Source: caller("a", configentry.Allow)}, `Partition "nope" does not exist`},
		{"plain connections to a service", ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-defaults","Name":"web",`+permissive+`}`)}, "AllowEnablingPermissiveMutualTLS"},
		{"plain connections to all", ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global",`+permissive+`}`)}, "AllowEnablingPermissiveMutualTLS"},
		{"an intention twice", IntentionSet{Destination: meshService("db"), Source: caller("Web", configentry.Allow), Create: true},
			`Sources[2] defines "Web" more than once: this intention already exists; ` +
				"to change it, use consul intention create -replace or PUT /v1/connect/intentions/exact"},
		{"an intention of nothing", IntentionSet{Destination: meshService("db"), Source: caller("new", "")}, "Action must be set to 'allow' or 'deny'"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := replay(t, entryHistory()[:2])
			before := m.dump(t)
			err := m.apply(t, c.command)[0]
			if errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), c.text) || m.dump(t) != before {
				t.Errorf("got %v", err)
			}
		})
	}
	m := newMachine()
	errs := m.apply(t, IntentionSet{Destination: meshService("db"), Source: caller("a", configentry.Allow), IfID: intentionID})
	if !errors.Is(errs[0], ErrChanged) {
		t.Error(errs)
	}
}

// Existing logs contain such commands: earlier versions proposed sources as received, and applying them stopped every
// server.
func TestIntentionSet_SourceNotNormalised(t *testing.T) {
	wide := configentry.Service{Name: "*", Scope: tenancy.Scope{Partition: "default", Namespace: "*"}}
	peer, any, open := caller("web", configentry.Allow), caller("web", configentry.Allow), caller("web", configentry.Allow)
	peer.Peer, peer.Partition, any.Namespace, open.Namespace, open.Partition = "East", "", "*", "", ""
	for name, c := range map[string]IntentionSet{
		"a peer":               {Destination: meshService("api"), Source: peer},
		"a name in namespaces": {Destination: wide, Source: any},
		"no scope":             {Destination: meshService("api"), Source: open},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine()
			c.Source.LegacyID, c.Create, c.Now = intentionID, true, sampleTime
			if err := m.apply(t, c)[0]; err != nil {
				t.Fatal(err)
			}
			c.Source.Action, c.Create, c.IfID, c.Now = configentry.Deny, false, intentionID, expiry
			if err := m.apply(t, c)[0]; err != nil {
				t.Fatal(err)
			}
			_, s, err := m.store.Read().IntentionByID(nil, intentionID)
			if err != nil || s == nil || s.Action != configentry.Deny || !s.LegacyCreated.Equal(sampleTime) || !s.LegacyUpdated.Equal(expiry) {
				t.Errorf("%+v, %v", s, err)
			}
		})
	}
}

// CVE-2020-25201: repeating a write must not count as a change.
func TestCVE_2020_25201_RepeatedIntention(t *testing.T) {
	m := replay(t, entryHistory()[:2])
	again := caller("old", configentry.Allow)
	before := m.dump(t)
	for _, c := range []Command{
		IntentionSet{Destination: meshService("db"), Source: again, Now: sampleTime.Add(time.Hour)},
		IntentionSet{Destination: meshService("DB"), Source: caller("web", configentry.Deny), Now: sampleTime.Add(time.Hour)},
		IntentionDelete{Destination: meshService("db"), Source: meshService("nobody")},
		IntentionDelete{Destination: meshService("nowhere"), Source: meshService("web")},
		ConfigEntryDelete{Kind: configentry.KindMesh, Scope: tenancy.Default, Name: "mesh"},
	} {
		if err := m.apply(t, c)[0]; err != nil || m.dump(t) != before {
			t.Errorf("%T: %v", c, err)
		}
	}
}

func TestIntentionSet_IDs(t *testing.T) {
	m := replay(t, entryHistory()[:2])
	old := func() *configentry.Source {
		e, _, err := m.store.Read().ConfigEntry(nil, configentry.KindServiceIntentions, tenancy.Default, "db")
		if err != nil || e == nil {
			t.Fatal(e, err)
		}
		return e.Source(meshService("old"))
	}
	if s := old(); s.LegacyID != intentionID || !s.LegacyCreated.Equal(sampleTime) || !s.LegacyUpdated.Equal(sampleTime) {
		t.Errorf("created: %+v", s)
	}
	rewrite := func(id string) {
		m.apply(t, ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"old","Action":"deny"},
			{"Name":"other","Action":"allow","LegacyID":"`+id+`"}]}`)})
	}
	rewrite(intentionID)
	if s := old(); s.LegacyID != intentionID || s.Action != configentry.Deny {
		t.Errorf("rewritten as an entry: %+v", s)
	}
	e, s, err := m.store.Read().IntentionByID(nil, intentionID)
	if err != nil || s == nil || s.Name != "old" || e.Name != "db" || e.Source(meshService("other")).LegacyID != "" {
		t.Errorf("%+v, %+v, %v", e, s, err)
	}
	m.apply(t, IntentionDelete{Destination: meshService("db"), Source: meshService("old"), IfID: "another"})
	if old() == nil {
		t.Error("an intention with another ID was deleted")
	}
	m.apply(t, IntentionDelete{Destination: meshService("db"), Source: meshService("old"), IfID: intentionID},
		IntentionDelete{Destination: meshService("db"), Source: meshService("other")})
	if e, index, err := m.store.Read().ConfigEntry(nil, configentry.KindServiceIntentions, tenancy.Default, "db"); e != nil || index != m.index || err != nil {
		t.Errorf("the last source leaves %+v at %d, %v", e, index, err)
	}
}

// A server without support for the written form of an entry drops the field, but returns the same responses and
// indexes.
func TestConfigEntry_WrittenFormUnknown(t *testing.T) {
	knows, ignores := newMachine(), newMachine()
	for i, rest := range []string{
		``, `,"Namespace":"default"`, `,"Namespace":"default","Description":"x"`, `,"Description":"x"`, `,"Description":"x","Partition":"default"`,
	} {
		e := written(tenancy.Default, `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"allow"`+rest+`}]}`)
		for _, compare := range []bool{true, false} {
			got := knows.apply(t, ConfigEntrySet{Entry: e, Compare: compare})[0]
			want := ignores.apply(t, ConfigEntrySet{Entry: e.WithoutWritten(), Compare: compare})[0]
			if !errors.Is(got, want) {
				t.Errorf("step %d: %v, and where the text is not known %v", i, got, want)
			}
		}
		var found [2]*configentry.Entry
		for n, m := range []*machine{knows, ignores} {
			var err error
			if found[n], _, err = m.store.Read().ConfigEntry(nil, e.Kind, e.Scope, e.Name); err != nil {
				t.Fatal(err)
			}
		}
		if found[0].ModifyIndex != found[1].ModifyIndex || found[0].Hash() != found[1].Hash() {
			t.Errorf("step %d: index %d, and where the text is not known %d", i, found[0].ModifyIndex, found[1].ModifyIndex)
		}
		if !reflect.DeepEqual(found[0].Written, e.Written) {
			t.Errorf("step %d: %+v was written, and %+v kept", i, e.Written, found[0].Written)
		}
	}
}
