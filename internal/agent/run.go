package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	drainTime   = 5 * time.Second         // for requests in progress when the agent stops
	drainGrace  = 500 * time.Millisecond  // for requests that do not block
	readyTime   = 10 * time.Second        // maximum wait for a leader before reporting readiness
	loggedStall = 1500 * time.Millisecond // the timeout of a ping on the server port
)

// task is a long-running part of the agent. It ends with its context.
type task struct {
	name string
	run  func(context.Context) error
}

// run serves until the agent leaves, is stopped, or a task fails.
func (b *base) run(ctx context.Context, r role) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	tasks := append(r.tasks(), task{"watches", b.runWatches}, task{"watchdog", runWatchdog}, task{"names", b.names.Run},
		task{"metrics", b.sendMetrics}, task{"certificates", b.warnExpiring}, task{"files", b.reloadChangedFiles})
	for _, l := range b.listeners {
		tasks = append(tasks, task{l.protocol, l.serve})
	}
	for _, l := range b.grpc {
		tasks = append(tasks, task{"grpc", l.serve})
	}
	for _, l := range b.dns {
		tasks = append(tasks, task{"dns", serveDNS(l)})
	}
	tasks = append(tasks, task{"stalls", b.detectStalls})
	failed := runAll(life, tasks)
	go b.announce(life, r.ready())
	err := b.wait(ctx, failed, r)
	b.notify(daemon.SdNotifyStopping)
	b.log.Info("Requesting shutdown")
	r.transferLeadership()
	b.drain() // requests waiting for a new leader are forwarded
	end()
	for range failed { // closed after the last task has ended
	}
	err = errors.Join(err, r.close())
	b.log.Info("shutdown complete")
	return err
}

// detectStalls runs the detector of stalls, and logs those after which other agents may have closed their connections.
func (b *base) detectStalls(ctx context.Context) error {
	b.stalls.OnStall = func(length time.Duration) {
		if length >= loggedStall {
			b.log.Warn("this agent has stalled: it was paused or got no CPU time, and requests to it may have failed",
				"for", length.Round(time.Millisecond))
		}
	}
	return b.stalls.Run(ctx)
}

// runAll runs tasks until they end. It returns a channel with their errors, closed after all have ended.
func runAll(ctx context.Context, tasks []task) <-chan error {
	failed := make(chan error, len(tasks))
	var running sync.WaitGroup
	for _, t := range tasks {
		running.Go(func() {
			if err := t.run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				failed <- err
			}
		})
	}
	go func() {
		running.Wait()
		close(failed)
	}()
	return failed
}

// announce reports readiness once there is a leader, or after readyTime.
func (b *base) announce(ctx context.Context, ready <-chan struct{}) {
	select {
	case <-ready:
	case <-time.After(readyTime):
		b.log.Warn("no cluster leader is known yet; requests that need a leader fail until one is available")
	case <-ctx.Done():
		return
	}
	b.log.Info("Consul agent running!")
	b.notify(daemon.SdNotifyReady)
	if b.opts.Ready != nil {
		b.opts.Ready()
	}
}

// wait returns when the agent has to end: nil after a graceful leave or the end of ctx.
func (b *base) wait(ctx context.Context, failed <-chan error, r role) error {
	goodbye := sync.OnceFunc(func() { close(b.left) })
	defer goodbye()
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-b.leave:
			return b.leaveGracefully(r, goodbye)
		case sig := <-b.opts.Signals:
			b.log.Info("Caught", slog.String("signal", signalName(sig)))
			switch {
			case sig == syscall.SIGHUP:
				if _, err := b.reload(); err != nil {
					b.log.Error("Reload config failed", slog.Any(logging.Err, err))
				}
			case sig == syscall.SIGUSR1:
				b.logMetrics()
			case b.leavesOn(sig):
				return b.leaveGracefully(r, goodbye)
			default:
				b.log.Info("Graceful shutdown disabled. Exiting without leaving the cluster; see leave_on_terminate and skip_leave_on_interrupt")
				return ErrStopped
			}
		}
	}
}

// leavesOn reports whether the agent leaves after a signal.
func (b *base) leavesOn(sig os.Signal) bool {
	cfg := b.current.Load()
	if sig == os.Interrupt {
		return !cfg.SkipLeaveOnInt
	}
	return cfg.LeaveOnTerminate
}

// leaveGracefully leaves the cluster, serves requests for the drain time of r, calls goodbye, and completes requests in
// progress. A second signal stops it: service managers send one after consul leave, which therefore waits for goodbye.
func (b *base) leaveGracefully(r role, goodbye func()) error {
	b.log.Info("Gracefully shutting down agent...")
	close(b.leaving)
	b.notify(daemon.SdNotifyStopping)
	left := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		b.stopSync()
		err := r.leaveCluster()
		backoff.For(ctx, r.drainTime())
		goodbye()
		b.drain()
		left <- err
	}()
	for {
		select {
		case err := <-left:
			if err != nil {
				b.log.Error("failed to leave the cluster gracefully; other agents may report this node as failed", logging.Err, err)
			}
			b.log.Info("Graceful exit completed")
			return nil
		case sig := <-b.opts.Signals:
			if sig == syscall.SIGUSR1 {
				b.logMetrics()
				continue
			}
			b.log.Info("Caught second signal, Exiting", slog.String("signal", signalName(sig)))
			return ErrStopped
		}
	}
}

