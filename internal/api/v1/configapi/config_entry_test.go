package configapi_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// entrySamples has an entry of each kind, by name.
var entrySamples = map[string]string{
	"web":     `{"Kind":"service-defaults","Name":"web"}`,
	"global":  `{"Kind":"proxy-defaults","Name":"global"}`,
	"db":      `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"allow"}]}`,
	"mesh":    `{"Kind":"mesh"}`,
	"door":    `{"Kind":"ingress-gateway","Name":"door"}`,
	"default": `{"Kind":"exported-services","Name":"default","Services":[{"Name":"*","Consumers":[{"Partition":"east"}]}]}`,
}

// In CVE-2023-2816, permission for the entry of a service also allowed changes of other entries. Each caller can read
// and write the entries in the documentation's table.
func TestCVE_2023_2816_PermissionsOfEachKind(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	for _, text := range entrySamples {
		w.Set(tenancy.Default, text)
	}
	for _, c := range []struct{ rules, reads, writes string }{
		{``, "global mesh", ""},
		{`service "web" { policy = "read" }`, "global mesh web", ""},
		{`service "web" { policy = "write" }`, "global mesh web", "web"},
		{`service "db" { policy = "write" }`, "db global mesh", ""},
		{`service "db" { policy = "read" intentions = "write" }`, "db global mesh", "db"},
		{`service "db" { policy = "write" intentions = "deny" }`, "global mesh", ""},
		{`mesh = "read"`, "default global mesh", ""},
		{`service "door" { policy = "write" }`, "door global mesh", ""},
		{`mesh = "write"`, "default global mesh", "default door global mesh"},
		{`operator = "write"`, "default global mesh", "default door global mesh"},
		{`operator = "write" mesh = "deny"`, "global mesh", ""},
		{`service_prefix "" { policy = "write" intentions = "write" } mesh = "write"`, "db default door global mesh web", "db default door global mesh web"},
	} {
		caller := w.Caller(tenancy.Default, c.rules)
		var reads, writes []string
		for _, name := range []string{"db", "default", "door", "global", "mesh", "web"} {
			e := w.Entry(tenancy.Default, entrySamples[name])
			req := configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: e.Kind, Name: name}
			got, _, err := w.Entries.Get(apitest.Ctx, caller, req)
			list, meta, listErr := w.Entries.List(apitest.Ctx, caller, configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: e.Kind})
			if (err == nil) != (len(list) == 1) || meta.FilteredByACLs != (len(list) == 0) || listErr != nil {
				t.Errorf("%s: %s: %v, but the list is %v, %v", c.rules, name, err, list, listErr)
			}
			if err == nil && got != nil {
				reads = append(reads, name)
			}
			_, err = w.Entries.Set(apitest.Ctx, caller, e, nil)
			never := uint64(1)
			_, deleteErr := w.Entries.Delete(apitest.Ctx, caller, req, &never)
			if (err == nil) != (deleteErr == nil) || err != nil && errs.KindOf(err) != errs.Denied {
				t.Errorf("%s: write %s: %v, delete: %v", c.rules, name, err, deleteErr)
			}
			if err == nil {
				writes = append(writes, name)
			}
		}
		if r, wr := strings.Join(reads, " "), strings.Join(writes, " "); r != c.reads || wr != c.writes {
			t.Errorf("%s reads %q, want %q, and writes %q, want %q", c.rules, r, c.reads, wr, c.writes)
		}
	}
}

