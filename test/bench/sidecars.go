package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/cluster"
)

// sidecarCalls is the number of requests through a task's proxy, each over a new connection, before its memory is
// measured.
const sidecarCalls = 200

// openCalls is the number of calls that a task keeps open to its own service. Its proxy has each twice: outbound and inbound.
const openCalls = 250

// sidecars measures the memory of the containers that run with the application of a task.
type sidecars struct {
	dir, consul string
	envoy       string // empty skips the tasks with Envoy
	other       string // directory with another consul-ecs and consul-dataplane; may be empty
}

// beside has the processes, files and ports of one task.
type beside struct {
	sidecars
	ctx       context.Context
	server    *process
	agent     bool
	dir       string
	ports     []int
	env       []string
	processes []*exec.Cmd
}

func (s sidecars) measure(ctx context.Context, server *process, r *report) error {
	ours := filepath.Join(s.dir, "consul-ecs")
	if err := cluster.BuildCommand("consul-ecs", ours, "-s -w"); err != nil {
		return err
	}
	c, err := dial(server.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.do("PUT", "/v1/connect/intentions/exact?source=*&destination=*", `{"Action": "allow"}`); err != nil {
		return err
	}
	other := filepath.Join(s.other, "consul-ecs")
	for i, k := range []struct {
		name        string
		left, agent bool // skipped; with a client agent
		start       func(*beside) error
	}{
		{"client agent and built-in proxy", false, true, func(b *beside) error { return b.withAgent(ours, false) }},
		{"client agent and Envoy", s.envoy == "", true, func(b *beside) error { return b.withAgent(ours, true) }},
		{"`consul-ecs dataplane`", false, false, func(b *beside) error { return b.withoutAgent(ours, "dataplane") }},
		{"`consul-ecs dataplane` and Envoy", s.envoy == "", false, func(b *beside) error {
			return b.withoutAgent(ours, "dataplane", "-envoy-executable-path", s.envoy)
		}},
		{"the other dataplane and Envoy", s.envoy == "" || s.other == "", false, func(b *beside) error {
			return b.withoutAgent(other, "envoy-entrypoint", filepath.Join(s.other, "consul-dataplane"))
		}},
	} {
		if k.left {
			continue
		}
		b := &beside{sidecars: s, ctx: ctx, server: server, agent: k.agent, dir: filepath.Join(s.dir, "task-"+strconv.Itoa(i))}
		idle, loaded, err := b.run(k.start)
		if err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		r.row("private memory beside an application: "+k.name, "", "%.1f MiB idle, %.1f MiB with %d connections", idle, loaded, 2*openCalls)
	}
	return nil
}

// run starts a task, calls the task's service through the proxy, and returns the private memory of all processes in MiB:
// when they are idle again, and with open connections.
func (b *beside) run(start func(*beside) error) (idle, loaded float64, err error) {
	defer b.stop()
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return 0, 0, err
	}
	if b.ports, err = freeport.Take(9); err != nil {
		return 0, 0, err
	}
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }))
	defer app.Close()
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		containers := []map[string]any{}
		for _, name := range []string{"web", "consul-dataplane"} {
			containers = append(containers, map[string]any{
				"Name": name, "DesiredStatus": "RUNNING", "KnownStatus": "RUNNING", "Health": map[string]string{"status": "HEALTHY"},
				"Networks": []any{map[string]any{"NetworkMode": "awsvpc", "IPv4Addresses": []string{"127.0.0.1"}}},
			})
		}
		var answer any = containers[0]
		if strings.HasSuffix(r.URL.Path, "/task") {
			answer = map[string]any{
				"Cluster": "bench", "TaskARN": "arn:aws:ecs:us-west-2:123456789012:task/bench/" + filepath.Base(b.dir), "Family": "web",
				"AvailabilityZone": "us-west-2a", "Containers": containers,
			}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer metadata.Close()
	b.env = []string{
		"PATH=" + filepath.Dir(b.envoy) + ":" + os.Getenv("PATH"), "HOME=" + b.dir, "AWS_REGION=us-west-2",
		"ECS_CONTAINER_METADATA_URI_V4=" + metadata.URL, "CONSUL_HTTP_TOKEN=" + management,
		"CONSUL_ECS_CONFIG_JSON=" + b.config(app.Listener.Addr().(*net.TCPAddr).Port),
	}
	if err := start(b); err != nil {
		return 0, 0, err
	}
	if err := b.call(); err != nil {
		return 0, 0, err
	}
	time.Sleep(quietTime)
	if idle, err = b.memory(); err != nil {
		return 0, 0, err
	}
	for range openCalls {
		transport := &http.Transport{} // one for each call, so that each has its own connection
		defer transport.CloseIdleConnections()
		if err := b.get(&http.Client{Timeout: 5 * time.Second, Transport: transport}); err != nil {
			return 0, 0, err
		}
	}
	loaded, err = b.memory()
	return idle, loaded, err
}

