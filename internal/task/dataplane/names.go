package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/internal/task/names"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// Names configures the names by which the application calls services. Without ports there are none.
type Names struct {
	Ports     []int
	HostsFile string
	Task      string // the ID with which mesh-init has marked the file

	hosts *hostsfile.File // replaces HostsFile
}

// serveNames follows the name table until stop is called; see closeHosts for its argument. published is closed after the first table.
func (d *dataplane) serveNames(ctx context.Context) (published <-chan struct{}, stop func(requested bool), err error) {
	source := &nameSource{dataplane: d, published: make(chan struct{})}
	settings := d.config.Names
	if len(settings.Ports) == 0 {
		source.markPublished()
		return source.published, func(bool) {}, nil
	}

	config := names.Config{
		Hosts:            settings.hosts,
		Ports:            settings.Ports,
		ApplicationPorts: d.config.Application.Kept,
		ServersName:      d.config.Consul.Addresses,
		Log:              d.log,
	}
	if config.Hosts == nil {
		if config.Hosts, err = hostsfile.Open(settings.HostsFile, settings.Task); err != nil {
			return nil, nil, fmt.Errorf("names: %w", err)
		}
	}
	if b, ok := d.proxy.(*builtIn); ok {
		config.HandOff = b.serveName
	}

	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { names.New(config).Run(ctx, source) })
	return source.published, func(requested bool) {
		cancel()
		serving.Wait()
		closeHosts(ctx, config.Hosts, requested, d.getenv, d.log)
	}, nil
}

// closeHosts closes the hosts file. If the task stops, it withdraws the names, for containers that stop after this one. Otherwise ECS
// may restart this container beside the running application, whose calls have to fail meanwhile and not leave the mesh.
//
// requested is false if the process exits because of a failure. It decides only if the task's metadata is unavailable.
func closeHosts(ctx context.Context, hosts *hostsfile.File, requested bool, getenv func(string) string, log *slog.Logger) {
	taskStops := requested
	if status := desiredStatus(ctx, getenv); status != "" {
		taskStops = status == taskmeta.Stopped
	}

	var err error
	if taskStops {
		err = hosts.WithdrawAll()
	}
	if err := errors.Join(err, hosts.Close()); err != nil {
		log.Warn("failed to remove the host names of mesh services from the hosts file at shutdown", logging.Err, err)
	}
}

// desiredStatus returns the status that ECS wants for the task, or "" if it is unknown. ctx may have ended.
func desiredStatus(ctx context.Context, getenv func(string) string) string {
	metadata, err := taskmeta.FromEnv(getenv)
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopbudget.DesiredStatus)
	defer cancel()
	task, err := metadata.Task(ctx)
	if err != nil {
		return ""
	}
	return task.DesiredStatus
}

// reportSockets runs names.Observe from when the proxy is ready until ctx ends.
func (d *dataplane) reportSockets(ctx context.Context) {
	select {
	case <-d.ready:
		source := &nameSource{dataplane: d}
		names.Observe(ctx, cmp.Or(d.config.Names.HostsFile, "/etc/hosts"), d.config.Consul.GRPCPort, source.reportSockets, d.log)
	case <-ctx.Done():
	}
}
