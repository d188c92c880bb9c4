// Package taskdef parses and validates ECS task definitions like ECS.
package taskdef

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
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
	StartTimeout     *int         `json:"startTimeout"` // timeout for the dependencies in seconds; default is no timeout
	StopTimeout      *int         `json:"stopTimeout"`  // seconds from SIGTERM to SIGKILL; default is 30

	RestartPolicy *RestartPolicy `json:"restartPolicy,omitempty"`

	// The fields below apply to containers of a Docker engine only.
	User                   string          `json:"user"`
	Memory                 int             `json:"memory"`            // limit in MiB
	MemoryReservation      int             `json:"memoryReservation"` // in MiB
	ReadonlyRootFilesystem bool            `json:"readonlyRootFilesystem"`
	Privileged             bool            `json:"privileged"`
	LinuxParameters        LinuxParameters `json:"linuxParameters"`
	Ulimits                []Ulimit        `json:"ulimits"`
}

// LinuxParameters has settings of the kernel for a container.
type LinuxParameters struct {
	InitProcessEnabled bool `json:"initProcessEnabled"`
	Capabilities       struct {
		Add  []string `json:"add"`
		Drop []string `json:"drop"`
	} `json:"capabilities"`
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
}

// All parameters of RegisterTaskDefinition and of a container definition. Other names are errors.
var (
	definitionKeys = strings.Fields(`family taskRoleArn executionRoleArn networkMode containerDefinitions volumes
		placementConstraints requiresCompatibilities cpu memory tags pidMode ipcMode proxyConfiguration
		inferenceAccelerators ephemeralStorage runtimePlatform enableFaultInjection`)
	containerKeys = strings.Fields(`name image repositoryCredentials cpu memory memoryReservation links portMappings
		essential restartPolicy entryPoint command environment environmentFiles mountPoints volumesFrom linuxParameters
		secrets dependsOn startTimeout stopTimeout versionConsistency hostname user workingDirectory disableNetworking
		privileged readonlyRootFilesystem dnsServers dnsSearchDomains extraHosts dockerSecurityOptions interactive
		pseudoTerminal dockerLabels ulimits logConfiguration healthCheck systemControls resourceRequirements
		firelensConfiguration credentialSpecs`)
)

// Parse parses and validates the JSON for aws ecs register-task-definition, of at most 64 KiB.
func Parse(data []byte) (*Definition, error) {
	if len(data) > maxDefinition {
		return nil, fmt.Errorf("task definition is larger than %d bytes", maxDefinition)
	}
	if err := CheckKeys(data); err != nil {
		return nil, fmt.Errorf("task definition: %w", err)
	}
	var d Definition
	var raw struct {
		Containers []map[string]json.RawMessage `json:"containerDefinitions"`
	}
	err := errors.Join(json.Unmarshal(data, &d.Document), json.Unmarshal(data, &raw), json.Unmarshal(data, &d))
	if err != nil {
		return nil, fmt.Errorf("task definition: %w", TypeError(err))
	}
	if err := knownKeys("", d.Document, definitionKeys); err != nil {
		return nil, err
	}
	for i, c := range raw.Containers {
		if err := knownKeys(fmt.Sprintf("containerDefinitions[%d].", i), c, containerKeys); err != nil {
			return nil, err
		}
	}
	return &d, d.validate()
}

func knownKeys(at string, m map[string]json.RawMessage, known []string) error {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if !slices.Contains(known, key) {
			return fmt.Errorf("task definition: Unknown parameter in input: \"%s%s\", must be one of: %s", at, key, strings.Join(known, ", "))
		}
	}
	return nil
}

