package trafficapi_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// moving is a server during a move. Nothing dials the addresses of its tasks, which have no checks.
type moving struct {
	*observing
	tasks map[string]configentry.Service // by address
}

func newMoving(t *testing.T) *moving {
	w := &moving{newObserving(t), map[string]configentry.Service{}}
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"envoy_prometheus_bind_addr":"0.0.0.0:9102"},
		"Names":[{"Name":"api","Port":80,"Service":"api","Fallback":true}]}`)
	w.start(named("api"), "127.0.1.1")
	w.start(named("web"), "127.0.2.1")
	return w
}

func (w *moving) start(s configentry.Service, address string) {
	r := registered("tasks", address)
	r.Instance.Scope, r.Instance.Kind, r.Instance.Address, r.Instance.Port = s.Scope, catalog.KindConnectProxy, address, 20000
	r.Instance.Proxy = catalog.Proxy{DestinationServiceName: s.Name, LocalServicePort: 8080}
	r.Instance.Meta = map[string]string{deployment.MetaLoadBalancerPort: "20080"}
	w.Propose(r)
	w.tasks[address] = s
}

func (w *moving) stop(address string) {
	w.Propose(fsm.Deregister{Scope: w.tasks[address].Scope, Node: "tasks", ServiceID: address})
}

func (w *moving) wait(d time.Duration) { w.Clock = w.Clock.Add(d) }

func (w *moving) restart() {
	w.agent = &callstats.History{Now: w.Time}
	w.elect()
}

// send sends the report of the task at an address, with fields in JSON.
func (w *moving) send(address, fields string) {
	w.T.Helper()
	report := &callstats.Sockets{ID: address, Node: "tasks", Sampled: true}
	if err := json.Unmarshal([]byte("{"+fields+"}"), report); err != nil {
		w.T.Fatal(err)
	}
	a := &trafficapi.API{Graph: w.observer.Graph, Observer: w.observer, Calls: &trafficapi.Calls{History: w.agent}}
	s := w.tasks[address]
	apitest.Must(trafficapi.ReportSockets(a, w.Root, &callstats.Report{Service: s.Name, Scope: s.Scope, Sockets: report}))(w.T)
}

func (w *moving) sockets(service string) observed.Sockets {
	w.T.Helper()
	all := w.list("*").Sockets
	if i := slices.IndexFunc(all, func(s observed.Sockets) bool { return s.Service == named(service) }); i >= 0 {
		return all[i]
	}
	return observed.Sockets{}
}

// expect compares all calls, callers (<) and destinations (>).
func (w *moving) expect(step string, want ...string) {
	w.T.Helper()
	var got []string
	for _, s := range w.list("*").Sockets {
		for _, c := range s.Calls {
			got = append(got, fmt.Sprintf("%s calls %s%s:%d", s.Service.Name, c.Host, c.Service.Name, c.Port))
		}
		for _, o := range s.Callers {
			got = append(got, fmt.Sprintf("%s < %s%s:%d", s.Service.Name, o.Owner.Group, o.Address, o.Port))
		}
		for _, o := range s.Destinations {
			got = append(got, fmt.Sprintf("%s > %s%s:%d", s.Service.Name, o.Owner.Group, o.Address, o.Port))
		}
	}
	if !slices.Equal(got, want) {
		w.T.Errorf("%s: Observed() has %q, want %q", step, got, want)
	}
}

func TestSockets_ServiceConnect(t *testing.T) {
	const (
		agentPorts = `"Listeners":["0.0.0.0:40001","127.0.0.1:40002","0.0.0.0:8080","0.0.0.0:9000"],`
		byHost     = `"Calls":[{"Host":"api","Port":80}]`
	)
	listed := observed.DirectUse{Listed: true}
	for _, tc := range []struct {
		name, api, web string
		want           observed.DirectUse
	}{
		{name: "by its user", api: `"Inbound":["127.0.2.1:31002"],"Details":{"ServiceConnect":[31002]}`, want: listed},
		{name: "by the agent's range of ports", api: agentPorts + `"Inbound":["127.0.2.1:40001"]`, want: listed},
		{name: "not recognized, but called by its host", api: `"Inbound":["127.0.2.1:31002"]`, web: byHost, want: listed},
		{name: "ingressPortOverride", api: `"Details":{"ServiceConnect":[15000]}`, web: `"Outbound":["127.0.1.1:15000"]`, want: listed},
		{
			name: "another container", api: agentPorts + `"Inbound":["127.0.2.1:40001","127.0.2.1:9000"]`, web: byHost,
			want: observed.DirectUse{Listed: true, Unlisted: []int{9000}},
		},
		{
			name: "another container in the agent's range", want: observed.DirectUse{Unlisted: []int{40001}},
			api: agentPorts + `"Inbound":["127.0.2.1:40001"],"Details":{"ServiceConnect":[31002]}`,
		},
		{
			name: "without Service Connect", api: `"Listeners":["0.0.0.0:50051"],"Inbound":["127.0.2.1:50051"]`,
			want: observed.DirectUse{Unlisted: []int{50051}},
		},
		{
			name: "an application of that user", api: `"Inbound":["127.0.2.1:9000"],"Details":{"ServiceConnect":[8080,9000]}`,
			want: observed.DirectUse{Unlisted: []int{9000}},
		},
	} {
		w := newMoving(t)
		w.send("127.0.2.1", tc.web)
		w.list("*")
		w.send("127.0.1.1", tc.api)
		web := w.sockets("web")
		table := []configentry.Name{{Name: "api", Port: 80, Service: "api"}}
		got := web.Uses(table, func(configentry.Service) []int { return []int{8080} })[named("api")]
		if got.Listed != tc.want.Listed || !slices.Equal(got.Unlisted, tc.want.Unlisted) {
			t.Errorf("%s: Uses() = %+v from %+v, want %+v", tc.name, got, web.Calls, tc.want)
		}
	}
}

func TestSockets_Outsiders(t *testing.T) {
	w := newMoving(t)
	w.observer.Members = func() []gossip.Member { return []gossip.Member{{Addr: "10.0.9.9", Server: true}} }
	w.send("127.0.1.1", `"Inbound":["10.0.0.1:8080","10.0.0.2:20080","10.0.0.3:9102","10.0.0.4:20000","127.0.2.1:20080"],
		"Outbound":["10.0.0.5:5432","10.0.9.9:8501","127.0.2.1:20000","127.0.2.1:9102"],
		"Details":{"Open":["10.0.0.1:8080"],"Undirected":["10.0.0.5","10.0.0.6","10.0.9.9","127.0.2.1","192.0.2.1"],
		"Hosts":[{"Host":"payments","Port":80},{"Host":"api","Port":80},{"Host":"no host","Port":80}]}`)
	w.expect("reported", "api calls api:80", "api calls payments:80", "api < 10.0.0.1:8080", "api < 10.0.0.2:20080", "api < 10.0.0.6:0",
		"api > 10.0.0.5:5432", "api > 192.0.2.1:0")
	s := w.sockets("api")
	if !s.Callers[0].Open || s.Callers[1].Open || !s.Callers[2].Undirected {
		t.Errorf("Callers = %+v, want the first open and the last undirected", s.Callers)
	}
	if !slices.ContainsFunc(s.Calls, func(c observed.DirectCall) bool { return c.Host == "payments" }) {
		t.Errorf("Calls = %+v, want one to payments", s.Calls)
	}

	w.stop("127.0.1.1")
	if s := w.sockets("api"); s.Callers[0].Open {
		t.Errorf("Callers = %+v without a task, want none open", s.Callers)
	}
}

func TestSockets_TasksThatStartAndStop(t *testing.T) {
	w := newMoving(t)
	w.send("127.0.1.1", `"Inbound":["127.0.3.1:8080"],"Details":{}`)
	w.expect("before its registration", "api < 127.0.3.1:8080")
	w.wait(time.Minute)
	w.start(named("job"), "127.0.3.1")
	w.expect("after it", "job calls api:8080")

	w.stop("127.0.2.1")
	w.wait(2 * time.Minute)
	w.send("127.0.1.1", `"Inbound":["127.0.2.1:8080"],"Outbound":["127.0.2.1:20000"],"Details":{}`)
	w.expect("while web drains", "job calls api:8080", "web calls api:8080")

	w.wait(time.Hour)
	w.send("127.0.1.1", `"Inbound":["127.0.2.1:8080"],"Details":{}`)
	w.expect("its address is reused", "api < 127.0.2.1:8080", "job calls api:8080", "web calls api:8080")
	w.wait(time.Hour)
	w.start(named("web"), "127.0.2.1")
	w.expect("and reused again", "api < 127.0.2.1:8080", "job calls api:8080", "web calls api:8080")
}

func TestSockets_OutliveTasksAndServers(t *testing.T) {
	w := newMoving(t)
	const report = `"Listeners":["0.0.0.0:8080"],"Inbound":["127.0.2.1:9000","10.0.0.1:8080"],"Details":{}`
	start, index := w.Time(), w.Raft.Index
	for range 120 {
		w.send("127.0.1.1", report)
		w.list("*")
		w.wait(time.Minute)
	}
	if writes := w.Raft.Index - index; writes > 25 {
		t.Errorf("%d writes in two hours, want at most 25", writes)
	}

	w.send("127.0.1.1", `"Details":{"Hosts":[{"Host":"payments","Port":80}]}`)
	w.stop("127.0.1.1")
	w.stop("127.0.2.1")
	w.wait(time.Minute)
	w.list("*")
	w.restart()
	w.wait(29 * 24 * time.Hour)
	w.expect("after a restart", "api calls payments:80", "api < 10.0.0.1:8080", "web calls api:9000")
	api, web := w.sockets("api"), w.sockets("web")
	if c := api.Callers[0]; !c.First.Equal(start) || c.Last.Sub(start) != 119*time.Minute || len(api.Listeners)+len(web.Recent) > 0 {
		t.Errorf("api = %+v, web = %+v; want the times of the reports, and nothing about running tasks", api, web)
	}
	if len(web.CallsSince(start.Add(time.Hour))) != 1 || len(web.CallsSince(start.Add(3*time.Hour))) != 0 {
		t.Errorf("CallTimes = %+v, want the time of the last report", web.CallTimes)
	}

	w.wait(2 * 24 * time.Hour)
	w.expect("expired")
	if rows, _ := w.State.Read().ObservedLinks(); len(rows) > 0 {
		t.Errorf("ObservedLinks() = %+v after the retention, want none", rows)
	}
}

func TestSockets_Scanner(t *testing.T) {
	w := newMoving(t)
	flood := func(field string, first netip.Addr) {
		var all []string
		for addr := first; len(all) < callstats.MaxSockets; addr = addr.Next() {
			all = append(all, fmt.Sprintf(`"%s:443"`, addr))
		}
		w.wait(time.Minute)
		w.send("127.0.1.1", fmt.Sprintf(`%q:[%s]`, field, strings.Join(all, ",")))
	}
	flood("Outbound", netip.MustParseAddr("198.18.0.1"))
	if s := w.sockets("api"); s.Full || len(s.Destinations) != observed.MaxDestinations {
		t.Errorf("Full = %t with %d destinations, want false with %d", s.Full, len(s.Destinations), observed.MaxDestinations)
	}

	flood("Inbound", netip.MustParseAddr("198.19.0.1"))
	w.list("*")
	w.send("127.0.1.1", `"Inbound":["10.9.0.1:8080","127.0.2.1:8080"]`)
	w.list("*")
	w.wait(time.Hour)
	flood("Inbound", netip.MustParseAddr("10.0.0.1"))
	w.list("*")
	w.restart()
	api, web := w.sockets("api"), w.sockets("web")
	kept := slices.ContainsFunc(api.Callers, func(o observed.Outsider) bool { return o.Port == 8080 })
	if !api.Full || len(api.Callers) != observed.MaxCallers || !kept || len(web.Calls) != 1 || web.Full {
		t.Errorf("api has Full = %t and %d callers, the real one among them: %t; web = %+v", api.Full, len(api.Callers), kept, web)
	}
}

func TestSockets_OtherNamespace(t *testing.T) {
	w := newMoving(t)
	team := w.In("default", "team")
	w.start(configentry.Service{Name: "api", Scope: team}, "127.0.3.1")
	w.send("127.0.3.1", `"Inbound":["10.0.0.1:8080","127.0.2.1:8080"]`)
	w.send("127.0.1.1", `"Inbound":["10.0.0.2:8080"]`)
	w.expect("in the default namespace", "api < 10.0.0.2:8080", "web calls api:8080")

	everywhere := configentry.Service{Name: "*", Scope: tenancy.Scope{Partition: "default", Namespace: "*"}}
	list, hidden, err := w.observer.Observed(apitest.Ctx, w.Caller(tenancy.Default, `service "web" { policy = "read" }`), everywhere)
	if text := apitest.AsJSON(t, list.Sockets); err != nil || !hidden || strings.Contains(text, "api") || strings.Contains(text, "10.0.0") {
		t.Errorf("Observed() for a reader of web = %s, %t, %v; want nothing of api", text, hidden, err)
	}

	w.Propose(fsm.NamespaceDelete{Partition: "default", Name: "team", Now: w.Time()})
	w.Propose(fsm.NamespacePurge{Scope: team, Limit: 100})
	if rows, _ := w.State.Read().ObservedLinks(); len(rows) != 1 {
		t.Errorf("ObservedLinks() = %+v after the namespace is deleted, want one", rows)
	}
	w.expect("after that", "api < 10.0.0.2:8080")
}

func TestSockets_Owners(t *testing.T) {
	w := newMoving(t)
	controller := func(tasks ...taskowner.Task) bool {
		cluster := taskowner.Cluster{Partition: "default", Name: "prod"}
		return apitest.Must(w.observer.Owners.Set(cluster, &taskowner.Report{Tasks: tasks}, w.Time()))(t).Wanted
	}
	task := func(address string, created time.Time) taskowner.Task {
		return taskowner.Task{Address: netip.MustParseAddr(address), Group: "family:job", Created: created}
	}
	if controller() {
		t.Error("Wanted = true before any report, want false")
	}

	start := w.Time()
	for _, address := range []string{"127.0.3.1", "127.0.3.2"} {
		w.wait(24 * time.Hour)
		job := task(address, w.Time())
		w.send("127.0.1.1", `"Inbound":["`+address+`:8080"],"Details":{}`)
		job.Stopped = w.Time()
		w.wait(time.Minute)
		w.list("*")
		if !controller(job) {
			t.Error("Wanted = false after a report, want true")
		}
		w.expect("a nightly job", "api < family:job"+address+":8080")
	}
	if first := w.sockets("api").Callers[0].First; first.Sub(start) != 24*time.Hour {
		t.Errorf("First = %v, want the first night", first)
	}

	w.wait(time.Hour)
	w.send("127.0.1.1", `"Inbound":["127.0.3.3:8080"],"Details":{}`)
	w.wait(10 * time.Second)
	controller(task("127.0.3.3", w.Time()))
	w.expect("a later task at the address", "api < 127.0.3.3:8080", "api < family:job127.0.3.2:8080")

	w.start(named("job"), "127.0.3.4")
	controller(task("127.0.3.4", w.Time()))
	w.list("*")
	w.restart()
	w.expect("it has a sidecar now", "api < 127.0.3.3:8080", "api < family:job127.0.3.2:8080", "job calls api:8080")
	w.wait(2 * time.Hour)
	if controller() {
		t.Error("Wanted = true two hours after the last report, want false")
	}
}
