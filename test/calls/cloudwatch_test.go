//go:build linux && (ci || release)

package calls

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// extractMetrics returns the values in the embedded metrics of a log, by service and metric.
func extractMetrics(t *testing.T, log string) map[string][]float64 {
	found := map[string][]float64{}
	for line := range strings.Lines(log) {
		if !strings.Contains(line, `"_aws"`) || !strings.HasSuffix(line, "\n") {
			continue
		}
		var m struct {
			Service, Namespace, Partition, Datacenter string
			Requests, Errors, CallerErrors            *float64
			Latency                                   []float64
		}
		err := json.Unmarshal([]byte(line), &m)
		if err != nil || m.Namespace != "default" || m.Partition != "default" || m.Datacenter != "dc1" {
			t.Fatalf("the log has the line %s: %v, want JSON with all dimensions", line, err)
		}
		for name, value := range map[string]*float64{" Requests": m.Requests, " Errors": m.Errors, " CallerErrors": m.CallerErrors} {
			if value != nil {
				found[m.Service+name] = append(found[m.Service+name], *value)
			}
		}
		found[m.Service+" Latency"] = append(found[m.Service+" Latency"], m.Latency...)
	}
	return found
}

// metered is a service whose metrics are compared with the counts of its client.
type metered struct {
	proxy proxy
	name  string
	dial  dialFunc // from its caller
}

// measured reports whether the proxy reads HTTP.
func (s *metered) measured() bool { return s.proxy.layer7 || !s.proxy.envoy }

// The client's own counts are the oracle for the sums of all lines. The test waits for two real minutes.
func TestCloudWatch_AsClientsCount(t *testing.T) {
	tier.In(t, "release:cloudwatch")
	system := newSystem(t, harness.Config{})
	services := startMetered(t, system)
	layer7 := services[2]
	gateway := startIngress(t, system, layer7.name)

	var logs []func() string
	for _, s := range system.Services() {
		for _, k := range s.Tasks() {
			logs = append(logs, func() string { return k.Log(proxyContainer(k)) })
		}
	}
	awaitLines := func(n int) {
		for _, log := range logs {
			harness.Await(t, "a task writes metrics", func() error {
				if text := log(); strings.Count(text, `"Requests":`) < n {
					return fmt.Errorf("fewer than %d lines in %s", n, text)
				}
				return nil
			})
		}
	}
	system.Write(t, &api.ProxyConfigEntry{
		Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: map[string]any{"cloudwatch_metrics": true},
		AccessLogs: &api.AccessLogsConfig{Enabled: true},
	})
	awaitLines(1)

	want := map[string]float64{}
	callAll := func() {
		for _, s := range services {
			for _, keepAlive := range []bool{false, s.measured()} { // Envoy with tcp counts connections
				calls, failed := callTimes(t, s.dial, keepAlive, 60)
				want[s.name+" Requests"] += calls
				if s.measured() {
					want[s.name+" Errors"] += failed
					want[s.name+" CallerErrors"] += failed
				}
			}
		}
		calls, failed := callTimes(t, dialGateway(gateway.Tasks()[0]), true, 60)
		for _, name := range []string{"edge", layer7.name} {
			want[name+" Requests"] += calls
			want[name+" Errors"] += failed
		}
		want[layer7.name+" CallerErrors"] += failed
	}
	callAll()
	awaitLines(2)
	callAll() // these are only in the last lines

	for _, s := range services {
		scaleToZero(t, system.Service(s.name))       // idle connections keep the built-in proxy draining until ECS kills it
		_, failed := callTimes(t, s.dial, false, 20) // they reach no task
		want[s.name+" CallerErrors"] += failed
		scaleToZero(t, system.Service(s.proxy.callerName()))
	}
	scaleToZero(t, gateway)

	var all strings.Builder
	for _, log := range logs {
		all.WriteString(log())
	}
	found := extractMetrics(t, all.String())
	got := map[string]float64{}
	for key, values := range found {
		for _, value := range values {
			if value > 0 && !strings.HasSuffix(key, " Latency") {
				got[key] += value
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the lines add up to\n%v\nand the client has counted\n%v", got, want)
	}
	for _, s := range services {
		if got, want := len(found[s.name+" Latency"]) > 0, s.measured(); got != want {
			t.Errorf("%s has a latency: %t, want %t", s.name, got, want)
		}
	}
	t.Logf("the client has counted %v", want)
}

// startMetered starts a caller and two tasks of a service for each proxy. Every fifth request to a task fails.
func startMetered(t *testing.T, system *harness.System) (services []*metered) {
	for _, via := range proxies {
		s := &metered{proxy: via, name: via.name + "-api"}
		if via.layer7 {
			system.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: s.name, Protocol: "http"})
		}
		setIntention(t, system, s.name, api.IntentionActionAllow)
		called := system.Create(t, idleService(s.name, via, 2))
		for _, k := range called.AwaitTasks(t, 2) {
			app := newFaultyApp(t, k, false)
			app.behaviour.Store(&behaviour{status: http.StatusInternalServerError, every: 5})
		}
		called.AwaitPassing(t, 2)

		caller := idleCaller(via.callerName(), via, s.name)
		system.Start(t, caller)
		s.dial = dialUpstream(t, system.Service(caller.Name).Tasks()[0], caller, s.name)
		services = append(services, s)
	}
	return services
}

// startIngress starts the ingress gateway edge, which logs only errors, as JSON.
func startIngress(t *testing.T, system *harness.System, service string) *harness.Service {
	system.Write(t, &api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "edge", Listeners: []api.IngressListener{
		{Port: ingressPort, Protocol: "http", Services: []api.IngressService{{Name: service, Hosts: []string{"*"}}}},
	}})
	system.Start(t, harness.IngressGateway("edge", map[string]string{"CONSUL_ECS_LOG_LEVEL": "ERROR", "DP_LOG_JSON": "true"}))
	return system.Service("edge")
}

// callTimes makes n calls, and counts them.
func callTimes(t *testing.T, dial dialFunc, keepAlive bool, n int) (calls, failed float64) {
	client := newGenerator(t, dial, false, keepAlive)
	for range n {
		calls++
		if !client.call(t.Context()) {
			failed++
		}
	}
	return calls, failed
}

func scaleToZero(t *testing.T, s *harness.Service) {
	s.Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(0))})
	s.AwaitTasks(t, 0)
}
