//go:build ci || release

package integration

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// brokenService is a service whose tasks have no agent, and whose proxies are of one kind: "envoy" or "builtin".
type brokenService struct {
	*meshAgent
	kind, name, source, port string
	output                   io.Writer // also gets the log of the next dataplanes; may be nil
}

func (s *brokenService) expand(text string) string {
	return strings.NewReplacer("SVC", s.name, "SRC", s.source, "KIND", s.kind, "PORT", s.port).Replace(text)
}

func (s *brokenService) write(entry string) {
	s.Helper()
	_, err := s.client.Raw().Write("/v1/config", json.RawMessage(s.expand(entry)), nil, nil)
	s.must(err)
}

func (s *brokenService) http() *brokenService {
	s.setProtocol(s.name, "http")
	return s
}

func (s *brokenService) allow() *brokenService {
	s.setIntention(s.source, s.name, api.IntentionActionAllow)
	return s
}

func (s *brokenService) plain(name string) *api.CatalogRegistration {
	return &api.CatalogRegistration{Node: "ecs", Address: "127.0.0.1", Service: &api.AgentService{Service: name, Address: "127.0.0.1"}}
}

// registration returns the healthy sidecar of the task with a revision.
func (s *brokenService) registration(revision, appPort int) *api.CatalogRegistration {
	task, r := fmt.Sprint(s.name, "-", revision), s.plain(s.name+"-sidecar-proxy")
	r.Service.Kind, r.Service.ID, r.Service.Port = api.ServiceKindConnectProxy, task+"-sidecar-proxy", freePort(s.T)
	r.Service.Meta = map[string]string{"task-id": task, "task-revision": fmt.Sprint(revision)}
	r.Service.Proxy = &api.AgentServiceConnectProxyConfig{DestinationServiceName: s.name, LocalServicePort: appPort}
	r.Checks = api.HealthChecks{{CheckID: task, Name: "health", ServiceID: r.Service.ID, Status: api.HealthPassing}}
	return r
}

func (s *brokenService) register(r *api.CatalogRegistration) {
	s.Helper()
	_, err := s.client.Catalog().Register(r, nil)
	s.must(err)
}

func (s *brokenService) task(revision, appPort int) { s.run(s.registration(revision, appPort)) }

// run registers a sidecar, and returns once its dataplane is ready, which has the token of its service.
func (s *brokenService) run(r *api.CatalogRegistration) (stop func()) {
	s.Helper()
	identity := []*api.ACLServiceIdentity{{ServiceName: r.Service.Proxy.DestinationServiceName}}
	token, _, err := s.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: identity}, nil)
	s.must(err)
	return s.runWith(r, token)
}

// runWith is run with a token of the test.
func (s *brokenService) runWith(r *api.CatalogRegistration, token *api.ACLToken) (stop func()) {
	s.Helper()
	s.register(r)
	args := []string{
		"-addresses", "127.0.0.1", "-grpc-port", strings.TrimPrefix(s.grpc, "127.0.0.1:"), "-tls-disabled", "-credential-type", "static",
		"-static-token", token.SecretID, "-proxy-node-name", r.Node, "-proxy-id", r.Service.ID, "-graceful-port", fmt.Sprint(freePort(s.T)),
		"-envoy-admin-bind-port", fmt.Sprint(freePort(s.T)), "-envoy-concurrency", "1", "-envoy-drain-time-seconds", "1",
	}
	if s.kind == "envoy" {
		args = append(args, "-envoy-executable-path", realenvoy.Path(s), "--", "--log-level", "error")
	}
	ctx, cancel := context.WithCancel(s.ctx)
	log, ended := &testkit.Buffer{}, make(chan struct{})
	output := cmp.Or(s.output, io.Discard)
	go func() {
		defer close(ended)
		env := &command.Env{Out: io.Discard, Err: io.MultiWriter(log, output), Getenv: func(string) string { return "" }}
		command.Run(ctx, env, dataplane.Command(func(context.Context, *command.Env, *slog.Logger) {}), args)
	}()
	stop = func() { cancel(); <-ended }
	s.Cleanup(stop)
	testkit.Eventually(s, r.Service.ID+" to be ready", func() bool {
		select {
		case <-ended:
			s.Fatalf("the dataplane of %s has ended:\n%s", r.Service.ID, log)
		default:
		}
		return strings.Contains(log.String(), "the proxy is ready")
	})
	return stop
}

