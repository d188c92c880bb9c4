// Package dataplanetask builds the definitions of tasks that run consul-ecs mesh-init, dataplane and health-sync in separate containers.
// HashiCorp's modules write such definitions, and so did lictor task-definition -kind dataplane until 0.7.0.
package dataplanetask

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	meshInit   = "consul-ecs-mesh-init"
	dataplane  = "consul-dataplane"
	healthSync = "consul-ecs-health-sync"
	ready      = "consul-ecs-ready"
	volume     = "consul_data"
	binary     = "/consul/consul-ecs"

	defaultEnvoyImage = "docker.io/envoyproxy/envoy:v1.40.2"
)

type object = map[string]any

// Generate returns the output of generate for arguments of lictor task-definition, of which the last is the file. For -kind dataplane
// it has a sidecar generated, and replaces that. -envoy-image or -proxy envoy then selects Envoy.
func Generate(args []string, generate func(args []string) ([]byte, error)) ([]byte, error) {
	if lastValue(args, "-kind") != "dataplane" {
		return generate(args)
	}
	envoyImage := lastValue(args, "-envoy-image")
	switch lastValue(args, "-proxy") {
	case ecsconfig.ProxyEnvoy:
		envoyImage = cmp.Or(envoyImage, defaultEnvoyImage)
	case ecsconfig.ProxyBuiltin:
		envoyImage = ""
	}

	args = slices.Insert(slices.Clone(args), len(args)-1, "-kind=sidecar", "-proxy=builtin", "-agents-wait=false")
	definition, err := generate(args)
	if err != nil {
		return nil, err
	}
	return FromSidecar(definition, Options{EnvoyImage: envoyImage, NoDrain: lastValue(args, "-shutdown-delay") != ""})
}

func lastValue(args []string, flag string) (value string) {
	for i, arg := range args {
		if rest, found := strings.CutPrefix(arg, flag+"="); found {
			value = rest
		} else if arg == flag && i+1 < len(args) {
			value = args[i+1]
		}
	}
	return value
}

// Options are the choices that a sidecar's definition does not have.
type Options struct {
	EnvoyImage string // "" is the built-in proxy
	NoDrain    bool   // leaves out consul-ecs-drain
}

// FromSidecar replaces the sidecar in a generated definition with the containers of a dataplane that has the same settings.
func FromSidecar(definition []byte, options Options) ([]byte, error) {
	var typed taskdef.Definition
	var task object
	if err := errors.Join(json.Unmarshal(definition, &typed), json.Unmarshal(definition, &task)); err != nil {
		return nil, fmt.Errorf("%w: %s", err, definition)
	}
	i := slices.IndexFunc(typed.Containers, func(c taskdef.Container) bool { return c.IsSidecar() })
	if i < 0 {
		return nil, fmt.Errorf("the definition has no sidecar: %s", definition)
	}

	all := task["containerDefinitions"].([]any)
	b := builder{Options: options, sidecar: typed.Containers[i], drain: typed.Containers[len(all)-1], longestStop: 30, maxStop: 1 << 30}
	if slices.Contains(typed.RequiresCompatibilities, "FARGATE") {
		b.maxStop = 120
	}
	if err := b.readConfig(); err != nil {
		return nil, err
	}
	containers := slices.Clone(all[:i])
	for _, c := range containers {
		b.editOwn(c.(object))
	}
	for _, c := range b.containers() {
		if logs := all[i].(object)["logConfiguration"]; logs != nil {
			c["logConfiguration"] = logs
		}
		if task["memory"] == nil {
			c["memoryReservation"] = 48
		}
		containers = append(containers, c)
	}
	task["containerDefinitions"] = containers

	if !slices.ContainsFunc(typed.Volumes, func(v taskdef.Volume) bool { return v.Name == volume }) {
		add(task, "volumes", object{"name": volume})
	}
	if service := b.config.Service; service.Partition == "" { // with one, the sidecar's task has the tags too
		add(task, "tags", object{"key": ecsconfig.TagMesh, "value": "true"})
		if service.Name != typed.Family {
			add(task, "tags", object{"key": ecsconfig.TagServiceName, "value": service.Name})
		}
	}
	return json.MarshalIndent(task, "", "  ")
}

func add(o object, key string, values ...any) {
	list, _ := o[key].([]any)
	o[key] = append(list, values...)
}

type builder struct {
	Options
	sidecar taskdef.Container
	drain   taskdef.Container // the sidecar again if the task has no container that drains
	config  *ecsconfig.Config
	text    string // of config

	apps                 []string
	longestStop, maxStop int // in seconds
}

func (b *builder) readConfig() error {
	text, err := ecsconfig.SidecarJSON(b.sidecar.Getenv)
	if err != nil {
		return err
	}
	var config object
	if err := json.Unmarshal(text, &config); err != nil {
		return err
	}
	config["bootstrapDir"] = "/consul"
	if text, err = json.Marshal(config); err != nil {
		return err
	}
	b.text = string(text)
	b.config, err = ecsconfig.Parse(text)
	return err
}

func after(container, condition string) object {
	return object{"containerName": container, "condition": condition}
}

