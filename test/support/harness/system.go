//go:build linux

package harness

import (
	"cmp"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/loadbalancer"
	"github.com/lictor/lictor/internal/dev/awslocal/securitygroup"
	"github.com/lictor/lictor/internal/dev/awslocal/tunnel"
	"github.com/lictor/lictor/test/support/controlplane"
)

// planeName is the default name of the module control-plane.
const planeName = "lictor"

// Config describes a system. The zero value is one server of the working tree.
type Config struct {
	Commit  string // of the programs; default is controlplane.TestedCommit
	Servers int32  // 1, 3 or 5
	// TaskCommit is the commit of the sidecars and their task definitions; default is Commit.
	TaskCommit string
	// Upgradable also builds the tested programs, for System.Upgrade from those of Commit.
	Upgradable bool
	// LastRelease adds our images with the tag of the last release, such as consul-ecs:0.7.0, which have its programs.
	LastRelease bool
	// WithoutMesh leaves out the servers and all sidecars, for the oracle of a test.
	WithoutMesh bool
	// Files are files and directories of this machine, by their path in the containers of applications and sidecars.
	Files map[string]string
	// QuarterCore limits each task of a service to the CPU time of Fargate's smallest size, unless EditDefinition sets another.
	QuarterCore bool
	// DenyRollback sets allow_rollback of the module control-plane to false.
	DenyRollback bool
	// RealHealthIntervals checks containers at the interval of their definition also in the start period, and not each 2 s.
	RealHealthIntervals bool
	// OtherCluster is the name of a second ECS cluster in its controller_clusters.
	OtherCluster string
	// ExtraConfig is extra_config of that module.
	ExtraConfig map[string]any
	// CallAs is the name that call_as of that module gives to the person "developer".
	CallAs string
	// SecurityGroups gives the servers and the tasks with a sidecar the groups of the module, and each service one of its own.
	SecurityGroups bool
}

// System is an AWS account with a VPC, an ECS cluster, and a control plane in it.
type System struct {
	VPC *controlplane.VPC
	AWS *awslocal.Server
	ECS *ecs.Client // may do everything

	// These are nil without the mesh.
	Plane *controlplane.Service
	API   *api.Client // with the login of an admin, from inside the VPC

	Sessions *tunnel.Manager // of lictor connect

	// These need Config.SecurityGroups.
	Firewall      *securitygroup.Firewall
	MeshGroup     string // ID of the module's group for tasks
	balancerGroup string

	balancers *loadbalancer.ELB

	upgraded         bool
	releasedPrograms string // VPC.Programs before the upgrade

	config        Config
	laptops       map[string]*Laptop // by role
	serverLog     logGroup
	alarmsCreated time.Time

	mu       sync.Mutex // guards the fields below
	services map[string]*Service
	callLogs []*callLog
}

// New starts a system that ends with the test, and waits until tasks can log in.
func New(t testing.TB, c Config) *System {
	t.Helper()
	Need(t)
	c.Commit = cmp.Or(c.Commit, controlplane.TestedCommit())
	vpc := controlplane.New(t, vpcOptions(t, c))
	s := &System{VPC: vpc, AWS: vpc.AWS, ECS: ecs.NewFromConfig(vpc.Operator), config: c, services: map[string]*Service{}}
	s.AWS.ThrottleLikeECS()
	vpc.Runner.Attach(s.followClients)
	s.startServiceConnect(t)
	s.startLaptops(t)
	if c.SecurityGroups {
		s.startFirewall(t)
	}
	s.startLoadBalancing(t)
	if c.QuarterCore {
		s.limitTasks(t)
	}

	if !c.WithoutMesh {
		s.startPlane(t)
		s.followReuseVariable(t)
	}
	return s
}

func (s *System) startPlane(t testing.TB) {
	t.Helper()
	s.Plane = s.VPC.NewService(planeName)
	s.Plane.ChangeAccess(s.admitPeople)
	if s.config.SecurityGroups {
		s.MeshGroup = s.Plane.CreateGroups()
	}
	s.VPC.Runner.Attach(s.serverLog.follow)
	s.Plane.DenyRollback = s.config.DenyRollback
	s.Plane.Config.Overlay = s.config.ExtraConfig
	if s.config.OtherCluster != "" {
		s.Plane.AddCluster(s.config.OtherCluster)
	}
	s.Plane.Create(cmp.Or(s.config.Servers, 1))
	s.Plane.AwaitSteady()
	s.alarmsCreated = time.Now()

	Await(t, "an admin can log in", func() (err error) {
		s.API, err = s.LogInAsAdmin(t.Context())
		return err
	})
	Await(t, "the controller has set up the ECS cluster", func() error {
		node, _, err := s.API.Catalog().Node(controlplane.ClusterARN, nil)
		if err == nil && node == nil {
			return errors.New("it has no node")
		}
		return err
	})
}

// Write writes config entries.
func (s *System) Write(t testing.TB, entries ...api.ConfigEntry) {
	t.Helper()
	for _, entry := range entries {
		s.write(t, entry)
	}
}

// write also accepts entries with fields that the published client lacks.
func (s *System) write(t testing.TB, entry any) {
	t.Helper()
	Await(t, "a config entry is written", func() error {
		_, err := s.API.Raw().Write("/v1/config", entry, nil, nil)
		return err
	})
}
