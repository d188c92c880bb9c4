package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/dataplanetask"
)

const (
	image          = "consul-ecs"
	appContainer   = "app"
	proxyContainer = "consul-dataplane"
	hostsFile      = "hosts"

	// Services that have only real tasks.
	callerName = "caller"
	calleeName = "callee"
)

// realSpec describes a task that runs the programs of the build, in the task definition that its lictor writes.
type realSpec struct {
	service   string
	upstreams []string
	envoy     string   // "" is the built-in proxy
	flags     []string // of lictor task-definition
	app       int      // the port of an application that runs already; 0 starts an echo server
	sidecar   bool     // consul-ecs sidecar replaces the containers of the kind dataplane
	large     bool     // the task has two vCPUs instead of a quarter, which limits nothing here
	baseline  bool     // the task has the programs of -against

	proxyConfig      object // further keys of the proxy's Config
	loadBalancerPort int    // needs sidecar
	sharedPorts      []int  // the public port and those of upstreams, at the task's own address; needs sidecar and app
}

// realTask is a running task. Its application runs outside of it.
type realTask struct {
	*taskrun.Task
	definition *taskdef.Definition
	began      time.Time
	upstream   string // address of the first upstream's listener
	hosts      string // the task's hosts file
}

// taskPorts are the ports of a real task. Without root all tasks share one network.
type taskPorts struct {
	app, public, ready, graceful, admin int
	upstreams                           []int
	upstreamIP                          string
}

// takePorts needs only one free port for a task with sharedPorts, since a process has too few for a fleet.
func takePorts(spec realSpec, ip string) (taskPorts, error) {
	if shared := spec.sharedPorts; shared != nil {
		free, err := freeport.Take(1)
		if err != nil {
			return taskPorts{}, err
		}
		return taskPorts{app: spec.app, public: shared[0], ready: free[0], upstreams: shared[1:], upstreamIP: ip}, nil
	}
	free, err := freeport.Take(5 + len(spec.upstreams))
	if err != nil {
		return taskPorts{}, err
	}
	return taskPorts{cmp.Or(spec.app, free[0]), free[1], free[2], free[3], free[4], free[5:], "127.0.0.1"}, nil
}

func serviceNames(services []*service) (names []string) {
	for _, s := range services {
		names = append(names, s.name)
	}
	return names
}

func (f *fleet) runReal(spec realSpec) (*realTask, error) {
	ip := taskIP(f.serial.Add(1))
	ports, err := takePorts(spec, ip)
	if err != nil {
		return nil, err
	}
	d, err := f.taskDefinition(spec, ports.app)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(f.dir, spec.service+"-")
	if err != nil {
		return nil, err
	}
	t := &realTask{definition: d, hosts: filepath.Join(dir, hostsFile)}
	if err := errors.Join(os.WriteFile(t.hosts, nil, 0o600), f.localize(d, spec, dir, ip, ports)); err != nil {
		return nil, err
	}
	if spec.sidecar {
		if err := f.useSidecar(d, spec.envoy, ports.admin); err != nil {
			return nil, err
		}
	}
	t.began = time.Now()
	if len(spec.upstreams) > 0 {
		t.upstream = net.JoinHostPort(ports.upstreamIP, strconv.Itoa(ports.upstreams[0]))
	}
	if t.Task, err = f.ecs.Run(taskrun.Spec{Definition: d, Cluster: ecsCluster, Region: region, IPv4: ip}); err != nil {
		return nil, err
	}
	if spec.app != 0 {
		return t, nil
	}
	f.background.Go(func() {
		if err := t.Await(f.ctx, appContainer, taskdef.ConditionStart); err != nil {
			f.fail(fmt.Errorf("%w\n%s", err, t.logs()))
		} else if err := serveEcho(loopback(ports.app), t.Done()); err != nil {
			f.fail(err)
		}
	})
	return t, nil
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func (t *realTask) logs() (text string) {
	for _, c := range t.definition.Containers {
		text += t.Log(c.Name)
	}
	return text
}

// lookUp returns the address of a name in the task's hosts file.
func (t *realTask) lookUp(name string) (string, error) {
	hosts, err := os.ReadFile(t.hosts)
	for line := range strings.Lines(string(hosts)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] != "#" && fields[1] == name {
			return fields[0], nil
		}
	}
	return "", errors.Join(fmt.Errorf("%s is not in the task's hosts file", name), err)
}