func TestConfigEntries_Scopes(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	team, east := w.In("default", "team"), w.In("east", "default")
	for _, s := range []tenancy.Scope{tenancy.Default, team, east} {
		w.Set(s, entrySamples["web"])
		w.Set(s, entrySamples["mesh"])
	}
	rows, _, err := w.Entries.List(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Scope: team, Kind: configentry.KindServiceDefaults})
	if err != nil || len(rows) != 1 || rows[0].Scope != team {
		t.Errorf("%v, %v", rows, err)
	}
	found, _, err := w.Entries.Get(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Scope: team, Kind: configentry.KindMesh, Name: "mesh"})
	if err != nil || found.Scope != tenancy.Default {
		t.Errorf("%v, %v", found, err)
	}
	rows, _, err = w.Entries.List(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: configentry.KindServiceDefaults, Filter: `Name == "web" and Protocol == ""`})
	if err != nil || len(rows) != 1 {
		t.Errorf("%v, %v", rows, err)
	}
	_, _, err = w.Entries.List(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: configentry.KindServiceDefaults, Filter: `Sources is empty`})
	const invalid = `Failed to create boolean expression evaluator: Selector "Sources" is not valid: the fields are Kind, Name, `
	if errs.KindOf(err) != errs.Invalid || !strings.HasPrefix(err.Error(), invalid) {
		t.Errorf("a filter with a field of another kind returned %v, want %s…", err, invalid)
	}
}

func TestConfigEntries_CAS(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	at := func(index uint64) *uint64 { return &index }
	e := w.Entry(tenancy.Default, `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)
	req := configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: e.Kind, Name: "web"}
	step := func(what string, want bool, done bool, err error) {
		t.Helper()
		if done != want || err != nil {
			t.Errorf("%s: %v, %v", what, done, err)
		}
	}
	set := func(what string, cas *uint64, want bool) {
		t.Helper()
		done, err := w.Entries.Set(apitest.Ctx, w.Root, e, cas)
		step(what, want, done.Done, err)
	}
	set("create", at(0), true)
	e.ServiceDefaults.Protocol = "grpc"
	set("create again", at(0), false)
	got, _, _ := w.Entries.Get(apitest.Ctx, w.Root, req)
	set("change", at(got.ModifyIndex), true)
	set("the same with an old index", at(got.ModifyIndex), true)
	done, err := w.Entries.Delete(apitest.Ctx, w.Root, req, at(got.ModifyIndex))
	step("delete with an old index", false, done.Done, err)
	done, err = w.Entries.Delete(apitest.Ctx, w.Root, req, nil)
	step("delete", true, done.Done, err)
	done, err = w.Entries.Delete(apitest.Ctx, w.Root, req, nil)
	step("delete again", true, done.Done, err)
	_, err = w.Entries.Set(apitest.Ctx, w.Root, w.Entry(tenancy.Default, `{"Kind":"service-defaults","Name":"*"}`), nil)
	apitest.WantError(t, err, errs.Invalid, "service-defaults name must be the name of a service, and not a wildcard")
}

// A blocking query for an entry returns when the entry changes or the permission ends, and for no other reason.
func TestConfigEntries_BlockingQuery(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*apitest.EntryWorld)
		wakes  bool
	}{
		{"changed", func(w *apitest.EntryWorld) {
			w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`)
		}, true},
		{"deleted", func(w *apitest.EntryWorld) {
			apitest.Must(w.Entries.Delete(apitest.Ctx, w.Root, configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: configentry.KindServiceDefaults, Name: "web"}, nil))(w.T)
		}, true},
		{"another's change", func(w *apitest.EntryWorld) { w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api"}`) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewEntryWorld(t)
				w.Set(tenancy.Default, entrySamples["web"])
				req := configapi.ConfigEntryRead{Scope: tenancy.Default, Kind: configentry.KindServiceDefaults, Name: "web"}
				_, meta, err := w.Entries.Get(apitest.Ctx, w.Root, req)
				if err != nil {
					t.Fatal(err)
				}
				go func() {
					time.Sleep(time.Second)
					c.change(w)
				}()
				began := time.Now()
				req.Read = operation.Read{MinIndex: meta.Index, MaxWait: time.Minute}
				_, after, err := w.Entries.Get(apitest.Ctx, w.Root, req)
				if err != nil || (time.Since(began) == time.Second) != c.wakes || (after.Index > meta.Index) != c.wakes {
					t.Errorf("index %d, then %d after %v, %v", meta.Index, after.Index, time.Since(began), err)
				}
			})
		})
	}
}

