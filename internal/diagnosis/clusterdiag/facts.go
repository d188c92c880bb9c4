package clusterdiag

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Facts is what the servers know of themselves and of one partition. Rules do not change it. Any field but the first two may be zero.
type Facts struct {
	Now       time.Time
	Partition string

	Logins       []DeniedLogin // of the last hour, the newest first
	IAMFallback  time.Time     // when a login has lately used a stored response of IAM
	Tokens       []acl.Token   // that expire within TokenNotice and are not from a login; without secrets and deleted links
	RunningTasks []taskrole.RunningTask

	Autopilot *autopilot.State
	Members   []autopilot.Member // the servers in gossip
	States    *statecheck.Report // the last comparison of the servers' states
	Recovery  recovery.Record
	Backup    recovery.Backup
	Versions  map[string][]string // names of all agents, by version
	Plaintext bool                // the server port accepts it

	RootExpiry   time.Time // of the mesh CA's active root
	MeshCA       *meshca.Status
	Certificates []Certificate // of this server

	Instances       []Instance
	NodeChecks      []*catalog.Check // the critical ones
	StreamsComplete bool             // all servers have reported their streams

	Peerings   []Peering
	PeeringOff bool // stored peerings have no effect

	Entries             []Entry
	GatewayConditions   []GatewayCondition
	GatewayCertificates []GatewayCertificate

	Import      *Import
	Controllers []Controller
	ECSServices []ECSService

	Deployments        []deployment.View
	DeploymentProblems map[string][]deployment.Problem // in the last report of each ECS cluster, by its ARN
}

// ofCluster is the subject of findings that are the same in every partition.
var ofCluster = finding.Subject{Scope: tenancy.Default}

func ofPartition(name string) finding.Subject {
	return finding.Subject{Scope: tenancy.Scope{Partition: name, Namespace: tenancy.DefaultName}}
}
