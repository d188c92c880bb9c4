//go:build ci || release

package integration

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/deploymentwatch"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	localRegion  = "us-west-2"
	localCluster = "arn:aws:ecs:" + localRegion + ":" + awslocal.DemoAccount + ":cluster/default"
)

// watchLocalECS starts a local AWS, and the controller's loop that reports its tasks.
func (m *meshAgent) watchLocalECS() (*awslocal.Server, *ecs.Client) {
	local, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	m.must(err)
	m.must(local.Start(m.ctx, ""))
	m.Cleanup(func() { _ = local.Close() })
	keys := credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	client, err := awsapi.NewECS(m.ctx, aws.Config{Region: localRegion, Credentials: keys}, local.URL())
	m.must(err)

	watcher := deploymentwatch.New(deploymentwatch.Config{
		Cluster: localCluster, ECS: client, Log: slog.New(slog.DiscardHandler),
		HasSidecar: func(*awsapi.Task) bool { return true }, Registered: func(string) bool { return true },
		Send: func(_ context.Context, report deployment.Report) (orders deployment.Orders, err error) {
			_, err = m.client.Raw().Write("/v1/controller/deployments/"+localCluster, report, &orders, nil)
			return orders, err
		},
		SendLoadBalancers: func(context.Context, ecsstatus.LoadBalancerReport) error { return nil },
		SendServices: func(_ context.Context, report ecsstatus.ServiceReport) (known ecsstatus.KnownServices, err error) {
			_, err = m.client.Raw().Write("/v1/controller/services/"+localCluster, report, &known, nil)
			return known, err
		},
	})
	ctx, cancel := context.WithCancel(m.ctx)
	var done sync.WaitGroup
	done.Go(func() { watcher.Run(ctx) })
	m.Cleanup(func() {
		cancel()
		done.Wait()
	})
	return local, ecs.New(ecs.Options{Region: localRegion, BaseEndpoint: aws.String(local.URL()), Credentials: keys})
}

// deactivatingTask starts a task of api that gets no signal when ECS stops it, and responds with its name.
func (m *meshAgent) deactivatingTask(local *awslocal.Server, name string) (id string) {
	task, err := local.StartTask(awslocal.TaskSpec{Role: "web", Region: localRegion, Group: "service:api"})
	m.must(err)
	local.AddProxy(task.ID, "draining", func() { <-m.ctx.Done() })
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
		ID: name, Name: "api", Port: namedHTTPServer(m.T, name), Meta: map[string]string{"task-id": task.ID, "task-arn": task.ARN},
		Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
			Address: "127.0.0.1", Port: freePort(m.T), Checks: api.AgentServiceChecks{{Name: "lives", AliasService: name}},
		}},
	}))
	m.runBuiltIn(name+"-sidecar-proxy", "api")
	return task.ID
}

func TestStopping_ConnectionLeavesTheTask(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	for _, tc := range []struct{ proxy, protocol string }{{"built-in", "http"}, {"built-in", "http2"}, {"envoy", "http"}, {"envoy", "http2"}} {
		t.Run(tc.proxy+" "+tc.protocol, func(t *testing.T) {
			t.Parallel()
			if tc.proxy == "envoy" {
				realenvoy.Path(t)
			}
			m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
			m.setProtocol("api", tc.protocol)
			local, client := m.watchLocalECS()
			tasks := map[string]string{"a": m.deactivatingTask(local, "a"), "b": m.deactivatingTask(local, "b")}
			upstream := api.Upstream{DestinationName: "api", LocalBindPort: freePort(t)}
			if tc.proxy == "envoy" {
				m.sidecar("web", 1, upstream)
			} else {
				m.builtIn("web", 1, upstream)
			}

			transport := &http.Transport{Protocols: &http.Protocols{}}
			transport.Protocols.SetHTTP1(tc.protocol == "http")
			transport.Protocols.SetUnencryptedHTTP2(tc.protocol == "http2")
			defer transport.CloseIdleConnections()
			call := func() string {
				response := responseOf(&http.Client{Transport: transport, Timeout: soon}, "http://"+onLoopback(upstream.LocalBindPort))
				name, _, _ := strings.Cut(response, " ")
				return name
			}
			var stopped string
			testkit.Eventually(t, "a call", func() bool {
				stopped = call()
				return stopped != ""
			})

			out, err := client.StopTask(m.ctx, &ecs.StopTaskInput{Task: new(tasks[stopped])})
			m.must(err)
			if got := *out.Task.LastStatus; got != awslocal.Deactivating {
				t.Fatalf("the task is %s, want it deactivating", got)
			}
			began := time.Now()
			testkit.Eventually(t, "the report of the stop", func() bool {
				var figures struct {
					Instances []struct {
						ID       string
						Draining bool
					}
				}
				_, err := m.client.Raw().Query("/v1/connect/instances/api", &figures, nil)
				m.must(err)
				return strings.Contains(fmt.Sprint(figures), "{"+stopped+" true}")
			})
			testkit.Eventually(t, "100 calls in a row to the other task", func() bool {
				for range 100 {
					switch call() {
					case "":
						t.Fatal("a call has failed")
					case stopped:
						return false
					}
				}
				return true
			})
			t.Logf("the calls have left the task after %v", time.Since(began))
		})
	}
}
