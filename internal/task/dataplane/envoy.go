package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// envoyProcess is an Envoy process. The configuration comes from this process over xDS.
type envoyProcess struct {
	*dataplane
	args    []string            // additional arguments of Envoy
	service configentry.Service // the proxied service
}

// run runs Envoy until ctx ends, and then terminates it. An earlier exit of Envoy is an error, except after a SIGTERM:
// consul-ecs envoy-entrypoint sends SIGTERM to Envoy and to this process, and Envoy may exit before this process
// receives the signal.
func (c *envoyProcess) run(ctx context.Context, ready func()) error {
	at, err := net.Listen("tcp", net.JoinHostPort(c.config.XDSServer.BindAddress, strconv.Itoa(c.config.XDSServer.BindPort)))
	if err != nil {
		return err
	}
	server := newXDSServer(c.servers)
	defer server.Stop()
	go func() { _ = server.Serve(at) }() // ends with Stop
	bootstrap, err := c.bootstrap(ctx, at.Addr().(*net.TCPAddr).AddrPort())
	if err != nil {
		return err
	}
	read, write, err := os.Pipe()
	if err != nil {
		return err
	}
	defer write.Close()
	cmd := exec.Command(c.config.Envoy.ExecutablePath, c.arguments()...)
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = os.Stdout, os.Stderr, []*os.File{read}
	err = cmd.Start()
	_ = read.Close()
	if err != nil {
		return err
	}
	go func() { // ends when Envoy has read all or has closed the pipe
		_, _ = write.Write(bootstrap)
		_ = write.Close()
	}()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		if c.awaitReady(waiting) {
			ready()
			c.reportCalls(waiting)
		}
	}()
	select {
	case err := <-ended:
		if terminated(cmd.ProcessState) {
			c.log.Info("Envoy was terminated")
			return nil
		}
		return fmt.Errorf("Envoy has ended: %w", errors.Join(err, errEnvoyExited))
	case <-ctx.Done():
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // Envoy may have exited already
	return c.awaitExit(cmd, ended)
}

// terminated reports whether Envoy has exited because of a signal or a request to its admin API: Envoy exits with 0
// only then. Before Envoy handles signals, SIGTERM ends the process directly.
func terminated(envoy *os.ProcessState) bool {
	status, ok := envoy.Sys().(syscall.WaitStatus)
	return envoy.Success() || ok && status.Signaled() && status.Signal() == syscall.SIGTERM
}

// reportCalls reports Envoy's call counters to a server until ctx ends.
func (c *envoyProcess) reportCalls(ctx context.Context) {
	admin, err := addrPort(c.config.Envoy.AdminBindAddress, c.config.Envoy.AdminBindPort)
	if err != nil {
		return
	}
	e := &callstats.Envoy{Admin: admin, Own: func() (configentry.Service, bool) { return c.service, true }}
	e.Run(ctx, func(found []callstats.Counts) {
		if err := c.report(ctx, c.service, found); err != nil {
			c.log.Debug("Envoy's call counters could not be reported", logging.Err, err)
		}
	})
}

var errEnvoyExited = errors.New("the proxy has to run as long as the task")

// awaitExit waits until Envoy exits after SIGTERM, and kills Envoy after the drain time.
func (c *envoyProcess) awaitExit(cmd *exec.Cmd, ended <-chan error) error {
	timeout := time.NewTimer(time.Duration(c.config.Envoy.DrainTimeSeconds) * time.Second)
	defer timeout.Stop()
	select {
	case <-ended:
	case <-timeout.C:
		_ = cmd.Process.Kill()
		<-ended
	}
	return nil
}

// arguments returns Envoy's arguments. The bootstrap configuration is read from a pipe, file descriptor 3.
func (c *envoyProcess) arguments() []string {
	e := c.config.Envoy
	args := []string{
		"--config-path", "/dev/fd/3", "--disable-hot-restart",
		"--concurrency", strconv.Itoa(e.Concurrency), "--drain-time-s", strconv.Itoa(e.DrainTimeSeconds), "--drain-strategy", e.DrainStrategy,
		"--log-level", strings.ToLower(c.config.Logging.LogLevel),
	}
	return append(args, c.args...)
}

// bootstrap returns Envoy's bootstrap configuration. Before that, bootstrap waits for the proxy's registration in the
// catalog.
func (c *envoyProcess) bootstrap(ctx context.Context, at netip.AddrPort) ([]byte, error) {
	p, err := c.parameters(ctx)
	if err != nil {
		return nil, err
	}
	scope, err := tenancy.Parse(p.Partition, p.Namespace)
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 older servers of Consul set only this field
	name := cmp.Or(p.Identity, p.Service)
	c.service = configentry.Service{Name: name, Scope: scope}
	e, prometheus := c.config.Envoy, c.config.Telemetry.Prometheus
	b := envoyconfig.Bootstrap{
		ID: c.config.Proxy.ID, Cluster: name, Namespace: p.Namespace, Partition: p.Partition, Datacenter: p.Datacenter, NodeName: p.NodeName,
		Agent:  envoyconfig.Agent{Addr: at},
		Config: p.Config.AsMap(), Getenv: c.getenv, DeprecatedTags: true, Internal: true,
		Prometheus: envoyconfig.Prometheus{Path: prometheus.ScrapePath, CertFile: prometheus.CertFile, KeyFile: prometheus.KeyFile},
	}
	if !c.config.Telemetry.UseCentralConfig {
		b.Config = nil
	}
	if b.Admin, err = addrPort(e.AdminBindAddress, e.AdminBindPort); err != nil {
		return nil, err
	}
	if e.ReadyBindPort != 0 {
		if b.Ready, err = addrPort(e.ReadyBindAddress, e.ReadyBindPort); err != nil {
			return nil, err
		}
	}
	text, err := b.JSON()
	if text != nil && err != nil {
		c.log.Error("Envoy starts without the invalid parts of its configuration", logging.Err, err)
		err = nil
	}
	return text, err
}

func addrPort(ip string, port int) (netip.AddrPort, error) {
	if ip == "" {
		ip = "127.0.0.1"
	}
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return netip.AddrPort{}, errs.Errorf(errs.Invalid, "%w", err)
	}
	return netip.AddrPortFrom(addr, uint16(port)), nil
}

const readyInterval = 50 * time.Millisecond

// awaitReady waits until Envoy is ready. It returns false if ctx ends before.
func (c *envoyProcess) awaitReady(ctx context.Context) bool {
	for backoff.For(ctx, readyInterval) {
		if err := c.admin(ctx, http.MethodGet, "/ready"); err == nil {
			return true
		}
	}
	return false
}

// drain implements sidecar.
func (c *envoyProcess) drain(ctx context.Context) error {
	return c.admin(ctx, http.MethodPost, "/drain_listeners?inboundonly&graceful")
}

// admin sends a request to Envoy's admin API.
func (c *envoyProcess) admin(ctx context.Context, method, path string) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	at := net.JoinHostPort(c.config.Envoy.AdminBindAddress, strconv.Itoa(c.config.Envoy.AdminBindPort))
	r, err := http.NewRequestWithContext(ctx, method, "http://"+at+path, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body)
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("Envoy answers %s", answer.Status)
	}
	return nil
}
