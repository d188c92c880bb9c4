package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

func nested(levels int) any {
	v := any("x")
	for range levels {
		v = []any{v}
	}
	return v
}

func TestEncode_DecodableOnly(t *testing.T) {
	refused := 0
	for levels := maxNesting - 50; levels < maxNesting+50; levels++ {
		m := method(tenancy.Default, "deep")
		m.Config = map[string]any{"v": nested(levels)}
		entry, err := Encode(AuthMethodSet{Method: m})
		if err != nil {
			if refused++; errs.KindOf(err) != errs.Invalid {
				t.Fatal(err)
			}
		} else if _, err := Decode(entry); err != nil {
			t.Fatalf("%d levels: %v", levels, err)
		}
	}
	if refused == 0 || refused == 100 {
		t.Errorf("%d of 100 are refused", refused)
	}
}

// Raft deletes the log entries before a snapshot, so an unreadable snapshot must not count.
func TestSnapshot_UnreadableRow(t *testing.T) {
	m := newMachine()
	deep := method(tenancy.Default, "deep")
	deep.Config = map[string]any{"v": nested(2 * maxNesting)}
	methods := []authmethod.Method{deep}
	for i := range 4 * batchRows { // encoded before and after it
		methods = append(methods, method(tenancy.Default, fmt.Sprint("a-", i)), method(tenancy.Default, fmt.Sprint("z-", i)))
	}
	tx := m.store.Write(m.index)
	for _, one := range methods {
		if err := tx.PutAuthMethod(one); err != nil {
			t.Fatal(err)
		}
	}
	tx.Commit()
	snap, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sink := &memorySink{}
	if err := snap.Persist(sink); err == nil || !sink.canceled || sink.closed {
		t.Errorf("%v, canceled: %v, closed: %v", err, sink.canceled, sink.closed)
	}
}

// Earlier versions stored rows that are larger than today's limit.
func TestRestore_LargeRow(t *testing.T) {
	begin := binary.AppendUvarint(binary.AppendUvarint(append([]byte(snapshotMagic), snapshotFormat), 63), 200<<20)
	if _, err := Verify(bytes.NewReader(begin)); !errors.Is(err, errTruncatedSnapshot) {
		t.Errorf("the row of which only the size is there: %v", err)
	}
}

