//go:build ci || release

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// Ten tasks of three services with calls in a circle: web calls api, api calls shop, shop calls web.
const (
	storyTasks  = 10
	storyAgents = 4                      // tasks with a client agent
	storyTick   = 100 * time.Millisecond // interval between the calls of a task
)

var storyServices = [...]string{"web", "api", "shop"}

// callingTask is a task whose application calls the upstream continuously.
type callingTask struct {
	name     string // service and kind of proxy
	upstream string // address of the upstream listener
}

// agentTask is a task with a client agent.
type agentTask struct {
	agent        *cluster.Agent
	registration *api.AgentServiceRegistration
}

// rebuildTest is a mesh whose servers change.
type rebuildTest struct {
	t      *testing.T
	c      *cluster.Cluster
	client *api.Client // with the management token
	envoy  string      // path of Envoy; "" uses the built-in proxy for all tasks
	app    int         // of the application in all tasks
	tasks  []callingTask
	agents []agentTask

	calls, failed atomic.Int64 // in the current step
	mu            sync.Mutex   // guards errors
	errors        map[string]int
}

// The servers are replaced, moved and rebuilt without data, while ten tasks call each other: with and without a client
// agent, with Envoy and with the built-in proxy.
func TestTasks_ServersReplaced(t *testing.T) {
	tier.In(t, "ci:faults")
	t.Parallel()
	s := startStory(t)
	s.step("nothing changes", func() {})
	s.step("servers are replaced one by one", func() {
		for _, server := range s.c.Servers {
			must(t, server.Stop())
			must(t, os.RemoveAll(filepath.Join(server.Dir, "data")))
			must(t, server.Start())
			s.awaitServers()
		}
	})
	s.step("all servers move to new addresses", func() {
		s.withoutServers(func() { must(t, s.c.Move()) })
		s.awaitServers()
		s.awaitTasks()
	})
	s.step("all servers are rebuilt without data", func() {
		s.withoutServers(func() {
			for _, server := range s.c.Servers {
				must(t, os.RemoveAll(filepath.Join(server.Dir, "data")))
			}
		})
		s.awaitServers()
		s.pass(10 * time.Second) // time until an operator notices the problem
		s.allowTasks()
		s.awaitTasks()
		s.pass(time.Minute) // time until proxies have the new configuration
	})
	s.denyAll()
}

// denyAll checks that all proxies apply changes of the servers, also proxies with a token that was lost with the old
// servers.
func (s *rebuildTest) denyAll() {
	s.t.Helper()
	_, _, err := s.client.ConfigEntries().Set(&api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "*", Sources: []*api.SourceIntention{{Name: "*", Action: api.IntentionActionDeny}},
	}, nil)
	must(s.t, err)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	for _, task := range s.tasks {
		await(s.t, func() error {
			if s.once(client, task) == nil {
				return errors.New("SAFETY: a denied call succeeds: " + task.name)
			}
			return nil
		})
	}
}