// editOwn makes a container that waits for the sidecar wait for the dataplane.
func (b *builder) editOwn(c object) {
	if seconds, ok := c["stopTimeout"].(float64); ok {
		b.longestStop = max(b.longestStop, int(seconds))
	}
	awaited, _ := c["dependsOn"].([]any)
	if i := slices.IndexFunc(awaited, func(d any) bool { return d.(object)["containerName"] == b.sidecar.Name }); i >= 0 {
		c["dependsOn"] = slices.Delete(awaited, i, i+1)
		add(c, "dependsOn", after(meshInit, "SUCCESS"), after(dataplane, "START"), after(ready, "COMPLETE"))
		b.apps = append(b.apps, c["name"].(string))
	}
}

func (b *builder) containers() []object {
	image, readyAddress := b.sidecar.Image, fmt.Sprint("127.0.0.1:", cmp.Or(b.config.Proxy.HealthCheckPort, 22000))
	environment := []object{{"name": ecsconfig.EnvironmentVariable, "value": b.text}}
	mount := func(readOnly bool) []object {
		return []object{{"sourceVolume": volume, "containerPath": "/consul", "readOnly": readOnly}}
	}
	initialized := []object{after(meshInit, "SUCCESS")}

	first := object{
		"name": meshInit, "image": image, "essential": false, "command": []string{"mesh-init"}, "environment": environment,
		"mountPoints": mount(false), "linuxParameters": object{"initProcessEnabled": true},
	}
	proxy := object{
		"name": dataplane, "image": cmp.Or(b.EnvoyImage, image), "essential": true, "entryPoint": []string{binary, "dataplane"},
		"command":     []any{"-config-file", "/consul/consul-dataplane.json"},
		"environment": []object{{"name": ecsconfig.ApplicationVariable, "value": strings.Join(b.apps, ",")}},
		"mountPoints": mount(true), "dependsOn": initialized, "stopTimeout": min(b.longestStop+10, b.maxStop),
		"healthCheck": object{
			"command": []string{"CMD", binary, "net-dial", readyAddress}, "interval": 5, "timeout": 5, "retries": 10, "startPeriod": 60,
		},
		"ulimits": []object{{"name": "nofile", "softLimit": 1 << 20, "hardLimit": 1 << 20}},
	}
	last := object{
		"name": healthSync, "image": image, "essential": true, "command": []string{"health-sync"}, "environment": environment,
		"mountPoints": mount(true), "dependsOn": initialized, "stopTimeout": min(b.longestStop+40, b.maxStop),
		"restartPolicy": object{"enabled": true, "ignoredExitCodes": []int{0}, "restartAttemptPeriod": 60},
	}

	if b.EnvoyImage != "" {
		add(proxy, "command", "-envoy-executable-path", "envoy")
	}
	for _, s := range b.sidecar.Secrets {
		if s.Name != ecsconfig.HTTPSCAVariable {
			add(first, "secrets", object{"name": ecsconfig.GRPCCAVariable, "valueFrom": s.ValueFrom})
		}
		if s.Name != ecsconfig.GRPCCAVariable {
			add(first, "secrets", object{"name": ecsconfig.HTTPSCAVariable, "valueFrom": s.ValueFrom})
			add(last, "secrets", object{"name": ecsconfig.HTTPSCAVariable, "valueFrom": s.ValueFrom})
		}
	}
	if b.config.Transparent() { // the redirect rules exclude these containers by user ID
		first["user"], proxy["user"], last["user"] = "0", "5995", "5996"
		first["linuxParameters"].(object)["capabilities"] = object{"add": []string{"NET_ADMIN"}}
	}
	if len(b.config.Names.Ports) > 0 { // root lets the group 0 write the task's hosts file
		first["user"], proxy["user"] = "0", "65532:0"
	}
	if b.hasLowPort() {
		proxy["systemControls"] = []object{{"namespace": taskdef.UnprivilegedPortStart, "value": "0"}}
	}

	all := []object{first, proxy, last}
	if b.drain.Name != b.sidecar.Name && b.drain.HealthCheck != nil {
		port := cmp.Or(b.config.Application.MovedPort(), b.config.Service.Port)
		last["healthCheck"] = object{
			"command": []string{"CMD", binary, "net-dial", fmt.Sprint("127.0.0.1:", port)}, "interval": 10, "timeout": 10, "retries": 10,
			"startPeriod": 300,
		}
	}
	if b.drain.Name != b.sidecar.Name && !b.NoDrain {
		all = append(all, object{
			"name": b.drain.Name, "image": image, "essential": false, "command": []string{"drain"}, "dependsOn": b.drain.DependsOn,
		})
	}
	return append(all, object{
		"name": ready, "image": image, "essential": false, "command": []string{"await-proxy", readyAddress},
		"dependsOn": []object{after(dataplane, "START")},
	})
}

// hasLowPort reports whether the proxy listens below 1024, which on ECS only root may do.
func (b *builder) hasLowPort() bool {
	ports := slices.Clone(b.config.Names.Ports)
	for _, u := range b.config.Proxy.Upstreams {
		ports = append(ports, u.LocalBindPort)
	}
	if b.config.Application.Listen != "" {
		ports = append(ports, b.config.Service.Port)
	}
	return slices.ContainsFunc(ports, func(port int) bool { return port < 1024 })
}
