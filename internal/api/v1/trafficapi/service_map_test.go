package trafficapi_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func named(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

// heard returns the call counters of an agent, next to an agent without a response.
func heard(figures ...callstats.Counts) *trafficapi.Calls {
	return &trafficapi.Calls{
		History: &callstats.History{}, Node: "srv1", Collector: &callstats.Collector{Request: func() {}},
		Others: func(context.Context, url.Values) []callstats.AgentCounts {
			return []callstats.AgentCounts{{Node: "task1", Figures: figures}}
		},
		Members: func() (all []gossip.Member) {
			for _, name := range []string{"srv1", "task1", "task2"} {
				all = append(all, gossip.Member{Name: name, Status: gossip.Alive, Partition: "default"})
			}
			return append(all, gossip.Member{Name: "task3", Status: gossip.Alive, Partition: "blue"})
		},
	}
}

func figures(source, destination string, allowed, denied uint64) callstats.Counts {
	return callstats.Counts{Pair: callstats.Pair{Source: named(source), Destination: named(destination)}, Allowed: allowed, Denied: denied, Last: time.Unix(1, 0)}
}

func registered(node, service string) fsm.Register {
	return fsm.Register{
		Node:     catalog.Node{Node: node, Scope: tenancy.Default},
		Instance: &catalog.Instance{Service: catalog.Service{ID: service, Service: service, Scope: tenancy.Default}},
	}
}

func TestServiceMap_IntentionsAndCalls(t *testing.T) {
	w := apitest.NewWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "deny"}}
	for _, i := range []struct {
		from, to string
		action   configentry.Action
	}{{"web", "api", configentry.Allow}, {"batch", "api", configentry.Allow}, {"*", "db", configentry.Allow}, {"web", "db", configentry.Deny}} {
		source := configentry.Source{Name: i.from, Namespace: "default", Partition: "default", Action: i.action, Type: "consul"}
		if err := e.Put(apitest.Ctx, w.Root, named(i.to), source, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.Propose(registered("n1", "api"))
	made := figures("jobs", "db", 0, 0)
	made.Made = 3 // counted by the source's proxy, which does not know the decision
	known := heard(figures("WEB", "api", 7, 1), figures("web", "db", 2, 5), figures("jobs", "api", 0, 4), made)
	ends := map[string]configentry.Service{"jobs": named("jobs")}
	for _, c := range []struct {
		name, service, rules string
		want                 []string
	}{
		{"all", "", `service_prefix "" { policy = "read" } node "task2" { policy = "read" }`, []string{
			"WEB=>api 7 1 open=true intention=allow otherwise=false",
			"batch=>api 0 0 open=true intention=allow otherwise=false",
			"jobs=>api 0 4 open=false intention= otherwise=false",
			"*=>db 0 0 open=true intention=allow otherwise=false, others 3 0",
			"jobs=>db 3 0 open=true intention= otherwise=true",
			"web=>db 2 5 open=false intention=deny otherwise=true",
		}},
		{"of one service", "jobs", `service_prefix "" { policy = "read" }`, []string{
			"jobs=>api 0 4 open=false intention= otherwise=false",
			"*=>db 0 0 open=true intention=allow otherwise=false, others 3 0",
			"jobs=>db 3 0 open=true intention= otherwise=true",
		}},
		{"with permission for two services", "", `service "api" { policy = "read" } service "web" { policy = "read" }`, []string{
			"WEB=>api 7 1 open=true intention=allow otherwise=false",
		}},
		{"with permission for one destination", "", `service "api" { policy = "read" }`, nil},
		{"without permission", "", `key_prefix "" { policy = "read" }`, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, _, err := e.Map(apitest.Ctx, w.Caller(tenancy.Default, c.rules), known, trafficapi.MapRead{Scope: tenancy.Default, Service: ends[c.service]})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, call := range m.Calls {
				got = append(got, fmt.Sprintf("%s=>%s %d %d open=%v intention=%s otherwise=%v", call.Source, call.Destination, call.Allowed, call.Denied, call.Open, call.Intention, call.Otherwise))
				if call.Others != (trafficapi.Others{}) {
					got[len(got)-1] += fmt.Sprintf(", others %d %d", call.Others.Allowed, call.Others.Denied)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
			if (len(m.Silent) == 1) != strings.Contains(c.rules, "node") || len(m.Services) > 1 || strings.Contains(c.rules, "service") != (len(m.Services) == 1) {
				t.Errorf("silent %v, services %v", m.Silent, m.Services)
			}
		})
	}
}

// Who may read the intentions of a service, but not the service, sees none of its calls.
func TestServiceMap_HiddenDestination(t *testing.T) {
	w := apitest.NewWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "allow"}}
	caller := w.Caller(tenancy.Default, `service "web" { policy = "read" } service "api" { policy = "deny" intentions = "read" }`)
	m, _, err := e.Map(apitest.Ctx, caller, heard(figures("web", "api", 7, 1)), trafficapi.MapRead{Scope: tenancy.Default})
	if err != nil || len(m.Calls) > 0 {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestServiceMap_Groups(t *testing.T) {
	w := apitest.NewWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "allow"}}
	for _, name := range []string{"pay-web", "pay-db", "Shop_web", "shop.db", "ops"} {
		w.Propose(registered("n1", name))
	}
	known := heard(figures("pay-web", "pay-db", 1, 0), figures("pay-web", "shop.db", 1, 0), figures("shop_web", "shop.db", 1, 0), figures("ops", "pay-db", 1, 0))
	for _, c := range []struct{ name, group, want string }{
		{"all", "", "services 0, groups ops:1:0 pay:2:1 shop:2:1, calls 0, between ops=>pay pay=>shop"},
		{"one group expanded", "pay", "services 2, groups ops:1:0 pay:2:0 shop:2:1, calls 1, between ops=>pay-db pay-web=>shop"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, _, err := e.Map(apitest.Ctx, w.Root, known, trafficapi.MapRead{Scope: tenancy.Default, Most: 4, Group: c.group})
			if err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprintf("services %d, groups", len(m.Services))
			for _, g := range m.Groups {
				got += fmt.Sprintf(" %s:%d:%d", g.Name, g.Services, g.Used)
			}
			got += fmt.Sprintf(", calls %d, between", len(m.Calls))
			var between []string
			for _, b := range m.Between {
				between = append(between, " "+b.Source.Group+b.Source.Service.Name+"=>"+b.Destination.Group+b.Destination.Service.Name)
			}
			slices.Sort(between)
			if got += strings.Join(between, ""); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestCalls_ReportForOtherService(t *testing.T) {
	w := apitest.NewWorld(t)
	caller := w.Caller(tenancy.Default, `service "api" { policy = "write" }`)
	made := func(source, destination string) callstats.Counts {
		f := figures(source, destination, 0, 0)
		f.Made = 1
		return f
	}
	ofPeer := func(f callstats.Counts) callstats.Counts {
		f.Source.Peer = "west"
		return f
	}
	for _, c := range []struct {
		name, service string
		told          callstats.Counts
		kind          errs.Kind
	}{
		{"inbound calls", "api", figures("web", "API", 1, 1), 0},
		{"outbound calls", "api", made("api", "db"), 0},
		{"decisions about outbound calls", "api", figures("api", "db", 1, 0), errs.Invalid},
		{"outbound calls of another service", "api", made("web", "api"), errs.Invalid},
		{"inbound calls of a peer", "api", ofPeer(figures("api", "api", 1, 0)), 0},
		{"outbound calls of the same name in a peer", "api", ofPeer(made("api", "db")), errs.Invalid},
		{"calls of others", "api", figures("web", "db", 0, 0), errs.Invalid},
		{"as another service", "db", figures("web", "db", 1, 0), errs.Denied},
	} {
		t.Run(c.name, func(t *testing.T) {
			known := heard()
			err := known.Report(t.Context(), caller, callstats.Report{Service: c.service, Scope: tenancy.Default, Calls: []callstats.Counts{c.told}})
			if err != nil && errs.KindOf(err) != c.kind || (err == nil) != (c.kind == 0) || (len(known.History.Counts()) == 1) != (err == nil) {
				t.Errorf("%v, %v", err, known.History.Counts())
			}
		})
	}
}

func TestServiceMap_RequestPermissions(t *testing.T) {
	w := apitest.WithEntries(apitest.NewWorld(t))
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "deny"}}
	w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"},{"Name":"jobs","Action":"deny"}],"JWT":{"Providers":[{"Name":"okta"}]}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"*","Permissions":[{"Action":"allow","HTTP":{"PathPrefix":"/"}}]}]}`)
	made := func(source, destination string) callstats.Counts {
		f := figures(source, destination, 0, 0)
		f.Made = 3 // counted by the source's proxy, which does not know the decision
		return f
	}
	m, _, err := e.Map(apitest.Ctx, w.Root, heard(made("web", "api"), made("jobs", "api"), made("web", "db")), trafficapi.MapRead{Scope: tenancy.Default})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range m.Calls {
		got = append(got, fmt.Sprintf("%s=>%s %s %d %d %s", c.Source, c.Destination, c.State, c.Allowed, c.Denied, c.Intention))
	}
	if want := []string{"jobs=>api denied 0 3 deny", "web=>api used 3 0 requests", "*=>db used 0 0 requests", "web=>db used 3 0 "}; !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A caller in another cluster has the intention for that cluster, and not that for the local service of its name.
func TestServiceMap_CallerOfPeer(t *testing.T) {
	w := apitest.NewWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "deny"}}
	for _, source := range []configentry.Source{
		{Name: "web", Namespace: "default", Peer: "east", Action: configentry.Allow, Type: "consul"},
		{Name: "web", Namespace: "default", Partition: "default", Action: configentry.Deny, Type: "consul"},
	} {
		if err := e.Put(apitest.Ctx, w.Root, named("api"), source, nil); err != nil {
			t.Fatal(err)
		}
	}
	remote := figures("web", "api", 7, 0)
	remote.Source.Peer = "east"
	out, _, err := e.Map(apitest.Ctx, w.Root, heard(remote), trafficapi.MapRead{Scope: tenancy.Default})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range out.Calls {
		if want := c.Source.Peer != ""; c.Open != want || c.Intention != map[bool]string{true: "allow", false: "deny"}[want] {
			t.Errorf("%+v: open %v, intention %q", c.Pair, c.Open, c.Intention)
		}
	}
	if len(out.Calls) != 2 {
		t.Errorf("%d calls", len(out.Calls))
	}
}

// The intentions of another cluster decide about calls to it, and not the default policy or those of a local service.
func TestServiceMap_CallToPeer(t *testing.T) {
	w := apitest.NewWorld(t)
	e := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend, DefaultPolicy: "deny"}}
	made := figures("web", "api", 0, 0)
	made.Destination.Peer, made.Made = "east", 3
	out, _, err := e.Map(apitest.Ctx, w.Root, heard(made), trafficapi.MapRead{Scope: tenancy.Default})
	if err != nil || len(out.Calls) != 1 {
		t.Fatalf("%+v, %v", out, err)
	}
	if c := out.Calls[0]; !c.Open || c.Allowed != 3 || c.Denied != 0 || c.By != "Intentions of peer east" {
		t.Errorf("%+v", c)
	}
}
