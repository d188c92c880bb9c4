package awslocal

import (
	"cmp"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// maxOverrides is the limit for the characters of a taskOverride in JSON.
const maxOverrides = 8192

// taskOverride has what RunTask changes of a task definition, for its tasks only.
type taskOverride struct {
	Containers       []containerOverride `json:"containerOverrides"`
	CPU              string              `json:"cpu,omitempty"`
	Memory           string              `json:"memory,omitempty"`
	TaskRoleARN      string              `json:"taskRoleArn,omitempty"`
	ExecutionRoleARN string              `json:"executionRoleArn,omitempty"`
	EphemeralStorage *ephemeralStorage   `json:"ephemeralStorage,omitempty"`

	Accelerators []any `json:"inferenceAcceleratorOverrides,omitempty"` // has to be empty
}

type ephemeralStorage struct {
	SizeInGiB int `json:"sizeInGiB"`
}

type containerOverride struct {
	Name              string              `json:"name"`
	Command           []string            `json:"command,omitempty"`
	Environment       []taskdef.NameValue `json:"environment,omitempty"`
	CPU               int                 `json:"cpu,omitempty"`
	Memory            int                 `json:"memory,omitempty"`
	MemoryReservation int                 `json:"memoryReservation,omitempty"`

	// These have to be empty.
	EnvironmentFiles []any `json:"environmentFiles,omitempty"`
	Resources        []any `json:"resourceRequirements,omitempty"`
}

// apply returns a copy of a definition with the overrides. The result has to be as valid as a definition that is registered.
func (o taskOverride) apply(original *taskdef.Definition) (*taskdef.Definition, *apiError) {
	if utf8.RuneCount(must(json.Marshal(o))) > maxOverrides {
		return nil, invalidParameter("Container Overrides length must be at most %d", maxOverrides)
	}
	if err := requireEmpty("inferenceAcceleratorOverrides", o.Accelerators); err != nil {
		return nil, err
	}

	d := *original
	d.CPU = cmp.Or(o.CPU, d.CPU)
	d.Memory = cmp.Or(o.Memory, d.Memory)
	d.TaskRoleARN = cmp.Or(o.TaskRoleARN, d.TaskRoleARN)
	d.ExecutionRoleARN = cmp.Or(o.ExecutionRoleARN, d.ExecutionRoleARN)
	if o.EphemeralStorage != nil {
		d.EphemeralStorage = &struct{ SizeInGiB int }{o.EphemeralStorage.SizeInGiB}
	}
	d.Containers = slices.Clone(d.Containers)
	for _, c := range o.Containers {
		if err := c.apply(d.Containers); err != nil {
			return nil, err
		}
	}

	if err := d.Validate(); err != nil && original.Validate() == nil { // RegisterDefinition accepts what ECS would not
		return nil, invalidParameter("The overrides are invalid: %s", err)
	}
	return &d, nil
}

// apply changes the container that o names.
func (o containerOverride) apply(containers []taskdef.Container) *apiError {
	if o.Name == "" {
		return invalidParameter("ContainerOverride.name should not be null or empty.")
	}
	i := slices.IndexFunc(containers, func(c taskdef.Container) bool { return c.Name == o.Name })
	if i < 0 {
		return invalidParameter("Override for container named %s is not a container in the TaskDefinition.", o.Name)
	}

	c := &containers[i]
	if len(o.Command) > 0 {
		c.Command = o.Command
	}
	kept := slices.DeleteFunc(slices.Clone(c.Environment), func(v taskdef.NameValue) bool {
		return slices.ContainsFunc(o.Environment, func(override taskdef.NameValue) bool { return override.Name == v.Name })
	})
	c.Environment = slices.Concat(kept, o.Environment)
	c.CPU = cmp.Or(o.CPU, c.CPU)
	c.Memory = cmp.Or(o.Memory, c.Memory)
	c.MemoryReservation = cmp.Or(o.MemoryReservation, c.MemoryReservation)
	return cmp.Or(requireEmpty("environmentFiles", o.EnvironmentFiles), requireEmpty("resourceRequirements", o.Resources))
}

// described returns the overrides as ECS describes them: with an entry for each container.
func (o taskOverride) described(containers []string) taskOverride {
	o.Containers = slices.Clone(o.Containers)
	for _, name := range containers {
		if !slices.ContainsFunc(o.Containers, func(c containerOverride) bool { return c.Name == name }) {
			o.Containers = append(o.Containers, containerOverride{Name: name})
		}
	}
	return o
}
