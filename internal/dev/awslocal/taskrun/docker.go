package taskrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"
)

// dockerContainer is a container of a Docker engine.
type dockerContainer struct {
	*Engine
	id         string
	stopSignal string
	copied     chan struct{} // closed after the end of the output
}

// containerConfig is the request that creates a container.
type containerConfig struct {
	Image       string
	Entrypoint  []string            // null is the one of the image
	Cmd         []string            // null is the one of the image, unless there is an Entrypoint
	Env         []string            `json:",omitempty"`
	User        string              `json:",omitempty"`
	WorkingDir  string              `json:",omitempty"`
	Hostname    string              `json:",omitempty"`
	Labels      map[string]string   `json:",omitempty"`
	Healthcheck map[string][]string `json:",omitempty"`
	HostConfig  hostConfig
}

type hostConfig struct {
	NetworkMode       string
	CgroupParent      string         `json:",omitempty"`
	ExtraHosts        []string       `json:",omitempty"`
	Mounts            []mountConfig  `json:",omitempty"`
	ReadonlyRootfs    bool           `json:",omitempty"`
	CPUShares         int            `json:",omitempty"`
	Memory            int64          `json:",omitempty"` // in bytes, as are all sizes of the engine
	MemoryReservation int64          `json:",omitempty"`
	Init              bool           `json:",omitempty"`
	Privileged        bool           `json:",omitempty"`
	CapAdd            []string       `json:",omitempty"`
	CapDrop           []string       `json:",omitempty"`
	Ulimits           []ulimitConfig `json:",omitempty"`
}

type ulimitConfig struct {
	Name       string
	Soft, Hard int64
}

type mountConfig struct {
	Type, Source, Target string
	ReadOnly             bool
}