func TestConfigEntries_ExportedServices(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	for _, name := range []string{"web", "consul"} {
		w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Instance: &catalog.Instance{Service: catalog.Service{ID: name, Service: name, Scope: tenancy.Default}}})
	}
	list, _, err := w.Entries.Exported(apitest.Ctx, w.Root, tenancy.Default, operation.Read{})
	if err != nil || list == nil || len(list) != 0 {
		t.Errorf("%v, %v", list, err)
	}
	w.Set(tenancy.Default, `{"Kind":"exported-services","Name":"default","Services":[{"Name":"*","Consumers":[{"Partition":"east"}]},
		{"Name":"api","Consumers":[{"Peer":"p"}]},{"Name":"web","Consumers":[{"Partition":"east"},{"Partition":"west"}]}]}`)
	list, _, err = w.Entries.Exported(apitest.Ctx, w.Root, tenancy.Default, operation.Read{})
	if err != nil || len(list) != 2 || list[0].Service != "api" || list[0].Consumers.Peers[0] != "p" || strings.Join(list[1].Consumers.Partitions, " ") != "east west" {
		t.Errorf("%+v, %v", list, err)
	}
	_, _, err = w.Entries.Exported(apitest.Ctx, w.Caller(tenancy.Default, `service_prefix "" { policy = "write" }`), tenancy.Default, operation.Read{})
	if errs.KindOf(err) != errs.Denied {
		t.Error(err)
	}
}

func end(s tenancy.Scope, name string) configentry.Service {
	return configentry.Service{Name: name, Scope: s}
}

func from(name string, action configentry.Action) configentry.Source {
	return configentry.Source{Name: name, Partition: "default", Namespace: "default", Action: action}
}

func TestIntentions_Permissions(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	db := end(tenancy.Default, "db")
	id := apitest.Must(w.Intentions.Create(apitest.Ctx, w.Root, db, from("web", configentry.Allow)))(t)
	for _, c := range []struct {
		rules                      string
		read, check, match, writes bool
	}{
		{``, false, false, false, false},
		{`service "web" { policy = "write" intentions = "write" }`, false, false, false, false},
		{`service "db" { policy = "read" }`, true, true, true, false},
		{`service "db" { policy = "write" }`, true, true, true, false},
		{`service "db" { policy = "deny" intentions = "read" }`, true, false, true, false},
		{`service "db" { policy = "read" intentions = "write" }`, true, true, true, true},
		{`service_prefix "" { policy = "read" intentions = "deny" }`, false, true, false, false},
	} {
		caller := w.Caller(tenancy.Default, c.rules)
		bare := func(what string, err error, may bool) {
			t.Helper()
			if may != (err == nil) || err != nil && err.Error() != "Permission denied" {
				t.Errorf("%s: %s: %v", c.rules, what, err)
			}
		}
		full := func(what string, err error, may bool) {
			t.Helper()
			if may != (err == nil) || err != nil && (errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), "lacks permission")) {
				t.Errorf("%s: %s: %v", c.rules, what, err)
			}
		}
		ends := configapi.IntentionRead{Source: end(tenancy.Default, "web"), Destination: db}
		_, _, err := w.Intentions.Get(apitest.Ctx, caller, ends)
		full("get", err, c.read)
		_, _, err = w.Intentions.ByID(apitest.Ctx, caller, id, operation.Read{})
		full("get by ID", err, c.read)
		_, _, err = w.Intentions.Check(apitest.Ctx, caller, ends)
		full("check", err, c.check)
		_, _, err = w.Intentions.Match(apitest.Ctx, caller, configapi.IntentionMatch{By: intention.ByDestination, Services: []configentry.Service{db}})
		full("match", err, c.match)
		list, meta, err := w.Intentions.List(apitest.Ctx, caller, configapi.IntentionList{Scope: tenancy.Default})
		if err != nil || (len(list) == 1) != c.read || meta.FilteredByACLs == c.read {
			t.Errorf("%s: list: %v, %+v, %v", c.rules, list, meta, err)
		}
		bare("put", w.Intentions.Put(apitest.Ctx, caller, db, from("web", configentry.Allow), nil), c.writes)
		bare("update", w.Intentions.Update(apitest.Ctx, caller, id, db, from("web", configentry.Allow)), c.writes)
		bare("delete what is not there", w.Intentions.Delete(apitest.Ctx, caller, end(tenancy.Default, "x"), db, "", nil), c.writes)
		if !c.writes {
			_, err = w.Intentions.Create(apitest.Ctx, caller, db, from("new", configentry.Allow))
			bare("create", err, false)
			bare("delete by ID", w.Intentions.DeleteByID(apitest.Ctx, caller, id), false)
		}
	}
}

