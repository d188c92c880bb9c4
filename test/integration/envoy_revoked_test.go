//go:build ci || release

package integration

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// sidecarWithToken runs the Envoy of a service with a token of its own, and returns the token.
func (m *meshAgent) sidecarWithToken(name string, port int) *api.ACLToken {
	m.Helper()
	token := m.tokenOf(name)
	m.registerWith(token, name, port, freePort(m.T))
	m.envoy(envoyconfig.Bootstrap{ID: name + "-sidecar-proxy", Cluster: name, Token: logging.Secret(token.SecretID)})
	return token
}

// tokenOf creates a token with a service identity.
func (m *meshAgent) tokenOf(service string) *api.ACLToken {
	m.Helper()
	token, _, err := m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: service}}}, nil)
	m.must(err)
	return token
}

// registerWith registers a service and its sidecar with a token.
func (m *meshAgent) registerWith(token *api.ACLToken, name string, port, public int) {
	m.Helper()
	m.must(m.client.Agent().ServiceRegisterOpts(&api.AgentServiceRegistration{Name: name, Port: port, Connect: &api.AgentServiceConnect{
		SidecarService: &api.AgentServiceRegistration{
			Address: "127.0.0.1", Port: public, Checks: api.AgentServiceChecks{{Name: "lives", AliasService: name}},
		},
	}}, api.ServiceRegisterOpts{Token: token.SecretID}))
}

// An Envoy that gets no more intentions admits nobody, until it has a valid token again.
func TestEnvoy_DeletedToken(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	tokens := []*api.ACLToken{m.sidecarWithToken("db", greetingServer(t)), m.sidecarWithToken("api", helloServer(t))}
	db, web := freePort(t), freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: db}, api.Upstream{DestinationName: "api", LocalBindPort: web})
	var open net.Conn
	called := func() bool {
		c, first := greeting(t, onLoopback(db))
		open = c
		return first == "hello" && httpStatus("http://"+onLoopback(web)) == http.StatusOK
	}
	testkit.Eventually(t, "web calls both", called)
	for _, token := range tokens {
		_, err := m.client.ACL().TokenDelete(token.AccessorID, nil)
		m.must(err)
	}
	testkit.Eventually(t, "the open connection is closed", func() bool { return !echoes(open) })
	testkit.Eventually(t, "connections are denied", func() bool { _, first := greeting(t, onLoopback(db)); return first == "" })
	testkit.Eventually(t, "requests are denied", func() bool { return httpStatus("http://"+onLoopback(web)) == http.StatusForbidden })
	if log := m.log.String(); !strings.Contains(log, "rejects all callers") {
		t.Errorf("the log does not report it: %s", log)
	}
	for _, token := range tokens {
		_, _, err := m.client.ACL().TokenCreate(&api.ACLToken{SecretID: token.SecretID, ServiceIdentities: token.ServiceIdentities}, nil)
		m.must(err)
	}
	testkit.Eventually(t, "web calls both again", called)
}

// A task logs out while its agent leaves, and its Envoy serves until the application has stopped.
func TestEnvoy_DeletedTokenAtClientAgent(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for _, leaves := range []bool{false, true} {
		t.Run(fmt.Sprint("the agent leaves: ", leaves), func(t *testing.T) {
			cfgs := meshConfigs(t, func(c *config.Config) { c.Ports.GRPC, c.LeaveOnTerminate = freePort(t), true })
			server := dialMesh(t, cfgs[0], start(t, cfgs[0], nil).log)
			client := start(t, cfgs[1], nil)
			m := dialMesh(t, cfgs[1], client.log)
			m.setIntention("web", "db", api.IntentionActionAllow)
			token, port := m.sidecarWithToken("db", greetingServer(t)), freePort(t)
			m.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
			var open net.Conn
			testkit.Eventually(t, "web calls db", func() bool {
				c, first := greeting(t, onLoopback(port))
				open = c
				return first == "hello"
			})
			if leaves {
				client.signals <- syscall.SIGTERM
			}
			_, err := server.client.ACL().TokenDelete(token.AccessorID, nil)
			m.must(err)
			if !leaves {
				testkit.Eventually(t, "the open connection is closed", func() bool { return !echoes(open) })
				return
			}
			<-client.done
			if !echoes(open) {
				t.Error("SAFETY: the logout of a stopping task closes an allowed connection")
			}
		})
	}
}

