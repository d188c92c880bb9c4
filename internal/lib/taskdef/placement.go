package taskdef

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// PortMapping is a port or a range of ports of a container.
type PortMapping struct {
	Name          string `json:"name"`
	ContainerPort int    `json:"containerPort"`
	HostPort      int    `json:"hostPort"`
	Protocol      string `json:"protocol"` // default is tcp
	Range         string `json:"containerPortRange"`
	AppProtocol   string `json:"appProtocol"` // http, http2 or grpc
}

// Ports returns the first and the last port of the mapping. Both are 0 for an invalid range.
func (m PortMapping) Ports() (first, last int) {
	if m.Range == "" {
		return m.ContainerPort, m.ContainerPort
	}
	from, to, _ := strings.Cut(m.Range, "-")
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if err1 != nil || err2 != nil || first >= last {
		return 0, 0
	}
	return first, last
}

// UDP reports whether the protocol is UDP and not TCP.
func (m PortMapping) UDP() bool { return m.Protocol == "udp" }

func (m PortMapping) validate() error {
	first, last := m.Ports()
	switch {
	case m.Range != "" && m.ContainerPort != 0:
		return errors.New("portMappings: set containerPort or containerPortRange, not both")
	case m.Range != "" && (first < 1 || last > 65535):
		return fmt.Errorf("portMappings: containerPortRange %q must be a range such as 8080-8090, within 1 to 65535", m.Range)
	case first < 1 || last > 65535:
		return fmt.Errorf("portMappings: containerPort %d must be between 1 and 65535", first)
	}
	return nil
}

// AWSVPCProblems returns each setting that the network mode awsvpc does not support, with the remedy.
func (d *Definition) AWSVPCProblems() []string {
	var problems []string
	for i, c := range d.Containers {
		add := func(found bool, format string, args ...any) {
			if found {
				problems = append(problems, fmt.Sprintf("container %q: ", c.Name)+fmt.Sprintf(format, args...))
			}
		}
		add(len(c.Links) > 0, "links: remove this setting, and call the task's other containers at localhost")
		add(c.Hostname != "", "hostname: remove this setting")
		add(len(c.ExtraHosts) > 0, "extraHosts: remove this setting, and put the host names into a private hosted zone")
		add(len(c.DNSServers) > 0, "dnsServers: remove this setting, and set the DNS servers in the DHCP options of the VPC")
		add(len(c.DNSSearchDomains) > 0, "dnsSearchDomains: remove this setting, and use fully qualified names")
		add(c.DisableNetworking, "disableNetworking: remove this setting")
		for _, m := range c.PortMappings {
			add(m.HostPort != 0 && m.HostPort != m.ContainerPort,
				"portMappings: hostPort %d must equal containerPort %d, or be omitted", m.HostPort, m.ContainerPort)
			first, last := m.Ports()
			for _, other := range d.Containers[:i] {
				add(slices.ContainsFunc(other.PortMappings, func(o PortMapping) bool {
					from, to := o.Ports()
					return first > 0 && o.UDP() == m.UDP() && from <= last && first <= to
				}), "portMappings: container %q also uses port %s, and the containers of a task share one network: change one of the ports",
					other.Name, cmp.Or(m.Range, strconv.Itoa(first)))
			}
		}
	}
	return problems
}

// FargateProblems returns the settings that Fargate does not support, other than those of AWSVPCProblems.
func (d *Definition) FargateProblems() []string {
	var problems []string
	add := func(prefix string, settings map[string]bool) {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if settings[name] {
				problems = append(problems, prefix+name)
			}
		}
	}
	add("", map[string]bool{
		"ipcMode": d.IPCMode != "", "pidMode host": d.PIDMode == "host",
		"placementConstraints": len(d.PlacementConstraints) > 0, "inferenceAccelerators": len(d.InferenceAccelerators) > 0,
	})
	for _, v := range d.Volumes {
		add(fmt.Sprintf("volume %q: ", v.Name), map[string]bool{
			"host.sourcePath": v.Host.SourcePath != "", "dockerVolumeConfiguration": v.Docker != nil,
		})
	}
	for _, c := range d.Containers {
		linux, driver := c.LinuxParameters, cmp.Or(c.Log.Driver, "awslogs")
		settings := map[string]bool{
			"privileged": c.Privileged, "dockerSecurityOptions": len(c.DockerSecurityOptions) > 0,
			"resourceRequirements": len(c.ResourceRequirements) > 0, "linuxParameters.devices": len(linux.Devices) > 0,
			"linuxParameters.sharedMemorySize": linux.SharedMemorySize != 0, "linuxParameters.maxSwap": linux.MaxSwap != 0,
			"linuxParameters.swappiness":                linux.Swappiness != 0,
			"logDriver " + driver:                       !slices.Contains([]string{"awslogs", "awsfirelens", "splunk"}, driver),
			"firelensConfiguration with a config in S3": c.Firelens != nil && c.Firelens.Options["config-file-type"] == "s3",
		}
		for _, capability := range linux.Capabilities.Add {
			settings["the capability "+capability] = capability != "SYS_PTRACE"
		}
		add(fmt.Sprintf("container %q: ", c.Name), settings)
	}
	return problems
}

// fargateMemory has the least and the most memory, and the step between them, in GiB by CPU units.
var fargateMemory = map[int64][3]int64{
	256: {1, 2, 1}, 512: {1, 4, 1}, 1024: {2, 8, 1}, 2048: {4, 16, 1}, 4096: {8, 30, 1}, 8192: {16, 60, 4}, 16384: {32, 120, 8},
}