// caller starts the source with an upstream for each service, and returns their ports.
func (s *brokenService) caller(services ...string) (ports []int) {
	r := (&brokenService{meshAgent: s.meshAgent, name: s.source}).registration(1, 1)
	for _, name := range services {
		ports = append(ports, freePort(s.T))
		upstream := api.Upstream{DestinationName: name, LocalBindPort: ports[len(ports)-1]}
		r.Service.Proxy.Upstreams = append(r.Service.Proxy.Upstreams, upstream)
	}
	s.run(r)
	return ports
}

// keepCalling sends three requests a second to each port until the test ends, and counts those that succeed.
func (m *meshAgent) keepCalling(ports ...int) (succeeded *atomic.Int64) {
	succeeded = new(atomic.Int64)
	ctx, cancel := context.WithCancel(m.ctx)
	var clients sync.WaitGroup
	m.Cleanup(func() { cancel(); clients.Wait() })
	for _, port := range ports {
		clients.Go(func() {
			for tick := time.Tick(time.Second / 3); ctx.Err() == nil; <-tick {
				if httpStatus("http://"+onLoopback(port)) == http.StatusOK {
					succeeded.Add(1)
				}
			}
		})
	}
	return succeeded
}

// holdConnection opens a connection that reaches an HTTP application, and keeps it open until the test ends.
func (m *meshAgent) holdConnection(port int) {
	client := &http.Client{Transport: &http.Transport{}, Timeout: soon}
	m.Cleanup(client.CloseIdleConnections)
	testkit.Eventually(m, "a connection", func() bool {
		res, err := client.Get("http://" + onLoopback(port))
		return err == nil && res.Body.Close() == nil
	})
}

// overview returns the problems on the overview, apart from those of the test's server, which has no TLS.
func (m *meshAgent) overview() (text string) {
	var all []attentionapi.Concern
	_, err := m.client.Raw().Query(attentionPath, &all, nil)
	m.must(err)
	for _, c := range all {
		for _, i := range c.Items {
			if c.Kind != attentionapi.Security {
				text += i.What + "\n"
			}
		}
	}
	return text
}

func (m *meshAgent) command(root *command.Command, args ...string) clitest.Result {
	return clitest.Environment{Root: root}.Run(m.T, append([]string{"-http-addr", m.address, "-token", management}, args...)...)
}

func TestDiagnosis_BuiltInAndEnvoy(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for _, kind := range []string{"builtin", "envoy"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			checkBreakages(startMesh(t), kind)
		})
		t.Run(kind+" in a deployment", func(t *testing.T) {
			t.Parallel()
			checkDeployment(&brokenService{meshAgent: startMesh(t), kind: kind, name: "api", source: "web"})
		})
	}
}