// MemoryMiB returns the memory of the task in MiB, 0 without one. ECS accepts "512" and "0.5 GB".
func (d *Definition) MemoryMiB() int64 {
	text, inGB := strings.CutSuffix(strings.ToUpper(strings.ReplaceAll(d.Memory, " ", "")), "GB")
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	if inGB {
		n *= 1024
	}
	return int64(n)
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

func (d *Definition) validate() error {
	if !ValidName(d.Family) {
		return fmt.Errorf("task definition: family %q is not 1 to 255 letters, digits, '-' or '_'", d.Family)
	}
	if n := len(d.Containers); n == 0 || n > maxContainers {
		return fmt.Errorf("task definition: %d containers, it should be 1 to %d", n, maxContainers)
	}
	if err := d.validateCompatibility(); err != nil {
		return fmt.Errorf("task definition: %w", err)
	}
	volumes := map[string]bool{}
	for _, v := range d.Volumes {
		if !ValidName(v.Name) || volumes[v.Name] {
			return fmt.Errorf("task definition: volume %q is no name or is there twice", v.Name)
		}
		volumes[v.Name] = true
	}
	names := map[string]*Container{}
	for i := range d.Containers {
		c := &d.Containers[i]
		if names[c.Name] != nil {
			return fmt.Errorf("task definition: container %q is there twice", c.Name)
		}
		names[c.Name] = c
		if err := c.validate(volumes); err != nil {
			return fmt.Errorf("task definition: container %q: %w", c.Name, err)
		}
		if t := c.StopTimeout; t != nil && *t > maxStopTimeout && slices.Contains(d.RequiresCompatibilities, Fargate) {
			return fmt.Errorf("task definition: container %q: stopTimeout %d is more than %d", c.Name, *t, maxStopTimeout)
		}
		if len(c.Secrets) > 0 && d.ExecutionRoleARN == "" {
			return fmt.Errorf("task definition: When you are specifying container secrets, you must also specify a value for 'executionRoleArn'.")
		}
	}
	if !slices.ContainsFunc(d.Containers, func(c Container) bool { return c.IsEssential() }) {
		return errors.New("task definition: at least one container must be essential")
	}
	return d.validateDependencies(names)
}

func (d *Definition) validateCompatibility() error {
	if !slices.Contains([]string{"", "awsvpc", "bridge", "host", "none"}, d.NetworkMode) {
		return fmt.Errorf("networkMode %q is none of awsvpc, bridge, host, none", d.NetworkMode)
	}
	for _, c := range d.RequiresCompatibilities {
		switch {
		case c != Fargate && c != EC2 && c != "EXTERNAL" && c != "MANAGED_INSTANCES":
			return fmt.Errorf("requiresCompatibilities %q is none of EC2, FARGATE, EXTERNAL, MANAGED_INSTANCES", c)
		case c == "EXTERNAL" && d.NetworkMode == "awsvpc":
			return errors.New("external instances do not support the network mode awsvpc")
		case c == Fargate && d.NetworkMode != "awsvpc":
			return errors.New("Fargate only supports network mode ‘awsvpc’.")
		case c == Fargate && (d.CPU == "" || d.Memory == ""):
			return errors.New("Fargate requires task definition to have cpu and memory")
		}
	}
	return nil
}

func (c *Container) validate(volumes map[string]bool) error {
	if !ValidName(c.Name) {
		return errors.New("its name is not 1 to 255 letters, digits, '-' or '_'")
	}
	if c.Image == "" {
		return errors.New("Container.image should not be null or empty.")
	}
	for _, m := range c.MountPoints {
		if !volumes[m.Volume] {
			return fmt.Errorf("mount point of %q: no volume has that name", m.Volume)
		}
		if !strings.HasPrefix(m.Path, "/") {
			return fmt.Errorf("mount point of %q: containerPath %q is not absolute", m.Volume, m.Path)
		}
	}
	seen := map[string]bool{}
	for _, name := range c.variables() {
		if name == "" || strings.ContainsAny(name, "=\x00") || seen[name] {
			return fmt.Errorf("the environment variable %q is no name or is there twice", name)
		}
		seen[name] = true
	}
	for _, s := range c.Secrets {
		if s.ValueFrom == "" {
			return fmt.Errorf("secret %q has no valueFrom", s.Name)
		}
	}
	if t := c.StopTimeout; t != nil && *t < 0 {
		return fmt.Errorf("stopTimeout %d is negative", *t)
	}
	if t := c.StartTimeout; t != nil && *t < 2 {
		return fmt.Errorf("startTimeout %d is below 2", *t)
	}
	if err := c.RestartPolicy.validate(); err != nil {
		return err
	}
	if c.HealthCheck != nil {
		return c.HealthCheck.validate()
	}
	return nil
}

// variables returns the names of all environment variables in the definition.
func (c *Container) variables() []string {
	var names []string
	for _, v := range c.Environment {
		names = append(names, v.Name)
	}
	for _, v := range c.Secrets {
		names = append(names, v.Name)
	}
	return names
}

func (h *HealthCheck) validate() error {
	within := func(n, least, most int) bool { return n == 0 || n >= least && n <= most }
	switch {
	case len(h.Command) == 0 || h.Command[0] == "":
		return errors.New("healthCheck: the command is empty")
	case h.Command[0] == "CMD" && len(h.Command) < 2, h.Command[0] == "CMD-SHELL" && len(h.Command) != 2:
		return fmt.Errorf("healthCheck: %q is not CMD and a command, or CMD-SHELL and one line", h.Command)
	case !within(h.Interval, 5, maxHealthInterval):
		return fmt.Errorf("healthCheck: interval %d is not 5 to %d", h.Interval, maxHealthInterval)
	case !within(h.Timeout, 2, 60):
		return fmt.Errorf("healthCheck: timeout %d is not 2 to 60", h.Timeout)
	case !within(h.Retries, 1, 10):
		return fmt.Errorf("healthCheck: retries %d is not 1 to 10", h.Retries)
	case !within(h.StartPeriod, 0, 300):
		return fmt.Errorf("healthCheck: startPeriod %d is not 0 to 300", h.StartPeriod)
	}
	return nil
}

// validateDependencies checks that every dependency can be met.
func (d *Definition) validateDependencies(names map[string]*Container) error {
	for _, c := range d.Containers {
		for _, dep := range c.DependsOn {
			on := names[dep.Container]
			at := fmt.Sprintf("task definition: container %q depends on %q", c.Name, dep.Container)
			switch {
			case on == nil:
				return fmt.Errorf("%s, which is not there", at)
			case !slices.Contains([]string{ConditionStart, ConditionComplete, ConditionSuccess, ConditionHealthy}, dep.Condition):
				return fmt.Errorf("%s with condition %q, which is none of START, COMPLETE, SUCCESS, HEALTHY", at, dep.Condition)
			case dep.Condition == ConditionHealthy && on.HealthCheck == nil:
				return fmt.Errorf("%s to be HEALTHY, which has no healthCheck", at)
			case (dep.Condition == ConditionSuccess || dep.Condition == ConditionComplete) && on.IsEssential():
				return fmt.Errorf("%s with condition %s, which is essential", at, dep.Condition)
			}
		}
	}
	done := map[string]bool{}
	for round := 0; len(done) < len(d.Containers); round++ {
		if round == len(d.Containers) {
			return errors.New("task definition: containers depend on each other in a circle")
		}
		for _, c := range d.Containers {
			if !slices.ContainsFunc(c.DependsOn, func(dep Dependency) bool { return !done[dep.Container] }) {
				done[c.Name] = true
			}
		}
	}
	return nil
}
