package catalog

import (
	"cmp"
	"strings"
)

const (
	// MetaTaskStarted is the key in an instance's Meta for the start of its ECS task, in RFC 3339. HashiCorp's consul-ecs sets none.
	MetaTaskStarted = "task-started"
	// MetaVersion is the key in an instance's Meta for the release of the consul-ecs that has registered it. 0.7.0 sets none.
	MetaVersion = "lictor-version"
	// MetaController is the key in the Meta of an ECS cluster's node. With the value NoController, lictor doctor does not
	// look for a controller.
	MetaController = "controller"
	// NoController is a value of MetaController.
	NoController = "none"
	// StoppingSince and a time in RFC 3339 end the output of a check that is critical because ECS stops the task.
	StoppingSince = ": stopping since "
	// NotKnownYet is the output of a task's check until its first result.
	NotKnownYet = "not known yet"
)

// ShortID returns the first eight digits of a task ID or UUID, and any other name unchanged.
func ShortID(id string) string {
	if len(id) < 32 || strings.Trim(id, "0123456789abcdef-") != "" {
		return id
	}
	return id[:8]
}

// Label names an instance, or that of a sidecar, in a text for people. It may contain the node's name.
func (i *Instance) Label() string {
	if task := i.Meta["task-id"]; task != "" {
		return "task " + ShortID(task)
	}
	return "instance " + cmp.Or(i.Proxy.DestinationServiceID, i.ID) + " on " + i.Node
}

// Task returns the ID of the ECS task in the Meta of an instance, in lower case; "" for none.
func (s *Service) Task() string { return strings.ToLower(s.Meta["task-id"]) }

// ProvesTask reports whether the task in the Meta has registered the instance, as its login shows.
func (i *Instance) ProvesTask() bool { return i.ProvenTask != "" && i.ProvenTask == i.Task() }

// ClaimsOtherTask reports whether the Meta names another task than the one that has registered the instance.
func (i *Instance) ClaimsOtherTask() bool { return i.ProvenTask != "" && i.ProvenTask != i.Task() }

// RunsIn reports whether the instance is that of a task in the ECS cluster with an ARN.
func (i *Instance) RunsIn(cluster string) bool { return i.Cluster() == cluster }

// Cluster returns the ARN of the ECS cluster that the instance names, or else its node, which is that ARN without a client agent.
func (i *Instance) Cluster() string {
	arn := i.Meta["task-arn"]
	if strings.Count(arn, "/") != 2 { // the old format lacks the cluster
		return i.Node
	}
	account, task, _ := strings.Cut(arn, ":task/")
	cluster, _, _ := strings.Cut(task, "/")
	return account + ":cluster/" + cluster
}
