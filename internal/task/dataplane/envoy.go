package dataplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/kernel"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// envoyProcess is an Envoy process. The configuration comes from this process over xDS.
type envoyProcess struct {
	*dataplane
	args    []string             // additional arguments of Envoy
	service configentry.Service  // the proxied service
	node    string               // of its registration
	refresh chan chan<- struct{} // see callstats.Envoy
	pid     int                  // set before the proxy is ready
}

// run runs Envoy until ctx ends, and then terminates it. An earlier exit of Envoy is an error, except after a SIGTERM:
// if the whole process group gets it, Envoy may exit before this process receives the signal.
func (c *envoyProcess) run(ctx context.Context, ready func()) error {
	at, err := net.Listen("tcp", net.JoinHostPort(c.config.XDSServer.BindAddress, strconv.Itoa(c.config.XDSServer.BindPort)))
	if err != nil {
		return err
	}
	failures := newFailureLog(c.admin(), c.requests)
	server := newXDSServer(c.dataplane, c.admin(), c.metrics, failures)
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
	stdout := &wholeLines{out: c.metrics.Out}
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = stdout, c.traps, []*os.File{read}
	cmd.WaitDelay = time.Second // the child of a wrapper script may keep the log open
	err = cmd.Start()
	_ = read.Close()
	if err != nil {
		return err
	}
	c.pid = cmd.Process.Pid
	go func() { // ends when Envoy has read all or has closed the pipe
		_, _ = write.Write(bootstrap)
		_ = write.Close()
	}()
	ended := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		stdout.flush()
		ended <- err
	}()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go failures.run(waiting)                                                 // ends with waiting
	counting, stopCounting := context.WithCancel(context.WithoutCancel(ctx)) // calls still end during the flush
	defer stopCounting()
	notReady := make(chan error, 1)
	reported := make(chan struct{})
	go func() {
		defer close(reported)
		if err := c.admin().AwaitReady(waiting); err != nil {
			notReady <- err
			return
		}
		ready()
		if c.admin().HasRejected(waiting) {
			c.log.Warn("Envoy rejected a part of its first configuration, such as an envoy_*_json setting, and runs without it: " +
				`Envoy's warnings with "rejected" have the reason`)
		}
		c.reportCalls(counting)
	}()
	select {
	case err = <-notReady:
	case err := <-ended:
		if terminated(cmd.ProcessState) {
			c.log.Info("Envoy was terminated")
			return nil
		}
		return fmt.Errorf("Envoy exited: %w", errors.Join(err, errEnvoyExited))
	case <-ctx.Done():
		c.flush(ctx, failures)
	}
	stopCounting()
	<-reported                              // the last poll needs Envoy
	_ = cmd.Process.Signal(syscall.SIGTERM) // Envoy may have exited already
	c.awaitExit(ctx, cmd, ended)
	return err
}

// flush lets Envoy finish its calls after the end of ctx, within its drain time.
func (c *envoyProcess) flush(ctx context.Context, failures *failureLog) {
	select {
	case <-c.ready:
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.drainTime())
		defer cancel()
		c.admin().Flush(ctx, c.pid, c.log)
		failures.awaitEntries(ctx)
	default: // it has had no calls
	}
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
	e := &callstats.Envoy{Admin: admin, Owned: true, Own: func() (configentry.Service, bool) { return c.service, true }}
	e.Tally = &c.metrics.Tally
	e.LoadBalancer = c.config.Application.Meter.EndPeriod
	e.Requests = c.requests
	e.SendRequests = c.requestSender(c.service, c.node)
	e.Refresh = c.refresh
	e.Status = func(ctx context.Context, s *callstats.Status) error { return c.reportStatus(ctx, c.service, c.node, s) }
	e.OutOfFiles = func() bool { return outOfFiles(c.pid) || outOfFiles(os.Getpid()) } // calls by name pass through this process
	e.Run(ctx, func(found []callstats.Counts) error {
		ctx := ctx
		if ctx.Err() != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), callstats.LastReportTimeout)
			defer cancel()
		}
		err := c.report(ctx, c.service, c.node, found)
		if err != nil {
			c.log.Debug("failed to send Envoy's traffic statistics to the servers", logging.Err, err)
		}
		return err
	})
}

var errEnvoyExited = errors.New("the proxy stopped while the task was still running")

// awaitExit waits until Envoy exits after SIGTERM. It kills Envoy after the drain time, or as soon as it hangs.
func (c *envoyProcess) awaitExit(ctx context.Context, cmd *exec.Cmd, ended <-chan error) {
	ctx, kill := context.WithTimeout(context.WithoutCancel(ctx), c.drainTime())
	defer kill()
	go func() { // ends with ctx
		request := func(ctx context.Context) error { return c.admin().call(ctx, http.MethodGet, "/ready", nil) }
		activity := func() processActivity { return readActivity(c.pid) }
		for backoff.For(ctx, time.Second) {
			if timesOutIdle(ctx, request, activity) {
				kill()
			}
		}
	}()

	select {
	case <-ended:
	case <-ctx.Done():
		c.log.Warn("Envoy has not exited after SIGTERM; killing it")
		_ = cmd.Process.Kill()
		<-ended
	}
}

