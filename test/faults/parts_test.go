package faults

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/long"
	"github.com/lictor/lictor/test/support/realenvoy"
)

func managementClient(t *testing.T, server *cluster.Agent) *api.Client {
	client, err := api.NewClient(&api.Config{Address: server.HTTP, Token: cluster.Management})
	must(t, err)
	return client
}

// headlines returns the current and the resolved problems of the default partition, sorted.
func headlines(t *testing.T, client *api.Client) (found []string) {
	var all []attentionapi.Concern
	again(t, func() error { _, err := client.Raw().Query("/v1/operator/attention", &all, nil); return err })
	for _, c := range all {
		for _, i := range slices.Concat(c.Items, c.Resolved) {
			if !i.Resolved.IsZero() {
				i.Headline = "resolved: " + i.Headline
			}
			if !c.Cluster && i.About != "node" {
				found = append(found, i.Headline)
			}
		}
	}
	slices.Sort(found)
	return found
}

func TestParts_PlannedAndBroken(t *testing.T) {
	if !long.Soak() {
		t.Skip("takes three minutes: set LICTOR_LONG=soak")
	}
	t.Parallel()
	var stsDown atomic.Bool
	aws, err := awslocal.New(awslocal.Demo(), awslocal.Options{Fault: func(service, _ string) awslocal.Fault {
		return awslocal.Fault{Cut: service == "sts" && stsDown.Load()}
	}})
	must(t, err)
	must(t, aws.Start(t.Context(), "127.0.0.1:0"))
	t.Cleanup(func() { _ = aws.Close() })
	c := startStableCluster(t, 0, awsEnv(aws)...)
	m, ecs := prepareTasks(t, c, aws)
	client, tick := m.client, time.Tick(time.Second/4)
	expect := func(want ...string) {
		t.Helper()
		began := time.Now()
		for ; !slices.Equal(headlines(t, client), want); <-tick {
			if time.Since(began) > 150*time.Second {
				t.Fatalf("problems = %q, want %q", headlines(t, client), want)
			}
		}
		t.Logf("after %v: %q", time.Since(began).Round(time.Second), want)
	}
	quietUntil := func(service string, passing bool, instances int) {
		t.Helper()
		await(t, func() error {
			if got := headlines(t, client); len(got) > 0 {
				t.Fatalf("problems = %q while %s starts or stops, want none", got, service)
			}
			if found, _, err := client.Health().Connect(service, "", passing, nil); err != nil || len(found) != instances {
				return fmt.Errorf("%s has %d instances, %v, want %d", service, len(found), err, instances)
			}
			return nil
		})
	}
	job, _, err := ecs.Run(ecstask.Service{Name: "api", Port: servePort(t), Upstream: "web", Sidecar: true}, nil)
	must(t, err)
	quietUntil("api", true, 1)
	web, _, err := ecs.Run(ecstask.Service{Name: "web", Port: servePort(t), Upstream: "api", Envoy: realenvoy.Path(t)}, nil)
	must(t, err)
	quietUntil("web", true, 1)
	job.Stop("scaled to zero")
	quietUntil("api", false, 0)
	for _, server := range c.Servers {
		var envoy proxyapi.TaskEnvoy
		if _, err := managementClient(t, server).Raw().Query("/v1/connect/envoy/web", &envoy, nil); err != nil || len(envoy.Clusters) == 0 {
			t.Errorf("Envoy through %s = %+v, %v, want its clusters", server.Name, envoy, err)
		}
	}

	const sts, loop = "The servers cannot reach AWS STS", "cart:7 is in a crash loop"
	_, sign := bearers(t, aws, "")
	login := &api.ACLLoginParams{AuthMethod: ecstask.Method, BearerToken: sign()}
	for _, want := range []string{sts, "resolved: " + sts} {
		stsDown.Store(want == sts)
		client.ACL().Login(login, nil)
		expect(want)
	}

	controller, err := ecs.RunController(cluster.Management)
	must(t, err)
	for range 3 {
		task, err := aws.StartTask(awslocal.TaskSpec{
			Role: "web", Cluster: "shop", Region: ecstask.Region, Family: "cart", Revision: 7, Group: "service:cart",
			Containers: []string{ecstask.Sidecar},
		})
		must(t, err)
		aws.BeginStop(task.ID, "Essential container in task exited", "EssentialContainerExited")
		aws.StopTask(task.ID)
	}
	expect(loop, "resolved: "+sts)

	const lost = "A proxy of web has lost the servers"
	controller.Kill()
	web.Kill()
	expect(lost, loop, "resolved: "+sts)

	address, err := client.Status().Leader()
	must(t, err)
	leader := slices.IndexFunc(c.Servers, func(a *cluster.Agent) bool { return a.Advertised() == address })
	c.Servers[leader].Kill()
	client = managementClient(t, c.Servers[(leader+1)%len(c.Servers)])
	expect(lost, "The controller of ECS cluster shop has no recent round", "resolved: "+sts, "resolved: "+loop)
}

