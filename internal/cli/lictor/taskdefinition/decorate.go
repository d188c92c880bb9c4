package taskdefinition

import (
	"math"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Names of added containers and volumes.
const (
	meshInit     = "consul-ecs-mesh-init"
	consulClient = "consul-client"
	sidecarProxy = "sidecar-proxy"
	dataplane    = "consul-dataplane"
	healthSync   = "consul-ecs-health-sync"
	sidecar      = ecsconfig.SidecarContainer
	drain        = ecsconfig.DrainContainer
	ready        = "consul-ecs-ready"
	dataVolume   = "consul_data"
	binaryVolume = "consul_binary"
	dataDir      = "/consul"
	binaryDir    = "/bin/consul-inject"
	copiedBinary = dataDir + "/consul-ecs"
)

var helperNames = []string{meshInit, consulClient, sidecarProxy, dataplane, healthSync, sidecar, drain, ready}

// decorator holds the state of one run.
type decorator struct {
	taskSettings
	def        object
	containers []object           // the user's containers
	original   taskdef.Definition // def with the user's containers, in the same order
	notes      []string

	compatibilities []string   // of describe-task-definition
	nulls           int        // number of removed null values
	earlier         *inherited // the settings in the input, if it has any
	inherited       *inherited // those of consul-ecs
	keepServers     bool       // consulServers is inherited

	earlierMapping taskdef.PortMapping // of the input's sidecar for a load balancer, also with Reset
	earlierHelpers []taskdef.Container // the mesh's containers in the input, also with Reset
	earlierHealth  *ecsconfig.Config   // has the containers whose health the input reports, if the list is inherited

	delay         time.Duration
	upstreams     []ecsconfig.Upstream
	ports         []ecsconfig.Port
	readyPort     int
	pinned        []string // containers whose command is from their image
	proxyControls []taskdef.SystemControl
	moved         taskdef.CPUMove
	chosenApps    []string // Apps without what the input adds
	file          fileState
}

// note reports to the operator what was removed, changed or assumed. Only the format can have line breaks.
func (d *decorator) note(format string, args ...any) {
	var note strings.Builder
	_, _ = command.Fprintf(&note, format, args...) // a Builder returns no error
	d.notes = append(d.notes, note.String())
}

// decorateTask sets the fields of the task itself.
func (d *decorator) decorateTask() error {
	if err := d.setPlacement(); err != nil {
		return err
	}
	var volumes []any
	if d.needsDataVolume() {
		volumes = append(volumes, map[string]string{"name": dataVolume})
	}
	if d.Script || d.mounts(binaryVolume) {
		volumes = append(volumes, map[string]string{"name": binaryVolume})
	}
	if err := appendTo(&d.def, "volumes", volumes...); err != nil {
		return err
	}
	return appendTo(&d.def, "tags", d.tags()...)
}

func (d *decorator) tags() []any {
	type tag struct {
		Key   string `json:"key"`
		Value string `json:"value"`
	}
	if d.Kind == sidecarKind && d.Partition == "" { // the controller needs tags only to create namespaces
		return nil
	}
	list := []any{tag{ecsconfig.TagMesh, "true"}}
	if d.Service != d.def.text("family") {
		list = append(list, tag{ecsconfig.TagServiceName, d.Service})
	}
	if d.Partition != "" {
		list = append(list, tag{ecsconfig.TagPartition, d.Partition}, tag{ecsconfig.TagNamespace, d.Namespace})
	}
	return list
}

// stopTimeout returns the seconds from SIGTERM to SIGKILL for a container.
func stopTimeout(c object) int {
	seconds := defaultStop
	if err := c.get("stopTimeout", &seconds); err != nil {
		return defaultStop
	}
	return seconds
}

// Values of stopTimeout in seconds.
const (
	defaultStop    = 30
	fargateMaxStop = 120
	healthSyncStop = 40 // in addition to the application's
)

// maxStop returns the highest stopTimeout that ECS accepts, in seconds. EC2 has no limit.
func (d *decorator) maxStop() int {
	switch d.LaunchType {
	case fargate:
		return fargateMaxStop
	case managed:
		return 24 * 60 * 60
	}
	return math.MaxInt32
}
