package queryapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/api/v1/queryapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// queryTest has web on node a with passing checks, and on node b with a warning.
type queryTest struct {
	*apitest.CatalogWorld
	*queryapi.API
}

func newQueryTest(t testing.TB) queryTest {
	w := apitest.NewFilledCatalogWorld(t)
	return queryTest{w, &queryapi.API{Backend: w.Backend, Catalog: w.Catalog}}
}

func (w queryTest) create(caller acl.Caller, q state.Query) (string, error) {
	return w.Create(apitest.Ctx, caller, "dc1", q)
}

func (w queryTest) must(q state.Query) string {
	w.T.Helper()
	return apitest.Must(w.create(w.Root, q))(w.T)
}

// execute returns the sorted names of the nodes in the result.
func (w queryTest) execute(caller acl.Caller, x queryapi.Execution) (*queryapi.Found, string, error) {
	x.Datacenter, x.Agent = "dc1", "a"
	found, _, err := w.Execute(apitest.Ctx, caller, x)
	var nodes []string
	if found != nil {
		for _, row := range found.Nodes {
			nodes = append(nodes, row.Node.Node)
		}
	}
	slices.Sort(nodes)
	return found, strings.Join(nodes, " "), err
}

func web(s state.QueryService) state.Query {
	s.Service = "web"
	return state.Query{Name: "q", Service: s}
}

func TestExecute_SelectsInstances(t *testing.T) {
	for _, tc := range []struct {
		name  string
		query state.QueryService
		x     queryapi.Execution
		nodes string
	}{
		{"all that are not critical", state.QueryService{}, queryapi.Execution{}, "a b"},
		{"a few", state.QueryService{}, queryapi.Execution{Limit: 1, Near: "a"}, "a"},
		{"only passing", state.QueryService{OnlyPassing: true}, queryapi.Execution{}, "a"},
		{"a check does not count", state.QueryService{OnlyPassing: true, IgnoreCheckIDs: []string{"web:2"}}, queryapi.Execution{}, "a b"},
		{"with a tag, in any case", state.QueryService{Tags: []string{"blue"}}, queryapi.Execution{}, "a"},
		{"without a tag", state.QueryService{Tags: []string{"!V1"}}, queryapi.Execution{}, "b"},
		{"with and without", state.QueryService{Tags: []string{"v1", "!blue"}}, queryapi.Execution{}, ""},
		{"node meta", state.QueryService{NodeMeta: map[string]string{"rack": "2", "zone": "x"}}, queryapi.Execution{}, "b"},
		{"node meta that nobody has", state.QueryService{NodeMeta: map[string]string{"rack": "3"}}, queryapi.Execution{}, ""},
		{"service meta", state.QueryService{ServiceMeta: map[string]string{"version": "2"}}, queryapi.Execution{}, ""},
		{"what takes mesh traffic", state.QueryService{Connect: true}, queryapi.Execution{}, "b"},
		{"the same, as the request says", state.QueryService{}, queryapi.Execution{Connect: true}, "b"},
	} {
		w := newQueryTest(t)
		id := w.must(web(tc.query))
		for _, name := range []string{"q", "Q", id, strings.ToUpper(id)} {
			tc.x.Name = name
			if found, nodes, err := w.execute(w.Root, tc.x); err != nil || nodes != tc.nodes || found.Service != "web" || found.Failovers != 0 {
				t.Errorf("%s, as %s: %q, %+v, %v", tc.name, name, nodes, found, err)
			}
		}
	}
}

