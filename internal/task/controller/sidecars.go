package controller

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// reportSidecars tells the servers where ECS has the sidecars. It sends in every round, since a new leader has no report.
func (c *controller) reportSidecars(ctx context.Context) {
	if c.addresses == nil || c.noReports {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	tasks, err := c.addresses.sidecars(bounded, *cmp.Or(c.registered.Load(), new([]string)))
	if sendErr := c.put(bounded, "sidecars", taskaddress.Report{Tasks: tasks}, nil); !aclsetup.IsMissing(sendErr) { // 0.7.0 lacks the route
		err = cmp.Or(err, sendErr)
	}
	if err != nil && ctx.Err() == nil {
		c.Log.Warn("failed to report the addresses of sidecars, so people may not reach them with lictor run", logging.Err, err)
	}
}

// sidecars returns the addresses of the tasks that have a sidecar, after an error those that it knows. ECS lists a task as running
// long before it gets calls, but not while a load balancer drains it, so the registered ones count too. A task is described only
// until it has its address, which never changes.
func (e *ecsAPI) sidecars(ctx context.Context, registered []string) (map[string]netip.AddrPort, error) {
	running, _, listErr := e.list(ctx, taskmeta.Running, 0)
	ids := slices.Compact(slices.Sorted(slices.Values(slices.Concat(running, registered))))
	known := map[string]netip.AddrPort{}
	var unknown []string
	for _, id := range ids {
		if address, found := e.sidecarByID[id]; found {
			known[id] = address
		} else if taskID.MatchString(id) {
			unknown = append(unknown, id)
		}
	}
	described, _, err := e.aws.DescribeTasks(ctx, e.cluster, unknown, "TAGS")
	for _, t := range described {
		if address := sidecarOf(t); address.IsValid() || t.LastStatus == taskmeta.Running {
			known[taskmeta.ResourceName(t.TaskARN)] = address
		}
	}
	e.sidecarByID = known

	valid := map[string]netip.AddrPort{}
	for id, address := range known {
		if address.IsValid() && len(valid) < taskaddress.MaxTasks {
			valid[id] = address
		}
	}
	return valid, cmp.Or(listErr, err)
}

// sidecarOf returns an invalid address for a task without a sidecar, or without its own network interface.
func sidecarOf(t *awsapi.Task) netip.AddrPort {
	addr, err := netip.ParseAddr(cmp.Or(t.Attachment("privateIPv4Address"), t.Attachment("ipv6Address")))
	if err != nil || !hasSidecar(t) {
		return netip.AddrPort{}
	}
	for _, container := range t.Containers {
		for _, binding := range container.NetworkBindings {
			if binding.ContainerPort == taskaddress.Port {
				return netip.AddrPortFrom(addr, binding.HostPort)
			}
		}
	}
	return netip.AddrPortFrom(addr, taskaddress.Port)
}