// step applies a change while all tasks call, and reports the number of failed calls.
func (s *rebuildTest) step(name string, change func()) {
	s.t.Helper()
	s.calls.Store(0)
	s.failed.Store(0)
	began := time.Now()
	change()
	s.pass(5 * time.Second)
	s.t.Logf("%-40s %4.0f s, %6d calls, %d failed", name, time.Since(began).Seconds(), s.calls.Load(), s.failed.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	for what, n := range s.errors {
		s.t.Errorf("%s: %d times %s", name, n, what)
	}
	clear(s.errors)
}

// pass waits while the tasks continue their calls.
func (s *rebuildTest) pass(d time.Duration) { <-time.After(d) }

// withoutServers stops all servers, and starts them again after a while with a change.
func (s *rebuildTest) withoutServers(change func()) {
	for _, server := range s.c.Servers {
		server.Kill()
	}
	s.pass(outageDuration())
	change()
	for _, server := range s.c.Servers {
		must(s.t, server.Launch())
	}
}

// awaitServers waits until all servers are healthy members of the cluster.
func (s *rebuildTest) awaitServers() {
	s.t.Helper()
	await(s.t, func() error {
		var err error
		if s.client, err = api.NewClient(&api.Config{Address: s.c.Servers[0].HTTP, Token: cluster.Management}); err != nil {
			return err
		}
		health, err := s.client.Operator().AutopilotServerHealth(nil)
		if err != nil {
			return err
		}
		if len(health.Servers) != len(s.c.Servers) || !health.Healthy {
			return fmt.Errorf("not all servers are healthy: %+v", health)
		}
		return nil
	})
}

// awaitTasks waits until all tasks are registered and healthy.
func (s *rebuildTest) awaitTasks() {
	s.t.Helper()
	began := time.Now()
	for {
		found := 0
		for _, service := range storyServices {
			list, _, err := s.client.Health().Connect(service, "", true, nil)
			if err == nil {
				found += len(list)
			}
		}
		if found == storyTasks {
			s.t.Logf("all tasks are healthy in the catalog after %.1f s", time.Since(began).Seconds())
			return
		}
		if time.Since(began) > 2*time.Minute {
			s.t.Errorf("only %d tasks are healthy in the catalog", found)
			return
		}
		s.pass(100 * time.Millisecond)
	}
}

// allowTasks creates the ACL objects for logins of tasks, like a controller or Terraform in a new cluster.
func (s *rebuildTest) allowTasks() {
	s.t.Helper()
	must(s.t, ecstask.SetUp(s.client))
	for _, task := range s.agents {
		s.logIn(task)
	}
}

// logIn logs in and registers the service, like mesh-init in a task with a client agent, and like health-sync after the
// loss of its token. Proxies keep their first token.
func (s *rebuildTest) logIn(task agentTask) (token string) {
	s.t.Helper()
	identity := []*api.ACLServiceIdentity{{ServiceName: task.registration.Name}}
	made, _, err := s.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: identity}, nil)
	must(s.t, err)
	client, err := api.NewClient(&api.Config{Address: task.agent.HTTP, Token: made.SecretID})
	must(s.t, err)
	await(s.t, func() error { return client.Agent().ServiceRegister(task.registration) })
	return made.SecretID
}

// meshSettings returns a configuration with the root and the intentions of the mesh, so that rebuilt servers have the
// same.
func meshSettings(t *testing.T) string {
	t.Helper()
	const id = "d9a1a5c4-0000-4000-8000-000000000001"
	root, err := ca.BuiltIn{}.NewRoot(t.Context(), ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: id}, Now: time.Now()})
	must(t, err)
	return fmt.Sprintf(`
connect {
  ca_config {
    cluster_id  = %q
    root_cert   = %q
    private_key = %q
  }
}
config_entries {
  bootstrap = [{
    Kind    = "service-intentions"
    Name    = "*"
    Sources = [{ Name = "*", Action = "allow" }]
  }]
}
`, id, root.RootCert, root.PrivateKey.Reveal())
}

func startStory(t *testing.T) *rebuildTest {
	t.Helper()
	aws := startAWS(t)
	s := &rebuildTest{t: t, envoy: installed.Tool(t, "envoy"), errors: map[string]int{}}
	s.c = startWith(t, cluster.Config{
		Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: storyAgents, RaftMultiplier: 5, Settings: meshSettings(t), Moves: 1,
		Env: awsEnv(aws),
	})
	s.awaitServers()
	s.allowTasks()
	_, port, err := net.SplitHostPort(serveHTTP(t))
	must(t, err)
	s.app, err = strconv.Atoi(port)
	must(t, err)
	ecs, err := ecstask.New(t.TempDir(), aws, s.c, storyTasks, time.Second)
	must(t, err)
	t.Cleanup(func() { must(t, ecs.Close()) })
	for i := range storyTasks {
		service, upstream := i%len(storyServices), storyServices[(i+1)%len(storyServices)]
		envoy := ""
		if i%2 == 1 {
			envoy = s.envoy
		}
		if i < storyAgents {
			s.startWithAgent(s.c.Clients[i], service, upstream, envoy)
		} else {
			s.startDataplane(ecs, ecstask.Service{Name: storyServices[service], Port: s.app, Upstream: upstream, Envoy: envoy})
		}
	}
	s.awaitTasks()
	s.call()
	return s
}

