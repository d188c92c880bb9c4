// Package ecstask runs ECS tasks that have no client agent beside the servers of a test: the containers that consul-ecs has in
// such a task, as processes of this machine. They are all at 127.0.0.1, so that each task has ports of its own.
package ecstask

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
)

const (
	Method   = "iam-ecs-service-token"        // the auth method of tasks
	MetaTask = "consul.hashicorp.com/task-id" // which task logs in
	Region   = "us-west-2"
	Node     = "arn:aws:ecs:" + Region + ":" + awslocal.DemoAccount + ":cluster/" + ecsCluster // of the catalog, which all tasks share
	RolePath = "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/"                    // of roles that may log in

	ecsCluster = "shop"
)

// The containers of a task besides its application.
const (
	MeshInit   = "consul-ecs-mesh-init"
	Dataplane  = "consul-dataplane"
	HealthSync = "consul-ecs-health-sync"
	Sidecar    = "consul-ecs-sidecar" // instead of the others
)

// Controller is the container of the controller's task.
const Controller = "consul-ecs-controller"

// SetUp lets tasks log in, each as the service that its role is named for, and makes their node.
func SetUp(client *api.Client) error {
	_, _, err := client.ACL().AuthMethodCreate(&api.ACLAuthMethod{Name: Method, Type: "aws-iam", MaxTokenTTL: time.Hour, Config: map[string]any{
		"BoundIAMPrincipalARNs": []string{RolePath + "*"}, "EnableIAMEntityDetails": true, "LeaseMetaKey": MetaTask,
	}}, nil)
	if err != nil {
		return err
	}
	rule := &api.ACLBindingRule{AuthMethod: Method, BindType: api.BindingRuleBindTypeService, BindName: "${entity_name}"}
	if _, _, err := client.ACL().BindingRuleCreate(rule, nil); err != nil {
		return err
	}
	_, err = client.Catalog().Register(&api.CatalogRegistration{Node: Node, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}, nil)
	return err
}

// ECS runs tasks.
type ECS struct {
	*taskrun.Runner
	dir, hosts string
	fixedHosts string // for sidecars, which drop root
	servers    cluster.Ports
	ports      []int // that no task has yet
	docker     bool
}

const taskPorts = 5

// New returns an ECS of a started local AWS, whose tasks register with the servers of c. What it keeps is in dir, with a
// consul-ecs that it builds. It is to be closed. There is room for a number of tasks, whose health checks run each interval.
func New(dir string, aws *awslocal.Server, c *cluster.Cluster, tasks int, interval time.Duration) (*ECS, error) {
	if err := programs.Build(filepath.Join(dir, "consul-ecs"), "cmd/consul-ecs"); err != nil {
		return nil, err
	}
	e := &ECS{dir: dir, hosts: c.Hosts(), fixedHosts: c.FixedHosts(), servers: c.Ports}
	return e, e.open(aws, tasks, interval)
}

func (e *ECS) open(aws *awslocal.Server, tasks int, interval time.Duration) (err error) {
	if e.ports, err = freeport.Take(taskPorts * tasks); err != nil { // at once: a port that nobody has opened yet could be given out again
		return err
	}
	images := map[string]taskrun.Image{
		"consul-ecs": {Path: []string{e.dir}}, releasedImage: {Path: []string{filepath.Join(e.dir, releasedImage)}},
	}
	e.Runner, err = taskrun.New(aws, taskrun.Options{Dir: e.dir, HealthInterval: interval, RestartPeriod: time.Millisecond, Images: images})
	return err
}

const releasedImage = "released"

// AddRelease builds the consul-ecs of the last release, for Service.Released.
func (e *ECS) AddRelease() error {
	program, err := programs.Release("consul-ecs", programs.LastRelease)
	if err != nil {
		return err
	}
	dir := filepath.Join(e.dir, releasedImage)
	return errors.Join(os.Mkdir(dir, 0o755), os.Symlink(program, filepath.Join(dir, "consul-ecs")))
}