// FargateSizeError returns an error unless Fargate has tasks with the definition's CPU and memory.
func (d *Definition) FargateSizeError() error {
	cpu, memory := d.CPUUnits(), d.MemoryMiB()
	gib, known := fargateMemory[cpu]
	switch {
	case d.CPU == "" || d.Memory == "":
		return errors.New("Fargate requires task definition to have cpu and memory")
	case cpu == 256 && memory == 512, cpu > 16384: // AWS adds larger sizes from time to time
	case !known:
		return fmt.Errorf("cpu %q: Fargate supports 256, 512, 1024, 2048, 4096, 8192 and 16384", d.CPU)
	case memory < gib[0]<<10 || memory > gib[1]<<10 || memory%(gib[2]<<10) != 0:
		return fmt.Errorf("memory %q: with cpu %d Fargate supports %d to %d MiB, in steps of %d", d.Memory, cpu, gib[0]<<10, gib[1]<<10,
			gib[2]<<10)
	}
	return nil
}

// MemoryMiB returns the memory of the task in MiB, 0 without one. ECS accepts "512" and "0.5 GB".
func (d *Definition) MemoryMiB() int64 { return quantity(d.Memory, "GB") }

// CPUUnits returns the CPU units of the task, 0 without them. ECS accepts "512" and "0.5 vCPU".
func (d *Definition) CPUUnits() int64 { return quantity(d.CPU, "VCPU") }

// quantity parses a number with an optional unit that stands for 1024. It returns 0 for invalid text.
func quantity(text, unit string) int64 {
	text, hasUnit := strings.CutSuffix(strings.ToUpper(strings.ReplaceAll(text, " ", "")), unit)
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	if hasUnit {
		n *= 1024
	}
	return int64(n)
}

func (d *Definition) validateCompatibility() error {
	if problems := d.AWSVPCProblems(); d.NetworkMode == "awsvpc" && len(problems) > 0 {
		return fmt.Errorf("not supported when networkMode=awsvpc: %s", strings.Join(problems, "; "))
	}
	if d.NetworkMode == "awsvpc" && slices.Contains(d.RequiresCompatibilities, "EXTERNAL") {
		return errors.New("external instances do not support the network mode awsvpc")
	}
	if slices.Contains(d.RequiresCompatibilities, Fargate) {
		if err := d.validateFargate(); err != nil {
			return err
		}
	}
	return d.validateSize()
}

func (d *Definition) validateFargate() error {
	if d.NetworkMode != "awsvpc" {
		return errors.New("Fargate only supports network mode ‘awsvpc’.")
	}
	if problems := d.FargateProblems(); len(problems) > 0 {
		return fmt.Errorf("not supported on Fargate: %s", strings.Join(problems, "; "))
	}
	if size := d.EphemeralStorage; size != nil && (size.SizeInGiB < 21 || size.SizeInGiB > 200) {
		return fmt.Errorf("ephemeralStorage: sizeInGiB %d must be between 21 and 200", size.SizeInGiB)
	}
	for _, c := range d.Containers {
		awslogs := c.Log.Driver == "awslogs"
		switch {
		case awslogs && c.Log.Options["awslogs-stream-prefix"] == "":
			return fmt.Errorf("container %q: logConfiguration: Fargate requires the option awslogs-stream-prefix", c.Name)
		case d.ExecutionRoleARN == "" && (awslogs || strings.Contains(c.Image, ".dkr.ecr.")):
			return fmt.Errorf("container %q: Fargate requires an executionRoleArn for the log driver awslogs and for images in ECR", c.Name)
		}
	}
	return d.FargateSizeError()
}

// validateSize checks that the containers fit into the task.
func (d *Definition) validateSize() error {
	cpu, memory := d.CPUUnits(), d.MemoryMiB()
	switch {
	case d.CPU != "" && cpu <= 0:
		return fmt.Errorf("cpu %q must be a number of CPU units, such as 256 or 1 vCPU", d.CPU)
	case d.Memory != "" && memory <= 0:
		return fmt.Errorf("memory %q must be a size in MiB (such as 512) or in GB (such as 1 GB)", d.Memory)
	}
	var units, reserved int64
	for _, c := range d.Containers {
		units, reserved = units+int64(c.CPU), reserved+int64(c.MemoryReservation)
		switch {
		case c.Memory > 0 && c.MemoryReservation > c.Memory:
			return fmt.Errorf("container %q: memoryReservation %d is more than its memory %d", c.Name, c.MemoryReservation, c.Memory)
		case memory > 0 && int64(c.Memory) > memory:
			return fmt.Errorf("container %q: memory %d is more than the task's %d", c.Name, c.Memory, memory)
		case memory == 0 && c.Memory == 0 && c.MemoryReservation == 0 && slices.Contains(d.RequiresCompatibilities, EC2):
			return fmt.Errorf("container %q: memory or memoryReservation is required if the task sets no memory", c.Name)
		}
	}
	switch {
	case cpu > 0 && units > cpu:
		return fmt.Errorf("the containers have %d cpu units together, more than the task's %d", units, cpu)
	case memory > 0 && reserved > memory:
		return fmt.Errorf("the containers reserve %d MiB together, more than the task's memory of %d", reserved, memory)
	}
	return nil
}
