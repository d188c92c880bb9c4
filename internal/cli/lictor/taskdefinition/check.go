package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	none          = "none" // value of health_sync, upstreams and -name-port
	maxContainers = 10     // limits of a task definition: containers, and size in bytes
	maxRegistered = 64 << 10
)

var (
	secretName = regexp.MustCompile(`^(arn:[a-z-]+:(secretsmanager|ssm):[a-z0-9-]+:[0-9]{12}:\S+|/?[A-Za-z0-9_.\-/]+)$`)
	datacenter = regexp.MustCompile(`^[a-z0-9_-]+$`)
	metaKey    = regexp.MustCompile(`^[A-Za-z0-9_-]{1,128}$`)
	roleARN    = regexp.MustCompile(`^arn:[a-z-]+:iam::[0-9]{12}:role/\S+$`)
)

// fill sets empty settings from the task definition, or to their defaults.
func (d *decorator) fill() error {
	set := func(to *string, values ...string) {
		for _, value := range values {
			if *to == "" {
				*to = value
			}
		}
	}
	if family := d.def.text("family"); d.Service == "" {
		if d.Service = lictor.ServiceName(family); d.Service != family {
			d.note("named the service %q, after the family; -service overrides that", d.Service)
		}
	}
	switch d.Kind {
	case clientKind:
	case sidecarKind, controllerKind:
		set(&d.CASecret, d.HTTPSCASecret)
	case dataplaneKind:
		return errors.New("kind: this command no longer writes dataplane tasks: use -kind sidecar, which also converts an existing " +
			"definition and keeps its settings, and -proxy envoy in place of -envoy-image")
	default:
		return fmt.Errorf("kind: %q must be %s, %s or %s", d.Kind, sidecarKind, clientKind, controllerKind)
	}
	if err := d.chooseProxy(); err != nil {
		return err
	}
	set(&d.ClientMethod, aclsetup.DefaultClientMethod)
	set(&d.ServiceMethod, aclsetup.DefaultServiceMethod)
	if d.Partition != "" || d.Namespace != "" {
		set(&d.Partition, "default")
		set(&d.Namespace, "default")
	}
	if d.PublicPort == 0 {
		d.PublicPort = ecsconfig.DefaultPublicPort
	}
	d.readyPort = cmp.Or(d.readyPort, defaultReadyPort)
	if d.ShutdownDelay != "" {
		var err error
		if d.delay, err = time.ParseDuration(d.ShutdownDelay); err != nil || d.delay < 0 {
			return fmt.Errorf("shutdown_delay: %q is not a duration such as 10s", d.ShutdownDelay)
		}
	}
	switch strings.ToLower(d.Arch) {
	case "":
	case "amd64", "x86_64":
		d.Arch = "X86_64"
	case "arm64":
		d.Arch = "ARM64"
	default:
		return fmt.Errorf("arch: %q must be amd64 or arm64", d.Arch)
	}
	d.findLaunchType()
	d.findApps()
	return d.parseUpstreams()
}

// check returns an error for settings that ECS or the mesh would reject later.
func (d *decorator) check() error {
	for _, step := range []func() error{
		d.checkTask, d.checkService, d.checkServers, d.checkSecrets, d.checkContainers, d.parsePorts, d.findPort, d.applyServicesFile,
		d.checkPorts, d.chooseHealthSync, d.checkOptionalPorts, d.checkPortName, d.checkRollback, d.checkLogs, d.checkHarden,
		d.checkAgentsWait, d.checkStartTimeout, d.checkMeshCPU,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (d *decorator) checkTask() error {
	if err := d.checkPlacement(); err != nil {
		return err
	}
	switch {
	case d.transparent() && d.LaunchType == fargate:
		return errors.New("transparent: Fargate does not grant NET_ADMIN, which traffic redirection needs: list the services that the " +
			"application calls in upstreams, or use EC2")
	case d.ServerID != "" && (!d.withoutAgent() || !d.loggingIn()):
		return errors.New("server_id: requires -kind sidecar and a login")
	case d.transparent() && !d.withoutAgent():
		return errors.New("transparent: requires -kind sidecar")
	}
	for _, r := range []struct{ key, setting, value string }{
		{"taskRoleArn", "task_role", d.TaskRole}, {"executionRoleArn", "execution_role", d.ExecutionRole},
	} {
		if r.value != "" && !roleARN.MatchString(r.value) {
			return fmt.Errorf("%s: %q is not the ARN of a role", r.setting, r.value)
		}
	}
	if d.loggingIn() && d.TaskRole == "" && d.def.text("taskRoleArn") == "" {
		return errors.New("task_role: required: set -task-role to the ARN of the role with which the task logs in to the servers")
	}
	for _, v := range []struct{ setting, value string }{{"consul_image", d.ConsulImage}, {"consul_ecs_image", d.ConsulECSImage}} {
		if v.value == "" && (v.setting != "consul_image" || !d.withoutAgent()) {
			return fmt.Errorf("%s: required", v.setting)
		}
	}
	if d.Datacenter != "" && !datacenter.MatchString(d.Datacenter) {
		return fmt.Errorf("datacenter: %q may contain only lower-case letters, digits, - and _", d.Datacenter)
	}
	if d.Partition != "" {
		if err := tenancy.ValidatePartition(d.Partition); err != nil {
			return fmt.Errorf("partition: %w", err)
		}
		if err := tenancy.ValidateNamespace(d.Namespace); err != nil {
			return fmt.Errorf("namespace: %w", err)
		}
	}
	var volumes []object
	if err := d.def.get("volumes", &volumes); err != nil {
		return err
	}
	for _, v := range volumes {
		if name := v.text("name"); name == dataVolume || name == binaryVolume {
			return fmt.Errorf("volumes: the name %q is reserved for the mesh: rename your volume", name)
		}
	}
	return nil
}

var serviceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`)

// checkService returns an error for a service that the agent or the servers would not register.
func (d *decorator) checkService() error {
	fromFamily := d.Service == lictor.ServiceName(d.original.Family)
	if fromFamily && !serviceName.MatchString(d.Service) {
		return fmt.Errorf("service: the family %q is not a valid service name: set one with -service", d.original.Family)
	}
	if err := ca.CheckServiceName("service: the name", d.Service); err != nil {
		if d.earlier == nil || cmp.Or(d.earlier.text("service", "name"), lictor.ServiceName(d.original.Family)) != d.Service {
			return fmt.Errorf("%w: set a shorter one with -service; the default is the family", err)
		}
		d.note("%s: the servers accept such a long name only if the service exists already; for a new service, shorten -service", err)
	}
	for _, pair := range d.Meta {
		if key, value, ok := strings.Cut(pair, "="); ok && !d.withoutAgent() && (!metaKey.MatchString(key) || len(value) > 512) {
			return fmt.Errorf("meta: %q: a key must have 1 to 128 letters, digits, - or _, and a value at most 512 bytes", key)
		}
	}
	return nil
}

func (d *decorator) checkServers() error {
	if len(d.RetryJoin) == 0 && !d.withoutAgent() {
		return errors.New("retry_join: required: set the server addresses that the agent joins")
	}
	for _, addr := range d.RetryJoin {
		if addr == "" || strings.ContainsAny(addr, "\n\r\"\\$`") {
			return fmt.Errorf("retry_join: %q is not an address", addr)
		}
	}
	switch {
	case d.keepServers:
	case d.withoutAgent() && d.ServerAddr == "":
		return errors.New("server_addr: required: set the URL of the servers that the task connects to")
	case d.loggingIn() && d.ServerAddr == "":
		return errors.New("server_addr: required: set the URL of the servers that the task logs in to")
	}
	return d.checkServerAddr()
}

