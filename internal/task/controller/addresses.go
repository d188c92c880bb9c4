package controller

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/taskowner"
)

// addressLister lists the addresses of the cluster's tasks.
type addressLister interface {
	addresses(ctx context.Context) ([]taskowner.Task, error)
	sidecars(ctx context.Context, registered []string) (map[string]netip.AddrPort, error)
}

// reportAddresses sends the addresses of the tasks if the servers want them, as they do during a move. Otherwise it does not call ECS.
func (c *controller) reportAddresses(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	if !c.addressesWanted {
		if err := c.sendAddresses(ctx, nil); err != nil || !c.addressesWanted {
			return err
		}
	}
	tasks, err := c.addresses.addresses(ctx)
	if err != nil {
		return fmt.Errorf("list the tasks: %w", err)
	}
	return c.sendAddresses(ctx, tasks[:min(len(tasks), taskowner.MaxTasks)])
}

func (c *controller) sendAddresses(ctx context.Context, tasks []taskowner.Task) error {
	var result taskowner.Result
	err := c.put(ctx, "addresses", taskowner.Report{Tasks: tasks}, &result)
	c.addressesWanted = result.Wanted
	return err
}

// addresses returns the running tasks, and then the stopped ones that failures has last read. It describes a task only until that has
// its network interface.
func (e *ecsAPI) addresses(ctx context.Context) ([]taskowner.Task, error) {
	ids, _, err := e.list(ctx, taskmeta.Running, 0)
	if err != nil {
		return nil, err
	}
	running := map[string]taskowner.Task{}
	var unknown []string
	for _, id := range ids {
		if task, known := e.addressByID[id]; known {
			running[id] = task
		} else {
			unknown = append(unknown, id)
		}
	}
	described, _, err := e.aws.DescribeTasks(ctx, e.cluster, unknown)
	if err != nil {
		return nil, err
	}
	for _, t := range described {
		if task := addressOf(t); task.Address.IsValid() || t.LastStatus == taskmeta.Running {
			running[taskmeta.ResourceName(t.TaskARN)] = task
		}
	}
	e.addressByID = running

	all := slices.Collect(maps.Values(running))
	for _, t := range e.stoppedTasks {
		all = append(all, addressOf(t))
	}
	return slices.DeleteFunc(all, func(t taskowner.Task) bool { return !t.Address.IsValid() || t.Group == "" }), nil
}

// addressOf returns an invalid Address for a task without its own network interface.
func addressOf(t *awsapi.Task) taskowner.Task {
	addr, _ := netip.ParseAddr(t.Attachment("privateIPv4Address"))
	task := taskowner.Task{Address: addr, Group: t.Group, Created: time.Unix(int64(t.CreatedAt), 0).UTC()}
	if t.StoppedAt > 0 {
		task.Stopped = time.Unix(int64(t.StoppedAt), 0).UTC()
	}
	return task
}
