//go:build linux && (ci || release)

package calls

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// The times within which the overview has to follow a change.
const (
	headlineTime = 150 * time.Second
	frozenTime   = 90 * time.Second
)

// expectWithin waits for a condition that the product has to meet in a time.
func expectWithin(t *testing.T, limit time.Duration, what string, check func() error) {
	t.Helper()
	began := time.Now()
	harness.Await(t, what, func() error {
		err := check()
		if err != nil && time.Since(began) > limit {
			return fmt.Errorf("%w within %v: %w", harness.ErrNever, limit, err)
		}
		return err
	})
	t.Logf("after %v: %s", time.Since(began).Round(time.Second), what)
}

func readOverview(t *testing.T, client *api.Client) (concerns []attentionapi.Concern) {
	t.Helper()
	harness.Await(t, "the overview responds", func() error {
		_, err := client.Raw().Query("/v1/operator/attention", &concerns, nil)
		return err
	})
	return concerns
}

// headlines returns the current and the resolved problems of the default partition, sorted.
func headlines(t *testing.T, system *harness.System) (found []string) {
	t.Helper()
	for _, c := range readOverview(t, system.API) {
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

func expectHeadlines(t *testing.T, system *harness.System, want ...string) {
	t.Helper()
	expectWithin(t, headlineTime, fmt.Sprintf("the problems are %q", want), func() error {
		if got := headlines(t, system); !slices.Equal(got, want) {
			return fmt.Errorf("they are %q", got)
		}
		return nil
	})
}

// awaitRecorded waits for the leader's round that records the current problems. Until then their start is the time of the request.
func awaitRecorded(t *testing.T, system *harness.System) {
	t.Helper()
	harness.Await(t, "the leader has recorded the problems", func() error {
		requested := time.Now()
		for _, c := range readOverview(t, system.API) {
			for _, i := range c.Items {
				if !i.Since.Before(requested) {
					return fmt.Errorf("%q is new", i.Headline)
				}
			}
		}
		return nil
	})
}

// checkInstances returns an error unless the catalog has a number of instances of a service.
func checkInstances(system *harness.System, service string, onlyPassing bool, want int) error {
	found, _, err := system.API.Health().Connect(service, "", onlyPassing, nil)
	if err == nil && len(found) != want {
		return fmt.Errorf("%s has %d instances, want %d", service, len(found), want)
	}
	return err
}

func TestParts_PlannedAndBroken(t *testing.T) {
	tier.In(t, "release:diagnosis")
	t.Parallel()
	system := newSystem(t, harness.Config{Servers: 3})
	quietUntil := func(service string, onlyPassing bool, instances int) {
		t.Helper()
		harness.Await(t, service+" starts or stops", func() error {
			if got := headlines(t, system); len(got) > 0 {
				t.Fatalf("problems = %q while %s starts or stops, want none", got, service)
			}
			return checkInstances(system, service, onlyPassing, instances)
		})
	}

	setIntention(t, system, "api", api.IntentionActionAllow)
	called := system.Create(t, harness.ServiceSpec{Name: "api", Port: appPort, Flags: []string{"-upstream=web:1234"}})
	quietUntil("api", true, 1)
	flags := []string{"-kind=dataplane", "-envoy-image=envoy", "-upstream=api:1234"}
	web := system.Run(t, system.Register(t, harness.ServiceSpec{Name: "web", Port: appPort, Flags: flags}))
	quietUntil("web", true, 1)
	called.Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(0))})
	quietUntil("api", false, 0)
	expectEnvoyOnAllServers(t, system, "web")

	const sts = "The servers cannot reach AWS STS"
	system.AWS.SetFault("sts:GetCallerIdentity", awslocal.Fault{Cut: true})
	_, err := system.LogInAsAdmin(t.Context()) // a task would call STS itself first, and never reach the servers
	if err == nil {
		t.Fatal("a login succeeds without STS")
	}
	expectHeadlines(t, system, sts)
	awaitRecorded(t, system)
	system.AWS.SetFault("sts:GetCallerIdentity", awslocal.Fault{})
	_, err = system.LogInAsAdmin(t.Context())
	harness.Must(t, err)
	expectHeadlines(t, system, "resolved: "+sts)

	const loop = "cart:1 is in a crash loop"
	cart := system.Create(t, harness.ServiceSpec{Name: "cart", Command: "exit 1"})
	expectHeadlines(t, system, loop, "resolved: "+sts)
	scaleToZero(t, cart)

	const lost = "A proxy of web has lost the servers"
	resume := system.Plane.PauseControllers() // or one would deregister the task
	defer resume()
	web.Kill()
	expectHeadlines(t, system, lost, loop, "resolved: "+sts)

	leader, _ := system.Plane.Leader()
	harness.Must(t, controlplane.KillAgent(leader))
	expectHeadlines(t, system, lost, "The controller of ECS cluster shop has no recent round", "resolved: "+sts, "resolved: "+loop)
}

