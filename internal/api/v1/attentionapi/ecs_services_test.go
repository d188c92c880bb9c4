package attentionapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	countedCluster = "arn:aws:ecs:us-west-2:111122223333:cluster/prod"
	noCapacity     = "(service prod-api) was unable to place a task. Reason: Capacity is unavailable at this time."
)

// counted is the ECS service prod-api, whose tasks register as api.
type counted struct {
	*apitest.EntryWorld
	t          *testing.T
	api        *attentionapi.API
	registered int
	known      []string
	concern    *attentionapi.Concern
}

// newCounted returns a service that has run two registered tasks.
func newCounted(t *testing.T) *counted {
	w := apitest.NewEntryWorld(t)
	c := &counted{EntryWorld: w, t: t, api: healthyAPI(w.World)}
	c.register(2)
	c.run(20*time.Second, ecsstatus.Service{Desired: 2, Running: 2, Sidecars: 2})
	return c
}

func (c *counted) register(tasks int) {
	for ; c.registered < tasks; c.registered++ {
		id := fmt.Sprint("t", c.registered)
		i := &catalog.Instance{Service: catalog.Service{
			ID: id, Service: "api-sidecar-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default, Meta: map[string]string{"task-id": id},
		}}
		i.Proxy.DestinationServiceName = "api"
		c.Propose(fsm.Register{Node: catalog.Node{Node: countedCluster, Scope: tenancy.Default}, Instance: i})
	}
	for ; c.registered > tasks; c.registered-- {
		c.Propose(fsm.Deregister{Node: countedCluster, ServiceID: fmt.Sprint("t", c.registered-1), Scope: tenancy.Default})
	}
}

// run reports the counts every 10 s until there is a finding, and returns it with its delay, or "".
func (c *counted) run(limit time.Duration, s ecsstatus.Service) string {
	c.t.Helper()
	s.Name = "prod-api"
	for n := range s.Running + s.Pending {
		s.Tasks = append(s.Tasks, fmt.Sprint("t", n))
	}
	for elapsed := time.Duration(0); elapsed < limit; elapsed += 10 * time.Second {
		if found := c.report(s); len(found) > 0 {
			return fmt.Sprintf("%s %s of %q after %v, blocks %v", found[0].Severity, found[0].Code, found[0].Name, elapsed, found[0].Blocks)
		}
		c.Clock = c.Clock.Add(10 * time.Second)
	}
	return ""
}

func (c *counted) report(services ...ecsstatus.Service) []finding.Finding {
	c.t.Helper()
	known, err := c.api.SetECSServices(tenancy.DefaultName, countedCluster, &ecsstatus.ServiceReport{Services: services})
	if err != nil {
		c.t.Fatal(err)
	}
	c.known = known.Names
	return c.find()
}

