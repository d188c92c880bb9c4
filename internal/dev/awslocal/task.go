package awslocal

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Statuses of tasks, containers and health checks.
const (
	Pending   = "PENDING"
	Running   = "RUNNING"
	Stopping  = "STOPPING"
	Stopped   = "STOPPED"
	Healthy   = "HEALTHY"
	Unhealthy = "UNHEALTHY"
	Unknown   = "UNKNOWN"

	// Only tasks behind a load balancer have these, and only in the ECS API.
	Activating   = "ACTIVATING"
	Deactivating = "DEACTIVATING"
)

const (
	stoppedTaskTTL = time.Hour // time for which ECS returns a stopped task
	maxStopped     = 10_000
)

// Access is how a task can be reached.
type Access struct {
	SecurityGroups []string // IDs, as named in its awsvpcConfiguration
	Exec           bool     // enableExecuteCommand
}

// Groups returns the security groups of the task's network interface: the default group unless the task names any.
func (a Access) Groups() []string {
	if len(a.SecurityGroups) == 0 {
		return []string{defaultGroup}
	}
	return a.SecurityGroups
}

// Binding is a port of this machine that stands for a port of a container, as in the network mode bridge.
type Binding struct {
	ContainerPort int `json:"containerPort"`
	HostPort      int `json:"hostPort"`
}

// TaskSpec describes a task for StartTask.
type TaskSpec struct {
	Access
	Role       string               // ARN of the task role, or the name if unique across accounts
	Cluster    string               // default is "default"
	Family     string               // family of the task definition; default is the name of the role
	Revision   int                  // revision of the task definition; default is 1
	Region     string               // default is "us-east-1"
	Zone       string               // availability zone, one of the region's three; default is the first
	LaunchType string               // default is "FARGATE"; with "EC2" the metadata has the name of the cluster instead of its ARN
	CPUUnits   int64                // of the task; 0 is no limit
	MemoryMiB  int64                // of the task; 0 is no limit
	IPv4       string               // address of the network interface; default is 127.0.0.1
	Containers []string             // names; default is one container with the name of the family
	Optional   []string             // names of the containers that are not essential
	Images     map[string]string    // of the containers, by name; optional
	Bindings   map[string][]Binding // of the containers, by name; optional
	Tags       map[string]string    // of the task
	Group      string               // default is "family:" with the family
	StartedBy  string

	// Pending is set by callers that run the containers and report each status with SetContainer. Otherwise all
	// containers are running immediately.
	Pending bool
	// Local is the URL of the credential and metadata endpoints for the containers; default is the URL of the server.
	Local string
	// Stop is called in a new goroutine when ECS stops the containers. If nil, the task stops immediately.
	Stop func(reason string)
}

// Task is an ECS task.
type Task struct {
	ARN            string // arn:aws:ecs:<region>:<account>:task/<cluster>/<id>
	ID             string // 32 hexadecimal digits
	CredentialsURI string // absolute, for AWS_CONTAINER_CREDENTIALS_FULL_URI
	MetadataURI    string // of the first container, for ECS_CONTAINER_METADATA_URI_V4

	containers string // MetadataURI without the container number
}

// ContainerMetadataURI returns ECS_CONTAINER_METADATA_URI_V4 for the container with an index in TaskSpec.Containers.
func (t Task) ContainerMetadataURI(number int) string {
	return fmt.Sprintf("%s-%010d", t.containers, number)
}

// Container is the state of a container.
type Container struct {
	Name     string
	Desired  string // Running or Stopped
	Known    string // Pending, Running or Stopped
	Health   string // Healthy, Unhealthy, Unknown, or "" without a health check
	ExitCode int    // for a stopped container
	Reason   string // reason for the stop in addition to the exit code; may be empty
	Restarts int    // by its restart policy

	started, finished, healthSince time.Time
}

