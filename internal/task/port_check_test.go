package task

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// portWorld returns a task at a loopback address, and a free port.
func portWorld(t *testing.T) (*tasktest.World, int) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("tasks run on Linux")
	}
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	w := tasktest.New(t)
	w.IP = "127.0.0.2"
	return w, ports[0]
}

// listen opens a socket until the test ends or stop is called.
func listen(t *testing.T, network, host string, port int) (stop func()) {
	t.Helper()
	var socket interface{ Close() error }
	var err error
	if addr := net.JoinHostPort(host, strconv.Itoa(port)); network == "udp" {
		socket, err = net.ListenPacket(network, addr)
	} else {
		socket, err = net.Listen(network, addr)
	}
	if err != nil {
		t.Fatal(err)
	}
	stop = func() { _ = socket.Close() }
	t.Cleanup(stop)
	return stop
}

func taskWith(t *testing.T, w *tasktest.World, config string) inTask {
	t.Helper()
	in := inTask{taskenv.Env{Config: w.Config(config), Log: w.Logger(), Getenv: w.Env("", nil).Getenv}}
	if err := in.ReadTask(t.Context()); err != nil {
		t.Fatal(err)
	}
	return in
}

func TestPortProbe(t *testing.T) {
	for _, tc := range []struct {
		name, proxy, network, host string
		open, warns                bool
	}{
		{"loopback", `{}`, "tcp", "127.0.0.1", true, false},
		{"the task's address only", `{}`, "tcp", "127.0.0.2", true, true},
		{"localServiceAddress", `{"localServiceAddress":"127.0.0.3"}`, "tcp", "127.0.0.3", true, false},
		{"another address", `{}`, "tcp", "127.0.0.3", false, false},
		{"UDP", `{}`, "udp", "127.0.0.2", true, false},
		{"the listener of an upstream", `{"upstreams":[{"destinationName":"u","localBindPort":PORT}]}`, "tcp", "127.0.0.1", false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, port := portWorld(t)
			config := strings.ReplaceAll(`{"bootstrapDir":"/c","service":{"port":PORT},"proxy":`+tc.proxy+`}`, "PORT", strconv.Itoa(port))
			in := taskWith(t, w, config)
			probe := in.newPortProbe()
			netDial := func() int {
				return command.Run(t.Context(), w.Env(config, nil), Root(), []string{"net-dial", fmt.Sprint(loopback, ":", port)})
			}
			if probe.open(t.Context()) || netDial() != 2 {
				t.Error("the port is open before the application listens")
			}
			stop := listen(t, tc.network, tc.host, port)
			if got := probe.open(t.Context()); got != tc.open || strings.Contains(w.Log.String(), "cannot reach") != tc.warns {
				t.Errorf("open() = %v, want %v; log:\n%s", got, tc.open, w.Log)
			}
			if tc.open {
				<-probe.opened(t.Context())
				if code := netDial(); code != 0 {
					t.Errorf("net-dial exits with %d, want 0", code)
				}
			}
			if stop(); probe.open(t.Context()) {
				t.Error("open() = true after the application has closed its socket")
			}
		})
	}
}

func TestPortProbe_UDPBesideTCP(t *testing.T) {
	w, port := portWorld(t)
	in := taskWith(t, w, fmt.Sprintf(`{"bootstrapDir":"/c","service":{"port":%d}}`, port))
	probe := in.newPortProbe()
	listen(t, "udp", loopback, port)
	stop := listen(t, "tcp", loopback, port)
	before := probe.open(t.Context())
	stop()
	if after := probe.open(t.Context()); !before || after {
		t.Errorf("open() = %v with TCP and %v without, want true and false", before, after)
	}
}

func TestPortProbe_NotChecked(t *testing.T) {
	w, _ := portWorld(t)
	for _, more := range []string{
		`"service":{"port":0}`, `"gateway":{"kind":"mesh-gateway"}`, `"service":{"port":1,"checks":[{"ttl":"1s"}]}`,
	} {
		if in := taskWith(t, w, `{"bootstrapDir":"/c",`+more+`}`); in.newPortProbe() != nil {
			t.Errorf("%s: the port is checked", more)
		}
	}
}

func TestHealthSync_FollowsThePort(t *testing.T) {
	fast := backoff.Backoff{First: 10 * time.Millisecond, Last: 10 * time.Millisecond}
	for kind, start := range map[string]func(*tasktest.World, string) func(context.Context){
		"with an agent": func(w *tasktest.World, service string) func(context.Context) {
			s := &syncer{inTask: taskWith(w.T, w, `{"bootstrapDir":"/c"`+service+`}`), waits: fast, sent: map[string]string{}}
			if err := s.connect(); err != nil {
				w.T.Fatal(err)
			}
			return s.reportHealth
		},
		"without an agent": func(w *tasktest.World, service string) func(context.Context) {
			s := newCatalogSync(taskWith(w.T, w, w.DataplaneConfig(service)))
			s.waits = fast
			if err := s.connect(w.T.Context()); err != nil {
				w.T.Fatal(err)
			}
			return s.reportHealth
		},
	} {
		t.Run(kind, func(t *testing.T) {
			w, port := portWorld(t)
			w.Set(taskenv.DataplaneContainer, "HEALTHY")
			report := start(w, fmt.Sprintf(`,"service":{"port":%d}`, port))
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { report(t.Context()) })
			expect := func(status string) {
				t.Helper()
				got := w.Next()
				for strings.HasPrefix(got, "PUT /v1/agent/service/register") {
					got = w.Next()
				}
				closed := strings.Contains(got, portOutput(port, false))
				if !strings.Contains(got, `"Status":"`+status) || closed != (status == api.HealthCritical) {
					t.Fatalf("request = %s, want the status %s", got, status)
				}
			}
			expect(api.HealthCritical)
			stop := listen(t, "tcp", loopback, port)
			expect(api.HealthPassing)
			stop()
			expect(api.HealthCritical)
		})
	}
}

func TestMeshInit_PortCheck(t *testing.T) {
	for more, owner := range map[string]int{`,"healthSyncContainers":["app"]`: 0, ``: 1} { // the service, or else the proxy
		w := tasktest.New(t)
		m := &initializer{inTask: taskWith(t, w, `{"bootstrapDir":"/c","service":{"port":8080}`+more+`}`)}
		if err := m.register(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, request := range w.RequestList() {
			if got := strings.Contains(request, `"TCP":"127.0.0.1:8080"`); got != (i == owner) {
				t.Errorf("%s: the port is checked in %s: %v", more, request, got)
			}
		}
	}
}