func (t *realTask) stop() {
	t.Stop("deployment")
	<-t.Done()
}

func (f *fleet) taskDefinition(spec realSpec, port int) (*taskdef.Definition, error) {
	cpu, memory := "256", "512"
	if spec.large {
		cpu, memory = "2048", "4096"
	}
	input, err := json.Marshal(object{
		"family": spec.service, "cpu": cpu, "memory": memory, "networkMode": "awsvpc",
		"taskRoleArn": rolePath + spec.service, "executionRoleArn": "arn:aws:iam::" + awslocal.DemoAccount + ":role/execution",
		"containerDefinitions": []object{{
			"name": appContainer, "image": "app", "command": []string{"sleep", "infinity"}, "portMappings": []object{{"containerPort": port}},
		}},
	})
	if err != nil {
		return nil, err
	}
	b, taskImage := f.build, image
	if spec.baseline {
		b, taskImage = f.build.against, baselineImage
	}
	args := []string{"task-definition", "-kind", "dataplane", "-consul-ecs-image", taskImage, "-server-addr", f.servers.url(serverIPs[0], "")}
	output, err := dataplanetask.Generate(append(append(args, spec.flags...), "-"), func(args []string) ([]byte, error) {
		var stderr strings.Builder
		cmd := exec.CommandContext(f.ctx, b.program("lictor"), args...)
		cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
		output, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("lictor task-definition: %w: %s", err, &stderr)
		}
		return output, nil
	})
	if err != nil {
		return nil, err
	}
	return taskdef.Decode(output)
}