func TestExecute_LongestTemplate(t *testing.T) {
	w := newQueryTest(t)
	template := func(name, regexp string, s state.QueryService) {
		w.must(state.Query{Name: name, Template: state.QueryTemplate{Type: "name_prefix_match", Regexp: regexp, RemoveEmptyTags: true}, Service: s})
	}
	template("", "", state.QueryService{Service: "any-${name.full}"})
	template("geo-", `^geo-(.*?)-([^-]+)?$`, state.QueryService{Service: "${match(1)}", Tags: []string{"${match(2)}", "${match(9)}"}, Near: "${name.suffix}"})
	template("geo-x", "", state.QueryService{Service: "$${name.full} ${ name.prefix }+${name.suffix}${agent.segment}"})
	w.must(state.Query{Name: "geo-web", Service: state.QueryService{Service: "plain"}})
	for name, want := range map[string]string{
		"other":       "any-other []",
		"geo-WEB":     "plain []",
		"geo-web-":    "web []",
		"geo-web-v1":  "web [v1]",
		"Geo-xYz":     "${name.full} geo-x+Yz []",
		"geo":         "any-geo []",
		"geo-web-1-2": "web-1 [2]",
	} {
		q, _, err := w.Explain(apitest.Ctx, w.Root, name, operation.Read{})
		if err != nil {
			t.Fatal(name, err)
		}
		if got := fmt.Sprint(q.Service.Service, " ", q.Service.Tags); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if found, nodes, err := w.execute(w.Root, queryapi.Execution{Name: "geo-web-v2"}); err != nil || nodes != "b" || found.Service != "web" {
		t.Errorf("%q, %+v, %v", nodes, found, err)
	}
}

// Anybody may execute a template, and each execution runs a regular expression on the name.
func TestAttack_LongQueryName(t *testing.T) {
	w := newQueryTest(t)
	w.must(state.Query{Template: state.QueryTemplate{Type: "name_prefix_match", Regexp: "(x?)*$"}, Service: state.QueryService{Service: "web"}})
	for length, want := range map[int]errs.Kind{255: errs.KindOf(nil), 256: errs.NotFound} {
		if _, _, err := w.execute(w.Resolve(""), queryapi.Execution{Name: strings.Repeat("x", length)}); errs.KindOf(err) != want {
			t.Errorf("%d bytes: %v", length, err)
		}
	}
}

func TestQuery_Invalid(t *testing.T) {
	w := newQueryTest(t)
	failover := func(f state.QueryFailover) state.Query { return web(state.QueryService{Failover: f}) }
	template := func(template state.QueryTemplate, service string) state.Query {
		return state.Query{Template: template, Service: state.QueryService{Service: service}}
	}
	for text, q := range map[string]state.Query{
		"ID must be empty when creating":                {ID: "x", Name: "q", Service: state.QueryService{Service: "web"}},
		"Must provide a Service name":                   {Name: "q"},
		"it looks like a query definition with a redac": {Name: "q", Token: logging.Hidden, Service: state.QueryService{Service: "web"}},
		"Bad DNS TTL 'x': ":                             {Name: "q", DNS: state.QueryDNS{TTL: "x"}, Service: state.QueryService{Service: "web"}},
		"DNS TTL '-1s', must be >=0":                    {Name: "q", DNS: state.QueryDNS{TTL: "-1s"}, Service: state.QueryService{Service: "web"}},
		"Bad Template.Type 'bad'":                       template(state.QueryTemplate{Type: "bad"}, "web"),
		"Bad Regexp: ":                                  template(state.QueryTemplate{Type: "name_prefix_match", Regexp: "("}, "web"),
		"longer than 512 bytes":                         template(state.QueryTemplate{Type: "name_prefix_match", Regexp: strings.Repeat("x", 513)}, "web"),
		"Bad Regexp: the regular expressions are too":   template(state.QueryTemplate{Type: "name_prefix_match", Regexp: "(" + strings.Repeat("(x?)", 120) + "){1000}"}, "web"),
		`unknown variable "${name}"`:                    template(state.QueryTemplate{Type: "name_prefix_match"}, "${name}"),
		`unknown variable "${name.full"`:                template(state.QueryTemplate{Type: "name_prefix_match"}, "${name.full"),
		"Targets cannot be populated with":              failover(state.QueryFailover{NearestN: 1, Targets: []state.QueryTarget{{}}}),
		"at most 64 Targets":                            failover(state.QueryFailover{Targets: make([]state.QueryTarget, 65)}),
		`there is no sameness-group "g" in partition`:   web(state.QueryService{SamenessGroup: "g"}),
		"SamenessGroup cannot be populated with":        web(state.QueryService{SamenessGroup: "g", Failover: state.QueryFailover{NearestN: 1}}),
	} {
		if _, err := w.create(w.Root, q); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), text) {
			t.Errorf("want %s, got %v", text, err)
		}
	}
}

// A query may fail over to unknown datacenters, which are skipped.
func TestQuery_FailoverToAnotherDatacenter(t *testing.T) {
	w := newQueryTest(t)
	for name, f := range map[string]state.QueryFailover{
		"nearest": {NearestN: 2}, "datacenters": {NearestN: 1, Datacenters: []string{"dc1", "dc2"}},
		"targets": {Targets: []state.QueryTarget{{Datacenter: "dc2"}}},
	} {
		w.must(state.Query{Name: name, Service: state.QueryService{Service: "nosuch", Failover: f}})
		if found, nodes, err := w.execute(w.Root, queryapi.Execution{Name: name}); err != nil || nodes != "" || found.Failovers != 0 {
			t.Errorf("%s: %q, %+v, %v", name, nodes, found, err)
		}
	}
	w.must(state.Query{Name: "dc-", Template: state.QueryTemplate{Type: "name_prefix_match"},
		Service: state.QueryService{Service: "web", Failover: state.QueryFailover{Datacenters: []string{"${name.suffix}"}}}})
	for _, name := range []string{"dc-dc1", "dc-dc2"} {
		if _, _, err := w.execute(w.Root, queryapi.Execution{Name: name}); err != nil {
			t.Error(err)
		}
	}
}

