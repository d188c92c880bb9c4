package dataplane_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// move is a server with the dataplanes of a test.
type move struct {
	*testing.T
	server *localserver.Server
	client *api.Client
	envoy  string // "" for the built-in proxy
	drain  int    // seconds
}

func (m *move) write(entry object) {
	m.Helper()
	_, err := m.client.Raw().Write("/v1/config", entry, nil, nil)
	must(m, err)
}

func (m *move) register(proxy *api.AgentService, status string) {
	m.Helper()
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{
		Node: "tasks", Address: "127.0.0.1", Service: proxy,
		Check: &api.AgentCheck{CheckID: proxy.ID, Name: "task", ServiceID: proxy.ID, Status: status},
	}, nil)
	must(m, err)
}

// started is a running dataplane.
type started struct {
	*api.AgentService
	ready string // host:port
	stop  func()
	ended chan struct{}
}

// start registers a sidecar at 127.0.0.9, and runs its dataplane until the end of the test.
func (m *move) start(service string, port int, names dataplane.Names, upstreams ...api.Upstream) *started {
	ports, err := freeport.Take(4)
	must(m, err)
	id := fmt.Sprint(service, "-", ports[0])
	proxy := &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: id, Service: service + "-sidecar-proxy", Address: "127.0.0.9", Port: ports[0],
		Proxy: &api.AgentServiceConnectProxyConfig{
			DestinationServiceName: service, LocalServicePort: port, Config: object{"name_ports": names.Ports}, Upstreams: upstreams,
		},
	}
	m.register(proxy, api.HealthPassing)
	config, err := json.Marshal(object{
		"Consul": object{
			"Addresses": "127.0.0.1", "GRPCPort": m.server.GRPC, "TLS": object{"CACertsPath": m.server.Files.CA},
			"Credentials": object{"Type": "static", "Static": object{"Token": localserver.Management}},
		},
		"Proxy": object{"NodeName": "tasks", "ID": id}, "Names": names, "Logging": object{"LogLevel": "error"},
		"Envoy": object{
			"ReadyBindAddress": "127.0.0.1", "ReadyBindPort": ports[1], "GracefulPort": ports[2], "AdminBindPort": ports[3],
			"ExecutablePath": m.envoy, "DrainTimeSeconds": max(1, m.drain),
		},
	})
	must(m, err)
	file := filepath.Join(m.TempDir(), "dataplane.json")
	must(m, os.WriteFile(file, config, 0o600))
	ctx, stop := context.WithCancel(m.Context())
	s := &started{proxy, fmt.Sprint("127.0.0.1:", ports[1]), stop, make(chan struct{})}
	m.Cleanup(func() { <-s.ended })
	env := &command.Env{Out: m.Output(), Err: m.Output(), Getenv: func(string) string { return "" }}
	go func() {
		defer close(s.ended)
		command.Run(ctx, env, dataplane.Command(nil), []string{"-config-file", file})
	}()
	testkit.Eventually(m, "the proxy of "+service, func() bool {
		conn, err := net.Dial("tcp", s.ready)
		return err == nil && conn.Close() == nil
	})
	return s
}

// application responds with a text and the address of the client, and returns its port.
func (m *move) application(host, text string) int {
	ports, err := freeport.Take(1)
	must(m, err)
	l, err := net.Listen("tcp", fmt.Sprint(host, ":", ports[0]))
	must(m, err)
	s := &httptest.Server{Listener: l, Config: &http.Server{Protocols: &http.Protocols{}}}
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, text, " ", r.RemoteAddr) })
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	m.Cleanup(s.Close)
	return ports[0]
}

