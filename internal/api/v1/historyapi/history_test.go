package historyapi_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func newAPI(t *testing.T) (*apitest.World, *historyapi.API) {
	w := apitest.NewWorld(t)
	a := &historyapi.API{Backend: w.Backend, History: &historyapi.History{}}
	w.State.Observe(a.History.Observe)
	return w, a
}

// lines returns the changes of web visible to the caller, one per line, the newest last.
func lines(t *testing.T, a *historyapi.API, caller acl.Caller) string {
	t.Helper()
	answer, _, err := a.Changes(apitest.Ctx, caller, tenancy.Default, "Web", operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, c := range answer.Changes {
		text = strings.TrimSpace(fmt.Sprintf("%s %s %s %s", c.Kind, c.Name, c.Node, c.Now)) + "\n" + text
	}
	return text
}

func register(service, id, status string) fsm.Register {
	return fsm.Register{
		Node:     catalog.Node{Node: "n1", Scope: tenancy.Default},
		Instance: &catalog.Instance{Service: catalog.Service{ID: id, Service: service, Scope: tenancy.Default}},
		Checks:   []catalog.Check{{CheckID: "c" + id, Name: "alive", ServiceID: id, Status: status, Scope: tenancy.Default}},
	}
}

func intentions(to string, actions ...string) fsm.ConfigEntrySet {
	e := configentry.Entry{Kind: configentry.KindServiceIntentions, Name: to, Scope: tenancy.Default, ServiceIntentions: &configentry.ServiceIntentions{}}
	for i := 0; i < len(actions); i += 2 {
		e.ServiceIntentions.Sources = append(e.ServiceIntentions.Sources, configentry.Source{Name: actions[i], Partition: "default", Namespace: "default", Action: configentry.Action(actions[i+1])})
	}
	return fsm.ConfigEntrySet{Entry: e}
}

func TestChanges_OfAService(t *testing.T) {
	w, a := newAPI(t)
	w.Propose(register("web", "web-1", "critical"))
	w.Propose(register("other", "other-1", "critical"))
	for _, status := range []string{"passing", "critical", "passing", "passing"} { // the first success is a part of the start
		w.Propose(register("web", "web-1", status))
	}
	stopping := register("web", "web-1", "critical")
	stopping.Checks[0].Output = "ECS is shutting down the task" + catalog.StoppingSince + "2030-01-02T03:04:05Z"
	w.Propose(stopping)
	w.Propose(intentions("web", "shop", "allow", "jobs", "deny"))
	w.Propose(intentions("web", "shop", "deny", "jobs", "deny"))
	w.Propose(intentions("*", "db", "deny"))
	w.Propose(intentions("other", "db", "deny"))
	w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindServiceDefaults, Name: "web", Scope: tenancy.Default, ServiceDefaults: &configentry.ServiceDefaults{Protocol: "http"}}})
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Checks: []catalog.Check{{CheckID: "serfHealth", Name: "agent", Status: "critical", Scope: tenancy.Default}}})
	node, web, said := "check agent n1 critical\n", "", ""
	web = "instance web-1 n1 there\ncheck alive n1 critical\ncheck alive n1 passing\n"
	said = "intention jobs  deny\nintention shop  allow\nintention shop  deny\nintention db  deny\n"
	entry := "service-defaults web  there\n"
	if got := lines(t, a, w.Root); got != web+said+entry+node {
		t.Errorf("got\n%swant\n%s", got, web+said+entry+node)
	}
	for rules, want := range map[string]string{
		`service "web" { policy = "read" intentions = "deny" }`:                               entry,
		`service "web" { policy = "read" }`:                                                   said + entry,
		`service "web" { policy = "read" intentions = "deny" } node "n1" { policy = "read" }`: web + entry + node,
	} {
		if got := lines(t, a, w.Caller(tenancy.Default, rules)); got != want {
			t.Errorf("%s: got\n%swant\n%s", rules, got, want)
		}
	}
}

func TestChanges_BlockingQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := newAPI(t)
		w.Propose(register("web", "web-1", "passing"))
		_, meta, err := a.Changes(apitest.Ctx, w.Root, tenancy.Default, "web", operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		result := make(chan *historyapi.Answer)
		go func() {
			answer, _, _ := a.Changes(apitest.Ctx, w.Root, tenancy.Default, "web", operation.Read{MinIndex: meta.Index, MaxWait: time.Hour})
			result <- answer
		}()
		synctest.Wait()
		w.Propose(register("other", "other-1", "passing"))
		synctest.Wait()
		select {
		case answer := <-result:
			t.Fatalf("answered by another service: %+v", answer)
		default:
		}
		w.Propose(register("web", "web-1", "critical"))
		if answer := <-result; len(answer.Changes) != 2 || answer.Changes[0].Now != "critical" {
			t.Errorf("%+v", answer)
		}
	})
}

// Config entries of some kinds can have the name of a service without belonging to the service. Reading them needs
// different permissions.
func TestChanges_FilteredByPermission(t *testing.T) {
	w, a := newAPI(t)
	w.Propose(fsm.ConfigEntrySet{Entry: configentry.Entry{Kind: configentry.KindInlineCertificate, Name: "web", Scope: tenancy.Default, InlineCertificate: &configentry.InlineCertificate{}}})
	for rules, want := range map[string]string{
		`service "web" { policy = "read" }`:               "",
		`service "web" { policy = "read" } mesh = "read"`: "inline-certificate web  there\n",
	} {
		if got := lines(t, a, w.Caller(tenancy.Default, rules)); got != want {
			t.Errorf("%s: got %q, want %q", rules, got, want)
		}
	}
}

// The number of changes is limited. The list is complete from Since on.
func TestChanges_Limit(t *testing.T) {
	w, a := newAPI(t)
	w.Propose(register("web", "web-1", "passing"))
	begun := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for i := range 5000 {
		check := catalog.Check{Name: "alive", ServiceID: "web-1", ServiceName: "web", Node: "n1", Scope: tenancy.Default}
		was, now := check, check
		was.Status, now.Status = "passing", "critical"
		a.History.Observe(uint64(1000+i), begun.Add(time.Duration(i)*time.Second), memdb.Changes{{Before: &was, After: &now}})
	}
	look := func() *historyapi.Answer {
		answer, _, err := a.Changes(apitest.Ctx, w.Root, tenancy.Default, "web", operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	if answer := look(); len(answer.Changes) != 50 || answer.Since.Sub(begun) != 4950*time.Second {
		t.Errorf("%d changes, complete from %v on", len(answer.Changes), answer.Since.Sub(begun))
	}
	w.Propose(register(strings.Repeat("x", 60_000), "x-1", "critical")) // the catalog accepts the name
	if answer, _, err := a.Changes(apitest.Ctx, w.Root, tenancy.Default, strings.Repeat("x", 60_000), operation.Read{}); err != nil || len(answer.Changes) != 0 {
		t.Errorf("%v, %d changes of a name without end", err, len(answer.Changes))
	}
	a.History.Observe(0, time.Time{}, nil) // a snapshot was restored
	if answer := look(); len(answer.Changes) != 0 || !answer.Since.IsZero() {
		t.Errorf("%+v", answer)
	}
}
