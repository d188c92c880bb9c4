package taskdefinition

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Names of added containers and volumes.
const (
	meshInit     = "consul-ecs-mesh-init"
	consulClient = "consul-client"
	sidecarProxy = "sidecar-proxy"
	dataplane    = "consul-dataplane"
	healthSync   = "consul-ecs-health-sync"
	drain        = "consul-ecs-drain"
	dataVolume   = "consul_data"
	binaryVolume = "consul_binary"
	dataDir      = "/consul"
	binaryDir    = "/bin/consul-inject"
	copiedBinary = dataDir + "/consul-ecs"
)

var (
	helperNames = []string{meshInit, consulClient, sidecarProxy, dataplane, healthSync, drain}
	taskTags    = []string{ecsconfig.TagMesh, ecsconfig.TagServiceName, ecsconfig.TagPartition, ecsconfig.TagNamespace}
	// readOnly lists the fields of describe-task-definition that register-task-definition rejects.
	readOnly = []string{
		"taskDefinitionArn", "revision", "status", "requiresAttributes", "compatibilities", "registeredAt",
		"registeredBy", "deregisteredAt", "deleteRequestedAt",
	}
)

// decorator holds the state of one run.
type decorator struct {
	taskSettings
	def        object
	containers []object // the user's containers
	delay      time.Duration
	notes      []string
}

// unwrap extracts the definition from the output of describe-task-definition.
func (d *decorator) unwrap() error {
	if d.def.has("taskDefinition") {
		var inner object
		if err := d.def.get("taskDefinition", &inner); err != nil {
			return err
		}
		if i := d.def.index("tags"); i >= 0 && !inner.has("tags") {
			inner.set("tags", d.def[i].value)
		}
		d.def = inner
	}
	for _, m := range d.def { // the keys of Terraform and CloudFormation differ
		for _, key := range []string{"family", "containerDefinitions"} {
			if m.key != key && strings.EqualFold(strings.ReplaceAll(m.key, "_", ""), key) {
				return fmt.Errorf("the task definition: unknown key %q%s", m.key, strict.Suggest(m.key, key))
			}
		}
	}
	d.def.remove(readOnly...)
	if d.def.text("family") == "" {
		return errors.New("family: required")
	}
	return d.def.get("containerDefinitions", &d.containers)
}

// undecorate removes everything that an earlier run has added.
func (d *decorator) undecorate() error {
	d.containers = slices.DeleteFunc(d.containers, func(c object) bool { return slices.Contains(helperNames, c.text("name")) })
	if len(d.containers) == 0 {
		return errors.New("containerDefinitions: no container of an application")
	}
	for i := range d.containers {
		c := &d.containers[i]
		if c.text("name") == "" {
			return fmt.Errorf("containerDefinitions[%d].name: required", i)
		}
		if err := removeFrom(c, "dependsOn", func(o object) bool { return slices.Contains(helperNames, o.text("containerName")) }); err != nil {
			return err
		}
		if err := removeEntrypoint(c); err != nil {
			return err
		}
	}
	for _, name := range []string{dataVolume, binaryVolume} {
		if err := removeFrom(&d.def, "volumes", func(v object) bool { return v.text("name") == name && isEmptyVolume(v) }); err != nil {
			return err
		}
	}
	return removeFrom(&d.def, "tags", func(t object) bool { return slices.Contains(taskTags, t.text("key")) })
}

// removeFrom removes elements from the list at key, and removes an empty list.
func removeFrom(o *object, key string, unwanted func(object) bool) error {
	var list []object
	if err := o.get(key, &list); err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(list), unwanted)
	switch {
	case len(kept) == len(list):
	case len(kept) == 0:
		o.remove(key)
	default:
		o.set(key, kept)
	}
	return nil
}

// isEmptyVolume reports whether ECS creates the volume with the task and deletes it afterwards.
func isEmptyVolume(v object) bool {
	return !slices.ContainsFunc(v, func(m member) bool {
		return m.key != "name" && string(m.value) != "null" && (m.key != "host" || string(m.value) != "{}")
	})
}

// removeEntrypoint removes app-entrypoint and its mount from a container.
func removeEntrypoint(c *object) error {
	var entry []string
	if err := c.get("entryPoint", &entry); err != nil {
		return err
	}
	if len(entry) < 4 || !slices.Equal(entry[:3], appEntrypoint("")[:3]) {
		return nil
	}
	if entry = entry[4:]; len(entry) == 0 {
		c.remove("entryPoint")
	} else {
		c.set("entryPoint", entry)
	}
	return removeFrom(c, "mountPoints", func(m object) bool { return m.text("sourceVolume") == dataVolume })
}

