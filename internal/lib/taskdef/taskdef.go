// Package taskdef parses and validates ECS task definitions like ECS, for the local ECS and for lictor
// task-definition. It imports nothing else of this module.
package taskdef

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// Launch types.
const (
	Fargate = "FARGATE"
	EC2     = "EC2"
)

// namePattern matches the characters of ECS names.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// ValidName reports whether ECS accepts the name of a family, a service, a container or a volume.
func ValidName(name string) bool { return len(name) <= 255 && namePattern.MatchString(name) }

// KeyValue is a tag in the format of the ECS API.
type KeyValue struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// NameValue is an environment variable in the format of the ECS API.
type NameValue struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Conditions of a dependency between containers.
const (
	ConditionStart    = "START"    // the container has started
	ConditionComplete = "COMPLETE" // the container has exited
	ConditionSuccess  = "SUCCESS"  // the container has exited with code 0
	ConditionHealthy  = "HEALTHY"  // the container is healthy
)

const (
	maxDefinition     = 64 << 10
	maxContainers     = 10 // maximum in a task definition for Fargate and EC2
	maxStopTimeout    = 120
	maxHealthInterval = 300
)

// Definition is a task definition in the JSON format of aws ecs register-task-definition. It has the fields that are
// needed to run the containers.
type Definition struct {
	Family                  string      `json:"family"`
	TaskRoleARN             string      `json:"taskRoleArn"`
	ExecutionRoleARN        string      `json:"executionRoleArn"`
	NetworkMode             string      `json:"networkMode"`
	RequiresCompatibilities []string    `json:"requiresCompatibilities"`
	CPU                     string      `json:"cpu"`
	Memory                  string      `json:"memory"`
	Containers              []Container `json:"containerDefinitions"`
	Volumes                 []Volume    `json:"volumes"`
	Tags                    []KeyValue  `json:"tags"`

	// The fields below are validated, and have no effect here.
	PIDMode               string                   `json:"pidMode"`
	IPCMode               string                   `json:"ipcMode"`
	PlacementConstraints  []struct{}               `json:"placementConstraints"`
	InferenceAccelerators []struct{}               `json:"inferenceAccelerators"`
	EphemeralStorage      *struct{ SizeInGiB int } `json:"ephemeralStorage"`

	Document map[string]json.RawMessage `json:"-"` // original JSON
}

// Container is one container of a Definition.
type Container struct {
	Name             string       `json:"name"`
	Image            string       `json:"image"`
	Essential        *bool        `json:"essential"` // default is true
	EntryPoint       []string     `json:"entryPoint"`
	Command          []string     `json:"command"`
	WorkingDirectory string       `json:"workingDirectory"`
	Environment      []NameValue  `json:"environment"`
	Secrets          []Secret     `json:"secrets"`
	DependsOn        []Dependency `json:"dependsOn"`
	HealthCheck      *HealthCheck `json:"healthCheck"`
	MountPoints      []MountPoint `json:"mountPoints"`
	StartTimeout     *int         `json:"startTimeout"` // seconds that other containers wait for this one; default is no timeout
	StopTimeout      *int         `json:"stopTimeout"`  // seconds from SIGTERM to SIGKILL; default is 30

	RestartPolicy *RestartPolicy `json:"restartPolicy,omitempty"`

	// The fields below apply to isolated tasks only. Without a Docker engine, User decides only about ports below 1024.
	User           string          `json:"user"`
	SystemControls []SystemControl `json:"systemControls"`

	// The fields below apply to containers of a Docker engine only.
	CPU                    int             `json:"cpu"`
	Memory                 int             `json:"memory"`            // limit in MiB
	MemoryReservation      int             `json:"memoryReservation"` // in MiB
	ReadonlyRootFilesystem bool            `json:"readonlyRootFilesystem"`
	Privileged             bool            `json:"privileged"`
	LinuxParameters        LinuxParameters `json:"linuxParameters"`
	Ulimits                []Ulimit        `json:"ulimits"`

	// The fields below are validated, and have no effect here.
	PortMappings          []PortMapping                      `json:"portMappings"`
	Links                 []string                           `json:"links"`
	Hostname              string                             `json:"hostname"`
	EnvironmentFiles      []struct{}                         `json:"environmentFiles,omitempty"`
	ExtraHosts            []struct{}                         `json:"extraHosts"`
	DNSServers            []string                           `json:"dnsServers"`
	DNSSearchDomains      []string                           `json:"dnsSearchDomains"`
	DisableNetworking     bool                               `json:"disableNetworking"`
	DockerSecurityOptions []string                           `json:"dockerSecurityOptions"`
	ResourceRequirements  []struct{}                         `json:"resourceRequirements"`
	Log                   LogConfiguration                   `json:"logConfiguration,omitzero"`
	Firelens              *Firelens                          `json:"firelensConfiguration"`
	VolumesFrom           []struct{ SourceContainer string } `json:"volumesFrom"`
}