func TestIntentions_Match(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	east, wide := w.In("east", "default"), tenancy.Scope{Partition: "default", Namespace: "*"}
	all := configentry.Source{Name: "*", Partition: "default", Namespace: "*", Action: configentry.Deny}
	w.Put(end(tenancy.Default, "db"), from("web", configentry.Allow))
	w.Put(end(tenancy.Default, "*"), from("web", configentry.Deny))
	w.Put(end(wide, "*"), all)
	w.Put(end(tenancy.Default, "api"), from("cron", configentry.Allow))
	w.Put(end(east, "db"), from("web", configentry.Allow))
	for _, c := range []struct {
		by      intention.By
		service configentry.Service
		want    string
	}{
		{intention.ByDestination, end(tenancy.Default, "db"), "web=>db 9, web=>* 6, *=>* 1"},
		{intention.ByDestination, end(tenancy.Default, "nobody"), "web=>* 6, *=>* 1"},
		{intention.ByDestination, end(east, "db"), "web=>db 9"},
		{intention.BySource, end(tenancy.Default, "web"), "web=>db 9, web=>db 9, web=>* 6, *=>* 1"},
		{intention.BySource, end(east, "web"), ""},
	} {
		lists, _, err := w.Intentions.Match(apitest.Ctx, w.Root, configapi.IntentionMatch{By: c.by, Services: []configentry.Service{c.service}})
		if err != nil {
			t.Fatal(err)
		}
		if got := intentionNames(lists[0]); got != c.want {
			t.Errorf("%s %v: %s, want %s", c.by, c.service, got, c.want)
		}
	}
	// Services of other partitions are filtered by permission.
	caller := w.Caller(tenancy.Default, `service_prefix "" { policy = "read" }`)
	lists, _, err := w.Intentions.Match(apitest.Ctx, caller, configapi.IntentionMatch{By: intention.BySource, Services: []configentry.Service{end(tenancy.Default, "web")}})
	if err != nil || intentionNames(lists[0]) != "web=>db 9, web=>* 6" {
		t.Errorf("%v, %v", lists, err)
	}
	list, _, err := w.Intentions.List(apitest.Ctx, w.Root, configapi.IntentionList{Scope: wide, Filter: `Precedence == 6 or SourceName == cron`})
	if err != nil || intentionNames(list) != "cron=>api 9, web=>* 6" {
		t.Errorf("%v, %v", list, err)
	}
}

func intentionNames(list []intention.Intention) string {
	var names []string
	for _, i := range list {
		names = append(names, i.SourceName+"=>"+i.DestinationName+" "+string(rune('0'+i.Precedence)))
	}
	return strings.Join(names, ", ")
}

func TestIntentions_DefaultPolicy(t *testing.T) {
	for _, c := range []struct {
		policy             string
		acls, allow, wants bool
	}{
		{"", true, false, false}, {"", true, true, true}, {"", false, false, true},
		{"allow", true, false, true}, {"deny", false, true, false}, {"deny", true, true, false},
	} {
		w := apitest.NewEntryWorld(t)
		w.Resolver.Enabled, w.Resolver.DefaultPolicyAllow, w.Intentions.DefaultPolicy = c.acls, c.allow, c.policy
		d, _, err := w.Intentions.Check(apitest.Ctx, acl.Caller{Authorizer: acl.AllowAll()}, configapi.IntentionRead{Source: end(tenancy.Default, "a"), Destination: end(tenancy.Default, "b")})
		if err != nil || d.Allowed != c.wants {
			t.Errorf("%+v: %v, %v", c, d, err)
		}
	}
}

