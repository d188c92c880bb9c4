//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/xdsreader"
)

const (
	balancedProxies = 16               // in addition to those of two tasks
	balancedShare   = 7                // 110 % of a third of them
	balancedTime    = 3 * time.Minute  // limit for spreading them
	quietTime       = 11 * time.Second // two intervals in which servers compare their proxies
)

// keepStream keeps a configuration stream open like a proxy behind the published client, until ctx ends.
func (p *dataplaneClient) keepStream(ctx context.Context, id string) {
	for ctx.Err() == nil {
		if state, err := p.State(); err == nil {
			if r, err := xdsreader.Open(ctx, state.GRPCConn, xdsreader.Proxy{ID: id, Node: ecstask.Node}); err == nil {
				_ = r.Ended(ctx)
			}
		}
		select {
		case <-time.After(50 * pace): // Envoy waits for up to 500 ms
		case <-ctx.Done():
		}
	}
}

// proxyCounts returns the number of proxies of each server, and how many streams servers have ended.
func proxyCounts(t *testing.T, c *cluster.Cluster) (open []int, ended int) {
	t.Helper()
	for _, s := range c.Servers {
		var text []byte
		again(t, func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.HTTP+"/v1/agent/metrics?format=prometheus", nil)
			must(t, err)
			request.Header.Set("X-Consul-Token", cluster.Management)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			text, err = io.ReadAll(response.Body)
			return err
		})
		for line := range strings.Lines(string(text)) {
			var n int
			if _, err := fmt.Sscanf(line, `consul_xds_server_streams{version="v3"} %d`, &n); err == nil {
				open = append(open, n)
			}
			if _, err := fmt.Sscanf(line, "consul_xds_server_streamDrained %d", &n); err == nil {
				ended += n
			}
		}
	}
	return open, ended
}

// After a rolling restart the last server has no proxies. With enable_xds_load_balancing, switched on by a reload, all
// servers have their share again, and then no stream is ended. No call between tasks fails, nor one over an open
// connection.
func TestDataplanes_Balanced(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	aws := startAWS(t)
	c := startStableCluster(t, 0, awsEnv(aws)...)
	m := startTasks(t, c, aws)
	ctx, cancel := context.WithCancel(t.Context())
	var proxies sync.WaitGroup
	defer proxies.Wait()
	defer cancel()
	for i := range balancedProxies {
		id := fmt.Sprintf("batch-%d-sidecar-proxy", i)
		_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: ecstask.Node, Address: "127.0.0.1", SkipNodeUpdate: true, Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, ID: id, Service: "batch-sidecar-proxy", Address: "10.0.0.7", Port: 20000 + i,
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "batch", LocalServicePort: 8080},
		}}, nil)
		must(t, err)
		p := connect(t, c, discovery.Credentials{Type: discovery.CredentialsTypeStatic, Static: discovery.StaticTokenCredential{Token: cluster.Management}})
		defer p.Stop()
		proxies.Go(func() { p.keepStream(ctx, id) })
	}
	spread := func(when string, done func(open []int) bool) {
		t.Helper()
		began := time.Now()
		for {
			open, ended := proxyCounts(t, c)
			all := 0
			for _, n := range open {
				all += n
			}
			if all == balancedProxies+2 && done(open) {
				t.Logf("%s: proxies by server %v after %v, %d streams ended", when, open, time.Since(began).Round(time.Second), ended)
				return
			}
			if time.Since(began) > balancedTime {
				t.Fatalf("%s: proxies by server %v, %d streams ended", when, open, ended)
			}
			time.Sleep(100 * pace)
		}
	}
	even := func(open []int) bool { return slices.Max(open) <= balancedShare }
	stop := m.traffic()
	for _, s := range c.Servers {
		restart(t, s)
		m.pass()
	}
	spread("after a rolling restart", func(open []int) bool { return !even(open) })
	for _, s := range c.Servers {
		must(t, s.Configure("enable_xds_load_balancing = true"))
		must(t, s.Reload())
	}
	spread("with load balancing", even)
	_, before := proxyCounts(t, c)
	time.Sleep(quietTime)
	if open, after := proxyCounts(t, c); after != before {
		t.Errorf("%d streams were ended while the proxies were spread evenly: %v", after-before, open)
	}
	if tier.Release.Enabled() {
		c.Servers[0].Kill()
		m.pass()
		must(t, c.Servers[0].Start())
		spread("after the kill of a server", even)
		m.pass()
	}
	stop()
	m.report()
	m.end()
}