func proxyName(envoy string) string {
	if envoy == "" {
		return "the built-in proxy"
	}
	return "Envoy"
}

// startDataplane starts a task without a client agent.
func (s *rebuildTest) startDataplane(ecs *ecstask.ECS, service ecstask.Service) {
	s.t.Helper()
	task, upstream, err := ecs.Run(service, nil)
	must(s.t, err)
	s.tasks = append(s.tasks, callingTask{service.Name + " without an agent, with " + proxyName(service.Envoy), upstream})
	s.t.Cleanup(func() { s.explain(task) })
}

func (s *rebuildTest) explain(task *taskrun.Task) {
	if s.t.Failed() {
		s.t.Logf("%s\n%s", task.Log(ecstask.Dataplane), task.Log(ecstask.HealthSync))
	}
}

// startWithAgent registers a task with a client agent, and starts the proxy.
func (s *rebuildTest) startWithAgent(a *cluster.Agent, service int, upstream, envoy string) {
	s.t.Helper()
	host, _, err := net.SplitHostPort(a.HTTP)
	must(s.t, err)
	ports, err := freeport.Take(3)
	must(s.t, err)
	public, calls, admin := ports[0], ports[1], ports[2]
	name := storyServices[service]
	task := agentTask{a, &api.AgentServiceRegistration{
		Name: name, Port: s.app,
		Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
			Address: host, Port: public, Check: &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing},
			Proxy: &api.AgentServiceConnectProxyConfig{
				LocalServicePort: s.app, Config: map[string]any{"bind_address": host},
				Upstreams: []api.Upstream{{DestinationName: upstream, LocalBindAddress: host, LocalBindPort: calls}},
			},
		}},
	}}
	s.agents = append(s.agents, task)
	token := s.logIn(task)
	s.tasks = append(s.tasks, callingTask{name + " with an agent and " + proxyName(envoy), net.JoinHostPort(host, strconv.Itoa(calls))})
	if envoy == "" {
		startProxy(s.t, a, name, token)
		return
	}
	cmd := exec.Command(consulBinary(), "connect", "envoy", "-sidecar-for", name, "-http-addr", a.HTTP, "-grpc-addr", a.GRPC, "-token", token,
		"-admin-bind", net.JoinHostPort(host, strconv.Itoa(admin)), "-envoy-binary", envoy, "--", "--concurrency", "1", "--log-level", "warn")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	must(s.t, cmd.Start())
	s.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if s.t.Failed() {
			s.t.Logf("Envoy of %s printed:\n%s", name, out.String())
		}
	})
}

// call makes all tasks call until the test ends. It returns when each has succeeded once.
func (s *rebuildTest) call() {
	s.t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	end := make(chan struct{})
	var calling sync.WaitGroup
	for _, task := range s.tasks {
		await(s.t, func() error { return s.once(client, task) })
	}
	for _, task := range s.tasks {
		calling.Go(func() {
			for tick := time.NewTicker(storyTick); ; {
				select {
				case <-end:
					return
				case <-tick.C:
				}
				s.calls.Add(1)
				if err := s.once(client, task); err != nil {
					s.failed.Add(1)
					s.mu.Lock()
					s.errors[fmt.Sprintf("%s: %s: %v", failedCall(err), task.name, cause(err))]++
					s.mu.Unlock()
				}
			}
		})
	}
	s.t.Cleanup(func() {
		close(end)
		calling.Wait()
	})
}

func (s *rebuildTest) once(client *http.Client, task callingTask) error {
	answer, err := client.Get("http://" + task.upstream)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", answer.Status)
	}
	return nil
}

// cause returns an error without addresses, so that equal errors are counted together.
func cause(err error) error {
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err
	}
	var connection *net.OpError
	if errors.As(err, &connection) {
		err = connection.Err
	}
	return err
}