func post(client *http.Client, url string) (string, error) {
	response, err := client.Post(url, "text/plain", io.MultiReader(strings.NewReader("not retried")))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

// load calls a URL with each client until stop, and fails the test if a call fails. await waits for 20 responses with a prefix.
func (m *move) load(url string, clients []*http.Client) (await func(prefix string), stop func()) {
	ctx, cancel := context.WithTimeout(m.Context(), 3*time.Minute)
	var running sync.WaitGroup
	var want atomic.Value
	want.Store("")
	counts := make([]atomic.Int64, len(clients))
	for i, client := range clients {
		running.Go(func() {
			for tick := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-tick {
				if text, err := post(client, url); err != nil {
					m.Errorf("a call of client %d failed while waiting for %q: %v", i, want.Load(), err)
					return
				} else if strings.HasPrefix(text, want.Load().(string)) {
					counts[i].Add(1)
				}
			}
		})
	}
	return func(prefix string) {
		m.Helper()
		want.Store(prefix)
		for i := range counts {
			counts[i].Store(0)
			testkit.Eventually(m, "responses of "+prefix, func() bool { return counts[i].Load() >= 20 || m.Failed() })
		}
	}, func() { cancel(); running.Wait() }
}

func (m *move) awaitOldPath(source, destination string, connections int) {
	m.Helper()
	testkit.Eventually(m, fmt.Sprint(connections, " reported connections"), func() bool {
		var list observed.List
		_, err := m.client.Raw().Query("/v1/connect/intentions/observed", &list, nil)
		must(m, err)
		for _, p := range list.OldPaths {
			if p.Source.Name == source && p.Destination.Name == destination {
				return p.Connections == connections && p.Unknown == 0
			}
		}
		return connections == 0
	})
}

func TestMove(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	server := localserver.Start(t)
	client := server.Client(t)
	testkit.Eventually(t, "a write", func() bool { _, err := client.KV().Put(&api.KVPair{Key: "ready"}, nil); return err == nil })
	for _, name := range []string{"builtin/tcp", "envoy/tcp", "envoy/http", "envoy/http2"} {
		t.Run(name, func(t *testing.T) {
			m := &move{T: t, server: server, client: client}
			proxy, protocol, _ := strings.Cut(name, "/")
			if proxy == "envoy" {
				m.envoy = realenvoy.Path(t)
			}
			m.run(protocol)
		})
	}
	t.Run("enforced", func(t *testing.T) { (&move{T: t, server: server, client: client}).enforceEarly() })
}

// enforceEarly enforces a service whose caller has no intention, and a connection on the old path.
func (m *move) enforceEarly() {
	port, hosts := m.application("127.255.0.1", "earlier"), filepath.Join(m.TempDir(), "hosts")
	source, service := fmt.Sprint("web-", port), fmt.Sprint("api-", port)
	must(m, os.WriteFile(hosts, []byte("127.255.0.1 api\n"), 0o600))
	must(m, hostsfile.Prepare(hosts, "task"))
	pooled, err := net.Dial("tcp", fmt.Sprint("127.255.0.1:", port))
	must(m, err)
	defer pooled.Close()
	m.register(&api.AgentService{ID: service, Service: service}, api.HealthPassing)
	names := []object{{"Name": "api", "Port": port, "Service": service, "Fallback": true}}
	m.write(object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
	m.start(source, 1, dataplane.Names{Ports: []int{port}, HostsFile: hosts, Task: "task"})
	read := func(path string, out any) {
		_, err := m.client.Raw().Query("/v1/connect/"+path, out, nil)
		must(m, err)
	}
	deny := func(total uint64) {
		for range 3 {
			if text, err := post(http.DefaultClient, fmt.Sprint("http://", hostsfile.FirstAddress.Next(), ":", port)); err == nil {
				m.Fatalf("a call without an intention returns %q", text)
			}
		}
		testkit.Eventually(m, fmt.Sprint(total, " denied calls"), func() bool {
			var list observed.List
			read("intentions/observed", &list)
			return slices.ContainsFunc(list.Calls, func(c observed.Call) bool {
				return c.Source.Name == source && c.Destination.Name == service && c.Decision == observed.Denied && c.Denied == total
			})
		})
	}
	deny(3)
	var problems any
	if read("problems", &problems); !strings.Contains(fmt.Sprint(problems), source+" to "+service+" are denied") {
		m.Errorf("the problems lack the denial: %v", problems)
	}
	var suggestion struct{ Entries any }
	if read("intentions/suggest", &suggestion); strings.Contains(fmt.Sprint(suggestion), source) {
		m.Errorf("the caller's own report is suggested: %v", suggestion)
	}

	// Earlier calls that only the destination has counted do not hide denials.
	end := func(name string) object { return object{"Name": name, "Namespace": "default", "Partition": "default"} }
	calls := []object{{"Source": end(source), "Destination": end(service), "Allowed": 100}}
	_, err = m.client.Raw().Write("/v1/agent/connect/calls", object{"Service": service, "Calls": calls}, nil, nil)
	must(m, err)
	read("intentions/observed", new(any))
	deny(6)
	m.awaitOldPath(source, service, 1)
}

// run switches a name while a connection is open, takes the service out of the mesh under calls, and enforces it.
func (m *move) run(protocol string) {
	port, hosts := m.application("127.255.0.1", "earlier"), filepath.Join(m.TempDir(), "hosts")
	source, service := fmt.Sprint("web-", port), fmt.Sprint("api-", port) // the sockets of names are global
	must(m, os.WriteFile(hosts, []byte("127.255.0.1 api\n"), 0o600))
	must(m, hostsfile.Prepare(hosts, "task"))
	m.write(object{"Kind": "service-defaults", "Name": service, "Protocol": protocol, "LocalSource": "instance"})
	setMode := func(mode string) {
		m.write(object{"Kind": "service-intentions", "Name": service, "Mode": mode, "Sources": []object{{"Name": source, "Action": "allow"}}})
	}
	setMode("audit")
	if protocol == "http" {
		m.write(object{"Kind": "service-router", "Name": service, "Routes": []object{{"Destination": object{"RequestTimeout": "30s"}}}})
	}
	callee := m.start(service, m.application("127.0.0.1", "mesh"), dataplane.Names{}).AgentService
	m.start(source, 1, dataplane.Names{Ports: []int{port}, HostsFile: hosts, Task: "task"})
	setName := func(fallback bool) {
		names := []object{{"Name": "api", "Port": port, "Service": service, "Fallback": fallback}}
		m.write(object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
	}

	pooled, err := net.Dial("tcp", fmt.Sprint("127.255.0.1:", port))
	must(m, err)
	setName(false)
	m.awaitOldPath(source, service, 1)
	must(m, pooled.Close())
	setName(true)
	m.awaitOldPath(source, service, 0)

	url := fmt.Sprint("http://", hostsfile.FirstAddress.Next(), ":", port)
	clients := []*http.Client{{Transport: &http.Transport{DisableKeepAlives: true}}}
	if m.envoy == "" || protocol != "tcp" { // Envoy does not move a TCP connection
		clients = append(clients, &http.Client{Transport: &http.Transport{}})
		defer clients[1].CloseIdleConnections()
	}
	await, stop := m.load(url, clients)
	defer stop()
	for range 2 {
		await("mesh 127.0.0.9:")
		m.register(callee, api.HealthCritical)
		await("earlier")
		m.register(callee, api.HealthPassing)
	}
	await("mesh 127.0.0.9:")
	for _, mode := range []string{"enforce", "audit"} {
		setMode(mode)
		testkit.Eventually(m, "the mode "+mode, func() bool {
			var behind []struct{ ID string }
			_, err := m.client.Raw().Query("/v1/connect/proxies/unsynced", &behind, nil)
			return err == nil && !slices.Contains(behind, struct{ ID string }{source})
		})
		await("mesh 127.0.0.9:")
	}
	_, err = m.client.Catalog().Deregister(&api.CatalogDeregistration{Node: "tasks", ServiceID: callee.ID}, nil)
	must(m, err)
	await("earlier")
	stop()

	clients = append(clients, &http.Client{Transport: &http.Transport{}})
	_, err = post(clients[len(clients)-1], url)
	must(m, err)
	setMode("enforce")
	for _, client := range clients {
		testkit.Eventually(m, "the end of the fallback", func() bool { _, err := post(client, url); return err != nil })
	}
}
