//go:build ci || release

package advice

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	ecsARN      = "arn:aws:ecs:us-west-2:123456789012:"
	brokenImage = "app:broken"
)

type object = map[string]any

// service is an ECS service with at most one desired task, and its application.
type service struct {
	name         string
	port         int // that it maps
	desired      int
	inCloudMap   bool
	loadBalanced bool
	pools        bool // it keeps its connections for as long as a task runs
	calls        []*call
	lastRun      *host // of a job that is scaled to zero between its runs

	scalesOnMesh     bool // its scaling policy follows a metric of the sidecar
	scaleInSuspended bool

	stack       stack
	deployments []*deployment // the primary one first
}

// stack is what the team's repository has for a service.
type stack struct {
	image   string
	env     map[string]string // HOST, PORT, and the address of each call
	sidecar *sidecar
	groups  []string
	connect connectConfig
}

// connectConfig is the serviceConnectConfiguration of the ECS API.
type connectConfig struct {
	Enabled   bool          `json:"enabled"`
	Namespace string        `json:"namespace,omitempty"`
	Services  []connectPort `json:"services,omitempty"`
}

type connectPort struct {
	PortName      string  `json:"portName"`
	DiscoveryName string  `json:"discoveryName"`
	ClientAliases []alias `json:"clientAliases"`
}

type alias struct {
	DNSName string `json:"dnsName"`
	Port    int    `json:"port"`
}

func (c connectConfig) aliases() (all []alias) {
	for _, port := range c.Services {
		all = append(all, port.ClientAliases...)
	}
	return all
}

// definition is a registered task definition.
type definition struct {
	arn        string
	text, tags json.RawMessage
	containers []string
	image      string
	env        map[string]string
	sidecar    *sidecar
}

// starts reports whether a task becomes healthy.
func (d *definition) starts(s *service) bool {
	if d.image == brokenImage {
		return false
	}
	if d.sidecar == nil {
		return true
	}
	port := number(d.env["PORT"])
	addressInUse := d.env["HOST"] == anyAddress && d.sidecar.listen != "" && port == s.port
	return port == d.sidecar.localPort(s) && !addressInUse
}

type deployment struct {
	*definition
	id      string
	created int64
	groups  []string
	connect connectConfig
	known   []alias // those that existed when it began
}

type taskState int

const (
	starting taskState = iota
	serving
	draining // for a load balancer; it still calls and serves
	stopped
)

type task struct {
	*host
	id               string
	service          *service
	deployment       *deployment
	state            taskState
	created, ended   time.Time
	protectedUntil   time.Time
	pooledOnOldPaths map[*call]*task // by the task at the other end
}

func (t *task) runs() bool { return t.state == serving || t.state == draining }

func (w *world) service(name string) *service {
	return w.services[slices.IndexFunc(w.services, func(s *service) bool { return s.name == name })]
}

func (w *world) tasksWhere(matches func(*task) bool) []*task {
	return slices.DeleteFunc(slices.Clone(w.tasks), func(t *task) bool { return !matches(t) })
}

func (w *world) running(s *service) []*task {
	return w.tasksWhere(func(t *task) bool { return t.service == s && t.runs() })
}

// register is RegisterTaskDefinition. settings are those with which the team has added the sidecar, if any.
func (w *world) register(text []byte, settings *sidecar) *definition {
	var parsed struct {
		Family               string
		ContainerDefinitions []struct {
			Name, Image string
			Environment []struct{ Name, Value string }
		}
	}
	var fields map[string]json.RawMessage
	w.decode(text, &parsed)
	w.decode(text, &fields)

	revision := len(w.definitions) + 1
	d := &definition{arn: fmt.Sprint(ecsARN, "task-definition/", parsed.Family, ":", revision), env: map[string]string{}, tags: fields["tags"]}
	if settings != nil {
		d.sidecar = &sidecar{namePorts: settings.namePorts, listen: settings.listen, upstreams: maps.Clone(settings.upstreams)}
	}
	for _, c := range parsed.ContainerDefinitions {
		d.containers = append(d.containers, c.Name)
		if c.Name == "app" {
			d.image = c.Image
			for _, variable := range c.Environment {
				d.env[variable.Name] = variable.Value
			}
		}
	}

	delete(fields, "tags")
	fields["taskDefinitionArn"] = w.encode(d.arn)
	fields["revision"] = w.encode(revision)
	d.text = w.encode(fields)
	w.definitions[d.arn] = d
	return d
}

// update begins a deployment.
func (w *world) update(s *service, d deployment) {
	w.deploymentCount++
	d.id = fmt.Sprint("ecs-svc/", w.deploymentCount)
	d.created = w.now.Unix() + int64(w.deploymentCount)
	d.known = nil
	s.deployments = slices.Insert(s.deployments, 0, &d)
	for _, other := range w.services {
		for _, active := range other.deployments {
			if d.connect.Enabled {
				d.known = append(d.known, active.connect.aliases()...)
			}
		}
	}
}

// schedule is one round of the scheduler, in which new tasks may become healthy. It reports whether more can happen.
func (w *world) schedule() (busy bool) {
	for _, s := range w.services {
		busy = w.stopOldTasks(s) || busy
	}
	for _, s := range w.services {
		busy = w.startNewTask(s) || busy
	}
	if busy {
		w.checkCalls()
	}
	return busy
}

func (w *world) settle() {
	for busy := true; busy; {
		busy = w.schedule()
	}
}

func (w *world) primaryTasks(s *service) []*task {
	return w.tasksWhere(func(t *task) bool { return t.deployment == s.deployments[0] && t.state != stopped })
}

func (w *world) startNewTask(s *service) (busy bool) {
	d := s.deployments[0]
	switch tasks := w.primaryTasks(s); {
	case s.desired == 0 || w.noCapacity:
		return false
	case len(tasks) == 0:
		w.tasks = append(w.tasks, &task{
			host: w.addHost(0, ecsARN+"attachment/1", d.groups...), id: fmt.Sprintf("%032x", len(w.tasks)+1),
			service: s, deployment: d, created: w.now, pooledOnOldPaths: map[*call]*task{},
		})
	case tasks[0].state != starting || !d.starts(s) || d.sidecar != nil && w.serversDown:
		return false
	case w.chance(2):
		tasks[0].state = serving
		w.join(tasks[0])
	}
	return true
}

func (w *world) stopOldTasks(s *service) (busy bool) {
	replaced := s.desired == 0 || slices.ContainsFunc(w.primaryTasks(s), (*task).runs)
	for _, t := range w.tasksWhere(func(t *task) bool { return t.service == s && t.state != stopped }) {
		wanted := t.deployment == s.deployments[0] && s.desired > 0
		if wanted || t.state == serving && (!replaced || !t.protectedUntil.IsZero()) {
			continue
		}
		busy = true
		if t.state == serving && s.loadBalanced && w.drains {
			t.state = draining
			continue
		}
		w.deregister(t)
		t.state = stopped
		t.ended = w.now
		t.gone = true
	}

	primary := s.deployments[0]
	s.deployments = slices.DeleteFunc(s.deployments, func(d *deployment) bool {
		return d != primary && len(w.tasksWhere(func(t *task) bool { return t.deployment == d && t.state < draining })) == 0
	})
	return busy
}
