package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Launch types.
const (
	fargate  = "FARGATE"
	ec2      = "EC2"
	managed  = "MANAGED_INSTANCES"
	external = "EXTERNAL" // ECS Anywhere
)

// findLaunchType sets the launch type, unless it is a setting.
func (d *decorator) findLaunchType() {
	d.LaunchType = strings.ToUpper(d.LaunchType)
	for _, known := range []string{fargate, ec2, managed, external} { // the most restrictive launch type is used
		if slices.Contains(d.original.RequiresCompatibilities, known) {
			d.LaunchType = cmp.Or(d.LaunchType, known)
		}
	}
	if d.LaunchType != "" {
		return
	}
	d.LaunchType = ec2
	reason := "the task has neither cpu nor memory, which Fargate requires"
	switch problems := d.original.FargateProblems(); {
	case len(d.compatibilities) > 0 && !slices.Contains(d.compatibilities, fargate):
		reason = "the task definition is compatible only with " + strings.Join(d.compatibilities, ", ")
		if slices.Contains(d.compatibilities, managed) && !slices.Contains(d.compatibilities, ec2) {
			d.LaunchType = managed
		}
	case len(problems) > 0:
		reason = "Fargate does not support " + strings.Join(problems, "; ")
	case d.original.NetworkMode == "" && len(d.original.AWSVPCProblems()) > 0:
		reason = "the task definition has settings that need the bridge network mode"
	case d.CPU+d.Memory+d.original.CPU+d.original.Memory != "":
		d.LaunchType, reason = fargate, "the definition has no requiresCompatibilities"
	}
	d.note("assumed the launch type %s: %s; -launch-type overrides that", d.LaunchType, reason)
}

var windowsImage = regexp.MustCompile(`mcr\.microsoft\.com/windows|windowsservercore|nanoserver`)

// checkPlacement returns an error for a definition that cannot run with awsvpc on Linux, or with its launch type.
func (d *decorator) checkPlacement() error {
	if d.LaunchType == external || slices.Contains(d.original.RequiresCompatibilities, external) {
		return errors.New("requiresCompatibilities: EXTERNAL: external instances (ECS Anywhere) do not have the network mode awsvpc, " +
			"which tasks in the mesh need: remove EXTERNAL, and run the task on EC2 or Fargate")
	}
	if !slices.Contains([]string{fargate, ec2, managed}, d.LaunchType) {
		return fmt.Errorf("launch_type: %q must be %s, %s or %s", d.LaunchType, fargate, ec2, managed)
	}
	if err := cmp.Or(d.checkLinux(), d.checkNetworkMode()); err != nil || d.LaunchType != fargate {
		return err
	}
	if problems := d.original.FargateProblems(); len(problems) > 0 {
		return fmt.Errorf("launch_type: Fargate does not support these settings; remove them, or use -launch-type EC2:%s", bullets(problems))
	}
	size := taskdef.Definition{CPU: cmp.Or(d.CPU, d.original.CPU), Memory: cmp.Or(d.Memory, d.original.Memory)}
	if size.CPU == "" || size.Memory == "" {
		return errors.New("cpu, memory: Fargate requires both; the minimum is -cpu 256 -memory 512")
	}
	if isPlaceholder(size.CPU) || isPlaceholder(size.Memory) {
		return nil
	}
	return size.FargateSizeError()
}

func bullets(lines []string) string { return "\n  " + strings.Join(lines, "\n  ") }