func TestIntentions_ByID(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	db := end(tenancy.Default, "db")
	s := from("web", configentry.Allow)
	s.LegacyMeta = map[string]string{"a": "b"}
	id := apitest.Must(w.Intentions.Create(apitest.Ctx, w.Root, db, s))(t)
	_, err := w.Intentions.Create(apitest.Ctx, w.Root, db, s)
	apitest.WantError(t, err, errs.Invalid, `Sources[1] defines "web" more than once: this intention already exists; `+
		"to change it, use consul intention create -replace or PUT /v1/connect/intentions/exact")
	i, _, err := w.Intentions.ByID(apitest.Ctx, w.Root, strings.ToUpper(id), operation.Read{})
	if err != nil || i.SourceName != "web" || i.Meta["a"] != "b" || !i.CreatedAt.Equal(w.Clock) {
		t.Errorf("%+v, %v", i, err)
	}
	apitest.WantError(t, w.Intentions.Update(apitest.Ctx, w.Root, id, end(tenancy.Default, "other"), s), errs.Invalid, "the destination of an intention cannot be changed")
	apitest.WantError(t, w.Intentions.Update(apitest.Ctx, w.Root, apitest.SomeID, db, s), errs.NotFound, "Cannot modify non-existent intention: '"+apitest.SomeID+"'")
	if err := w.Intentions.Update(apitest.Ctx, w.Root, id, db, from("moved", configentry.Deny)); err != nil {
		t.Error(err)
	}
	i, _, err = w.Intentions.ByID(apitest.Ctx, w.Root, id, operation.Read{})
	if err != nil || i.SourceName != "moved" || i.Action != configentry.Deny || len(i.Meta) != 0 {
		t.Errorf("%+v, %v", i, err)
	}
	_, _, err = w.Intentions.ByID(apitest.Ctx, w.Root, "short", operation.Read{})
	apitest.WantError(t, err, errs.Invalid,
		"failed config entry lookup: index error: UUID must be 36 characters; the intention ID in the request is not a UUID")
	for range 2 {
		if err := w.Intentions.DeleteByID(apitest.Ctx, w.Root, id); err != nil {
			t.Error(err)
		}
	}
	if i, _, err := w.Intentions.ByID(apitest.Ctx, w.Root, id, operation.Read{}); i != nil || err != nil {
		t.Errorf("%+v, %v", i, err)
	}
}

// A source with the same callers in another spelling replaces the existing intention.
func TestIntentions_SourceSpelling(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	db, s := end(tenancy.Default, "db"), from("web", configentry.Allow)
	s.Partition, s.Peer = "", "East"
	id := apitest.Must(w.Intentions.Create(apitest.Ctx, w.Root, db, s))(t)
	s.Action, s.Peer = configentry.Deny, "EAST"
	if err := w.Intentions.Put(apitest.Ctx, w.Root, db, s, nil); err != nil {
		t.Fatal(err)
	}
	i, _, err := w.Intentions.ByID(apitest.Ctx, w.Root, id, operation.Read{})
	if err != nil || i == nil || i.Action != configentry.Deny || i.SourcePeer != "east" {
		t.Errorf("%+v, %v", i, err)
	}
	s.Peer = "*"
	_, err = w.Intentions.Create(apitest.Ctx, w.Root, db, s)
	apitest.WantError(t, err, errs.Invalid, "Sources[0]: Peer and Partition cannot be the wildcard '*'")
}

// A pipeline can write again what an earlier release has stored.
func TestConfigEntries_StoredLongHeader(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"a","Protocol":"http"}`)
	text := `{"Kind":"service-router","Name":"a","Routes":[{"Destination":{"RequestHeaders":{"Set":{"x":"` + strings.Repeat("a",
		17000) + `"}}}}]}`
	stored := w.Entry(tenancy.Default, text)
	if err := stored.Normalize(); err != nil {
		t.Fatal(err)
	}
	apitest.Must(w.Entries.Raft.Propose(apitest.Ctx, fsm.ConfigEntrySet{Entry: stored}))(t)
	if done, err := w.Entries.Set(apitest.Ctx, w.Root, w.Entry(tenancy.Default, text), nil); !done.Done || err != nil {
		t.Errorf("Set() of the stored entry = %v, %v, want success", done, err)
	}
}
