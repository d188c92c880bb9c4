// Package inspect has the types that the modes of lictor doctor share: tasks, their definitions, security groups, and the kinds of
// errors. It makes no request.
package inspect

import (
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// Task is a task of the ECS API, with the methods that checks need.
type Task awsapi.Task

// ID returns the last part of the ARN.
func (t *Task) ID() string { return taskmeta.ResourceName(t.TaskARN) }

// Stopped returns when ECS began to stop the task, the zero time for a running one.
func (t *Task) Stopped() time.Time {
	if at := max(t.StoppingAt, t.StoppedAt); at > 0 {
		return time.UnixMilli(int64(at * 1000))
	}
	return time.Time{}
}

// NetworkInterface returns the ID of the task's network interface, "" for none.
func (t *Task) NetworkInterface() string {
	return (*awsapi.Task)(t).Attachment("networkInterfaceId")
}

// Address returns the task's IPv4 address, "" for none.
func (t *Task) Address() string { return (*awsapi.Task)(t).Attachment("privateIPv4Address") }

// HasServiceConnect reports whether ECS has added the proxy of Service Connect to the task.
func (t *Task) HasServiceConnect() bool {
	return slices.ContainsFunc(t.Containers, func(c awsapi.Container) bool { return taskmeta.IsServiceConnect(c.Name) })
}

// Family returns the family of the task definition.
func (t *Task) Family() string {
	name, _, _ := strings.Cut(taskmeta.ResourceName(t.TaskDefinitionARN), ":")
	return name
}