// stopSync ends the synchronisation with the catalog, with a timeout for slow servers.
func (b *base) stopSync() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	b.local.StopSync(ctx)
}

// drain closes the listeners and waits a limited time for requests in progress.
func (b *base) drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if b.opts.NoDrain {
		cancel()
	}
	var closing sync.WaitGroup
	for _, l := range b.listeners {
		closing.Go(func() { l.shutdown(ctx) })
	}
	for _, l := range b.grpc {
		closing.Go(l.shutdown)
	}
	for _, l := range b.dns {
		closing.Go(l.Close)
	}
	closing.Wait()
}

func signalName(sig os.Signal) string {
	if sig == syscall.SIGHUP {
		return "hangup"
	}
	return sig.String()
}

// reload reads the configuration and applies the reloadable settings. It returns the names of other changed settings.
// An error in the files leaves the agent unchanged.
func (b *base) reload() (needRestart []string, err error) {
	b.reloadMu.Lock()
	defer b.reloadMu.Unlock()
	return b.reloadLocked(false)
}

// reloadLocked is reload with reloadMu held. An automatic reload keeps the requirements for TLS and the trusted CAs.
func (b *base) reloadLocked(automatic bool) (needRestart []string, err error) {
	if b.opts.Reload == nil {
		return nil, nil
	}
	b.loadedFiles = b.fileState()
	b.notify(daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec())
	defer b.notify(daemon.SdNotifyReady)
	next, err := b.opts.Reload()
	if err != nil {
		return nil, err
	}
	next.Datacenter, next.Domain = b.cfg.Datacenter, b.cfg.Domain // used for checking certificates
	if automatic && keepTrust(&next.TLS, b.current.Load().TLS) {
		b.log.Warn("changes to tls verify_* settings and CA files are not reloaded automatically: run consul reload")
	}
	if err := b.local.Check(next.Services, next.Checks); err != nil {
		return nil, err
	}
	rpc, err := config.RPCTLS(next)
	if err != nil {
		return nil, err
	}
	if automatic {
		rpc.CAs = b.tls.CAs()
	}
	configured := rpc
	rpc.VerifyServerHostname = rpc.VerifyServerHostname || b.verifyServerName.Load()
	var https, grpc *tls.Config                                        // nil keeps the current ones
	obtained := b.cfg.AutoEncrypt.TLS && next.TLS.HTTPS.CertFile == "" // through auto_encrypt, not from files
	if b.cfg.Ports.HTTPS > 0 && !obtained {
		if https, err = b.https.read(next.TLS.HTTPS); err != nil {
			return nil, err
		}
	}
	if b.grpcTLS.loaded() && next.TLS.GRPC.CertFile != "" {
		if grpc, err = b.grpcTLS.read(next.TLS.GRPC); err != nil {
			return nil, err
		}
	}
	if err := b.tls.Update(rpc); err != nil {
		return nil, err
	}
	b.https.replace(https, automatic)
	b.grpcTLS.replace(grpc, automatic)
	if b.opts.SetLevel != nil {
		if err := b.opts.SetLevel(next.Log.Level); err != nil {
			return nil, err
		}
	}
	if err := b.reopenAudit(); err != nil {
		return nil, err
	}
	b.limits.SetRates(rates(next.Limits))
	for _, set := range b.perClient {
		set(next.Limits.HTTPMaxConnsPerClient)
	}
	b.metrics.SetFilter(metricsFilter(next.Telemetry))
	if b.reloaded != nil {
		if err := b.reloaded(next, configured); err != nil {
			return nil, err
		}
	}
	b.names.Configure(b.dnsConfig(next.DNS))
	old := b.current.Swap(&next)
	b.changeWatches(old, &next)
	b.applyTokens(tokensByKind(old.ACL.Tokens), tokensByKind(next.ACL.Tokens))
	if err := b.loadLocal(); err != nil {
		return nil, err
	}
	b.log.Info("configuration reloaded")
	needRestart = changed(b.cfg.Fixed, next.Fixed)
	if b.cfg.Ports.GRPCTLS > 0 && !b.grpcTLS.loaded() && next.TLS.GRPC.CertFile != "" { // the port was not opened
		needRestart = append(needRestart, "tls.grpc.cert_file")
	}
	if len(needRestart) > 0 {
		b.log.Warn("some changed settings take effect only after an agent restart",
			slog.String("settings", strings.Join(needRestart, ", ")))
	}
	return needRestart, nil
}

// changed returns the sorted names of different settings. Defaults that have changed only because of another setting
// are left out.
func changed(old, next map[string]config.Setting) []string {
	var names []string
	for name, was := range old {
		if now := next[name]; (was.Explicit || now.Explicit) && !reflect.DeepEqual(was.Value, now.Value) {
			names = append(names, name)
		}
	}
	for name := range next {
		if _, ok := old[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