// expectEnvoyOnAllServers checks that each server can read an Envoy, which is connected to only one.
func expectEnvoyOnAllServers(t *testing.T, system *harness.System, service string) {
	t.Helper()
	for _, server := range system.Plane.Tasks() {
		client, err := system.Plane.Client(server)
		harness.Must(t, err)
		var envoy proxyapi.TaskEnvoy
		_, err = client.Raw().Query("/v1/connect/envoy/"+service, &envoy, nil)
		if err != nil || len(envoy.Clusters) == 0 {
			t.Errorf("Envoy through %s = %+v, %v, want its clusters", server.IPv4, envoy, err)
		}
	}
}

// checkProblem returns an error unless a current problem of a kind has a text, or for "" unless there is none.
func checkProblem(t *testing.T, client *api.Client, kind, want string) error {
	t.Helper()
	all := readOverview(t, client)
	concern := all[slices.IndexFunc(all, func(c attentionapi.Concern) bool { return c.Kind == kind })]
	var got string
	for _, i := range concern.Items {
		got += i.What + "\n"
	}
	unwanted := want == "" && got != ""
	if unwanted || !strings.Contains(got, want) {
		return fmt.Errorf("the problems of %s are %q, want %q", kind, got, want)
	}
	return nil
}

func TestParts_Frozen(t *testing.T) {
	tier.In(t, "release:diagnosis")
	t.Parallel()
	system := newSystem(t, harness.Config{Servers: 5}) // of three, the control plane removes none that ECS still runs
	freezeEnvoy(t, system)

	for range 3 {
		transferLeadership(t, system)
		for began, tick := time.Now(), time.Tick(time.Second/4); time.Since(began) < 3*time.Second; <-tick {
			harness.Must(t, checkProblem(t, system.API, attentionapi.Servers, ""))
		}
	}

	leader, followers := system.Plane.Leader()
	client, err := system.Plane.Client(leader)
	harness.Must(t, err)
	followers[0].SetPaused(true)
	node := "server-" + followers[0].ID
	for _, want := range []string{node + " is unhealthy", node + " has failed"} {
		expectWithin(t, frozenTime, want, func() error { return checkProblem(t, client, attentionapi.Servers, want) })
	}
	followers[0].SetPaused(false)
	expectWithin(t, frozenTime, "no server has a problem", func() error { return checkProblem(t, client, attentionapi.Servers, "") })
}

// freezeEnvoy pauses only the Envoy of a sidecar, and continues it once the overview names it. ECS replaces no standalone task.
func freezeEnvoy(t *testing.T, system *harness.System) {
	flags := []string{"-proxy=envoy", "-upstream=api:1234"}
	web := system.Run(t, system.Register(t, harness.ServiceSpec{Name: "web", Port: appPort, Flags: flags}))
	signalEnvoy := func(signal syscall.Signal) {
		for _, pid := range web.Processes(harness.SidecarContainer) {
			args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a health check may have ended
			if strings.Contains(string(args), "--config-path") {
				harness.Must(t, syscall.Kill(pid, signal))
			}
		}
	}

	expectWithin(t, frozenTime, "the task is healthy", func() error {
		return errors.Join(checkInstances(system, "web", true, 1), checkProblem(t, system.API, attentionapi.Proxies, ""))
	})
	signalEnvoy(syscall.SIGSTOP)
	expectWithin(t, frozenTime, "the task is critical", func() error { return checkInstances(system, "web", true, 0) })
	expectWithin(t, frozenTime, "it has a finding", func() error { return checkProblem(t, system.API, attentionapi.Proxies, "it hangs") })
	signalEnvoy(syscall.SIGCONT)
	expectWithin(t, frozenTime, "the task is healthy again", func() error { return checkInstances(system, "web", true, 1) })
}