// Service is what a task runs.
type Service struct {
	Name     string // also of its role
	Port     int    // of the application, which the task itself does not have
	Upstream string // the service that it calls
	Envoy    string // a program that is the proxy; "" is the built-in one
	ServerID string // that its logins sign; "" for that of the servers
	Sidecar  bool   // the task has one container of the mesh
	Released bool   // the task runs the program of AddRelease
	Restarts bool   // ECS restarts that container after its end
	LogLevel string // default is INFO
}

// Run starts the task of a service, and returns where its application calls the upstream. Containers start once placed is
// closed; nil is at once.
func (e *ECS) Run(s Service, placed <-chan struct{}) (task *taskrun.Task, upstream string, err error) {
	bind, ports, dir, err := e.reserve(s.Name)
	if err != nil {
		return nil, "", err
	}
	public, ready, lifecycle, calls, admin := ports[0], ports[1], ports[2], ports[3], ports[4]
	hosts := e.hosts
	if s.Sidecar {
		hosts = e.fixedHosts
	}
	type object = map[string]any
	servers := object{
		"hosts": hosts, "http": object{"port": e.servers.HTTP, "https": false}, "grpc": object{"port": e.servers.GRPC, "tls": false},
	}
	upstreams := []object{{"destinationName": s.Upstream, "localBindAddress": bind, "localBindPort": calls}}
	config, err := json.Marshal(object{
		"bootstrapDir":     dir,
		"logLevel":         cmp.Or(s.LogLevel, "INFO"),
		"consulLogin":      object{"enabled": true, "method": Method, "serverIdHeaderValue": s.ServerID},
		"consulServers":    servers,
		"service":          object{"name": s.Name, "port": s.Port},
		"transparentProxy": object{"enabled": false},
		"proxy": object{
			"publicListenerPort": public, "healthCheckPort": ready, "config": object{"bind_address": bind},
			"upstreams": upstreams,
		},
	})
	if err != nil {
		return nil, "", err
	}
	d := definition(s.Name, dir, ready, lifecycle)
	if s.Sidecar {
		d.Containers = []taskdef.Container{d.Containers[0], sidecar(s.Envoy, admin)}
		if s.Restarts {
			d.Containers[1].RestartPolicy = &taskdef.RestartPolicy{Enabled: new(true)}
		}
	} else if s.Envoy != "" {
		proxy := &d.Containers[slices.IndexFunc(d.Containers, func(c taskdef.Container) bool { return c.Name == Dataplane })]
		proxy.Command = append(proxy.Command, "-envoy-executable-path", s.Envoy, "-envoy-admin-bind-port", strconv.Itoa(admin), "-envoy-concurrency", "1")
	}
	for i, c := range d.Containers {
		if s.Released && c.Image != "" {
			d.Containers[i].Image = releasedImage
		}
	}
	d.Containers[0].LinuxParameters.InitProcessEnabled = e.docker // as PID 1, sleep would ignore SIGTERM
	if e.docker && !s.Sidecar {
		shareVolume(d)
	}
	task, err = e.Runner.Run(taskrun.Spec{
		Definition: d, Cluster: ecsCluster, Region: Region, Start: placed,
		Environment: []string{"CONSUL_ECS_CONFIG_JSON=" + string(config)},
	})
	if err == nil && e.docker {
		bind = task.IPv4
	}
	return task, bind + ":" + strconv.Itoa(calls), err
}

// reserve returns where the next task listens, and its directory.
func (e *ECS) reserve(service string) (bind string, ports []int, dir string, err error) {
	if e.docker {
		return "0.0.0.0", []int{2000, 2001, 2002, 2003, 2004}, e.dir, nil
	}
	if len(e.ports) < taskPorts {
		return "", nil, "", errors.New("there is no room for another task")
	}
	ports, e.ports = e.ports[:taskPorts], e.ports[taskPorts:]
	dir, err = os.MkdirTemp(e.dir, service+"-")
	return "127.0.0.1", ports, dir, err
}