func appEntrypoint(delay string) []string {
	return []string{copiedBinary, "app-entrypoint", "-shutdown-delay", delay}
}

// decorateTask sets the fields of the task itself.
func (d *decorator) decorateTask() error {
	if err := d.setPlacement(); err != nil {
		return err
	}
	volumes := []any{map[string]string{"name": dataVolume}}
	if d.Script {
		volumes = append(volumes, map[string]string{"name": binaryVolume})
	}
	if err := appendTo(&d.def, "volumes", volumes...); err != nil {
		return err
	}
	return appendTo(&d.def, "tags", d.tags()...)
}

// setPlacement sets the launch type, the roles and the size of the task.
func (d *decorator) setPlacement() error {
	d.def.set("networkMode", "awsvpc")
	var types []string
	if err := d.def.get("requiresCompatibilities", &types); err != nil {
		return err
	}
	if !slices.Contains(types, d.LaunchType) {
		d.def.set("requiresCompatibilities", []string{d.LaunchType})
	}
	for _, s := range []struct{ key, value string }{
		{"taskRoleArn", d.TaskRole}, {"executionRoleArn", d.ExecutionRole}, {"cpu", d.CPU}, {"memory", d.Memory},
	} {
		if s.value != "" {
			d.def.set(s.key, s.value)
		}
	}
	if d.Arch != "" {
		var platform object
		if err := d.def.get("runtimePlatform", &platform); err != nil {
			return err
		}
		platform.set("cpuArchitecture", d.Arch)
		if !platform.has("operatingSystemFamily") {
			platform.set("operatingSystemFamily", "LINUX")
		}
		d.def.set("runtimePlatform", platform)
	}
	return nil
}

// appendTo appends values to the list at key.
func appendTo(o *object, key string, values ...any) error {
	var list []json.RawMessage
	if err := o.get(key, &list); err != nil {
		return err
	}
	for _, v := range values {
		list = append(list, rawJSON(v))
	}
	o.set(key, list)
	return nil
}

func (d *decorator) tags() []any {
	type tag struct {
		Key   string `json:"key"`
		Value string `json:"value"`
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

type dependency struct {
	ContainerName string `json:"containerName"`
	Condition     string `json:"condition"`
}

// decorateApps makes the application's containers start after the proxy. With a delay they also ignore SIGTERM for that
// time.
func (d *decorator) decorateApps() error {
	for i := range d.containers {
		c := &d.containers[i]
		name := c.text("name")
		if !slices.Contains(d.Apps, name) {
			continue
		}
		proxy := sidecarProxy
		if d.Kind == dataplaneKind {
			proxy = dataplane
		}
		if err := appendTo(c, "dependsOn", dependency{meshInit, "SUCCESS"}, dependency{proxy, "HEALTHY"}); err != nil {
			return err
		}
		if d.delay == 0 {
			continue
		}
		if err := d.delayShutdown(c, name); err != nil {
			return err
		}
	}
	return nil
}

func (d *decorator) delayShutdown(c *object, name string) error {
	var entry, command []string
	if err := errors.Join(c.get("entryPoint", &entry), c.get("command", &command)); err != nil {
		return err
	}
	if len(entry)+len(command) == 0 {
		return fmt.Errorf("shutdown_delay: container %q has neither entryPoint nor command: say what it runs, its image's own no longer counts", name)
	}
	if len(entry) == 0 {
		d.notes = append(d.notes, fmt.Sprintf("container %q has a command and no entryPoint: an ENTRYPOINT of its image no longer counts", name))
	}
	c.set("entryPoint", append(appEntrypoint(d.delay.String()), entry...))
	return appendTo(c, "mountPoints", mount{dataVolume, dataDir, true})
}

// stopTimeout returns the seconds from SIGTERM to SIGKILL for a container.
func stopTimeout(c object) int {
	seconds := defaultStop
	if err := c.get("stopTimeout", &seconds); err != nil {
		return defaultStop
	}
	return seconds
}

// defaultStop is the default stopTimeout of ECS in seconds.
const defaultStop = 30

// maxStop returns the highest stopTimeout that ECS accepts, in seconds. EC2 has no limit.
func (d *decorator) maxStop() int {
	switch d.LaunchType {
	case fargate:
		return 120
	case managed:
		return 24 * 60 * 60
	}
	return math.MaxInt32
}