// localize replaces the volume and the ports of a task definition with those of this machine.
func (f *fleet) localize(d *taskdef.Definition, spec realSpec, dir, ip string, ports taskPorts) (err error) {
	for i := range d.Volumes {
		d.Volumes[i].Host.SourcePath = dir
	}
	replacer := strings.NewReplacer("/consul/", dir+"/", "127.0.0.1:22000", loopback(ports.ready))
	replace := func(args []string) {
		for i, arg := range args {
			args[i] = replacer.Replace(arg)
		}
	}
	for i := range d.Containers {
		c := &d.Containers[i]
		c.MountPoints = nil
		c.Environment = append(c.Environment, taskdef.NameValue{Name: ecsconfig.HostsVariable, Value: filepath.Join(dir, hostsFile)})
		replace(c.EntryPoint)
		replace(c.Command)
		if c.HealthCheck != nil {
			replace(c.HealthCheck.Command)
		}
		if c.Name == proxyContainer {
			c.Command = append(c.Command, "-graceful-port", strconv.Itoa(ports.graceful), "-envoy-admin-bind-port", strconv.Itoa(ports.admin))
			if spec.envoy != "" {
				c.Command = append(c.Command, "-envoy-executable-path", spec.envoy)
			}
		}
		for j, variable := range c.Environment {
			if variable.Name == "CONSUL_ECS_CONFIG_JSON" {
				if c.Environment[j].Value, err = f.localConfig(variable.Value, dir, ip, spec, ports); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (f *fleet) localConfig(original, dir, ip string, spec realSpec, ports taskPorts) (string, error) {
	var config object
	if err := json.Unmarshal([]byte(original), &config); err != nil {
		return "", err
	}
	upstreams := []object{}
	for i, name := range spec.upstreams {
		upstreams = append(upstreams, object{"destinationName": name, "localBindAddress": ports.upstreamIP, "localBindPort": ports.upstreams[i]})
	}
	config["bootstrapDir"] = dir
	if spec.sidecar {
		delete(config, "bootstrapDir") // it would copy its binary there
	}
	if spec.loadBalancerPort != 0 {
		config["application"] = object{"loadBalancerPort": spec.loadBalancerPort}
	}
	config["consulServers"] = object{
		"hosts": "exec=echo " + strings.Join(serverIPs, " "),
		"http":  object{"port": f.servers.httpsPort}, "grpc": object{"port": f.servers.grpcPort},
		"defaults": object{"tls": true, "caCertFile": f.servers.caFile, "tlsServerName": serverName},
	}
	proxyConfig := object{"bind_address": ip}
	maps.Copy(proxyConfig, spec.proxyConfig)
	config["proxy"] = object{
		"publicListenerPort": ports.public, "healthCheckPort": ports.ready, "upstreams": upstreams, "config": proxyConfig,
	}
	text, err := json.Marshal(config)
	return string(text), err
}

// measureReal starts and stops real tasks in the ordinary services.
func (f *fleet) measureReal() error {
	f.logf("real tasks")
	services := f.ordinaryServices()
	delays := make([]float64, len(services)*f.replace)
	u, err := f.measure("real", func() error {
		var group errgroup.Group
		for i := range delays {
			s := services[i%len(services)]
			group.Go(func() error {
				t, err := f.runReal(realSpec{service: s.name, upstreams: serviceNames(s.upstreams)})
				if err != nil {
					return f.failOn(err)
				}
				if err := s.await(f.ctx, func(e endpoints) bool { return e[t.IPv4] }); err != nil {
					return err
				}
				delays[i] = time.Since(t.began).Seconds()
				backoff.For(f.ctx, 2*f.pace)
				t.stop()
				return nil
			})
			backoff.For(f.ctx, f.pace/time.Duration(len(services)))
		}
		err := group.Wait()
		for _, s := range services {
			err = errors.Join(err, s.await(f.ctx, s.isCurrent))
		}
		return err
	})
	if err != nil {
		return err
	}
	f.recordPerTask("real", u, len(delays))
	f.record("real.delay", median(delays))
	return nil
}

// serveEcho returns what it receives, until done is closed.
func serveEcho(address string, done <-chan struct{}) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	go func() {
		<-done
		_ = l.Close()
	}()
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		go func() { // ends when the proxy closes the connection
			defer conn.Close()
			_, _ = io.Copy(conn, io.MultiReader(conn)) // the wrapper prevents splice, which needs two descriptors more
		}()
	}
}

// call opens a connection to the first upstream, and sends and receives 4 KiB.
func (t *realTask) call() (net.Conn, error) {
	const timeout = 10 * time.Second
	conn, err := net.DialTimeout("tcp", t.upstream, timeout)
	if err != nil {
		return nil, err
	}
	message := make([]byte, 4<<10)
	if err = conn.SetDeadline(time.Now().Add(timeout)); err == nil {
		_, err = conn.Write(message)
	}
	if err == nil {
		_, err = io.ReadFull(conn, message)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

func (t *realTask) callAndClose() error {
	conn, err := t.call()
	if err != nil {
		return err
	}
	return conn.Close()
}

// runPair starts a task of the caller and one of the callee, and waits for the first successful call. The callee gets the
// flags.
func (f *fleet) runPair(envoy string, flags ...string) (caller, callee *realTask, err error) {
	upstreams := serviceNames(f.services[1].upstreams)
	if callee, err = f.runReal(realSpec{service: calleeName, upstreams: upstreams, envoy: envoy, flags: flags}); err != nil {
		return nil, nil, err
	}
	upstreams = append([]string{calleeName}, upstreams[:3]...)
	if caller, err = f.runReal(realSpec{service: callerName, upstreams: upstreams, envoy: envoy}); err != nil {
		return nil, nil, err
	}
	if err := poll(f.ctx, "the first call", caller.callAndClose); err != nil {
		return nil, nil, fmt.Errorf("%w\n%s%s", err, caller.logs(), callee.logs())
	}
	return caller, callee, nil
}