// SystemControl is a kernel parameter. Those below net. apply to all containers of the task.
type SystemControl struct {
	Namespace string `json:"namespace"`
	Value     string `json:"value"`
}

// UnprivilegedPortStart is the kernel parameter with the lowest port that users other than root can bind, 1024 on ECS.
const UnprivilegedPortStart = "net.ipv4.ip_unprivileged_port_start"

// LogConfiguration is the log driver of a container.
type LogConfiguration struct {
	Driver  string            `json:"logDriver"`
	Options map[string]string `json:"options"`
}

// Firelens makes a container the log router of its task.
type Firelens struct {
	Options map[string]string `json:"options"`
}

// LinuxParameters has settings of the kernel for a container.
type LinuxParameters struct {
	InitProcessEnabled bool `json:"initProcessEnabled"`
	Capabilities       struct {
		Add  []string `json:"add"`
		Drop []string `json:"drop"`
	} `json:"capabilities"`
	Devices          []struct{} `json:"devices"`
	SharedMemorySize int        `json:"sharedMemorySize"`
	MaxSwap          int        `json:"maxSwap"`
	Swappiness       int        `json:"swappiness"`
}

// Ulimit is a limit of the processes in a container.
type Ulimit struct {
	Name      string `json:"name"`
	SoftLimit int64  `json:"softLimit"`
	HardLimit int64  `json:"hardLimit"`
}

// Secret is an environment variable with a secret as value.
type Secret struct {
	Name      string `json:"name"`
	ValueFrom string `json:"valueFrom"`
}

// Dependency is a condition for another container of the task.
type Dependency struct {
	Container string `json:"containerName"`
	Condition string `json:"condition"`
}

// HealthCheck is a command whose exit code determines the health of a container. The first element is CMD, or CMD-SHELL
// followed by one line for /bin/sh; the default is CMD.
type HealthCheck struct {
	Command     []string `json:"command"`
	Interval    int      `json:"interval"`    // in seconds; default is 30
	Timeout     int      `json:"timeout"`     // in seconds; default is 5
	Retries     int      `json:"retries"`     // number of consecutive failures until the container is unhealthy; default is 3
	StartPeriod int      `json:"startPeriod"` // seconds after the start during which failures do not count
}

// MountPoint mounts a volume in a container.
type MountPoint struct {
	Volume   string `json:"sourceVolume"`
	Path     string `json:"containerPath"`
	ReadOnly bool   `json:"readOnly"`
}

// Volume is a directory that containers of a task can share. Without Host.SourcePath it is empty at the start of the
// task.
type Volume struct {
	Name string `json:"name"`
	Host struct {
		SourcePath string `json:"sourcePath"`
	} `json:"host"`
	Docker *struct{} `json:"dockerVolumeConfiguration"`
}

// Parse parses and validates the JSON for aws ecs register-task-definition, of at most 64 KiB.
func Parse(data []byte) (*Definition, error) {
	if len(data) > maxDefinition {
		return nil, fmt.Errorf("task definition is larger than %d bytes", maxDefinition)
	}
	d, err := decode(data, false)
	if err != nil {
		return nil, err
	}
	return d, d.Validate()
}

// Decode checks only the types of a definition. It ignores unknown parameters, which a newer ECS may have.
func Decode(data []byte) (*Definition, error) { return decode(data, true) }

func decode(data []byte, allowUnknown bool) (*Definition, error) {
	var d Definition
	var tree any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	err := CheckKeys(data)
	if err == nil {
		err = dec.Decode(&tree)
	}
	if err == nil {
		err = Request.check("", tree, allowUnknown)
	}
	if err == nil {
		err = errors.Join(json.Unmarshal(data, &d.Document), json.Unmarshal(data, &d))
	}
	if err != nil {
		return nil, fmt.Errorf("task definition: %w", err)
	}
	return &d, nil
}

// Volume returns the volume with a name, the zero value if there is none.
func (d *Definition) Volume(name string) Volume {
	for _, v := range d.Volumes {
		if v.Name == name {
			return v
		}
	}
	return Volume{}
}

// IsEssential reports whether the task stops when the container exits.
func (c *Container) IsEssential() bool { return c.Essential == nil || *c.Essential }

// RunsToCompletion reports whether one of a task's containers waits for the end of the container with a name.
func RunsToCompletion(name string, task []Container) bool {
	return slices.ContainsFunc(task, func(c Container) bool {
		return slices.Contains(c.DependsOn, Dependency{name, ConditionSuccess}) ||
			slices.Contains(c.DependsOn, Dependency{name, ConditionComplete})
	})
}