func (c *counted) find() []finding.Finding {
	c.t.Helper()
	watcher := attentionapi.Watcher{API: c.api, Leads: func() bool { return true }}
	if err := watcher.Round(apitest.Ctx); err != nil {
		c.t.Fatal(err)
	}
	all, _, err := c.api.Attention(apitest.Ctx, c.Root, tenancy.DefaultName, operation.Read{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.concern = all[slices.IndexFunc(all, func(c *attentionapi.Concern) bool { return c.Kind == attentionapi.Tasks })]
	return c.concern.Items
}

func TestTasks_Counts(t *testing.T) {
	type counts = ecsstatus.Service
	for _, c := range []struct {
		name       string
		counts     counts
		registered int
		intention  bool
		want       string
	}{
		{name: "steady", counts: counts{Desired: 2, Running: 2, Sidecars: 2}, registered: 2},
		{name: "scaled to zero"},
		{name: "a deployment waits for its new tasks", counts: counts{Desired: 2, Running: 4, Sidecars: 4}, registered: 2},
		{name: "no capacity", counts: counts{Desired: 2, Event: noCapacity}, want: `error tasks-missing of "api" after 1m0s, blocks true`},
		{name: "no task and no event", counts: counts{Desired: 2}, want: `error tasks-missing of "api" after 3m0s, blocks true`},
		{name: "a start hangs", counts: counts{Desired: 2, Pending: 2, Sidecars: 2},
			want: `error tasks-missing of "api" after 10m0s, blocks true`},
		{name: "a scale-out hangs", counts: counts{Desired: 8, Running: 2, Pending: 6, Sidecars: 8}, registered: 2,
			want: `warning tasks-missing of "api" after 10m0s, blocks false`},
		{name: "half of the tasks", counts: counts{Desired: 2, Running: 1, Sidecars: 1, Event: noCapacity}, registered: 1,
			want: `warning tasks-missing of "api" after 3m0s, blocks false`},
		{name: "a quarter of the tasks", counts: counts{Desired: 4, Running: 1, Sidecars: 1, Event: noCapacity}, registered: 1,
			want: `error tasks-missing of "api" after 1m0s, blocks false`},
		{name: "sidecars do not register", counts: counts{Desired: 2, Running: 2, Sidecars: 2},
			want: `error tasks-not-registered of "api" after 2m0s, blocks true`},
		{name: "the sidecar is dropped", counts: counts{Desired: 2, Running: 2}, intention: true,
			want: `error tasks-without-sidecar of "api" after 10s, blocks true`},
		{name: "one task lacks the sidecar", counts: counts{Desired: 2, Running: 2, Sidecars: 1}, registered: 1, intention: true,
			want: `warning tasks-without-sidecar of "api" after 2m0s, blocks false`},
		{name: "back at Service Connect", counts: counts{Desired: 2, Running: 2, Discovery: true}, intention: true,
			want: `warning tasks-without-sidecar of "api" after 10s, blocks false`},
		{name: "removed with its intentions", counts: counts{Desired: 2, Running: 2},
			want: `warning tasks-without-sidecar of "api" after 10s, blocks false`},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newCounted(t)
			if c.intention {
				w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"api","Action":"allow"}]}`)
			}
			w.register(c.registered)
			if got := w.run(15*time.Minute, c.counts); got != c.want {
				t.Fatalf("got %q, want %q", got, c.want)
			}
			if c.want != "" && !strings.Contains(w.concern.Items[0].What, c.counts.Event) {
				t.Errorf("%q does not quote the event %q", w.concern.Items[0].What, c.counts.Event)
			}
		})
	}
}

func TestTasks_NeverRegistered(t *testing.T) {
	w := apitest.NewEntryWorld(t)
	c := &counted{EntryWorld: w, t: t, api: healthyAPI(w.World)}
	if got := c.run(15*time.Minute, ecsstatus.Service{Desired: 2, Running: 2, Sidecars: 2}); got != "" || len(c.known) > 0 {
		t.Errorf("the tasks of another mesh give %q, and the controller has to report %q; want nothing", got, c.known)
	}
	const want = `error tasks-missing of "" after 1m0s, blocks false`
	if got := c.run(15*time.Minute, ecsstatus.Service{Desired: 2, Event: noCapacity}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTasks_Members(t *testing.T) {
	for name, c := range map[string]struct {
		report []ecsstatus.Service
		known  bool
	}{
		"scaled to zero": {report: []ecsstatus.Service{{Name: "prod-api"}}, known: true},
		"deleted":        {report: []ecsstatus.Service{{Name: "other"}}},
		"left the mesh":  {report: []ecsstatus.Service{{Name: "prod-api", Desired: 1, Running: 1, Tasks: []string{"t9"}}}},
	} {
		w := newCounted(t)
		w.register(0)
		for range 26 {
			w.Clock = w.Clock.Add(time.Hour)
			w.report(c.report...)
		}
		if known := slices.Contains(w.known, "prod-api"); known != c.known || len(w.concern.Items) > 0 {
			t.Errorf("%s: after a day known = %v, with %v; want %v, and no finding", name, known, w.concern.Items, c.known)
		}
	}
}

func TestTasks_NewController(t *testing.T) {
	w := newCounted(t)
	w.register(0)
	w.run(time.Hour, ecsstatus.Service{Desired: 2, Event: noCapacity})
	if found := w.report(); len(found) != 1 || !slices.Equal(w.known, []string{"prod-api"}) {
		t.Errorf("an empty report leaves %v, and returns %q; want the finding, and the ECS service", found, w.known)
	}
}

func TestTasks_ControllerWithoutCounts(t *testing.T) {
	w := newCounted(t)
	for _, age := range []time.Duration{0, 2 * time.Minute} {
		w.Clock = w.Clock.Add(age)
		report := &ecsstatus.Report{Cluster: countedCluster, Command: "controller"}
		if err := w.api.SetControllerStatus(w.Root, tenancy.DefaultName, report); err != nil {
			t.Fatal(err)
		}
		w.find()
		if unknown := w.concern.Unknown != ""; unknown != (age > 0) {
			t.Errorf("%v after the last counts, Unknown = %q", age, w.concern.Unknown)
		}
	}
}