// checkBreakages breaks many services at once, and waits until the overview and the doctor name each cause.
func checkBreakages(m *meshAgent, kind string) {
	_, _, err := m.client.Namespaces().Create(&api.Namespace{Name: "team"}, nil)
	m.must(err)
	var names, causes []string
	var held []int
	for _, b := range breakages {
		if b.envoyOnly && kind != "envoy" {
			continue
		}
		s := &brokenService{meshAgent: m, kind: kind, name: kind + "-" + b.name, source: "web"}
		if b.held {
			held = append(held, len(names))
		}
		names = append(names, s.name)
		b.breaks(s)
		if s.name = names[len(names)-1]; kind == "envoy" {
			b.cause = cmp.Or(b.withEnvoy, b.cause)
		}
		causes = append(causes, s.expand(b.cause))
	}
	web := &brokenService{meshAgent: m, kind: kind, name: kind + "-path", source: "web"}
	ports := web.caller(names...)
	for _, i := range held {
		m.holdConnection(ports[i])
	}
	m.keepCalling(ports...)
	missing := func(text string) []string {
		return slices.DeleteFunc(slices.Clone(causes), func(cause string) bool { return strings.Contains(text, cause) })
	}
	began := time.Now()
	m.awaitReports(func() (bool, string) {
		text := m.overview()
		return len(missing(text)) == 0, fmt.Sprintf("the overview lacks %q:\n%s", missing(text), text)
	})
	m.Logf("the overview names %d causes after %v:\n%s", len(causes), time.Since(began).Round(time.Second), m.overview())
	if kind == "envoy" {
		causes = append(causes, "key ID") // in the remedy for an invalid JWT
	}
	m.awaitReports(func() (bool, string) {
		got := m.command(doctor.Command())
		lacks := missing(got.Out)
		return got.Code == 1 && len(lacks) == 0, fmt.Sprintf("the doctor exits with %d and lacks %q:\n%s", got.Code, lacks, got.Out)
	})
	explained := map[string]string{
		"port": "nothing listens on", "tcpport": "nothing listens on", "ordres": "did you mean " + kind + "-orders?",
		"deadproxy": "the destination proxy does not accept connections", "notproxy": "the TLS handshake with the destination proxy fails",
		"unlisted": fmt.Sprintf("%s  %s\n", onLoopback(ports[0]), names[0]),
	}
	if kind == "builtin" {
		explained["path"] = "this needs Envoy"
		for _, entry := range []string{onlyAdminPath, strings.ReplaceAll(routeToNowhere, "SVC", "builtin-route")} {
			if warning := web.warning(entry); !strings.Contains(warning, "this needs Envoy") {
				m.Errorf("the write of %s has the warning %q, want one that it needs Envoy", entry, warning)
			}
		}
	}
	for name, want := range explained {
		m.awaitReports(func() (bool, string) {
			got := m.command(mesh.Explain(), "web", kind+"-"+name, "/admin")
			return got.Code == 1 && strings.Contains(got.Out, want), fmt.Sprintf("explain of %s = %+v, want exit code 1 and %q", name, got, want)
		})
	}
	m.awaitReports(func() (bool, string) { // no finding has needed a report of the healthy revision
		var canary trafficapi.ServiceFigures
		_, err := m.client.Raw().Query("/v1/connect/instances/"+kind+"-canary", &canary, nil)
		m.must(err)
		r, s := canary.Revisions, canary.Subsets
		ok := len(r) == 2 && r[0].Traffic.Requests > 0 && r[0].Traffic.Errors == 0 &&
			r[1].Traffic.Errors == r[1].Traffic.Requests && s[0].Name == "canary" && s[0].Traffic == r[1].Traffic
		return ok, fmt.Sprintf("the figures of the canary are %+v, want only errors in revision 2 and its subset, and none in revision 1", canary)
	})
	m.awaitReports(func() (bool, string) {
		var found trafficapi.ServiceMap
		_, err := m.client.Raw().Query("/v1/connect/map", &found, nil)
		m.must(err)
		failing := map[string]bool{}
		for _, c := range found.Calls {
			calls := c.Traffic.Requests + c.Traffic.Connections // the counters are spread over slots of time, and rounded
			if strings.HasSuffix(c.Destination.Name, "port") && calls >= 20 && 10*c.Traffic.Errors >= 9*calls {
				failing[c.Destination.Name] = true
			}
		}
		return len(failing) == 2, fmt.Sprintf("the map has %+v, want only errors for both closed ports", found.Calls)
	})
}

// awaitReports repeats a check for a minute. Each proxy reports at its own time, and a busy Envoy can miss a poll.
func (m *meshAgent) awaitReports(check func() (ok bool, failure string)) {
	m.Helper()
	for began, tick := time.Now(), time.Tick(time.Second); ; <-tick {
		if ok, failure := check(); ok {
			return
		} else if time.Since(began) > time.Minute {
			m.Fatal(failure)
		}
	}
}

// warning writes a config entry, and returns the warning of the response.
func (s *brokenService) warning(entry string) string {
	r, err := http.NewRequestWithContext(s.ctx, http.MethodPut, "http://"+s.address+"/v1/config", strings.NewReader(s.expand(entry)))
	s.must(err)
	r.Header.Set("X-Consul-Token", management)
	res, err := http.DefaultClient.Do(r)
	s.must(err)
	defer res.Body.Close()
	return res.Header.Get("Warning")
}