func TestExecute_FailoverToNamespaces(t *testing.T) {
	w := newQueryTest(t)
	team := w.In("default", "team")
	w.Register(catalogapi.Registration{Scope: team, Node: catalog.Node{Node: "a", Address: "10.0.0.1"}, Service: &catalog.Service{Service: "shop"}})
	w.must(state.Query{Name: "shop", Service: state.QueryService{Service: "shop", Failover: state.QueryFailover{
		Targets: []state.QueryTarget{{Datacenter: "DC1", Namespace: "default"}, {Namespace: "team"}, {Namespace: "never"}},
	}}})
	found, nodes, err := w.execute(w.Root, queryapi.Execution{Name: "shop"})
	if err != nil || nodes != "a" || found.Failovers != 2 || found.Namespace != "team" {
		t.Errorf("%q, %+v, %v", nodes, found, err)
	}
}

func TestExecute_FailoverToPeers(t *testing.T) {
	w := newQueryTest(t)
	w.Propose(fsm.PeeringSet{Peering: peering.Peering{ID: "p", Name: "dc2", Scope: tenancy.Default, State: peering.Active}})
	export := func(status string) {
		w.Propose(fsm.ImportSet{
			Peering: "p", Import: peering.Import{Name: "shop", Scope: tenancy.Default},
			Nodes:     []catalog.Node{{Node: "far", Address: "10.9.0.1"}},
			Instances: []catalog.Instance{{Node: "far", Service: catalog.Service{ID: "shop", Service: "shop"}}},
			Checks:    []catalog.Check{{Node: "far", CheckID: "c", ServiceID: "shop", Status: status}},
		})
	}
	w.must(state.Query{Name: "shop", Service: state.QueryService{Service: "shop", Near: "_agent", Failover: state.QueryFailover{
		Targets: []state.QueryTarget{{Peer: "unknown"}, {Peer: "DC2"}, {Namespace: "team"}},
	}}})
	reader := w.Caller(tenancy.Default, `service "mine" { policy = "write" }`)
	for _, c := range []struct {
		status, nodes, peer string
		caller              acl.Caller
		failovers           int
	}{
		{"passing", "far", "dc2", w.Root, 2},
		{"passing", "far", "dc2", reader, 2},
		{"passing", "", "", w.Resolve(""), 3},
		{"critical", "", "", w.Root, 3},
	} {
		export(c.status)
		found, nodes, err := w.execute(c.caller, queryapi.Execution{Name: "shop"})
		if err != nil || nodes != c.nodes || found.PeerName != c.peer || found.Partition != "" || found.Failovers != c.failovers {
			t.Errorf("%s: %q, %+v, %v", c.status, nodes, found, err)
		}
	}
}

func TestExecute_SamenessGroup(t *testing.T) {
	w := newQueryTest(t)
	west := func(status string) {
		w.Propose(fsm.ImportSet{
			Peering: "p", Import: peering.Import{Name: "shop", Scope: tenancy.Default},
			Nodes:     []catalog.Node{{Node: "far", Address: "10.9.0.1"}},
			Instances: []catalog.Instance{{Node: "far", Service: catalog.Service{ID: "shop", Service: "shop"}}},
			Checks:    []catalog.Check{{Node: "far", CheckID: "c", ServiceID: "shop", Status: status}},
		})
	}
	group := func(members ...configentry.SamenessMember) {
		w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindSamenessGroup, Name: "All", Scope: tenancy.Default,
			SamenessGroup: &configentry.SamenessGroup{IncludeLocal: true, Members: members}}})
	}
	w.Propose(fsm.PeeringSet{Peering: peering.Peering{ID: "p", Name: "west", Scope: tenancy.Default, State: peering.Active}})
	group(configentry.SamenessMember{Partition: "none"}, configentry.SamenessMember{Peer: "west"})
	w.must(state.Query{Name: "shop", Service: state.QueryService{Service: "shop", SamenessGroup: "all"}})
	for _, step := range []struct {
		do          func()
		nodes, peer string
		failovers   int
	}{
		{func() { west(catalog.Passing) }, "far", "west", 2},
		{func() { west(catalog.Critical) }, "", "west", 2},
		{func() { west(catalog.Passing) }, "far", "west", 2},
		{func() { group(configentry.SamenessMember{Partition: "none"}) }, "", "", 1},
	} {
		step.do()
		if found, nodes, err := w.execute(w.Root, queryapi.Execution{Name: "shop"}); err != nil || nodes != step.nodes || found.PeerName != step.peer || found.Failovers != step.failovers {
			t.Errorf("got %q, %+v, %v, want %+v", nodes, found, err, step)
		}
	}
}