// The expiry of a login cuts no calls: the published dataplane never logs in again, and a task with a client agent may do so
// only later. Then its Envoy gets intentions again. The expiry of another token, and the deletion of a renewed one, revoke.
func TestEnvoy_ExpiredToken(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	t.Parallel()
	cfgs := meshConfigs(t, func(c *config.Config) { c.Ports.GRPC = freePort(t) })
	cfgs[0].Ports.GRPC = freePort(t)
	s := startInspected(t, cfgs[0], func(agent.ServerParts) {})
	server, client := dialMesh(t, cfgs[0], s.log), dialMesh(t, cfgs[1], start(t, cfgs[1], nil).log)
	expire := func(token *api.ACLToken, method string, in time.Duration) { // the API accepts no TTL below a minute
		stored, err := s.Store.Read().TokenByAccessor(nil, token.AccessorID)
		server.must(err)
		changed, expiry := *stored, time.Now().Add(in)
		changed.AuthMethod, changed.ExpirationTime = method, &expiry
		propose(t, s, fsm.TokenSet{Token: changed})
	}
	services := []struct {
		name, method string
		agent        *meshAgent
	}{{"task", "iam", client}, {"published", "iam", server}, {"static", "", server}, {"renewed", "iam", server}}
	tokens, ports, open := map[string]*api.ACLToken{}, map[string]int{}, map[string]net.Conn{}
	app, public := greetingServer(t), map[string]int{}
	var upstreams []api.Upstream
	for _, c := range services {
		ports[c.name], public[c.name], tokens[c.name] = freePort(t), freePort(t), server.tokenOf(c.name)
		upstreams = append(upstreams, api.Upstream{DestinationName: c.name, LocalBindPort: ports[c.name]})
	}
	server.setIntention("web", "*", api.IntentionActionAllow)
	server.sidecar("web", 1, upstreams...)
	for _, c := range services {
		expire(tokens[c.name], c.method, 25*time.Second)
		c.agent.registerWith(tokens[c.name], c.name, app, public[c.name])
		c.agent.envoy(envoyconfig.Bootstrap{ID: c.name + "-sidecar-proxy", Cluster: c.name, Token: logging.Secret(tokens[c.name].SecretID)})
	}
	for name, port := range ports {
		testkit.Eventually(t, "web calls "+name, func() bool {
			c, first := greeting(t, onLoopback(port))
			open[name] = c
			return first == "hello"
		})
	}
	expire(tokens["renewed"], "iam", time.Hour)
	testkit.Eventually(t, "the expiry of a static token closes the connection", func() bool { return !echoes(open["static"]) })
	for name, m := range map[string]*meshAgent{"task": client, "published": server} {
		testkit.Eventually(t, "a warning about "+name, func() bool { return strings.Contains(m.log.String(), "token of a proxy has expired") })
		if !echoes(open[name]) {
			t.Errorf("SAFETY: the expiry of a login closes an allowed connection to %s", name)
		}
	}
	_, err := server.client.ACL().TokenDelete(tokens["renewed"].AccessorID, nil)
	server.must(err)
	testkit.Eventually(t, "the deletion of a renewed token closes the connection", func() bool { return !echoes(open["renewed"]) })

	client.registerWith(server.tokenOf("task"), "task", app, public["task"])
	server.setIntention("web", "task", api.IntentionActionDeny)
	testkit.Eventually(t, "a denial reaches the task", func() bool { return !echoes(open["task"]) })
	server.setIntention("web", "task", api.IntentionActionAllow)
	testkit.Eventually(t, "web calls the task again", func() bool {
		_, first := greeting(t, onLoopback(ports["task"]))
		return first == "hello"
	})
}

// The dataplane passes the last configuration on to its Envoy, since nothing can replace a static token.
func TestEnvoy_DeletedTokenOfDataplane(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	envoy := realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	token, port, log := m.tokenOf("db"), freePort(t), &testkit.Buffer{}
	m.registerTask(&api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "db-proxy", Service: "db-proxy", Address: "127.0.0.1", Port: freePort(t),
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "db", LocalServicePort: greetingServer(t)},
	})
	_, grpcPort, _ := net.SplitHostPort(m.grpc)
	args := []string{
		"-addresses", "127.0.0.1", "-grpc-port", grpcPort, "-tls-disabled", "-credential-type", "static", "-static-token", token.SecretID,
		"-service-node-name", taskNode, "-proxy-service-id", "db-proxy", "-envoy-executable-path", envoy,
		"-envoy-admin-bind-port", fmt.Sprint(freePort(t)), "-graceful-port", fmt.Sprint(freePort(t)),
	}
	var running sync.WaitGroup
	running.Go(func() {
		command.Run(t.Context(), &command.Env{Out: log, Err: log, Getenv: func(string) string { return "" }}, dataplane.Command(nil), args)
	})
	t.Cleanup(func() {
		if running.Wait(); t.Failed() {
			t.Log(log)
		}
	})
	m.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
	var open net.Conn
	called := func() bool {
		c, first := greeting(t, onLoopback(port))
		open = c
		return first == "hello"
	}
	testkit.Eventually(t, "web calls db", called)
	_, err := m.client.ACL().TokenDelete(token.AccessorID, nil)
	m.must(err)
	testkit.Eventually(t, "the open connection is closed", func() bool { return !echoes(open) })
	if !strings.Contains(log.String(), "Envoy rejects inbound calls") {
		t.Error("the dataplane's log does not report it")
	}
	_, _, err = m.client.ACL().TokenCreate(&api.ACLToken{SecretID: token.SecretID, ServiceIdentities: token.ServiceIdentities}, nil)
	m.must(err)
	testkit.Eventually(t, "web calls db again", called)
}
