//go:build ci || release

package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

// Many tasks and the controller start at once, while the servers elect a leader, AWS throttles and ECS does not list
// the new tasks yet. Then half of the tasks lose their machines, some with SIGTERM and the others without. No data of
// stopped tasks remains in the cluster.
func TestSpotInterruption(t *testing.T) {
	tier.In(t, "release:spot")
	const (
		tasks = 200
		// Each health check starts a process. With a shorter interval than ECS's default, those of all tasks need both cores.
		healthInterval = 30 * time.Second
	)
	limit := awslocal.Limit{Rate: 20, Burst: 50} // request limit of ECS
	aws := startAWS(t)
	for _, api := range []string{"sts", "iam", "ecs"} {
		aws.Throttle(api, limit)
	}
	c := startStableCluster(t, 0, awsEnv(aws)...)
	ecs, err := ecstask.New(t.TempDir(), aws, c, tasks, healthInterval)
	must(t, err)
	t.Cleanup(func() { must(t, ecs.Close()) })
	f := &fleet{t: t, servers: c.Servers}
	since, leader := c.Elections(), leaderOf(t, c)
	leader.Kill()
	f.controller, err = ecs.RunController(cluster.Management)
	must(t, err)
	application := servePort(t)
	for i := range tasks {
		service := ecstask.Service{Name: []string{"api", "shop"}[i%2], Port: application, Upstream: "api", Sidecar: i%4 < 2}
		task, _, err := ecs.Run(service, nil)
		must(t, err)
		aws.HideTask(task.ID, true)
		f.running = append(f.running, task)
	}
	began := time.Now()
	_, err = c.AwaitLeader(since, leader)
	must(t, err)
	must(t, leader.Start())
	f.healthy()
	for _, task := range f.running {
		aws.HideTask(task.ID, false)
	}
	t.Logf("%d tasks that start together are healthy after %v", tasks, time.Since(began).Round(time.Second))
	for _, api := range []string{"sts", "iam", "ecs"} {
		total := aws.Total(awslocal.Counter{Service: api})
		t.Logf("%s: %d calls, %d throttled", api, total.Calls, total.Throttled)
	}

	interrupted := f.running[:tasks/2]
	f.running = f.running[tasks/2:]
	began = time.Now()
	for i, task := range interrupted {
		if i%2 == 0 {
			task.Stop("Spot interruption")
		} else {
			task.Kill()
		}
	}
	f.nothingLeftOf(interrupted)
	t.Logf("nothing is left of %d interrupted tasks after %v", len(interrupted), time.Since(began).Round(time.Second))
	f.healthy()

	for _, task := range f.running {
		task.Stop("the test is over")
	}
	f.nothingLeftOf(f.running)
	for _, task := range f.running {
		must(t, ecstask.Ended(task))
	}
}

// fleet is a set of tasks without a client agent.
type fleet struct {
	t          *testing.T
	servers    []*cluster.Agent
	controller *taskrun.Task
	running    []*taskrun.Task
}

// await waits until holds returns nil, up to the time limit of the test.
func (f *fleet) await(holds func(*api.Client) error) {
	f.t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for i := 0; ; i++ {
		client, err := api.NewClient(&api.Config{Address: f.servers[i%len(f.servers)].HTTP, Token: cluster.Management})
		must(f.t, err)
		if err = holds(client); err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-f.t.Context().Done():
			f.t.Fatalf("%v\n%s", err, f.controller.Log(ecstask.Controller))
		}
		if deadline, ok := f.t.Deadline(); ok && time.Until(deadline) < time.Minute {
			f.t.Fatalf("%v\n%s", err, f.controller.Log(ecstask.Controller))
		}
	}
}

// healthy waits until all running tasks are healthy in ECS and in the catalog, and checks that each task has exactly
// one token.
func (f *fleet) healthy() {
	f.t.Helper()
	for _, task := range f.running {
		if err := task.Await(context.Background(), ecstask.Proxy(task), taskdef.ConditionHealthy); err != nil {
			f.t.Fatalf("%v\n%s\n%s", err, task.Log(ecstask.MeshInit), task.Log(ecstask.Proxy(task)))
		}
	}
	f.await(func(client *api.Client) error {
		passing := map[string]bool{}
		for _, service := range []string{"api", "shop"} {
			list, _, err := client.Health().Service(service, "", true, nil)
			if err != nil {
				return err
			}
			for _, e := range list {
				passing[e.Service.Meta["task-id"]] = true
			}
		}
		tokens, err := tokensOfTasks(client)
		if err != nil {
			return err
		}
		for _, task := range f.running {
			if !passing[task.ID] || tokens[task.ID] != 1 {
				return fmt.Errorf("task %s: passing: %v, %d tokens; %d of %d are passing", task.ID, passing[task.ID], tokens[task.ID], len(passing), len(f.running))
			}
		}
		return nil
	})
}

// nothingLeftOf waits until the tasks have stopped, and the cluster has none of their services and tokens.
func (f *fleet) nothingLeftOf(tasks []*taskrun.Task) {
	f.t.Helper()
	ended := map[string]bool{}
	for _, task := range tasks {
		<-task.Done()
		ended[task.ID] = true
	}
	f.await(func(client *api.Client) error {
		left, err := tokensOfTasks(client)
		if err != nil {
			return err
		}
		node, _, err := client.Catalog().NodeServiceList(ecstask.Node, nil)
		if err != nil || node == nil {
			return errors.Join(err, errors.New("the node of the ECS cluster"))
		}
		for _, s := range node.Services {
			left[s.Meta["task-id"]]++
		}
		maps.DeleteFunc(left, func(task string, _ int) bool { return !ended[task] })
		if len(left) > 0 {
			return fmt.Errorf("%d tasks have tokens or services, such as %s", len(left), slices.Sorted(maps.Keys(left))[0])
		}
		return nil
	})
}

// tokensOfTasks returns the number of login tokens by task.
func tokensOfTasks(client *api.Client) (map[string]int, error) {
	list, _, err := client.ACL().TokenList(nil)
	tokens := map[string]int{}
	for _, token := range list {
		if _, meta, ok := strings.Cut(token.Description, ecstask.MetaTask+`":"`); ok && token.AuthMethod != "" {
			task, _, _ := strings.Cut(meta, `"`)
			tokens[task]++
		}
	}
	return tokens, err
}
