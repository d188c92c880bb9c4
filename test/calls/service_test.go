//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
)

const (
	appPort    = 9090
	ledgerPath = "/ledger"
)

// application is a server that listens on appPort, reports $HOSTNAME in each response, and records each call in a ledger.
// Those of libraryServers fail every call if $FAULT is set.
type application struct {
	name       string
	command    string
	protocol   string // with a proxy for layer 7
	upstream   string // its port in the caller
	ledger     string // its path, if that is not ledgerPath
	streams    []streamKind
	closesIdle time.Duration // after which it closes an idle connection, if clients pause for that long
}

var (
	goServer = application{
		name: "go", protocol: "http", upstream: "1231", command: "env " + serveVariable + "=http /app/go-server",
		streams: []streamKind{serverSentEvents, webSocket},
	}
	nodeServer = application{name: "node", protocol: "http", upstream: "1232", command: "node /srv/server.js"}
	gunicorn   = application{
		name: "gunicorn", protocol: "http", upstream: "1233", closesIdle: 2 * time.Second,
		command: "gunicorn --chdir /srv --bind 0.0.0.0:$PORT --threads 8 wsgi:application",
	}
	grpcServer = application{
		name: "grpc", protocol: "grpc", upstream: "1234", command: "env " + serveVariable + "=grpc /app/go-server",
		streams: []streamKind{grpcStream},
	}
	redis = application{
		name: "redis", protocol: "tcp", upstream: "1235", streams: []streamKind{redisConnection}, ledger: "/ledger/appendonly.aof.1.incr.aof",
		command: "redis-server --port $PORT --protected-mode no --dir / --dbfilename $HOSTNAME --save '' " +
			"--appendonly yes --appenddirname ledger --appendfsync no",
	}
)

func (p proxy) callerName() string { return p.name + "-caller" }

func (p proxy) serviceName(a application) string { return p.name + "-" + a.name }

// callerSpec allows a caller to call the applications, and describes it with them as upstreams.
func callerSpec(t *testing.T, system *harness.System, p proxy, applications []application) harness.ServiceSpec {
	t.Helper()
	spec := harness.ServiceSpec{Name: p.callerName(), Flags: p.flags()}
	for _, a := range applications {
		name := p.serviceName(a)
		spec.Flags = append(spec.Flags, "-upstream="+name+":"+a.upstream)
		if p.layer7 {
			system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name, Protocol: a.protocol})
		}
		allowed := []*api.SourceIntention{{Name: p.callerName(), Action: api.IntentionActionAllow}}
		system.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: name, Sources: allowed})
	}
	return spec
}

// service is the tasks of an application, and the task that calls them. They are standalone tasks, so that the test decides when
// one is replaced.
type service struct {
	application
	system     *harness.System
	proxy      proxy
	caller     *harness.Task
	spec       harness.ServiceSpec
	definition string              // is registered for the first task
	ledgers    map[string]*os.File // of the tasks from start, by host name

	mu      sync.Mutex // guards passing
	passing []string   // addresses of the applications that the catalog has as passing
}

func newService(t *testing.T, system *harness.System, p proxy, a application, caller *harness.Task) *service {
	t.Helper()
	s := &service{application: a, system: system, proxy: p, caller: caller, ledgers: map[string]*os.File{}}
	s.spec = harness.ServiceSpec{Name: p.serviceName(a), Port: appPort, Command: "exec sh /srv/run.sh " + a.command, Flags: p.flags()}
	var watching sync.WaitGroup
	watching.Go(func() { s.watchCatalog(t.Context()) })
	t.Cleanup(watching.Wait)
	return s
}

// watchCatalog follows the passing instances with blocking queries.
func (s *service) watchCatalog(ctx context.Context) {
	query := (&api.QueryOptions{WaitTime: 30 * time.Second}).WithContext(ctx)
	for ctx.Err() == nil {
		entries, meta, err := s.system.API.Health().Service(s.proxy.serviceName(s.application), "", true, query)
		if err != nil {
			<-time.After(100 * time.Millisecond) // the server is replaced
			continue
		}
		var passing []string
		for _, e := range entries {
			passing = append(passing, net.JoinHostPort(e.Service.Address, fmt.Sprint(e.Service.Port)))
		}
		slices.Sort(passing)
		query.WaitIndex = meta.LastIndex
		s.mu.Lock()
		s.passing = passing
		s.mu.Unlock()
	}
}

func (s *service) passingAddrs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.passing
}

func appAddr(k *harness.Task) string { return fmt.Sprint(k.IPv4, ":", appPort) }

// awaitPassing waits until the catalog has a task as passing, or no longer.
func (s *service) awaitPassing(t *testing.T, k *harness.Task, want bool) {
	t.Helper()
	harness.Await(t, "the catalog has the state of "+k.String(), func() error {
		if got := slices.Contains(s.passingAddrs(), appAddr(k)); got != want {
			return fmt.Errorf("passing = %t, want %t; %s", got, want, k.Reason())
		}
		return nil
	})
}

// starting limits the number of tasks that start together, which would otherwise take all cores.
var starting = make(chan struct{}, 3)

// start starts a task, and waits until it passes.
func (s *service) start(t *testing.T) *harness.Task {
	t.Helper()
	starting <- struct{}{}
	defer func() { <-starting }()
	k := s.launch(t)
	s.ledgers[k.Hostname()] = k.Open(t, harness.AppContainer, cmp.Or(s.ledger, ledgerPath))
	s.awaitPassing(t, k, true)
	return k
}

// launch starts a task without waiting for it.
func (s *service) launch(t *testing.T) *harness.Task {
	t.Helper()
	if s.definition == "" {
		s.definition = s.system.Register(t, s.spec)
	}
	return s.system.Run(t, s.definition)
}

// meshAddr is where the caller reaches the service through its proxy.
func (s *service) meshAddr() string { return net.JoinHostPort("127.0.0.1", s.upstream) }

// together runs subtests at the same time. With t.Parallel only as many would run as there are cores, though they mostly wait.
func together[T any](t *testing.T, cases []T, name func(T) string, test func(*testing.T, T)) {
	var running sync.WaitGroup
	for _, c := range cases {
		running.Go(func() { t.Run(name(c), func(t *testing.T) { test(t, c) }) })
	}
	running.Wait()
}
