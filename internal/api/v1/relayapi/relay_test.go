package relayapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/v1/relayapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	cluster = "arn:aws:ecs:us-west-2:111122223333:cluster/Prod"
	taskID  = "0123456789abcdef0123456789abcdef"

	reads     = `service_prefix "" { policy = "read" }`
	developer = `caller "developers" { policy = "write" } ` + reads
	allow     = `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"developers","Action":"allow"}]}`
	allowWeb  = `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`
)

// world is a server on one machine, with a task of api that developers may call.
type world struct {
	*apitest.EntryWorld
	relay   *relayapi.API
	person  acl.Caller
	request relayapi.Request
}

func newWorld(t *testing.T, sidecar netip.AddrPort) *world {
	w := &world{EntryWorld: apitest.NewEntryWorld(t)}
	w.relay = &relayapi.API{Backend: w.Backend, OnLoopback: true, History: &callstats.History{}}
	w.person = w.Caller(tenancy.Default, developer)
	w.request = relayapi.Request{
		Source: configentry.Service{Name: "developers", Scope: tenancy.Default}, Node: cluster, ID: "api-proxy", Namespace: "default",
	}
	w.Set(tenancy.Default, allow)
	w.register(sidecar, func(*catalog.Instance) {})
	w.report(sidecar)
	return w
}

func (w *world) register(at netip.AddrPort, change func(*catalog.Instance)) {
	i := &catalog.Instance{Node: cluster, ProvenTask: taskID, Service: catalog.Service{
		ID: "api-proxy", Service: "api-sidecar-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default,
		Address: at.Addr().String(), Port: int(at.Port()), Meta: map[string]string{"task-id": taskID},
		Proxy: catalog.Proxy{DestinationServiceName: "api"},
	}}
	change(i)
	w.Propose(fsm.Register{Node: catalog.Node{Node: cluster, Address: "127.0.0.1", Scope: tenancy.Default}, Instance: i})
}

func (w *world) report(at netip.AddrPort) {
	w.T.Helper()
	report := taskaddress.Report{Tasks: map[string]netip.AddrPort{taskID: at}}
	if err := w.relay.Sidecars.Set(taskaddress.Cluster{Partition: "default", ARN: cluster}, report, w.Time()); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) open(ctx context.Context) (*relayapi.Connection, error) {
	return w.relay.Open(ctx, w.person, w.request)
}

func listen(t *testing.T) (*net.TCPListener, netip.AddrPort) {
	l := apitest.Must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))(t)
	t.Cleanup(func() { _ = l.Close() })
	return l, netip.MustParseAddrPort(l.Addr().String())
}

// wantNoConnection relies on the order of the listener's queue: its own connection has to be the first.
func wantNoConnection(t *testing.T, l net.Listener) {
	t.Helper()
	own := apitest.Must(net.Dial("tcp", l.Addr().String()))(t)
	defer own.Close()
	first := apitest.Must(l.Accept())(t)
	defer first.Close()
	if first.RemoteAddr().String() != own.LocalAddr().String() {
		t.Errorf("SAFETY: the server has connected to %s", l.Addr())
	}
}