// task is the state of a task. The fields above the first blank line are immutable.
type task struct {
	Task
	spec          TaskSpec
	role          *identity
	sequence      uint64 // number of the task, in the order of the start
	created       time.Time
	credentialsID string

	hidden     bool   // not returned by the ECS API
	desired    string // Running or Stopped
	ended      bool
	retired    bool   // due for maintenance
	reason     string // stopped reason
	code       string // stop code
	containers []Container
	targets    []taskTarget
	drainProxy func()   // of Service Connect; nil without it, and once it has drained
	groups     []string // IDs of security groups
	started    time.Time
	stopping   time.Time
	signaled   time.Time // when the containers began to stop
	stopped    time.Time
	current    *credential // latest credentials

	overrides      taskOverride
	protectedUntil time.Time // the expiry of its scale-in protection
}

var regionPattern = newPattern(`^[a-z]{2}(-[a-z]+)+-[0-9]$`)

// StartTask starts a task with the credentials of a role, valid until StopTask. The server has to be started, and the
// role has to trust ecs-tasks.amazonaws.com.
func (s *Server) StartTask(spec TaskSpec) (Task, error) {
	role, err := s.directory.taskRole(spec.Role)
	if err != nil {
		return Task{}, err
	}
	spec = spec.withDefaults(role)
	if err := spec.validate(); err != nil {
		return Task{}, err
	}
	base := cmp.Or(spec.Local, s.URL())
	if base == "" {
		return Task{}, fmt.Errorf("start task: the local AWS is not started")
	}
	now := s.now().UTC()
	id := hex.EncodeToString(randomBytes(16))
	t := &task{spec: spec, role: role, created: now, desired: Running, credentialsID: uuid.NewV4().String(), groups: spec.Groups()}
	t.Task = Task{
		ARN:            fmt.Sprintf("arn:aws:ecs:%s:%s:task/%s/%s", spec.Region, role.account, spec.Cluster, id),
		ID:             id,
		CredentialsURI: base + credentialsPath + t.credentialsID,
		MetadataURI:    base + metadataPath + id,
	}
	t.Task.containers = t.MetadataURI
	for _, name := range spec.Containers {
		c := Container{Name: name, Desired: Running, Known: Pending}
		if !spec.Pending {
			c.Known, c.started, t.started = Running, now, now
		}
		t.containers = append(t.containers, c)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetStopped(now)
	s.sequence++
	t.sequence = s.sequence
	s.tasks[id], s.byCredentials[t.credentialsID] = t, t
	if !spec.Pending {
		s.registerTargets(t)
	}
	return t.Task, nil
}

// forgetStopped removes tasks that stopped more than stoppedTaskTTL ago. The caller holds s.mu.
func (s *Server) forgetStopped(now time.Time) {
	stopped := 0
	for id, t := range s.tasks {
		if !t.ended {
			continue
		}
		if stopped++; stopped > maxStopped || now.Sub(t.stopped) > stoppedTaskTTL {
			delete(s.tasks, id)
		}
	}
}

// HideTask hides a task from ListTasks and DescribeTasks, or shows it again. The ECS API is eventually consistent: it
// may not return a running task for minutes.
func (s *Server) HideTask(id string, hidden bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[id]; t != nil {
		t.hidden = hidden
	}
}

// SetContainer updates the state of the container c.Name of a running task.
func (s *Server) SetContainer(id string, c Container) error {
	now := s.now().UTC()
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[id]
	if t == nil || t.ended {
		return fmt.Errorf("set container: no task %q is running", id)
	}
	i := slices.IndexFunc(t.containers, func(have Container) bool { return have.Name == c.Name })
	if i < 0 {
		return fmt.Errorf("set container: task %s has no container %q", id, c.Name)
	}
	have := t.containers[i]
	c.started, c.finished, c.healthSince = have.started, have.finished, have.healthSince
	if c.started.IsZero() && c.Known == Running {
		c.started = now
	}
	if c.finished.IsZero() && c.Known == Stopped {
		c.finished = now
	}
	if c.Health != have.Health {
		c.healthSince = now
	}
	t.containers[i] = c
	if t.started.IsZero() && t.status() == Running {
		t.started = now
		s.registerTargets(t)
	}
	s.wakeService(t)
	return nil
}

// SetHealth sets the health status of a container of a running task.
func (s *Server) SetHealth(id, container, health string) error {
	for _, c := range s.Containers(id) {
		if c.Name == container {
			c.Health = health
			return s.SetContainer(id, c)
		}
	}
	return fmt.Errorf("set health: no task %q has a container %q", id, container)
}

// Containers returns the containers of a running or recently stopped task.
func (s *Server) Containers(id string) []Container {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[id]; t != nil {
		return slices.Clone(t.containers)
	}
	return nil
}

// wakeService lets the service of a task react to its change. The caller holds s.mu.
func (s *Server) wakeService(t *task) {
	if v := s.services[t.service().arn()]; v != nil {
		v.wake()
	}
}

// status returns the last status of the task in the ECS API.
func (t *task) status() string {
	status := t.agentStatus()
	switch {
	case t.deactivating():
		return Deactivating
	case status == Running && t.activating():
		return Activating
	}
	return status
}

// agentDesired returns the desired status in the task metadata.
func (t *task) agentDesired() string {
	if t.deactivating() {
		return Running
	}
	return t.desired
}

// agentStatus returns the known status in the task metadata.
func (t *task) agentStatus() string {
	pending := slices.ContainsFunc(t.containers, func(c Container) bool { return c.Known == Pending })
	switch {
	case t.ended:
		return Stopped
	case t.agentDesired() == Stopped:
		return Stopping
	case pending:
		return Pending
	default:
		return Running
	}
}

// health returns the health status of the task, based on its essential containers with a health check.
func (t *task) health() string {
	var all []string
	for _, c := range t.containers {
		if t.countsHealth(c) {
			all = append(all, c.Health)
		}
	}
	switch {
	case slices.Contains(all, Unhealthy):
		return Unhealthy
	case len(all) == 0 || slices.Contains(all, Unknown):
		return Unknown
	default:
		return Healthy
	}
}

// countsHealth reports whether a container has a health check that counts for its task.
func (t *task) countsHealth(c Container) bool {
	return c.Health != "" && !slices.Contains(t.spec.Optional, c.Name)
}

func (spec TaskSpec) withDefaults(role *identity) TaskSpec {
	spec.Cluster = cmp.Or(spec.Cluster, "default")
	spec.Family = cmp.Or(spec.Family, role.name)
	spec.Revision = cmp.Or(spec.Revision, 1)
	spec.Region = cmp.Or(spec.Region, "us-east-1")
	spec.Zone = cmp.Or(spec.Zone, spec.Region+zones[:1])
	spec.LaunchType = cmp.Or(spec.LaunchType, taskdef.Fargate)
	spec.IPv4 = cmp.Or(spec.IPv4, "127.0.0.1")
	spec.Group = cmp.Or(spec.Group, "family:"+spec.Family)
	spec.Tags = maps.Clone(spec.Tags)
	spec.Containers = slices.Clone(spec.Containers)
	spec.Optional = slices.Clone(spec.Optional)
	if len(spec.Containers) == 0 {
		spec.Containers = []string{spec.Family}
	}
	return spec
}

func (spec TaskSpec) validate() error {
	for _, name := range append([]string{spec.Cluster, spec.Family}, spec.Containers...) {
		if !taskdef.ValidName(name) {
			return fmt.Errorf("start task: %q is not a name of 1 to 255 letters, digits, '-' or '_'", name)
		}
	}
	if !regionPattern.MatchString(spec.Region) {
		return fmt.Errorf("start task: %q is not a region", spec.Region)
	}
	if letter, ok := strings.CutPrefix(spec.Zone, spec.Region); !ok || len(letter) != 1 || !strings.Contains(zones, letter) {
		return fmt.Errorf("start task: %q is not an availability zone of %s", spec.Zone, spec.Region)
	}
	if spec.LaunchType != taskdef.Fargate && spec.LaunchType != taskdef.EC2 {
		return fmt.Errorf("start task: launch type %q must be FARGATE or EC2", spec.LaunchType)
	}
	if ip, err := netip.ParseAddr(spec.IPv4); err != nil || !ip.Is4() {
		return fmt.Errorf("start task: %q is not an IPv4 address", spec.IPv4)
	}
	userTags := maps.Clone(spec.Tags)
	delete(userTags, clusterTag)
	delete(userTags, serviceTag)
	if err := checkTags("tags", userTags); err != nil {
		return fmt.Errorf("start task: %w", err)
	}
	return nil
}
