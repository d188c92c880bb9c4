//go:build linux && (ci || release)

package calls

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// fewPorts is the size of a called task's range of ports.
const fewPorts = 200

var errLocalhost = errors.New("the call has come from 127.0.0.1")

// sourceService is a task whose application responds with the address of its client, and a task that calls it.
type sourceService struct {
	system       *harness.System
	name         string
	proxy        proxy
	task, caller *harness.Task
	upstream     int
	app          *http.Server
}

// startSourceServices starts a service for each of proxies, and one caller for all.
func startSourceServices(t *testing.T, system *harness.System, prefix string) (all []*sourceService) {
	var names []string
	for i, p := range proxies {
		s := &sourceService{system: system, name: prefix + p.name, proxy: p, upstream: firstUpstream + i}
		s.setSource(t, "")
		s.setAction(t, api.IntentionActionAllow)
		spec := idleService(s.name, p, 1)
		spec.EditInput = withPorts(fewPorts)
		s.task = system.Run(t, system.Register(t, spec))
		names = append(names, s.name)
		all = append(all, s)
	}

	caller := system.Run(t, system.Register(t, idleCaller("web", proxies[0], names...)))
	for _, s := range all {
		s.caller = caller
		s.listen(t, "0.0.0.0")
	}
	return all
}

func (s *sourceService) setSource(t *testing.T, source string) {
	entry := map[string]string{"Kind": api.ServiceDefaults, "Name": s.name, "LocalSource": source}
	if s.proxy.layer7 {
		entry["Protocol"] = "http"
	}
	harness.Await(t, "LocalSource is written", func() error {
		_, err := s.system.API.Raw().Write("/v1/config", entry, nil, nil)
		return err
	})
}

func (s *sourceService) setAction(t *testing.T, action api.IntentionAction) {
	sources := []*api.SourceIntention{{Name: "web", Action: action}}
	s.system.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: s.name, Sources: sources})
}

// listen starts the application again at a host. Open connections end, or Envoy's pool would pass for a proxy that has followed.
func (s *sourceService) listen(t *testing.T, host string) {
	if s.app != nil {
		harness.Must(t, s.app.Close())
	}
	s.task.AwaitStarted(t, harness.AppContainer)
	var listener net.Listener
	harness.Must(t, s.task.InNetwork(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(host, fmt.Sprint(appPort)))
		return err
	}))
	app := &http.Server{ReadHeaderTimeout: time.Hour, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprint(w, client)
	})}
	s.app = app
	go app.Serve(listener) //nolint:errcheck // it ends with the listener
	t.Cleanup(func() { _ = app.Close() })
}

func (s *sourceService) dial() (net.Conn, error) {
	return s.caller.DialContext(context.Background(), "tcp", fmt.Sprint("127.0.0.1:", s.upstream))
}

// expectSource sends a request, and returns an error unless the application sees it come from want.
func expectSource(conn net.Conn, want string) error {
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // a closed connection fails below
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: app\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	switch {
	case err != nil, string(got) == want:
		return err
	case string(got) == "127.0.0.1":
		return errLocalhost
	}
	return fmt.Errorf("the response is %q, want %q", got, want)
}

// call is expectSource on a connection of its own.
func (s *sourceService) call(want string) error {
	conn, err := s.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return expectSource(conn, want)
}

// awaitSource waits until new connections come from want, and returns one.
func (s *sourceService) awaitSource(t *testing.T, want string) net.Conn {
	t.Helper()
	harness.Await(t, s.name+" is called from "+want, func() error { return s.call(want) })
	conn, err := s.dial()
	harness.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	harness.Must(t, expectSource(conn, want))
	return conn
}

// awaitFirstSource waits for the first response, which has to be for a call from want.
func (s *sourceService) awaitFirstSource(t *testing.T, want string) net.Conn {
	t.Helper()
	harness.Await(t, s.name+" responds", func() error {
		err := s.call(want)
		if errors.Is(err, errLocalhost) {
			t.Fatalf("SAFETY: %v", err)
		}
		return err
	})
	return s.awaitSource(t, want)
}

// deny checks that connections work, and that a denial then ends them. They are given with their source.
func (s *sourceService) deny(t *testing.T, open map[net.Conn]string) {
	t.Helper()
	for conn, source := range open {
		if err := expectSource(conn, source); err != nil && !s.proxy.layer7 { // Envoy chooses a connection for each request
			t.Errorf("an open connection from %s has failed: %v", source, err)
		}
	}
	s.setAction(t, api.IntentionActionDeny)
	for conn, source := range open {
		harness.Await(t, "SAFETY: a denial ends a connection from "+source, func() error {
			if expectSource(conn, source) == nil {
				return fmt.Errorf("it still reaches %s", s.name)
			}
			return nil
		})
	}
	s.setAction(t, api.IntentionActionAllow)
}