// checkDeployment replaces the task of a service under load, with the checks that mesh-init and health-sync write.
func checkDeployment(s *brokenService) {
	old := s.http().allow().registration(1, s.app(http.StatusOK))
	stop := s.run(old)
	succeeded := s.keepCalling(s.caller(s.name)...)
	quiet := func(stage string, calls int64) {
		s.Helper()
		for until, tick := succeeded.Load()+calls, time.Tick(time.Second); succeeded.Load() < until && s.ctx.Err() == nil; <-tick {
			if text := s.overview(); text != "" {
				s.Fatalf("%s, the overview reports:\n%s", stage, text)
			}
		}
		if got := s.command(doctor.Command()); strings.Contains(got.Out, "calls:") || strings.Contains(got.Out, "api") {
			s.Errorf("%s, the doctor reports:\n%s", stage, got.Out)
		}
	}
	quiet("with nothing broken", 6)
	now := func() string { return time.Now().UTC().Format(time.RFC3339) }
	next := s.registration(2, s.app(http.StatusOK))
	next.Service.Meta[catalog.MetaTaskStarted], next.Checks[0].Status = now(), api.HealthCritical
	s.run(next)
	quiet("while a task starts", 6)
	next.Checks[0].Status = api.HealthPassing
	s.register(next)
	old.Checks[0].Status, old.Checks[0].Output = api.HealthCritical, "ECS is shutting down the task"+catalog.StoppingSince+now()
	s.register(old)
	quiet("while a task stops", 6)
	stop()
	_, err := s.client.Catalog().Deregister(&api.CatalogDeregistration{Node: old.Node, ServiceID: old.Service.ID}, nil)
	s.must(err)
	quiet("after the deployment", 45) // longer than the interval of the reports
}

// The agent reads the statistics of an Envoy itself.
func TestDiagnosis_EnvoyOfAgent(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setIntention("web", "api", api.IntentionActionAllow)
	app, upstream := freePort(t), freePort(t)
	m.sidecar("api", app)
	web := m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream})
	m.keepCalling(upstream)
	want := "nothing listens on " + onLoopback(app) + " in instance api on srv1"
	for tick := time.Tick(time.Second); !strings.Contains(m.overview(), want); <-tick {
		m.must(m.ctx.Err())
	}
	m.finds(web, "proxy -upstream-envoy-id api", ` ! A request from "web" does not reach "api"`, want)
}

func TestDiagnosis_NoQuorum(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	for i := range cfgs {
		cfgs[i].ConnectEnabled, cfgs[i].Ports.GRPC = true, freePort(t)
	}
	all := startAll(t, cfgs)
	m := dialMesh(t, cfgs[0], nil)
	testkit.Eventually(t, "three voters", func() bool {
		var q attentionapi.Quorum
		_, err := m.client.Raw().Query("/v1/operator/quorum", &q, nil)
		return err == nil && q.Quorum && q.Problem == nil && len(q.Servers) == 3
	})
	for _, stopped := range all[1:] {
		stopped.signals <- syscall.SIGINT // without leaving
		<-stopped.done
	}
	got := m.command(doctor.Command(), "-all")
	for _, want := range []string{
		"2 of 3 servers do not respond", "srv2 (", "srv3 (", "running tasks continue", "restart at least 1 of", "no leader",
	} {
		if !strings.Contains(got.Out, want) {
			t.Errorf("the doctor does not report %q:\n%s", want, got.Out)
		}
	}
	for _, path := range []string{"/v1/connect/problems", "/v1/connect/instances/web"} {
		if _, err := m.client.Raw().Query(path, new(any), &api.QueryOptions{AllowStale: true}); err != nil {
			t.Errorf("a stale read of %s: %v", path, err)
		}
	}
}

// Without AWS credentials the doctor cannot see that no task has a client agent.
func TestDiagnosis_NoFindingIsHidden(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	listener, _ := certFiles(t, t.TempDir())
	got := m.command(doctor.Command(), "-certificate", listener.CertFile, "-expires-within", "1000000h")
	if !strings.Contains(got.Out, "auth method iam-ecs-service-token does not exist") || !strings.Contains(got.Out, "expires at") ||
		strings.Contains(got.Out, "iam-ecs-client-token") {
		t.Errorf("want an error about the service method, the certificate, and nothing about the client method:\n%s", got.Out)
	}
}

