package dev

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
)

// startDocker prepares containers, where opts.Docker is set or an engine on this machine answers at host, which is DOCKER_HOST.
// Their tasks reach the servers and the proxy of api at the same addresses as processes do.
func (w *world) startDocker(ctx context.Context, host string) error {
	if w.opts.Docker {
		if err := w.openDocker(ctx, host); err != nil {
			return fmt.Errorf("-docker: %w", err)
		}
	} else if strings.HasPrefix(host, "unix://") {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(w.engineTimeout, 5*time.Second))
		defer cancel()
		_ = w.openDocker(ctx, host) // without containers tasks run as processes
	}
	return nil
}

func (w *world) openDocker(ctx context.Context, host string) error {
	engine, err := taskrun.OpenEngine(ctx, host)
	if err != nil {
		return err
	}
	consul, err := engine.FindImage(ctx, "consul")
	if err != nil {
		return err
	}
	consulECS, err := engine.FindImage(ctx, "consul-ecs")
	if err != nil {
		return err
	}
	images := map[string]taskrun.Image{"app": {Name: consul}, "consul": {Name: consul}, "consul-ecs": {Name: consulECS}}
	if id, err := engine.FindImage(ctx, envoyImage); err == nil { // only some tasks need it
		images[envoyImage] = taskrun.Image{Name: id}
	}
	if w.envoy {
		path, err := filepath.EvalSymlinks(filepath.Join(w.tools.bin, "envoy"))
		if err != nil {
			return err
		}
		images["envoy"] = taskrun.Image{Name: consul, Files: map[string]string{"/usr/local/bin/envoy": path}}
		images[envoyImage] = taskrun.Image{Name: consulECS, Files: map[string]string{"/usr/bin/envoy": path}}
	}
	if err := w.startNetwork(engine, images); err != nil {
		return err
	}
	w.hasEnvoyImage = images[envoyImage].Name != ""
	if !engine.LimitsMemory() {
		w.report.notice("This Docker engine cannot limit memory: tasks run without their memory limits.")
	}
	return w.startVPC()
}

// isolateProcesses gives tasks their own network and hosts file without Docker.
func (w *world) isolateProcesses() error {
	w.isolated = true
	return w.startNetwork(nil, w.processImages())
}

// hasEngine reports whether containers run their images.
func (w *world) hasEngine() bool { return w.containers != nil && !w.isolated }

// startNetwork creates w.containers. Without an engine, its containers are processes.
func (w *world) startNetwork(engine *taskrun.Engine, images map[string]taskrun.Image) error {
	var forward []string
	if len(w.services) > 0 {
		forward = append(forward, w.services[1].sidecar())
	}
	for _, n := range w.servers {
		forward = append(forward, loopback(n.https), loopback(n.grpcTLS))
	}
	network, err := taskrun.NewNetwork()
	if err != nil {
		return err
	}
	dir := w.file("containers")
	if err = os.MkdirAll(dir, 0o700); err == nil {
		w.containers, err = taskrun.New(w.aws, taskrun.Options{
			Dir: dir, Engine: engine, Network: network, Images: images, Forward: forward, LimitCPU: true, SlowFailure: len(w.own) > 0,
			HealthInterval: time.Second, HealthBackoff: true, // a check each second would use up the CPU time of a small task
		})
	}
	if err != nil {
		_ = network.Close()
		return err
	}
	w.network = network
	return nil
}