// RunController starts the controller of the ECS cluster, which SetUp replaces in tests without one.
func (e *ECS) RunController(token string) (*taskrun.Task, error) {
	type object = map[string]any
	config, err := json.Marshal(object{
		"bootstrapDir":  e.dir,
		"consulServers": object{"hosts": e.hosts, "http": object{"port": e.servers.HTTP, "https": false}, "grpc": object{"port": e.servers.GRPC, "tls": false}},
		"controller":    object{"iamRolePath": "/consul-ecs/"},
	})
	if err != nil {
		return nil, err
	}
	return e.Runner.Run(taskrun.Spec{
		Definition: &taskdef.Definition{
			Family: Controller, TaskRoleARN: "arn:aws:iam::" + awslocal.DemoAccount + ":role/controller",
			Containers: []taskdef.Container{{Name: Controller, Image: "consul-ecs", Command: []string{"consul-ecs", "controller"}}},
		},
		Cluster: ecsCluster, Region: Region,
		Environment: []string{"CONSUL_ECS_CONFIG_JSON=" + string(config), "CONSUL_HTTP_TOKEN=" + token},
	})
}

// definition is the task of a service whose application runs elsewhere.
func definition(service, dir string, ready, lifecycle int) *taskdef.Definition {
	const image = "consul-ecs"
	no := false
	initialized := []taskdef.Dependency{{Container: MeshInit, Condition: taskdef.ConditionSuccess}}
	return &taskdef.Definition{
		Family: service, TaskRoleARN: RolePath + service,
		Containers: []taskdef.Container{
			{Name: "app", Command: []string{"sleep", "infinity"}},
			{Name: MeshInit, Image: image, Essential: &no, Command: []string{"consul-ecs", "mesh-init"}},
			{
				Name: Dataplane, Image: image, DependsOn: initialized,
				Command: []string{
					"consul-ecs", "dataplane", "-config-file", filepath.Join(dir, "consul-dataplane.json"), "-graceful-port", strconv.Itoa(lifecycle),
				},
				HealthCheck: &taskdef.HealthCheck{Command: []string{"CMD", "consul-ecs", "net-dial", "127.0.0.1:" + strconv.Itoa(ready)}, Retries: 10, Timeout: 30},
			},
			{Name: HealthSync, Image: image, DependsOn: initialized, Command: []string{"consul-ecs", "health-sync"}},
		},
	}
}

// sidecar is the container that replaces the others.
func sidecar(envoy string, admin int) taskdef.Container {
	return taskdef.Container{
		Name: Sidecar, Image: "consul-ecs",
		Command: []string{
			"env", "DP_ENVOY_EXECUTABLE_PATH=" + envoy, "DP_ENVOY_ADMIN_BIND_PORT=" + strconv.Itoa(admin), "DP_ENVOY_CONCURRENCY=1",
			"consul-ecs", "sidecar",
		},
		HealthCheck: &taskdef.HealthCheck{Command: []string{"CMD", "consul-ecs", "health"}, Retries: 10, Timeout: 30},
	}
}

// Proxy returns the name of the container with a task's proxy.
func Proxy(task *taskrun.Task) string { return cmp.Or(task.Container(Sidecar).Name, Dataplane) }

// Ended returns an error unless the containers of a task that has stopped have ended as they should.
func Ended(task *taskrun.Task) error {
	var failed error
	for _, name := range []string{MeshInit, Dataplane, HealthSync, Sidecar} {
		if c := task.Container(name); c.ExitCode != 0 || c.Reason != "" {
			failed = errors.Join(failed, errors.New(name+" has failed: "+c.Reason+"\n"+task.Log(name)))
		}
	}
	return failed
}