// startDocker creates and starts the container.
func (t *Task) startDocker(c *container, log io.Writer) (running, error) {
	d, ctx := &dockerContainer{Engine: t.runner.options.Engine, copied: make(chan struct{})}, context.Background()
	var err error
	if d.id, err = d.create(ctx, t.DockerName(c.definition.Name), t.containerConfig(c)); errors.Is(err, errNoSuchObject) {
		return nil, fmt.Errorf("CannotPullContainerError: %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("CannotCreateContainerError: %w", err)
	}
	var created struct{ Config struct{ StopSignal string } }
	err = d.call(ctx, http.MethodGet, "/containers/"+d.id+"/json", nil, &created)
	if err == nil {
		err = d.call(ctx, http.MethodPost, "/containers/"+d.id+"/start", nil, nil)
	}
	var output *http.Response
	if err == nil {
		output, err = d.send(ctx, http.MethodGet, "/containers/"+d.id+"/logs?follow=1&stdout=1&stderr=1", "", nil)
	}
	if err != nil {
		d.remove(d.id)
		return nil, fmt.Errorf("CannotStartContainerError: %w", err)
	}
	d.stopSignal = cmp.Or(created.Config.StopSignal, "SIGTERM")
	go func() {
		defer close(d.copied)
		defer output.Body.Close()
		_ = copyOutput(log, output.Body)
	}()
	return d, nil
}

// DockerName returns the name of a container in the Engine, which is like that of the ECS agent.
func (t *Task) DockerName(container string) string {
	return namePrefix + t.definition.Family + "-" + container + "-" + t.ID
}

// DockerStop stops a container as docker stop does.
func (t *Task) DockerStop(ctx context.Context, container string) error {
	return t.runner.options.Engine.call(ctx, http.MethodPost, "/containers/"+t.DockerName(container)+"/stop", nil, nil)
}

func (t *Task) containerConfig(c *container) containerConfig {
	d := c.definition
	config := containerConfig{
		Image: cmp.Or(c.image.Name, d.Image), Entrypoint: c.entryPoint, Cmd: c.command, Env: c.env, User: d.User, WorkingDir: d.WorkingDirectory,
		Healthcheck: map[string][]string{"Test": {"NONE"}}, // ECS ignores the one of the image
		Labels: map[string]string{
			"com.amazonaws.ecs.container-name":         d.Name,
			"com.amazonaws.ecs.task-arn":               t.ARN,
			"com.amazonaws.ecs.task-definition-family": t.definition.Family,
		},
		HostConfig: hostConfig{
			NetworkMode: "container:" + t.pause, ReadonlyRootfs: d.ReadonlyRootFilesystem, Privileged: d.Privileged,
			CgroupParent: t.cgroup, CPUShares: d.CPUShares(), Memory: int64(d.Memory) << 20, MemoryReservation: int64(d.MemoryReservation) << 20,
			Init: d.LinuxParameters.InitProcessEnabled, CapAdd: d.LinuxParameters.Capabilities.Add, CapDrop: d.LinuxParameters.Capabilities.Drop,
		},
	}
	highest := maxOpenFiles()
	for _, u := range d.Ulimits {
		if u.Name == "nofile" && highest > 0 {
			u.SoftLimit, u.HardLimit = min(u.SoftLimit, highest), min(u.HardLimit, highest)
		}
		config.HostConfig.Ulimits = append(config.HostConfig.Ulimits, ulimitConfig{u.Name, u.SoftLimit, u.HardLimit})
	}
	for path, source := range c.image.Files {
		config.HostConfig.Mounts = append(config.HostConfig.Mounts, mountConfig{Type: "bind", Source: source, Target: path, ReadOnly: true})
	}
	for _, m := range d.MountPoints {
		mount := mountConfig{Type: "volume", Source: t.volumeName(m.Volume), Target: m.Path, ReadOnly: m.ReadOnly}
		if source := t.definition.Volume(m.Volume).Host.SourcePath; source != "" {
			mount.Type, mount.Source = "bind", source
		}
		config.HostConfig.Mounts = append(config.HostConfig.Mounts, mount)
	}
	return config
}

// create creates a container and returns its ID.
func (e *Engine) create(ctx context.Context, name string, config containerConfig) (string, error) {
	process, err := processID(os.Getpid())
	if err != nil {
		return "", err
	}
	config.Labels[processLabel] = process
	var created struct{ ID string }
	err = e.call(ctx, http.MethodPost, "/containers/create?name="+url.QueryEscape(name), config, &created)
	return created.ID, err
}

// remove kills and removes a container with its anonymous volumes.
func (e *Engine) remove(id string) {
	_ = e.call(context.Background(), http.MethodDelete, "/containers/"+id+"?force=1&v=1", nil, nil) // it may have been removed by the user
}

func (d *dockerContainer) terminate() { d.signal(d.stopSignal) }

func (d *dockerContainer) kill() { d.signal("SIGKILL") }

// signal sends a signal without waiting for the response, which may come after the end of the container.
func (d *dockerContainer) signal(name string) {
	go func() {
		_ = d.call(context.Background(), http.MethodPost, "/containers/"+d.id+"/kill?signal="+url.QueryEscape(name), nil, nil) // it may have ended
	}()
}

func (d *dockerContainer) wait() (int, string) {
	var result struct{ StatusCode int }
	if err := d.call(context.Background(), http.MethodPost, "/containers/"+d.id+"/wait", nil, &result); err != nil {
		return 137, err.Error()
	}
	var ended struct{ State struct{ OOMKilled bool } }
	if err := d.call(context.Background(), http.MethodGet, "/containers/"+d.id+"/json", nil, &ended); err == nil && ended.State.OOMKilled {
		return result.StatusCode, "OutOfMemoryError: Container killed due to memory usage"
	}
	return result.StatusCode, ""
}

func (d *dockerContainer) close() {
	<-d.copied
	d.remove(d.id)
}

func (d *dockerContainer) run(ctx context.Context, args []string, out io.Writer, limit time.Duration) error {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	if out == nil {
		out = io.Discard
	}
	code, err := d.execute(ctx, d.id, args, out)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}

func (t *Task) volumeName(name string) string { return "ecs-" + t.ID + "-" + name }

// createVolume creates a volume of the engine in VolumeDir. Like in ECS, the engine copies what an image has at the mount
// point, with its owner, into the empty volume.
func (t *Task) createVolume(name string) error {
	process, err := processID(os.Getpid())
	if err != nil {
		return err
	}
	return t.runner.options.Engine.call(context.Background(), http.MethodPost, "/volumes/create", map[string]any{
		"Name": t.volumeName(name), "Labels": map[string]string{processLabel: process}, "DriverOpts": map[string]string{"type": "none", "o": "bind", "device": t.VolumeDir(name)},
	}, nil)
}

func (t *Task) removeVolumes() {
	if t.runner.options.Engine == nil {
		return
	}
	for _, v := range t.definition.Volumes {
		if v.Host.SourcePath == "" {
			_ = t.runner.options.Engine.call(context.Background(), http.MethodDelete, "/volumes/"+t.volumeName(v.Name), nil, nil) // it may not have been created
		}
	}
}
