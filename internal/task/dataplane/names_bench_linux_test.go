package dataplane_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
)

const benchmarkNames = 500

type object = map[string]any

// BenchmarkNames reports the private memory that 500 names add to a running dataplane and its proxy. Each name leads to a
// service with two instances. Run it with -benchtime 1x.
func BenchmarkNames(b *testing.B) {
	dir := b.TempDir()
	consul, ecs := filepath.Join(dir, "consul"), filepath.Join(dir, "consul-ecs")
	must(b, programs.Build(consul, "cmd/consul"))
	must(b, programs.Build(ecs, "cmd/consul-ecs"))
	c, err := cluster.New(cluster.Config{Dir: dir, Binary: consul, Servers: 1})
	must(b, err)
	b.Cleanup(c.Close)
	must(b, c.Start())
	client, err := api.NewClient(&api.Config{Address: c.Servers[0].HTTP, Token: cluster.Management})
	must(b, err)
	w := &namesWorld{c, client, ecs}
	await(b, "a write", func() bool { _, err := client.KV().Put(&api.KVPair{Key: "ready"}, nil); return err == nil })
	for i := range 2 * benchmarkNames {
		w.register(b, fmt.Sprint("service-", i/2), &api.AgentService{ID: fmt.Sprint("instance-", i), Port: 1 + i})
	}
	w.write(b, object{"Kind": "service-intentions", "Name": "*", "Sources": []object{{"Name": "allowed", "Action": "allow"}}})
	for _, proxy := range []string{"builtin", "envoy"} {
		for _, service := range []string{"denied", "allowed"} {
			b.Run(proxy+"/"+service, func(b *testing.B) { w.measure(b, service, proxy == "envoy") })
		}
	}
}

type namesWorld struct {
	cluster *cluster.Cluster
	client  *api.Client
	ecs     string
}

func (w *namesWorld) register(b *testing.B, service string, proxy *api.AgentService, namePorts ...int) {
	proxy.Kind, proxy.Service = api.ServiceKindConnectProxy, service+"-sidecar-proxy"
	proxy.Proxy = &api.AgentServiceConnectProxyConfig{DestinationServiceName: service, LocalServicePort: 1}
	if namePorts != nil {
		proxy.Proxy.Config = object{"name_ports": namePorts}
	}
	_, err := w.client.Catalog().Register(&api.CatalogRegistration{Node: "tasks", Address: "127.0.0.1", Service: proxy}, nil)
	must(b, err)
}

func (w *namesWorld) write(b *testing.B, entry object) {
	_, err := w.client.Raw().Write("/v1/config", entry, nil, nil)
	must(b, err)
}

func (w *namesWorld) measure(b *testing.B, service string, envoy bool) {
	ports, err := freeport.Take(5)
	must(b, err)
	public, ready, graceful, admin, namePort := ports[0], ports[1], ports[2], ports[3], ports[4]
	hosts, file := filepath.Join(b.TempDir(), "hosts"), filepath.Join(b.TempDir(), "dataplane.json")
	must(b, os.WriteFile(hosts, nil, 0o600))
	must(b, hostsfile.Prepare(hosts, "task"))
	w.write(b, object{"Kind": "proxy-defaults", "Name": "global"})
	w.register(b, service, &api.AgentService{ID: service, Address: "127.0.0.1", Port: public}, namePort)
	proxy := object{"ReadyBindAddress": "127.0.0.1", "ReadyBindPort": ready, "GracefulPort": graceful, "AdminBindPort": admin}
	if envoy {
		proxy["ExecutablePath"] = realenvoy.Path(b)
	}
	config, err := json.Marshal(object{
		"Consul": object{
			"Addresses": w.cluster.Hosts(), "GRPCPort": w.cluster.Ports.GRPC, "TLS": object{"Disabled": true},
			"Credentials": object{"Type": "static", "Static": object{"Token": cluster.Management}},
		},
		"Proxy": object{"NodeName": "tasks", "ID": service}, "Envoy": proxy, "Logging": object{"LogLevel": "error"},
		"Names": object{"Ports": []int{namePort}, "HostsFile": hosts, "Task": "task"},
	})
	must(b, err)
	must(b, os.WriteFile(file, config, 0o600))
	dataplane := exec.Command(w.ecs, "dataplane", "-config-file", file)
	dataplane.Stderr = os.Stderr
	must(b, dataplane.Start())
	defer func() { _, _ = dataplane.Process.Signal(syscall.SIGINT), dataplane.Wait() }()
	await(b, "a ready proxy", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", ready))
		return err == nil && conn.Close() == nil
	})
	before, envoyBefore := privateMemory(b, dataplane.Process.Pid)

	var names []object
	for i := range benchmarkNames {
		name := fmt.Sprint("service-", i)
		names = append(names, object{"Name": name + ".shop.local", "Port": namePort, "Service": name})
	}
	w.write(b, object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
	await(b, "all names", func() bool {
		text, err := os.ReadFile(hosts)
		return err == nil && strings.Count(string(text), "\n127.77.") == benchmarkNames
	})
	if envoy && service == "allowed" {
		await(b, "all listeners of Envoy", func() bool { return activeListeners(b, admin) > benchmarkNames })
	}
	after, envoyAfter := privateMemory(b, dataplane.Process.Pid)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(before+envoyBefore, "MiB-before")
	b.ReportMetric(after-before+envoyAfter-envoyBefore, "MiB-added")
	b.ReportMetric(envoyAfter-envoyBefore, "MiB-added-to-Envoy")
}

func activeListeners(b *testing.B, admin int) int {
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/listeners", admin))
	must(b, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(b, err)
	return strings.Count(string(text), "\n")
}

// privateMemory returns the MiB of a process and of its children, after they have had time to apply their configuration.
func privateMemory(b *testing.B, pid int) (own, children float64) {
	time.Sleep(3 * time.Second)
	files, err := filepath.Glob("/proc/[0-9]*/status")
	must(b, err)
	for _, file := range files {
		text, _ := os.ReadFile(file) // the process may have ended
		_, rest, found := strings.Cut(string(text), "RssAnon:")
		if !found {
			continue
		}
		kib, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
		must(b, err)
		if strings.Contains(string(text), fmt.Sprintf("\nPid:\t%d\n", pid)) {
			own += kib / 1024
		} else if strings.Contains(string(text), fmt.Sprintf("\nPPid:\t%d\n", pid)) {
			children += kib / 1024
		}
	}
	return own, children
}

func await(b *testing.B, what string, done func() bool) {
	b.Helper()
	for deadline := time.Now().Add(5 * time.Minute); !done(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatalf("timeout while waiting for %s", what)
		}
	}
}

func must(b testing.TB, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