func TestPrecheck_SharedRowSize(t *testing.T) {
	m := newMachine()
	tags := func(n, size int) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf("%0*d", size, i))
		}
		return all
	}
	path := &configentry.HTTPPermission{PathPrefix: "/" + strings.Repeat("p", 10<<10)}
	sources := make([]configentry.Source, maxSharedRowBytes/(10<<10)+1)
	for i := range sources {
		sources[i] = configentry.Source{Name: fmt.Sprint(i), Permissions: []configentry.Permission{{Action: configentry.Allow, HTTP: path}}}
	}
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	full := configentry.Entry{
		Kind: configentry.KindServiceIntentions, Name: "web", Scope: tenancy.Default,
		ServiceIntentions: &configentry.ServiceIntentions{Sources: sources},
	}
	if err := full.Normalize(); err != nil {
		t.Fatal(err)
	}
	all := tags(2*maxSharedRowBytes/1000, 1000) // above the limit: stored by an earlier version
	for _, err := range m.apply(t, Register{Node: node(tenancy.Default, "n", ""), Instance: service(tenancy.Default, "1", "web", all...)},
		ConfigEntrySet{Entry: full}) {
		if err != nil {
			t.Fatal(err)
		}
	}
	register := func(name string, tags ...string) Register {
		return Register{Node: node(tenancy.Default, "n", ""), Instance: service(tenancy.Default, "2", name, tags...)}
	}
	inTxn := func(v kv.Verb, r Register) Txn {
		return Txn{Ops: []TxnOp{{Service: &ServiceOp{Verb: v, Service: *r.Instance}}}}
	}
	intention := func(source string) IntentionSet {
		s, err := configentry.Source{Name: source, Action: configentry.Allow}.Normalized(web)
		if err != nil {
			t.Fatal(err)
		}
		return IntentionSet{Destination: web, Source: s}
	}
	for _, tc := range []struct {
		name string
		cmd  Command
		fits bool
	}{
		{"a new tag", register("web", "new"), false},
		{"a new tag in another form of the name", register("WEB", all[0], "new"), false},
		{"tags that are there", register("web", all[0], all[1]), true},
		{"no tag", register("web"), true},
		{"another service", register("api", "new"), true},
		{"a new tag in a transaction", inTxn(kv.Set, register("web", "new")), false},
		{"a deletion in a transaction", inTxn(kv.Delete, register("web", "new")), true},
		{"a new intention", intention("new"), false},
		{"an intention that is there", intention("7"), true},
		{"a key", KVOp{Verb: kv.Set, Pair: kv.Pair{Key: "k", Scope: tenancy.Default}}, true},
	} {
		if err := New(m.store).Precheck(tc.cmd); (err == nil) != tc.fits || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

func TestPrecheck_NameLength(t *testing.T) {
	m := newMachine()
	long, known := strings.Repeat("n", 64), strings.Repeat("k", 64)
	wide := tenancy.Scope{Partition: strings.Repeat("p", 63), Namespace: strings.Repeat("n", 63)}
	first := node(tenancy.Default, "a", "")
	first.Datacenter = "eu-central-1"
	m.apply(t, Register{Node: first, Instance: service(tenancy.Default, "1", known)})
	m.apply(t, Register{Node: node(tenancy.Default, "agent", ""), Checks: []catalog.Check{{Node: "agent", CheckID: catalog.SerfHealth, Scope: tenancy.Default, Status: catalog.Passing}}})
	instance := func(node, name string, kind catalog.Kind, s tenancy.Scope) Register {
		i := &catalog.Instance{Node: node, Service: catalog.Service{ID: "x", Service: name, Kind: kind, Scope: s}}
		if kind == catalog.KindConnectProxy {
			i.Service.Service, i.Proxy.DestinationServiceName = name+"-sidecar-proxy", name
		}
		return Register{Node: catalog.Node{Node: node, Scope: s.PartitionRoot()}, Instance: i}
	}
	entry := func(text string) ConfigEntrySet {
		e, err := configentry.DecodeJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		e.Scope = tenancy.Default
		return ConfigEntrySet{Entry: *e}
	}
	for _, tc := range []struct {
		name string
		cmd  Command
		says string // "" for no error
	}{
		{"as long as a label", instance("n", long[1:], catalog.KindTypical, tenancy.Default), ""},
		{"longer", instance("n", long, catalog.KindTypical, tenancy.Default), `Service name "nnn`},
		{"longer in a transaction", Txn{Ops: []TxnOp{{Service: &ServiceOp{Verb: kv.Set, Service: *instance("n", long, catalog.KindTypical, tenancy.Default).Instance}}}}, "at most 63"},
		{"known before", instance("n", known, catalog.KindTypical, tenancy.Default), ""},
		{"from an agent", instance("agent", long, catalog.KindTypical, tenancy.Default), ""},
		{"a sidecar, whose own name is longer", instance("n", long[1:], catalog.KindConnectProxy, tenancy.Default), ""},
		{"a sidecar of a longer one", instance("n", long, catalog.KindConnectProxy, tenancy.Default), "Proxy.DestinationServiceName"},
		{"too long together in TLS", instance("n", long[1:], catalog.KindConnectProxy, wide),
			"namespace, partition and datacenter together are 5 bytes too long for a TLS server name"},
		{"an entry", entry(`{"Kind":"service-defaults","Name":"` + long + `"}`), `Name "nnn`},
		{"an entry of a known service", entry(`{"Kind":"service-defaults","Name":"` + known + `"}`), ""},
		{"a subset", entry(`{"Kind":"service-resolver","Name":"` + known + `","Subsets":{"` + long[1:] + `":{}}}`), ""},
	} {
		err := New(m.store).Precheck(tc.cmd)
		if (err == nil) != (tc.says == "") || err != nil && (errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), tc.says)) {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

// Commands from a server with other validation, or never produced by API requests, may fail, but must not stop a server
// or change the state.
func TestApply_InvalidCommands(t *testing.T) {
	tier.In(t, "ci:long")
	for _, start := range []func() *machine{newMachine, func() *machine { return setUp(t) }} {
		one, other := start(), start()
		for _, kind := range slices.Sorted(maps.Keys(kinds)) { // the order matters: each command finds what the earlier ones left
			for _, c := range []Command{kinds[kind], filled(t, kinds[kind])} {
				if raise, ok := c.(FormatRaise); ok && raise.Version > FormatVersion() {
					continue // has to stop the server
				}
				before := one.dump(t)
				got, want := one.apply(t, c)[0], other.apply(t, c)[0]
				if (got == nil) != (want == nil) || one.dump(t) != other.dump(t) {
					t.Fatalf("kind %d: %v here and %v there", kind, got, want)
				}
				if got != nil && one.dump(t) != before {
					t.Errorf("kind %d failed and has changed something: %v", kind, got)
				}
			}
		}
		if _, err := Verify(one.snapshot(t)); err != nil {
			t.Error(err)
		}
	}
}

// filled returns a command of the same type as c with all fields set.
func filled(t *testing.T, c Command) Command {
	t.Helper()
	v, n := reflect.New(reflect.TypeOf(c)).Elem(), 0
	fill(t, v, &n)
	return v.Interface().(Command)
}