func (d *decorator) checkServerAddr() error {
	if d.ServerAddr == "" {
		return nil
	}
	address, problem := ecsconfig.ParseServerAddress(d.ServerAddr)
	u, err := url.Parse(d.ServerAddr)
	isURL := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	switch {
	case problem != nil && (d.Kind == sidecarKind || !isURL):
		return fmt.Errorf("server_addr: %w", problem)
	case d.Kind == sidecarKind:
		d.ServerAddr = address.String()
	case !isURL:
		return fmt.Errorf("server_addr: %q is not a URL such as https://consul.internal:8501", d.ServerAddr)
	case problem != nil && d.Kind == controllerKind:
		s := d.servers()
		d.note("server_addr: %s. This task uses only the host %s, with the ports %d and %d", problem, s.Hosts, s.HTTP.Port, s.GRPC.Port)
	}
	return nil
}

func (d *decorator) checkSecrets() error {
	any := false
	for _, s := range d.secrets() {
		if s.value == "" {
			continue
		}
		any = true
		if !secretName.MatchString(s.value) {
			return fmt.Errorf("%s: %q is neither the ARN of a secret nor the name of a parameter", s.setting, s.value)
		}
		if d.FollowSecrets && !strings.HasPrefix(s.value, "arn:") {
			return fmt.Errorf("%s: with -follow-secrets, the value must be an ARN, not %q", s.setting, s.value)
		}
	}
	switch {
	case (d.FollowSecrets || d.Script) && d.withoutAgent():
		return fmt.Errorf("-follow-secrets and -script configure the client agent, and -kind %s has none: remove them", d.Kind)
	case d.FollowSecrets && d.Script:
		return errors.New("-follow-secrets cannot be combined with -script: remove one of them")
	case any && !d.FollowSecrets && d.ExecutionRole == "" && d.def.text("executionRoleArn") == "":
		return errors.New("execution_role: required: set -execution-role to the ARN of the role with which ECS reads the secrets")
	case d.FollowSecrets && d.TaskRole == "" && d.def.text("taskRoleArn") == "":
		return errors.New("task_role: required: set -task-role to the ARN of the role with which the task reads its secrets")
	}
	return nil
}

// checkLimits checks the result against the limits and rules of ECS.
func (d *decorator) checkLimits() error {
	var all []object
	if err := d.def.get("containerDefinitions", &all); err != nil {
		return err
	}
	if len(all) > maxContainers {
		return fmt.Errorf("containerDefinitions: %d containers, including %d for the mesh, but ECS allows %d: move some to another task",
			len(all), len(all)-len(d.containers), maxContainers)
	}
	if size := len(rawJSON(d.def)); size > maxRegistered {
		return fmt.Errorf("the task definition has %d bytes, but ECS allows %d", size, maxRegistered)
	}
	if err := d.validate(); err != nil {
		return fmt.Errorf("ECS would reject the %w", err)
	}
	return nil
}

func (d *decorator) loggingIn() bool { return d.Login == nil || *d.Login }

func (d *decorator) transparent() bool { return d.Transparent != nil && *d.Transparent }
