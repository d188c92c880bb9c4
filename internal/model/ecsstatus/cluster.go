package ecsstatus

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Names of ACL objects, as the published controller has them.
const (
	CrossNamespacePolicy   = "cross-namespace-read"
	TerminatingGatewayRole = "consul-ecs-terminating-gateway-role"
)

// ControllerPrefix begins the names of the auth methods and policies of controllers.
const ControllerPrefix = "lictor-controller-"

// Cluster is the parsed ARN of an ECS cluster.
type Cluster struct{ AWSPartition, Account, Name string }

var clusterARN = regexp.MustCompile(`^arn:(aws[a-z-]*):ecs:[a-z0-9-]+:([0-9]{12}):cluster/([\w-]+)$`)

// ParseCluster returns errs.Invalid for anything but the ARN of one ECS cluster.
func ParseCluster(arn string) (Cluster, error) {
	parts := clusterARN.FindStringSubmatch(arn)
	if parts == nil || len(arn) > maxText {
		return Cluster{}, errs.Errorf(errs.Invalid,
			"%q is not the ARN of an ECS cluster, such as arn:aws:ecs:eu-west-1:111122223333:cluster/prod", Shorten(arn))
	}
	return Cluster{AWSPartition: parts[1], Account: parts[2], Name: parts[3]}, nil
}

// Inventory is what the servers have of an ECS cluster, in one admin partition.
type Inventory struct {
	Tasks      []string // IDs of the tasks with a login token or an instance, sorted
	Namespaces []string // of the partition, if they have the role for terminating gateways
	HasNode    bool     // the catalog has the cluster's node
}

// CleanupRequest names a task that has stopped.
type CleanupRequest struct {
	Task string // its ID
}

// NodeRequest describes the node of an ECS cluster.
type NodeRequest struct {
	Address string // an IP address, such as that of the controller
}

// NamespaceRequest names a namespace that a task needs.
type NamespaceRequest struct {
	Name string // of the namespace
}

// Removed is what the servers have deleted of a task.
type Removed struct {
	Tokens    []string // accessor IDs
	Instances []string // service IDs
}

// LoginTask returns the task that a token's login has claimed, or "" unless it has also claimed the cluster. A false claim
// exposes only that token.
func LoginTask(authMethod, description, cluster string) string {
	text, ok := strings.CutPrefix(description, "token created via login: ")
	if !ok || authMethod == "" || !strings.Contains(text, cluster) { // a clone of a login token has the same description
		return ""
	}
	var meta map[string]string
	if json.Unmarshal([]byte(text), &meta) != nil || meta["consul.hashicorp.com/cluster"] != cluster {
		return ""
	}
	return meta["consul.hashicorp.com/task-id"]
}
