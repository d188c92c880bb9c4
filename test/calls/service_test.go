//go:build linux

package calls

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// application is a server that listens on appPort, reports $INSTANCE in each response, and records each call in /ledger.
type application struct {
	name       string
	command    string
	protocol   string // with a proxy for layer 7
	upstream   string // its port in the caller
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
		command: "gunicorn --chdir /srv --bind 0.0.0.0:" + appPort + " --threads 8 wsgi:application",
	}
	grpcServer = application{
		name: "grpc", protocol: "grpc", upstream: "1234", command: "env " + serveVariable + "=grpc /app/go-server",
		streams: []streamKind{grpcStream},
	}
	redis = application{
		name: "redis", protocol: "tcp", upstream: "1235", streams: []streamKind{redisConnection},
		command: "redis-server --port " + appPort + " --protected-mode no --dir /ledger --dbfilename $INSTANCE --save '' " +
			"--appendonly yes --appenddirname $INSTANCE --appendfsync no",
	}
)

func (p proxy) callerName() string { return p.name + "-caller" }

func (p proxy) serviceName(a application) string { return p.name + "-" + a.name }

// serviceNames returns the names of all services and callers.
func serviceNames(applications ...application) (names []string) {
	for _, p := range proxies {
		names = append(names, p.callerName())
		for _, a := range applications {
			names = append(names, p.serviceName(a))
		}
	}
	return names
}

// defineCaller returns the definition of a task with commands by container, which has the applications as upstreams.
func (d *datacenter) defineCaller(t *testing.T, p proxy, applications []application, commands map[string]string) *taskdef.Definition {
	t.Helper()
	args := []string{"-port=0"}
	for _, a := range applications {
		name := p.serviceName(a)
		args = append(args, "-upstream="+name+":"+a.upstream)
		if p.layer7 {
			d.write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name, Protocol: a.protocol})
		}
		allowed := []*api.SourceIntention{{Name: p.callerName(), Action: api.IntentionActionAllow}}
		d.write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: name, Sources: allowed})
	}
	return d.define(t, p, p.callerName(), t.TempDir(), commands, args...)
}

// service is the tasks of an application, and the task that calls them.
type service struct {
	application
	dc         *datacenter
	proxy      proxy
	caller     *task
	ledger     string
	definition *taskdef.Definition

	mu      sync.Mutex // guards passing
	passing []string   // addresses of the applications that the catalog has as passing
}

func (d *datacenter) newService(t *testing.T, p proxy, a application, caller *task) *service {
	t.Helper()
	s := &service{application: a, dc: d, proxy: p, caller: caller, ledger: t.TempDir()}
	s.definition = d.define(t, p, p.serviceName(a), s.ledger, map[string]string{appContainer: a.command}, "-port="+appPort)
	var watching sync.WaitGroup
	watching.Go(func() { s.watchCatalog(t.Context()) })
	t.Cleanup(watching.Wait)
	return s
}

// watchCatalog follows the passing instances with blocking queries.
func (s *service) watchCatalog(ctx context.Context) {
	query := (&api.QueryOptions{}).WithContext(ctx)
	for ctx.Err() == nil {
		entries, meta, err := s.dc.client.Health().Service(s.proxy.serviceName(s.application), "", true, query)
		if err != nil {
			<-time.After(100 * time.Millisecond) // the server restarts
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

func (k *task) addr() string { return net.JoinHostPort(k.IPv4, appPort) }

// awaitPassing waits until the catalog has a task as passing, or no longer.
func (s *service) awaitPassing(t *testing.T, k *task, want bool) {
	t.Helper()
	await(t, k.name+" in the catalog", func() error {
		if got := slices.Contains(s.passingAddrs(), k.addr()); got != want {
			return fmt.Errorf("passing = %t, want %t; %s", got, want, k.Reason())
		}
		return nil
	})
}

var lastTask atomic.Int64

// starting limits the number of tasks that start together, which would otherwise take all cores.
var starting = make(chan struct{}, 3)

// start starts a task, and waits until it passes.
func (s *service) start(t *testing.T) *task {
	t.Helper()
	starting <- struct{}{}
	defer func() { <-starting }()
	k := s.launch(t)
	s.awaitPassing(t, k, true)
	return k
}

// launch starts a task without waiting for it.
func (s *service) launch(t *testing.T) *task {
	t.Helper()
	return s.dc.run(t, fmt.Sprintf("%s-%d", s.proxy.serviceName(s.application), lastTask.Add(1)), s.definition)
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
