package acceptance

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// account creates what checks need, in AWS or in a stand-in.
type account interface {
	// lacks returns why the account does not have a feature, or "" if it has.
	lacks(feature) string
	create(context.Context, request) (*infrastructure, error)
	// destroy also follows a create that has failed. Its error says what is left, and how to remove it.
	destroy(context.Context) error
}

// feature is something that only some accounts have.
type feature int

const (
	runningTasks feature = iota
	ownResources         // those of request, and ECS services of checks
	demoServices
	terraformState
	cloudWatch
	cloudFormation
	cloudMap
	armTasks
	execShells
	networkBalancers
	weightedListeners
	bucketPolicies
	connectProxyUser
)

// The security group of checks opens appPort to its members, and the consecutive ports of the listeners.
const (
	appPort      = 9090
	relayPort    = 20080 // load_balancer_port
	listenerPort = 8000
)

// callerService is the mesh service of all callers. Tasks without a sidecar have its role too, which may use ECS Exec.
const callerService = "caller"

// serviceTag on a task role names its service in the mesh.
const serviceTag = "consul.hashicorp.com.service-name"

// request is what the selected checks need beside the servers and the demo. It is a variable of probes.tf.
type request struct {
	MeshServices []string                 `json:"mesh_services"`
	Targets      map[string]targetRequest `json:"targets"` // by check
	Gateway      bool                     `json:"gateway"`
	Stacks       bool                     `json:"-"` // checks create some of CloudFormation
}

// targetRequest is a listener of the Application Load Balancer, with its target group.
type targetRequest struct {
	Port         int    `json:"port"`
	DrainSeconds int    `json:"drain_seconds"`
	ShiftedBy    string `json:"shifted_by"` // "ECS" or "CodeDeploy" for a second group, to which that shifts the traffic
}

func newRequest(selected []*check) request {
	r := request{MeshServices: []string{callerService}, Targets: map[string]targetRequest{}}
	for _, c := range selected {
		r.MeshServices = append(r.MeshServices, c.mesh...)
		r.Gateway = r.Gateway || slices.Contains(c.needs, networkBalancers)
		r.Stacks = r.Stacks || slices.Contains(c.needs, cloudFormation)
		if c.target != nil {
			target := *c.target
			target.Port = listenerPort + len(r.Targets)
			r.Targets[c.name] = target
		}
	}
	return r
}

// infrastructure is what an account has created.
type infrastructure struct {
	Name, Cluster string // of the servers, and of their ECS cluster
	Bucket        string
	Demo          struct{ Web, API demoService }

	// These need ownResources.
	ServerFlags                  []string // of lictor task-definition
	Image, SidecarImage          string   // the images consul and consul-ecs
	VPC                          string
	Subnets                      []string
	PublicIP                     bool
	MeshGroup, CheckGroup        string            // IDs of security groups
	Roles                        map[string]string // by mesh service
	ExecutionRole, Boundary      string
	LogGroup                     string
	Namespace                    string            // of Service Connect
	Targets                      map[string]target // by check
	ShiftRole                    string            // with which ECS and CodeDeploy change a listener
	Registry                     string            // ARN of a service in Cloud Map
	GatewayService, StackCluster string
	JourneyGroup, JourneyRole    string // a security group and an execution role, which know nothing of the mesh

	aws          aws.Config
	logsEndpoint string // "" for the default
	// shell runs a script on the user's machine, and returns its standard output.
	shell func(ctx context.Context, script string) (string, error)
	// terraform runs in the applied directory. It needs terraformState, and for a change also ownResources.
	terraform func(ctx context.Context, args ...string) (string, error)
	workDir   string // for files of the run
	began     time.Time
	// deregistrationLag is how long ECS may treat a deregistered task definition as active.
	deregistrationLag time.Duration
}

// demoService has the names of a service of the example.
type demoService struct{ ECS, Mesh string }

// target is the result of a targetRequest. Without weightedListeners, one that shifts has only Groups, which do not exist.
type target struct {
	URL, Listener string
	Groups        []string
}