func (d *decorator) checkLinux() error {
	const remedy = "only LINUX is supported; reach a Windows service through a terminating gateway"
	var platform struct{ OperatingSystemFamily string }
	if err := d.def.get("runtimePlatform", &platform); err != nil {
		return err
	}
	if os := platform.OperatingSystemFamily; os != "" && os != "LINUX" {
		return fmt.Errorf("runtimePlatform.operatingSystemFamily: %q: %s", os, remedy)
	}
	for _, c := range d.original.Containers {
		if windowsImage.MatchString(c.Image) ||
			slices.ContainsFunc(c.MountPoints, func(m taskdef.MountPoint) bool { return strings.Contains(m.Path, `:\`) }) {
			return fmt.Errorf("container %q is for Windows: %s", c.Name, remedy)
		}
	}
	return nil
}

func (d *decorator) checkNetworkMode() error {
	mode, problems := d.original.NetworkMode, d.original.AWSVPCProblems()
	if mode != "" && mode != "awsvpc" {
		problems = append([]string{"set networkMode to awsvpc", serviceChange}, problems...)
		return fmt.Errorf("networkMode: %q: tasks in the mesh need awsvpc:%s", mode, bullets(problems))
	}
	if len(problems) > 0 {
		return fmt.Errorf("networkMode: tasks in the mesh need awsvpc, and these settings do not work with awsvpc:%s", bullets(problems))
	}
	return nil
}

const serviceChange = "the ECS service needs a networkConfiguration, and its target groups need the target type ip"

// setPlacement sets the launch type, the roles and the size of the task.
func (d *decorator) setPlacement() error {
	if !d.def.has("networkMode") {
		d.note("changed networkMode from the default (bridge) to awsvpc, which the mesh requires; %s", serviceChange)
	}
	d.def.set("networkMode", "awsvpc")
	if !slices.Contains(d.original.RequiresCompatibilities, d.LaunchType) || d.LaunchType != fargate && d.fargateOverridden() {
		d.replace(&d.def, "requiresCompatibilities", []string{d.LaunchType})
	}
	for _, s := range []struct{ key, value string }{
		{"taskRoleArn", d.TaskRole}, {"executionRoleArn", d.ExecutionRole}, {"cpu", d.CPU}, {"memory", d.Memory},
	} {
		if s.value != "" {
			d.replace(&d.def, s.key, s.value)
		}
	}
	if d.Arch != "" {
		var platform object
		if err := d.def.get("runtimePlatform", &platform); err != nil {
			return err
		}
		d.replace(&platform, "cpuArchitecture", d.Arch)
		if !platform.has("operatingSystemFamily") {
			platform.set("operatingSystemFamily", "LINUX")
		}
		d.def.set("runtimePlatform", platform)
	}
	return nil
}

// fargateOverridden reports whether the definition requires Fargate, and the result has settings that Fargate rejects.
func (d *decorator) fargateOverridden() bool {
	longestStop := d.stopAfterApps(healthSyncStop)
	if d.Kind == sidecarKind {
		longestStop = d.stopAfterApps(0)
	}
	return slices.Contains(d.original.RequiresCompatibilities, fargate) &&
		(d.transparent() || len(d.original.FargateProblems()) > 0 || longestStop > fargateMaxStop)
}

// replace sets a value, with a note if there was another one.
func (d *decorator) replace(o *object, key string, value any) {
	if old := o.index(key); old >= 0 && !isEmpty((*o)[old].value) && string((*o)[old].value) != string(rawJSON(value)) {
		d.note("changed %s from %s to %s", key, (*o)[old].value, rawJSON(value))
	}
	o.set(key, value)
}

const appMemory = 128 // reservation in MiB for a container without one

// completeContainers corrects settings of the user's containers that the network mode or the launch type rejects.
func (d *decorator) completeContainers() error {
	for i, original := range d.original.Containers {
		c := &d.containers[i]
		if !d.def.has("memory") && original.Memory == 0 && original.MemoryReservation == 0 && !hasMemoryPlaceholder(*c) {
			c.set("memoryReservation", appMemory)
			d.note("container %q: added a memoryReservation of %d MiB: ECS requires it if the task has no memory limit",
				original.Name, appMemory)
		}
		var mappings []object
		var logs, options object
		if err := errors.Join(c.get("portMappings", &mappings), c.get("logConfiguration", &logs), logs.get("options", &options)); err != nil {
			return err
		}
		for j, m := range original.PortMappings {
			if m.HostPort == 0 && mappings[j].has("hostPort") {
				mappings[j].remove("hostPort")
				c.set("portMappings", mappings)
				d.note("container %q: removed the hostPort 0: awsvpc has no dynamic ports", original.Name)
			}
		}
		if d.LaunchType == fargate && original.Log.Driver == "awslogs" && options.text("awslogs-stream-prefix") == "" {
			options.set("awslogs-stream-prefix", d.original.Family)
			logs.set("options", options)
			c.set("logConfiguration", logs)
			d.note("container %q: added the awslogs-stream-prefix %q: Fargate requires one", original.Name, d.original.Family)
		}
	}
	return nil
}