func TestOpen_RefusesWithoutConnecting(t *testing.T) {
	task, taskAt := listen(t)
	mock, mockAt := listen(t)
	registered := func(change func(*catalog.Instance)) func(*world) {
		return func(w *world) { w.register(taskAt, change) }
	}
	entry := func(text string) func(*world) { return func(w *world) { w.Set(tenancy.Default, text) } }
	const noName, noIntention = "lacks permission 'caller:write'", "no intention allows developers to call api"

	for _, tc := range []struct {
		name   string
		change func(*world)
		want   string
	}{
		{"a viewer", func(w *world) { w.person = w.Caller(tenancy.Default, acl.ViewerRules()) }, noName},
		{"an admin", func(w *world) { w.person = w.Root }, noName},
		{"service:write", func(w *world) { w.person = w.Caller(tenancy.Default, `service_prefix "" { policy = "write" }`) }, noName},
		{"another name", func(w *world) { w.request.Source.Name = "web"; w.Set(tenancy.Default, allowWeb) }, noName},
		{"the name in another namespace", func(w *world) { w.request.Source.Scope = w.In("default", "shop") }, noName},
		{"a deleted token", func(w *world) {
			w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: w.person.AccessorID})
		}, "ACL not found"},
		{"no intention", entry(allowWeb), noIntention},
		{"a denial", entry(strings.Replace(allow, "allow", "deny", 1)), "the intention from developers to api denies"},
		{"audit mode", entry(strings.Replace(allowWeb, `"Sources"`, `"Mode":"audit","Sources"`, 1)), noIntention},
		{"an unknown instance", func(w *world) { w.request.ID = "other" }, "has no sidecar"},
		{"no service:read", func(w *world) { w.person = w.Caller(tenancy.Default, strings.TrimSuffix(developer, reads)) }, "has no sidecar"},
		{"no sidecar", registered(func(i *catalog.Instance) { i.Kind, i.Proxy = "", catalog.Proxy{} }), "has no sidecar"},
		{"an unproven task", registered(func(i *catalog.Instance) { i.ProvenTask = "" }), "no ECS task has registered it"},
		{"the ID of another task", registered(func(i *catalog.Instance) { i.ProvenTask = strings.Repeat("a", 32) }), "no ECS task has"},
		{"another port", func(w *world) { w.register(mockAt, func(*catalog.Instance) {}) }, "the task's sidecar at " + taskAt.String()},
		{"another address", registered(func(i *catalog.Instance) { i.Address = "127.0.0.2" }), "but ECS has the task's sidecar at"},
		{"a host name", registered(func(i *catalog.Instance) { i.Address = "localhost" }), "but ECS has the task's sidecar at"},
		{"a server in a VPC, another port", func(w *world) { w.relay.OnLoopback = false }, "they connect only to port 20000"},
		{"a server in a VPC, a report of another port", func(w *world) {
			w.relay.OnLoopback = false
			w.register(netip.AddrPortFrom(taskAt.Addr(), taskaddress.Port), func(*catalog.Instance) {})
		}, "which is not port 20000 of a task"},
		{"a server in a VPC, a report of loopback", func(w *world) {
			w.relay.OnLoopback = false
			at := netip.AddrPortFrom(taskAt.Addr(), taskaddress.Port)
			w.register(at, func(*catalog.Instance) {})
			w.report(at)
		}, "which is not port 20000 of a task"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, taskAt)
			tc.change(w)
			if _, err := w.open(t.Context()); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("Open() = %v, want %q", err, tc.want)
			}
			wantNoConnection(t, task)
			wantNoConnection(t, mock)
		})
	}
}

func TestOpen_NeedsRecentReport(t *testing.T) {
	task, taskAt := listen(t)
	for _, tc := range []struct {
		name, want string
		change     func(*world)
	}{
		{"the controller has stopped", "no controller reports the tasks of " + cluster, func(w *world) {
			later := w.Time().Add(3 * time.Minute)
			w.Backend.Now = func() time.Time { return later }
		}},
		{"the report lacks the task", "finds no such task", func(w *world) { w.report(netip.AddrPort{}) }},
		{"the task is reported for another cluster", "no controller reports the tasks of other", func(w *world) {
			w.request.Node = "other"
			i, _ := w.Store.Read().Instance(nil, tenancy.Default, cluster, "api-proxy")
			moved := *i
			moved.Node = "other"
			w.Propose(fsm.Register{Node: catalog.Node{Node: "other", Address: "127.0.0.1", Scope: tenancy.Default}, Instance: &moved})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, taskAt)
			tc.change(w)
			if _, err := w.open(t.Context()); errs.KindOf(err) != errs.Unavailable || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: Open() = %v, want %q", tc.name, err, tc.want)
			}
		})
		wantNoConnection(t, task)
	}
}

func TestOpen_WaitsForReport(t *testing.T) {
	_, taskAt := listen(t)
	w := newWorld(t, taskAt)
	asked := 0
	w.relay.AskLeader = func(context.Context, taskaddress.Query) (taskaddress.Result, error) {
		if asked++; asked == 1 {
			return taskaddress.Result{}, io.ErrUnexpectedEOF
		}
		return taskaddress.Result{Reported: true, Address: taskAt}, nil
	}
	apitest.Must(w.open(t.Context()))(t).Close()
}