func TestParts_Frozen(t *testing.T) {
	if !long.Soak() {
		t.Skip("takes two minutes: set LICTOR_LONG=soak")
	}
	t.Parallel()
	aws := startAWS(t)
	c := startStableCluster(t, 0, awsEnv(aws)...)
	m, ecs := prepareTasks(t, c, aws)
	client, tick := m.client, time.Tick(time.Second/4)
	problems := func(kind string) (text string) {
		var all []attentionapi.Concern
		again(t, func() error { _, err := client.Raw().Query("/v1/operator/attention", &all, nil); return err })
		for _, i := range all[slices.IndexFunc(all, func(c attentionapi.Concern) bool { return c.Kind == kind })].Items {
			text += i.What + "\n"
		}
		return text
	}
	until := func(what string, done func() bool) {
		t.Helper()
		began := time.Now()
		for ; !done(); <-tick {
			if time.Since(began) > 90*time.Second {
				t.Fatalf("after 90 s, want %s", what)
			}
		}
		t.Logf("after %v: %s", time.Since(began).Round(time.Second), what)
	}
	healthy := func() bool {
		found, _, err := client.Health().Connect("web", "", true, nil)
		must(t, err)
		return len(found) == 1
	}
	web, _, err := ecs.Run(ecstask.Service{Name: "web", Port: servePort(t), Upstream: "api", Sidecar: true, Envoy: realenvoy.Path(t)}, nil)
	must(t, err)
	signalEnvoy := func(signal syscall.Signal) {
		for _, pid := range web.Processes(ecstask.Sidecar) {
			if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.Contains(string(args), "--config-path") {
				must(t, syscall.Kill(pid, signal))
			}
		}
	}
	until("a healthy task", func() bool { return healthy() && problems(attentionapi.Proxies) == "" })
	signalEnvoy(syscall.SIGSTOP)
	until("a critical task", func() bool { return !healthy() })
	until("a finding", func() bool { return strings.Contains(problems(attentionapi.Proxies), "it hangs") })
	signalEnvoy(syscall.SIGCONT)
	until("a healthy task again", healthy)

	for range 3 {
		again(t, func() error { _, err := client.Operator().RaftLeaderTransfer("", nil); return err })
		for range 12 {
			if <-tick; problems(attentionapi.Servers) != "" {
				t.Fatalf("problems after a transfer = %q, want none", problems(attentionapi.Servers))
			}
		}
	}
	address, err := client.Status().Leader()
	must(t, err)
	leader := slices.IndexFunc(c.Servers, func(a *cluster.Agent) bool { return a.Advertised() == address })
	follower := c.Servers[(leader+1)%len(c.Servers)]
	client = managementClient(t, c.Servers[leader])
	must(t, follower.Pause())
	for _, want := range []string{follower.Name + " is unhealthy", follower.Name + " has failed"} {
		until(want, func() bool { return strings.Contains(problems(attentionapi.Servers), want) })
	}
	must(t, follower.Resume())
	until("no problem of servers", func() bool { return problems(attentionapi.Servers) == "" })
}