func (b *beside) memory() (private float64, err error) {
	for _, p := range b.processes {
		own, err := memoryOf(p.Process.Pid)
		if err != nil {
			return 0, err
		}
		private += own
	}
	return private, nil
}

// Ports of a task.
const (
	publicPort = iota
	upstreamPort
	readyPort
	lifecyclePort
	adminPort
	agentHTTP
	agentGRPC
	agentSerf
)

// service returns the unique name of the task's service, so that requests arrive at this task.
func (b *beside) service() string { return "of-" + filepath.Base(b.dir) }

func (b *beside) config(app int) string {
	type object = map[string]any
	_, httpPort, _ := net.SplitHostPort(b.server.addr)
	_, grpcPort, _ := net.SplitHostPort(b.server.grpc)
	config := object{
		"bootstrapDir": b.dir, "healthSyncContainers": []string{"web"},
		"service": object{"name": b.service(), "port": app},
		"proxy": object{
			"publicListenerPort": b.ports[publicPort], "config": object{"bind_address": "127.0.0.1"},
			"upstreams": []any{object{"destinationName": b.service(), "localBindPort": b.ports[upstreamPort]}},
		},
	}
	if !b.agent {
		config["transparentProxy"] = object{"enabled": false}
		config["consulServers"] = object{
			"hosts": "127.0.0.1", "http": object{"port": json.Number(httpPort), "https": false}, "grpc": object{"port": json.Number(grpcPort), "tls": false},
		}
	}
	text, _ := json.Marshal(config) // texts and numbers can always be encoded
	return string(text)
}

// start starts a process of the task.
func (b *beside) start(name string, args ...string) error {
	cmd := exec.CommandContext(b.ctx, name, args...)
	cmd.Env = b.env
	log, err := os.Create(filepath.Join(b.dir, fmt.Sprintf("log-%d", len(b.processes))))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	b.processes = append(b.processes, cmd)
	return nil
}

func (b *beside) stop() {
	for _, p := range b.processes {
		for _, pid := range family(p.Process.Pid) {
			if other, err := os.FindProcess(pid); err == nil {
				_ = other.Kill()
			}
		}
		_ = p.Wait()
	}
}

