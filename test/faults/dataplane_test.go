//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/xdsreader"
)

// dataplaneClient is a process of a task without a client agent, which connects with the published client.
type dataplaneClient struct {
	*discovery.Watcher
	t *testing.T
}

// connect starts a client with the addresses of all servers.
func connect(t *testing.T, c *cluster.Cluster, who discovery.Credentials) *dataplaneClient {
	t.Helper()
	w, err := discovery.NewWatcher(context.Background(), discovery.Config{Addresses: c.Hosts(), GRPCPort: c.Ports.GRPC, Credentials: who}, nil)
	must(t, err)
	go w.Run()
	return &dataplaneClient{w, t}
}

// state waits until the process is connected to a server other than without.
func (p *dataplaneClient) state(without *cluster.Agent) (state discovery.State) {
	p.t.Helper()
	await(p.t, func() error {
		var err error
		if state, err = p.State(); err == nil && without != nil && state.Address.String() == without.GRPC {
			err = fmt.Errorf("still connected to %s", without.Name)
		}
		return err
	})
	return state
}

func serverAt(c *cluster.Cluster, addr string) *cluster.Agent {
	for _, s := range c.Servers {
		if s.GRPC == addr {
			return s
		}
	}
	return nil
}

func logins(t *testing.T, client *api.Client) (count int) {
	t.Helper()
	again(t, func() error {
		list, _, err := client.ACL().TokenList(nil)
		count = 0
		for _, token := range list {
			if token.AuthMethod != "" {
				count++
			}
		}
		return err
	})
	return count
}

// Three processes of a task connect with the published client, two of them with the same bearer token. They connect to
// another server when theirs is killed, and after a restart of all servers. Meanwhile a task of web calls a task of
// api, both without a client agent, and no call fails.
func TestDataplanes_ServersStop(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	aws := startAWS(t)
	c := startCluster(t, 0, awsEnv(aws)...)
	m := startTasks(t, c, aws)
	client := m.client
	_, bearer := bearers(t, aws, "")
	_, err := client.Catalog().Register(&api.CatalogRegistration{Node: ecstask.Node, Address: "127.0.0.1", Service: &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "web-1-sidecar-proxy", Service: "web-sidecar-proxy", Address: "10.0.0.7", Port: 20000,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "web", LocalServicePort: 8080},
	}}, nil)
	must(t, err)

	shared := bearer()
	var task []*dataplaneClient
	tokens := map[string]bool{}
	for _, token := range []string{shared, shared, bearer()} {
		p := connect(t, c, discovery.Credentials{Type: discovery.CredentialsTypeLogin, Login: discovery.LoginCredential{
			AuthMethod: ecstask.Method, BearerToken: token, Meta: map[string]string{ecstask.MetaTask: "1"},
		}})
		defer p.Stop()
		task = append(task, p)
		tokens[p.state(nil).Token] = true
	}
	alive := func(when string) {
		t.Helper()
		for token := range tokens {
			for _, s := range c.Servers {
				own, err := api.NewClient(&api.Config{Address: s.HTTP, Token: token})
				must(t, err)
				again(t, func() error { _, _, err := own.ACL().TokenReadSelf(nil); return err })
			}
		}
		for _, p := range task {
			await(t, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
				defer cancel()
				r, err := xdsreader.Open(ctx, p.state(nil).GRPCConn, xdsreader.Proxy{ID: "web-1-sidecar-proxy", Node: ecstask.Node})
				if err == nil {
					_, err = r.Wait(ctx, func(s xdsreader.State) bool { return len(s.Listeners) > 0 })
				}
				if err != nil {
					return fmt.Errorf("%s: %w", when, err)
				}
				return nil
			})
		}
	}
	if alive("at the start"); len(tokens) != 3 {
		t.Fatalf("three logins gave %d tokens", len(tokens))
	}
	stop := m.traffic()
	for _, lost := range c.Servers {
		lost.Kill()
		begun := time.Now()
		for _, p := range task {
			p.state(lost)
		}
		t.Logf("all had another server %v after the kill of %s", time.Since(begun).Round(10*time.Millisecond), lost.Name)
		m.pass()
		must(t, lost.Start())
	}
	alive("after a kill of each")
	for _, s := range c.Servers {
		restart(t, s)
		m.pass()
	}
	alive("after a restart of all")
	stop()
	m.report()
	m.end()
	for _, p := range task {
		p.Stop()
	}
	if n := logins(t, client); n != 0 {
		t.Errorf("%d tokens outlive their task", n)
	}
}

// The first server accepts few streams. All clients can connect, and no call between tasks fails.
func TestDataplanes_FullServer(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	aws := startAWS(t)
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, FirstStreams: 2, Env: awsEnv(aws)})
	m := startTasks(t, c, aws)
	stop := m.traffic()
	var clients []*dataplaneClient
	for range 12 {
		p := connect(t, c, discovery.Credentials{Type: discovery.CredentialsTypeStatic, Static: discovery.StaticTokenCredential{Token: cluster.Management}})
		defer p.Stop()
		p.state(nil)
		clients = append(clients, p)
	}
	await(t, func() error { // a client reports its server before it opens the stream that the server may refuse
		at := map[string]int{}
		for _, p := range clients {
			at[serverAt(c, p.state(nil).Address.String()).Name]++
		}
		if at["srv1"] > 2 {
			return fmt.Errorf("processes by server: %v", at)
		}
		return nil
	})
	m.pass()
	stop()
	m.report()
	m.end()
}