func TestQuery_Permissions(t *testing.T) {
	w := newQueryTest(t)
	as := func(rules string) acl.Caller { return w.Caller(tenancy.Default, rules) }
	reader := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: w.Policy(tenancy.Default, "all", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`).ID}}})
	writer, nobody := as(`query_prefix "geo-" { policy = "write" }`), as("")
	denied := func(what string, err error) {
		t.Helper()
		if errs.KindOf(err) != errs.Denied {
			t.Errorf("%s: %v", what, err)
		}
	}
	template := state.QueryTemplate{Type: "name_prefix_match"}

	_, err := w.create(writer, web(state.QueryService{}))
	denied("another name", err)
	_, err = w.create(writer, state.Query{Template: template, Service: state.QueryService{Service: "web"}})
	denied("a template for all names", err)
	geo := state.Query{Name: "geo-web", Token: reader.SecretID, Service: state.QueryService{Service: "web"}}
	id := apitest.Must(w.create(writer, geo))(t)
	geo.ID, geo.Name = id, "other"
	denied("a new name", w.Update(apitest.Ctx, writer, "dc1", geo))
	denied("the old name", w.Update(apitest.Ctx, as(`query "other" { policy = "write" }`), "dc1", geo))
	denied("nothing", w.Delete(apitest.Ctx, nobody, id))
	_, _, err = w.Read(apitest.Ctx, nobody, id, operation.Read{})
	denied("to read", err)
	if strings.Contains(err.Error(), "geo-web") {
		t.Errorf("the denial has the name: %v", err)
	}

	for caller, want := range map[*acl.Caller]logging.Secret{&writer: logging.Hidden, &w.Root: reader.SecretID} {
		q, _, err := w.Read(apitest.Ctx, *caller, id, operation.Read{})
		if err != nil || q.Token != want {
			t.Errorf("the token is shown as %s, %v", q.Token.Reveal(), err)
		}
	}
	if _, nodes, err := w.execute(nobody, queryapi.Execution{Name: "geo-web"}); err != nil || nodes != "a b" {
		t.Errorf("with the token of the query: %q, %v", nodes, err)
	}
	w.must(web(state.QueryService{}))
	if _, nodes, err := w.execute(nobody, queryapi.Execution{Name: "q"}); err != nil || nodes != "" {
		t.Errorf("without one: %q, %v", nodes, err)
	}
}

// A caller with permission for any query may learn that an ID does not exist. Names can be guessed, so requests by name
// need permission for the name.
func TestQuery_Unknown(t *testing.T) {
	w := newQueryTest(t)
	w.must(web(state.QueryService{}))
	geo := w.Caller(tenancy.Default, `query_prefix "geo-" { policy = "write" }`)
	for _, c := range []struct {
		name   string
		caller acl.Caller
		kind   errs.Kind
	}{{"who may write some", geo, errs.NotFound}, {"who may write none", w.Caller(tenancy.Default, `key "a" { policy = "write" }`), errs.Denied}} {
		_, _, err := w.Read(apitest.Ctx, c.caller, apitest.SomeID, operation.Read{})
		if deleted := w.Delete(apitest.Ctx, c.caller, apitest.SomeID); errs.KindOf(err) != c.kind || errs.KindOf(deleted) != c.kind {
			t.Errorf("%s: read %v, delete %v", c.name, err, deleted)
		}
	}
	for name, kind := range map[string]errs.Kind{"geo-x": errs.NotFound, "other": errs.Denied, "q": errs.Denied} {
		if _, _, err := w.Explain(apitest.Ctx, geo, name, operation.Read{}); errs.KindOf(err) != kind {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, _, hidden := w.Explain(apitest.Ctx, geo, "q", operation.Read{})
	_, _, missing := w.Explain(apitest.Ctx, geo, "r", operation.Read{})
	if got := strings.ReplaceAll(fmt.Sprint(hidden), `"q"`, `"r"`); got != fmt.Sprint(missing) {
		t.Errorf("a query that the caller may not read: %v, and none: %v", hidden, missing)
	}
}

func TestQuery_IDIsSecretWithoutName(t *testing.T) {
	w := newQueryTest(t)
	sessions := &kvapi.Sessions{Backend: w.Backend, Renewals: &kv.Renewals{}}
	s := apitest.Must(sessions.Create(apitest.Ctx, w.Root, kv.Session{Node: "a", Scope: tenancy.Default}))(t)
	nobody := w.Resolve("")
	q := state.Query{Service: state.QueryService{Service: "web"}}
	if _, err := w.create(w.Root, q); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "Must be bound to a session") {
		t.Errorf("without a session: %v", err)
	}
	q.Session = s.ID
	if _, err := w.create(nobody, q); errs.KindOf(err) != errs.Denied {
		t.Errorf("with somebody else's session: %v", err)
	}
	id := w.must(q)
	if got, _, err := w.Read(apitest.Ctx, nobody, id, operation.Read{}); err != nil || got.ID != id {
		t.Errorf("%+v, %v", got, err)
	}
	other := apitest.Must(sessions.Create(apitest.Ctx, w.Root, kv.Session{Node: "a", Scope: tenancy.Default}))(t)
	for session, want := range map[string]errs.Kind{s.ID: errs.KindOf(nil), other.ID: errs.Denied} {
		q.ID, q.Session = id, session
		if err := w.Update(apitest.Ctx, nobody, "dc1", q); errs.KindOf(err) != want {
			t.Errorf("who knows the ID binds it to another session: %t, %v", session == other.ID, err)
		}
	}
	if all, _, err := w.List(apitest.Ctx, nobody, operation.Read{}); err != nil || len(all) != 0 {
		t.Errorf("it is in the list: %+v, %v", all, err)
	}
	if all, _, err := w.List(apitest.Ctx, w.Root, operation.Read{}); err != nil || len(all) != 1 {
		t.Errorf("it is not in the list of who may see all: %+v, %v", all, err)
	}
	if err := sessions.Destroy(apitest.Ctx, w.Root, tenancy.Default, s.ID); err != nil {
		t.Fatal(err)
	}
	if _, _, err := w.execute(w.Root, queryapi.Execution{Name: id}); errs.KindOf(err) != errs.NotFound {
		t.Errorf("after its session: %v", err)
	}
}

// The client's address, 10.0.0.3, belongs to node c, which comes first.
func TestExecute_NearClient(t *testing.T) {
	w := newQueryTest(t)
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "c", Address: "10.0.0.3"}, Service: &catalog.Service{ID: "web-3", Service: "web"}})
	w.CatalogWorld.Catalog.Coordinates = func() (all []gossip.NodeCoordinate) {
		for i, name := range []string{"a", "b", "c"} {
			all = append(all, gossip.NodeCoordinate{Node: name, Partition: "default", Coord: &gossip.Coordinate{Vec: []float64{float64(i)}}})
		}
		return all
	}
	w.must(web(state.QueryService{Near: "_ip"}))
	for range 10 { // the order is no chance
		found, _, err := w.execute(w.Root, queryapi.Execution{Name: "q", Caller: "10.0.0.3"})
		if err != nil || len(found.Nodes) != 3 || found.Nodes[0].Node.Node != "c" || found.Nodes[2].Node.Node != "a" {
			t.Fatalf("%+v, %v", found, err)
		}
	}
	if _, nodes, err := w.execute(w.Root, queryapi.Execution{Name: "q", Caller: "192.0.2.1"}); err != nil || nodes != "a b c" {
		t.Errorf("an address of no node: %s, %v", nodes, err)
	}
}

// Tasks without an agent have nodes without coordinates.
func TestQuery_NearWithoutCoordinates(t *testing.T) {
	w := newQueryTest(t)
	for _, name := range []string{"c", "d"} {
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: name, Address: "10.0.0.3"}, Service: &catalog.Service{ID: "web-" + name, Service: "web"}})
	}
	w.must(web(state.QueryService{}))
	first := func(near string) map[string]int {
		times := map[string]int{}
		for range 200 {
			found, _, err := w.execute(w.Root, queryapi.Execution{Name: "q", Near: near})
			if err != nil || len(found.Nodes) != 4 {
				t.Fatalf("%+v, %v", found, err)
			}
			times[found.Nodes[0].Node.Node]++
		}
		return times
	}
	if got := first("c"); got["c"] != 200 {
		t.Errorf("near c, which has an instance: %v", got)
	}
	if got := first("elsewhere"); len(got) != 4 { // by chance once in 10²⁴
		t.Errorf("near a node without one: %v", got)
	}
}