func forEachSourceService(t *testing.T, all []*sourceService, test func(*testing.T, *sourceService)) {
	together(t, all, func(s *sourceService) string { return s.name }, test)
}

func TestSource_TaskAddress(t *testing.T) {
	tier.In(t, "ci:calls")
	system := newSystem(t, harness.Config{})
	forEachSourceService(t, startSourceServices(t, system, ""), func(t *testing.T, s *sourceService) {
		own := s.task.IPv4
		t.Run("changes", func(t *testing.T) {
			open := map[net.Conn]string{s.awaitFirstSource(t, own): own}
			if s.proxy.envoy && !s.proxy.layer7 {
				s.expectDirectCluster(t)
			}
			s.setSource(t, "loopback")
			open[s.awaitSource(t, "127.0.0.1")] = "127.0.0.1"
			s.setSource(t, "")
			open[s.awaitSource(t, own)] = own
			s.deny(t, open)
		})
		if !s.proxy.layer7 {
			t.Run("ports", s.outlastPorts)
		}
		t.Run("listeners", func(t *testing.T) {
			for _, at := range []struct{ host, source string }{{"::1", "::1"}, {own, own}, {"127.0.0.1", own}} {
				s.listen(t, at.host)
				s.awaitSource(t, at.source)
			}
		})
	})
}

// expectDirectCluster checks that no connection has used Envoy's internal listener, which doubles its memory.
func (s *sourceService) expectDirectCluster(t *testing.T) {
	client := &http.Client{Transport: &http.Transport{DialContext: s.task.DialContext, DisableKeepAlives: true}}
	response, err := client.Get("http://127.0.0.1:19000/clusters")
	harness.Must(t, err)
	defer response.Body.Close()
	clusters, err := io.ReadAll(response.Body)
	harness.Must(t, err)

	used := regexp.MustCompile(`(?m)^(\S*local_app)::.*::cx_total::[1-9]`).FindAllStringSubmatch(string(clusters), -1)
	if len(used) != 1 || used[0][1] != "direct~local_app" {
		t.Errorf("the clusters with connections are %q, want only the direct one", used)
	}
}

// outlastPorts makes more calls than the task has ports. The caller closes first, so the proxy's sockets wait for a minute. Linux reuses
// them after a second, unless they were bound to a port.
func (s *sourceService) outlastPorts(t *testing.T) {
	s.setSource(t, "instance")
	s.awaitSource(t, s.task.IPv4)
	tick := time.Tick(4 * time.Second / fewPorts)
	for i := range fewPorts * 3 / 2 {
		if err := s.call(s.task.IPv4); err != nil {
			t.Fatalf("call %d fails: %v", i, err)
		}
		<-tick
	}
}

// The servers are upgraded, and return to the last release, under sidecars of both releases.
func TestSource_AcrossReleases(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	system := newSystem(t, harness.Config{Commit: programs.LastRelease, Upgradable: true, Servers: 3})
	old := startSourceServices(t, system, "old-")
	forEachSourceService(t, old, func(t *testing.T, s *sourceService) { s.awaitFirstSource(t, "127.0.0.1") })
	system.Upgrade(t)
	forEachSourceService(t, old, func(t *testing.T, s *sourceService) { harness.Must(t, s.call("127.0.0.1")) })

	current := startSourceServices(t, system, "new-")
	open := map[*sourceService]net.Conn{}
	for _, s := range current {
		open[s] = s.awaitFirstSource(t, s.task.IPv4)
	}
	stopCalls := callMeanwhile(t, current)
	definitions := map[*sourceService]string{}
	for _, s := range current {
		definitions[s] = system.Register(t, idleService(s.name, s.proxy, 1))
	}
	system.SelectRelease()
	system.ReplaceServers(t)
	stopCalls()

	forEachSourceService(t, current, func(t *testing.T, s *sourceService) {
		want := func() string {
			if s.proxy.layer7 { // those servers configure the cluster for requests
				return "127.0.0.1"
			}
			return s.task.IPv4
		}
		s.deny(t, map[net.Conn]string{open[s]: s.task.IPv4, s.awaitSource(t, want()): want()})

		s.task.Kill()
		s.task = system.Run(t, definitions[s])
		s.listen(t, "0.0.0.0")
		s.deny(t, map[net.Conn]string{s.awaitFirstSource(t, want()): want()})
	})
}

// callMeanwhile calls the services until stop, and fails the test for each call without a response from the application.
func callMeanwhile(t *testing.T, all []*sourceService) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
			for _, s := range all {
				err := s.call(s.task.IPv4)
				servedByOldServer := s.proxy.layer7 && errors.Is(err, errLocalhost)
				if err != nil && !servedByOldServer {
					t.Errorf("a call to %s has failed: %v", s.name, err)
				}
			}
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return stop
}