func TestOpen_IntentionsThatAllow(t *testing.T) {
	_, taskAt := listen(t)
	for _, source := range []string{
		`{"Name":"*","Action":"allow"}`,
		`{"Name":"developers","Permissions":[{"Action":"allow","HTTP":{"PathExact":"/health"}}]}`,
	} {
		w := newWorld(t, taskAt)
		w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","Protocol":"http"}`)
		w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[`+source+`]}`)
		apitest.Must(w.open(t.Context()))(t).Close()
	}
}

func TestOpen_LimitsConnections(t *testing.T) {
	task, taskAt := listen(t)
	go func() {
		for conn, err := task.Accept(); err == nil; conn, err = task.Accept() {
			_ = conn.Close()
		}
	}()
	w := newWorld(t, taskAt)
	var last *relayapi.Connection
	for range 4 {
		w.person = w.Caller(tenancy.Default, developer)
		for range 256 {
			if last != nil {
				t.Cleanup(last.Close)
			}
			last = apitest.Must(w.open(t.Context()))(t)
		}
		_, err := w.open(t.Context())
		apitest.WantError(t, err, errs.Throttled, "this server relays 256 connections of your token, which is the maximum")
	}
	w.person = w.Caller(tenancy.Default, developer)
	_, err := w.open(t.Context())
	apitest.WantError(t, err, errs.Throttled, "this server relays 1024 connections, which is the maximum")

	last.Close()
	w.request.ID = "other"
	if _, err = w.open(t.Context()); errs.KindOf(err) != errs.NotFound { // which must free its place
		t.Errorf("Open() = %v, want an unknown instance", err)
	}
	w.request.ID = "api-proxy"
	apitest.Must(w.open(t.Context()))(t).Close()
}

// connect sends a CONNECT to a server of w, and returns both ends of the relayed connection.
func (w *world) connect(t *testing.T, task net.Listener) (client, sidecar net.Conn) {
	t.Helper()
	api := &httpserver.API{Subjects: []httpserver.Subject{w.relay.Subject()}, Resolver: w.Resolver, Log: slog.New(slog.DiscardHandler)}
	server := httptest.NewServer(api.Handler())
	t.Cleanup(server.Close)
	client = apitest.Must(net.Dial("tcp", server.Listener.Addr().String()))(t)
	t.Cleanup(func() { _ = client.Close() })

	fmt.Fprintf(client, "CONNECT /v1/connect/relay/developers?node=%s&id=api-proxy HTTP/1.1\r\nHost: lictor\r\nX-Consul-Token: %s\r\n\r\n",
		cluster, w.person.Token.SecretID.Reveal())
	response := apitest.Must(http.ReadResponse(bufio.NewReader(client), nil))(t) //nolint:bodyclose // the body is the connection
	if response.StatusCode != http.StatusOK || len(response.TransferEncoding) > 0 {
		t.Fatalf("CONNECT = %+v, want status 200 without chunks", response)
	}
	sidecar = apitest.Must(task.Accept())(t)
	t.Cleanup(func() { _ = sidecar.Close() })

	for _, ends := range [][2]net.Conn{{client, sidecar}, {sidecar, client}} {
		got := make([]byte, 5)
		_, _ = io.WriteString(ends[0], "hello")
		if _, err := io.ReadFull(ends[1], got); err != nil || string(got) != "hello" {
			t.Fatalf("received %q, %v, want hello", got, err)
		}
	}
	return client, sidecar
}

// The plan of lictor apply shows the removal of a call only if it was observed.
func TestRelay_CountsCalls(t *testing.T) {
	task, taskAt := listen(t)
	w := newWorld(t, taskAt)
	w.connect(t, task)
	w.connect(t, task)
	got := w.relay.History.Counts()
	if len(got) != 1 || got[0].Source.Name != "developers" || got[0].Destination.Name != "api" || got[0].Made != 2 || got[0].Last.IsZero() {
		t.Errorf("Counts() = %+v, want 2 calls from developers to api, with a time", got)
	}
}

func TestRelay_EndsWithThePermission(t *testing.T) {
	for name, change := range map[string]func(*world){
		"the token is deleted":     func(w *world) { w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: w.person.AccessorID}) },
		"the intention is deleted": func(w *world) { w.Set(tenancy.Default, allowWeb) },
		"the policy is deleted": func(w *world) {
			w.Propose(fsm.PolicyDelete{Scope: tenancy.Default, ID: w.person.Token.Policies[0].ID})
		},
	} {
		t.Run(name, func(t *testing.T) {
			task, taskAt := listen(t)
			w := newWorld(t, taskAt)
			client, sidecar := w.connect(t, task)
			change(w)
			for _, end := range []net.Conn{client, sidecar} {
				if _, err := io.ReadAll(end); err == nil {
					t.Error("the connection has ended normally, want a reset")
				}
			}
		})
	}
}

func TestRelay_EndsWithoutLeader(t *testing.T) {
	task, taskAt := listen(t)
	w := newWorld(t, taskAt)
	silence := make(chan time.Duration, 1)
	w.Backend.Contact = func() (bool, time.Duration) {
		select {
		case d := <-silence:
			return false, d
		default:
			return false, 10 * time.Second // an election ends nothing
		}
	}
	client, _ := w.connect(t, task)
	silence <- time.Minute
	w.Set(tenancy.Default, strings.Replace(allow, `"allow"`, `"allow","Description":"wakes the check"`, 1))
	if _, err := io.ReadAll(client); err == nil {
		t.Error("the connection has ended normally, want a reset")
	}
}

// The sidecar never closes its side, as Envoy does not while the application keeps its own.
func TestRelay_ClosesTaskWhenClientIsGone(t *testing.T) {
	task, taskAt := listen(t)
	client, sidecar := newWorld(t, taskAt).connect(t, task)
	_, _ = io.WriteString(client, "last words")
	_ = client.Close()
	if got, err := io.ReadAll(sidecar); err != nil || string(got) != "last words" {
		t.Errorf("the sidecar has read %q, %v, want the last words", got, err)
	}
	testkit.Eventually(t, "a write fails", func() bool {
		_, err := io.WriteString(sidecar, "anybody?")
		return err != nil
	})
}