// arguments returns Envoy's arguments. The bootstrap configuration is read from a pipe, file descriptor 3. Envoy rejects
// a repeated flag, so those of the user replace ours.
func (c *envoyProcess) arguments() []string {
	e := c.config.Envoy
	var args []string
	for _, own := range []struct{ flag, short, value string }{
		{"--config-path", "-c", "/dev/fd/3"},
		{"--disable-hot-restart", "", ""},
		{"--concurrency", "", strconv.Itoa(e.Concurrency)},
		{drainTimeFlag, "", strconv.Itoa(e.DrainTimeSeconds)},
		{"--drain-strategy", "", e.DrainStrategy},
		{"--log-level", "-l", strings.ToLower(c.config.Logging.LogLevel)},
	} {
		if slices.Contains(c.args, own.flag) || own.short != "" && slices.Contains(c.args, own.short) {
			continue
		}
		if args = append(args, own.flag); own.value != "" {
			args = append(args, own.value)
		}
	}
	if c.defersStats() && !slices.Contains(c.args, unknownFieldsFlag) {
		args = append(args, unknownFieldsFlag) // for Envoy before 1.28
	}
	return append(args, c.args...)
}

const unknownFieldsFlag = "--allow-unknown-static-fields"

// defersStats reports whether Envoy creates most statistics of an upstream with its first call. A task with names has an
// upstream for each service that it may call, and the statistics are more than half of their memory.
func (c *envoyProcess) defersStats() bool { return len(c.config.Names.Ports) > 0 }

const drainTimeFlag = "--drain-time-s"

var flagWithValue = regexp.MustCompile(`(?s)^(--?[a-z][a-z0-9-]*)[= ](.*)`)

// splitFlags separates flags from their values. Envoy accepts "--flag value" in one argument, and rejects "--flag=value".
func splitFlags(args []string) (out []string) {
	for _, arg := range args {
		if parts := flagWithValue.FindStringSubmatch(arg); parts != nil {
			out = append(out, parts[1:]...)
		} else {
			out = append(out, arg)
		}
	}
	return out
}

// drainTime returns the drain time in Envoy's arguments.
func (c *envoyProcess) drainTime() time.Duration {
	args, seconds := c.arguments(), 0
	if i := slices.Index(args, drainTimeFlag) + 1; i < len(args) {
		seconds, _ = strconv.Atoi(args[i]) // Envoy does not start with an invalid number
	}
	return time.Duration(seconds) * time.Second
}

// bootstrap returns Envoy's bootstrap configuration. Before that, bootstrap waits for the proxy's registration in the
// catalog.
func (c *envoyProcess) bootstrap(ctx context.Context, at netip.AddrPort) ([]byte, error) {
	var header metadata.MD
	p, err := c.parameters(ctx, grpc.Header(&header))
	if err != nil {
		return nil, err
	}
	scope, err := tenancy.Parse(p.Partition, p.Namespace)
	if err != nil {
		return nil, err
	}
	//nolint:staticcheck // older servers of Consul set only this field
	name := cmp.Or(p.Identity, p.Service)
	c.service, c.node = configentry.Service{Name: name, Scope: scope}, p.NodeName
	e, prometheus := c.config.Envoy, c.config.Telemetry.Prometheus
	b := envoyconfig.Bootstrap{
		ID: c.config.Proxy.ID, Cluster: name, Namespace: p.Namespace, Partition: p.Partition, Datacenter: p.Datacenter, NodeName: p.NodeName,
		Agent: envoyconfig.Agent{Addr: at}, RTOMax: kernel.HasTCPRTOMax(),
		Config: p.Config.AsMap(), Getenv: c.getenv, DeprecatedTags: true, Internal: true, Recent: c.defersStats(),
		Prometheus: envoyconfig.Prometheus{Path: prometheus.ScrapePath, CertFile: prometheus.CertFile, KeyFile: prometheus.KeyFile},
	}
	b.UnwritableLog = c.unwritableLog(p.AccessLogs)
	for _, kind := range header.Get(envoyconfig.KindHeader) {
		b.Kind = kind
	}
	b.FailureLog = catalog.Kind(b.Kind) == catalog.KindConnectProxy && len(header.Get(envoyconfig.FailureLogHeader)) > 0
	c.metrics.Identify(callstats.TargetOf(c.service, p.Datacenter), catalog.Kind(b.Kind))
	c.metrics.SetEnabled(envoyconfig.CloudWatchEnabled(b.Config))
	for _, address := range header.Get(proxycfg.LocalAddressHeader) {
		b.Direct, _ = netip.ParseAddrPort(address) // Envoy works without it
	}
	for _, address := range header.Get(proxycfg.LocalSourceHeader) {
		b.DirectSource, _ = netip.ParseAddr(address) // without it the servers use the internal listener
	}
	if own := c.registration; own != nil && !b.DirectSource.IsValid() { // 0.7.0 requires it: its servers send no source
		b.DirectSource = proxycfg.LocalSource(b.Config, own.Address, own.TaggedAddresses, b.Direct.Addr().String())
	}
	if !c.config.Telemetry.UseCentralConfig {
		b.Config = nil
	}
	if b.Admin, err = addrPort(e.AdminBindAddress, e.AdminBindPort); err != nil {
		return nil, err
	}
	text, err := b.JSON()
	if text != nil && err != nil {
		c.log.Error("starting Envoy without the invalid parts of its bootstrap configuration", logging.Err, err)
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

// check implements engine.
func (c *envoyProcess) check(ctx context.Context) error {
	if err := c.traps.Err(); err != nil {
		return err
	}
	return c.admin().call(ctx, http.MethodGet, "/ready", nil)
}

// moveCallers implements engine.
func (c *envoyProcess) moveCallers(ctx context.Context) error { return c.admin().MoveCallers(ctx) }

// drain implements engine.
func (c *envoyProcess) drain(ctx context.Context) error {
	return c.admin().call(ctx, http.MethodPost, "/drain_listeners?inboundonly&graceful", nil)
}

func (c *envoyProcess) admin() EnvoyAdmin {
	return EnvoyAdmin(net.JoinHostPort(c.config.Envoy.AdminBindAddress, strconv.Itoa(c.config.Envoy.AdminBindPort)))
}