func (b *beside) get(client *http.Client) error {
	response, err := client.Get("http://127.0.0.1:" + strconv.Itoa(b.ports[upstreamPort]))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// call calls the application through its proxy.
func (b *beside) call() error {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	var last error
	done := 0
	for end := time.Now().Add(time.Minute); done < sidecarCalls; {
		err := b.get(client)
		if err == nil {
			done++
			continue
		}
		if last = err; time.Now().After(end) {
			logs, _ := filepath.Glob(filepath.Join(b.dir, "log-*"))
			for _, name := range logs {
				text, _ := os.ReadFile(name)
				last = errors.Join(last, errors.New(string(text[max(0, len(text)-1000):])))
			}
			return last
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil
}

// memoryOf returns the private memory of a process and its child processes in MiB.
func memoryOf(pid int) (private float64, err error) {
	for _, member := range family(pid) {
		p := &process{cmd: &exec.Cmd{Process: &os.Process{Pid: member}}}
		own, err := p.memory()
		if err != nil {
			return 0, err
		}
		private += float64(own) / (1 << 20)
	}
	return private, nil
}

// family returns a process and its child processes.
func family(pid int) []int {
	all := []int{pid}
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, name := range tasks {
		text, _ := os.ReadFile(name)
		for _, word := range strings.Fields(string(text)) {
			if child, err := strconv.Atoi(word); err == nil {
				all = append(all, family(child)...)
			}
		}
	}
	return all
}

// joinPorts returns the ports of the server for gossip and for its server port.
func (p *process) joinPorts() (serf uint16, server string, err error) {
	var members []struct {
		Port uint16
		Tags struct{ Port string }
	}
	if _, err := p.call(http.MethodGet, "/v1/agent/members", "", &members); err != nil {
		return 0, "", err
	}
	if len(members) == 0 {
		return 0, "", errors.New("the server has no members")
	}
	return members[0].Port, members[0].Tags.Port, nil
}

// agentConfig returns the configuration of a client agent that joins the server. ports are those of HTTP, gRPC and gossip.
func agentConfig(server *process, name, dir string, ports []int) (string, error) {
	serf, port, err := server.joinPorts()
	return fmt.Sprintf(`
node_name = %q
data_dir = %q
bind_addr = "127.0.0.1"
retry_join = ["127.0.0.1:%d"]
ports { http = %d grpc = %d serf_lan = %d server = %s grpc_tls = -1 dns = -1 }
acl { enabled = true tokens { agent = %[8]q default = %[8]q } }
`, name, filepath.Join(dir, "data"), serf, ports[0], ports[1], ports[2], port, management), err
}

// withAgent starts the containers of a task with a client agent.
func (b *beside) withAgent(ecs string, envoy bool) error {
	text, err := agentConfig(b.server, filepath.Base(b.dir), b.dir, b.ports[agentHTTP:])
	if err != nil {
		return err
	}
	file := filepath.Join(b.dir, "agent.hcl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if err := b.start(b.consul, "agent", "-config-file", file); err != nil {
		return err
	}
	b.env = append(b.env, "CONSUL_HTTP_ADDR=127.0.0.1:"+strconv.Itoa(b.ports[agentHTTP]), "CONSUL_GRPC_ADDR=127.0.0.1:"+strconv.Itoa(b.ports[agentGRPC]))
	if err := b.initialize(ecs); err != nil {
		return err
	}
	id := b.service() + "-" + filepath.Base(b.dir) + "-sidecar-proxy"
	proxy := []string{b.consul, "connect", "proxy", "-proxy-id", id}
	if envoy {
		admin := fmt.Sprintf(`{"admin":{"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}}}}`, b.ports[adminPort])
		proxy = []string{
			ecs, "envoy-entrypoint", b.envoy, "--config-path", filepath.Join(b.dir, "envoy-bootstrap.json"), "--config-yaml", admin,
			"--disable-hot-restart", "--concurrency", "2",
		}
	}
	return errors.Join(b.start(proxy[0], proxy[1:]...), b.start(ecs, "health-sync"))
}

// withoutAgent starts the containers of a task without a client agent. words are the beginning of the dataplane's
// command.
func (b *beside) withoutAgent(ecs string, words ...string) error {
	if err := b.initialize(ecs); err != nil {
		return err
	}
	port := func(i int) string { return strconv.Itoa(b.ports[i]) }
	args := []string{
		"-config-file", filepath.Join(b.dir, "consul-dataplane.json"), "-credential-type", "static", "-static-token", management,
		"-envoy-ready-bind-port", port(readyPort), "-graceful-port", port(lifecyclePort), "-envoy-admin-bind-port", port(adminPort),
	}
	return errors.Join(b.start(ecs, append(words, args...)...), b.start(ecs, "health-sync"))
}

// initialize runs mesh-init.
func (b *beside) initialize(ecs string) error {
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, ecs, "mesh-init")
	cmd.Env = b.env
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mesh-init: %w\n%s", err, out)
	}
	return nil
}
