//go:build linux

package harness

import (
	"cmp"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/workload"
)

// Containers of a task.
const (
	AppContainer = "app"
	// ClientContainer makes the Calls of a service. System.Calls reads every container whose name begins with it.
	ClientContainer  = "client"
	SidecarContainer = "consul-ecs-sidecar"
)

// Idle is the Command of a container whose application runs in the test. It exits on SIGTERM.
const Idle = "trap 'exit 0' TERM; sleep infinity & wait"

// ServiceSpec describes a service. Its name is that in ECS, in DNS and in the mesh, and the family of its task definitions.
type ServiceSpec struct {
	Name string
	// Cluster is an ECS cluster of another team, for a service without a sidecar. The default is that of the control plane.
	Cluster string
	Port    int // 0 if it only calls others
	// OtherPorts are opened in the service's security group, like Port.
	OtherPorts []int
	// Protocol is what the application speaks: "http", which is the default, "grpc" or "tcp". Nothing tells the mesh.
	Protocol string
	Tasks    int32 // default is 1

	// Command is the shell command of AppContainer. With a Port the default is the server of package workload.
	Command string
	// HealthCheck gives AppContainer a health check that connects to Port.
	HealthCheck bool
	// Containers has the shell commands of further containers, by name.
	Containers map[string]string
	// Environment is for all those containers. They also get HOST and PORT, at which the application has to listen.
	Environment map[string]string
	// Calls are made by each task, by name. Addr and Protocol are those of the called service by default. A load without a Rate
	// gets its name and its intention, but is left to one of Containers.
	Calls []workload.Load

	// ServiceConnect makes the service a client in Service Connect. Unless it is ClientOnly, it is also a server there under its name,
	// at its Port and with its Protocol. A service that begins with it has no name in DNS.
	ServiceConnect, ClientOnly bool

	// CodeDeploy names the configuration with which CodeDeploy deploys the service, such as CodeDeployDefault.ECSAllAtOnce.
	CodeDeploy string

	// LoadBalancer forwards to Port. It allows only rolling deployments, and Deploy cannot change it.
	LoadBalancer *LoadBalancer
	// LoadBalancerPort is the setting load_balancer_port, which the load balancer then calls. It has no effect without the sidecar.
	LoadBalancerPort int

	NoSidecar bool
	// Flags are further flags of lictor task-definition. -kind=dataplane gives a task of dataplanetask.
	Flags []string
	// ConfigFile is the path of a file for lictor task-definition -config. It replaces the flags that the harness derives, and HOST is
	// then left to Environment.
	ConfigFile string

	// EditInput changes the JSON of the task definition before the sidecar is added.
	EditInput func(definition map[string]any)
	// EditDefinition changes the task definition after the sidecar is added, and EditService the request that creates the service.
	EditDefinition func(*ecs.RegisterTaskDefinitionInput)
	EditService    func(*ecs.CreateServiceInput)
}

func (spec ServiceSpec) cluster() string { return cmp.Or(spec.Cluster, controlplane.Cluster) }

func (spec ServiceSpec) protocol() string { return cmp.Or(spec.Protocol, "http") }

func (s *System) hasSidecar(spec ServiceSpec) bool { return !s.config.WithoutMesh && !spec.NoSidecar }