// The status of a proxy reaches the servers through its client agent.
func TestDiagnosis_ClientAgents(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	_, clients := meshAgents(t)
	for i, client := range clients {
		name := fmt.Sprint("api", i)
		sidecar := &api.AgentServiceRegistration{
			Kind: api.ServiceKindConnectProxy, Name: name + "-proxy", Address: "127.0.0.1", Port: 1,
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: name, LocalServicePort: 8081},
		}
		if err := client.Agent().ServiceRegister(sidecar); err != nil {
			t.Fatal(err)
		}
		failures := []callstats.Failure{{Cause: callstats.AppRefused, Failed: 9, Calls: 9}}
		report := callstats.Report{Service: name, Proxy: &callstats.Status{ID: sidecar.Name, Failures: failures}}
		if _, err := client.Raw().Write("/v1/agent/connect/calls", report, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "a finding for each proxy", func() bool {
		var found []finding.CallProblem
		_, err := clients[1].Raw().Query("/v1/connect/problems", &found, nil)
		return err == nil && len(found) == 2
	})
}

func TestDiagnosis_ExplainShowsThePath(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	web, db := &brokenService{meshAgent: m, name: "web"}, &brokenService{meshAgent: m, name: "db", source: "web"}
	register := func(r *api.CatalogRegistration, failure string) {
		if r.Service.Meta = nil; failure != "" {
			r.Checks[0].Status, r.Checks[0].Output = api.HealthCritical, failure
		}
		web.register(r)
	}
	expect := func(code int, text string) {
		t.Helper()
		if got := m.command(mesh.Explain(), "web", "db"); got.Code != code || !strings.Contains(got.Out, text) {
			t.Errorf("got %+v, want exit code %d and %q", got, code, text)
		}
	}
	register(db.allow().registration(1, 1), "")
	gateway := (&brokenService{meshAgent: m, name: "out"}).registration(1, 1)
	gateway.Service.Kind, gateway.Service.Service, gateway.Service.Proxy = api.ServiceKindTerminatingGateway, "out", nil
	register(gateway, "the gateway is broken")
	expect(0, "allowed, but no running proxy confirms it\n")
	if got := m.command(mesh.Explain(), "web", "db"); strings.Contains(got.Out, "the gateway is broken") {
		t.Errorf("got %+v, want no warning about a gateway that is not on the path", got)
	}
	register(web.registration(1, 1), reason.CheckOutput(reason.ProxyHangs, "the proxy is not ready: it hangs or has not started"))
	expect(1, "it hangs")
	register(web.registration(2, 1), "")
	expect(2, "it hangs") // the calls of that task fail
	register(web.registration(1, 1), "")
	register(db.registration(2, 1), "the disk is full")
	expect(0, "the disk is full")
	db.write(`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"db"}]}`)
	expect(0, "the gateway is broken")

	_, _, err := m.client.Partitions().Create(m.ctx, &api.Partition{Name: "team"}, nil)
	m.must(err)
	far := db.registration(3, 1)
	far.Partition = "team"
	register(far, "")
	db.write(`{"Kind":"exported-services","Name":"team","Partition":"team","Services":[{"Name":"db","Consumers":[{"Partition":"default"}]}]}`)
	db.write(`{"Kind":"proxy-defaults","Name":"global","MeshGateway":{"Mode":"local"}}`)
	db.write(`{"Kind":"service-resolver","Name":"db","Redirect":{"Service":"db","Partition":"team"}}`)
	gateway.Service.Kind, gateway.Service.Service, gateway.Checks[0].Status = api.ServiceKindMeshGateway, "mesh-gateway", api.HealthPassing
	register(gateway, "")
	expect(1, "no healthy mesh gateway in partition team")

	db.write(`{"Kind":"service-resolver","Name":"db","Redirect":{"Service":"db","Datacenter":"dc2"}}`)
	expect(1, "To change it: Datacenter in the service-resolver")
}
