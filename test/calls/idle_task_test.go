//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/harness"
)

const ingressPort = 8080

// idleCaller describes a service with upstreams, whose clients run in the test.
func idleCaller(name string, via proxy, upstreams ...string) harness.ServiceSpec {
	spec := harness.ServiceSpec{Name: name, Command: harness.Idle, Flags: via.flags()}
	for i, upstream := range upstreams {
		spec.Flags = append(spec.Flags, fmt.Sprintf("-upstream=%s:%d", upstream, firstUpstream+i))
	}
	return spec
}

// idleService is idleCaller with a port, which the test opens in each task with listenIn.
func idleService(name string, via proxy, tasks int, upstreams ...string) harness.ServiceSpec {
	spec := idleCaller(name, via, upstreams...)
	spec.Port = appPort
	spec.Tasks = int32(tasks)
	return spec
}

// inZones returns a service whose tasks ECS places in the first n zones.
func inZones(spec harness.ServiceSpec, n int) harness.ServiceSpec {
	spec.EditService = func(in *ecs.CreateServiceInput) {
		in.NetworkConfiguration.AwsvpcConfiguration.Subnets = awslocal.DefaultSubnets()[:n]
	}
	return spec
}

func listenIn(t *testing.T, k *harness.Task) net.Listener {
	t.Helper()
	return k.Listen(t, fmt.Sprint("0.0.0.0:", appPort))
}

// dialFunc opens a connection to one service.
type dialFunc func(context.Context) (net.Conn, error)

// dialUpstream connects to an upstream from a task of the spec.
func dialUpstream(t *testing.T, k *harness.Task, spec harness.ServiceSpec, upstream string) dialFunc {
	t.Helper()
	for _, flag := range spec.Flags {
		if port, found := strings.CutPrefix(flag, "-upstream="+upstream+":"); found {
			return func(ctx context.Context) (net.Conn, error) { return k.DialContext(ctx, "tcp", "127.0.0.1:"+port) }
		}
	}
	t.Fatalf("%s has no upstream %s", spec.Name, upstream)
	return nil
}

// dialGateway connects to a task of an ingress gateway.
func dialGateway(k *harness.Task) dialFunc {
	return func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprint(k.IPv4, ":", ingressPort))
	}
}

func (dial dialFunc) httpClient(t *testing.T, keepAlive bool) *http.Client {
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: !keepAlive,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// setIntention allows or denies all calls to a service.
func setIntention(t *testing.T, system *harness.System, service string, action api.IntentionAction) {
	t.Helper()
	sources := []*api.SourceIntention{{Name: "*", Action: action}}
	system.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: service, Sources: sources})
}

// proxyContainer returns the name of the container with a task's proxy, for both kinds of task.
func proxyContainer(k *harness.Task) string {
	return cmp.Or(k.Container(harness.SidecarContainer).Name, "consul-dataplane")
}
