package dataplane

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

var errNotConfigured = errs.New(errs.Unavailable, "the proxy has not received its configuration and certificate: run lictor doctor")

// run serves until ctx ends. It returns an error if the proxy cannot serve.
func (d *dataplane) run(ctx context.Context, envoyArgs []string) error {
	relays, err := OpenRelays(ctx, d.config.Application, d.config.Names.Ports, d.log)
	if err != nil {
		return err
	}
	defer relays.Close()
	return d.runBeside(ctx, relays, envoyArgs)
}

// runBeside is run with relays that are open.
//
// It has two lifetimes. The end of proxyCtx makes the proxy drain. linkCtx lasts until the proxy has closed its last connection, since
// it needs a server and names until then.
func (d *dataplane) runBeside(ctx context.Context, relays *Relays, envoyArgs []string) error {
	limit, err := retry.NewStartLimit(d.getenv)
	if err != nil {
		return err
	}
	defer d.limitThreads()()
	proxyCtx, stopProxy := context.WithCancelCause(ctx)
	d.servers.StartLimit = limit
	d.servers.GiveUp = stopProxy
	d.chooseEngine(envoyArgs)
	d.config.Application = relays.application
	d.metrics.LoadBalancer = relays.calls
	d.requests = relays.requests

	linkCtx, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer disconnect()
	defer d.hooks.beforeDisconnect(linkCtx)

	stopOnError := func(err error) {
		if err != nil {
			stopProxy(err)
		}
	}
	tasks.Go(func() { d.servers.Run(linkCtx) })
	tasks.Go(func() { d.reportSockets(linkCtx) })
	tasks.Go(func() { stopOnError(limit.Wait(linkCtx, errNotConfigured)) })
	if envoy, ok := d.proxy.(*envoyProcess); ok && d.config.Envoy.ReadyBindPort != 0 {
		tasks.Go(func() { stopOnError(envoy.watchHealth(linkCtx)) })
	}
	return d.serve(proxyCtx, linkCtx, stopProxy)
}

// limitThreads gives this process one thread if Envoy is to have one, as in a task of at most one vCPU. Go takes at least two, which then
// wake each other for every message, at the cost of the application. See decision 42.
func (d *dataplane) limitThreads() (undo func()) {
	if d.config.Envoy.Concurrency != 1 || d.getenv("GOMAXPROCS") != "" {
		return func() {}
	}
	runtime.GOMAXPROCS(1)
	return runtime.SetDefaultGOMAXPROCS
}

func (d *dataplane) chooseEngine(envoyArgs []string) {
	if d.config.Envoy.ExecutablePath == "" {
		proxy := &builtIn{dataplane: d}
		d.proxy = proxy
		d.servers.OnRevoked = proxy.revoke
		return
	}

	envoy := &envoyProcess{dataplane: d, args: splitFlags(envoyArgs), refresh: make(chan chan<- struct{})}
	d.proxy = envoy
	d.metrics.Refresh = envoy.refreshCalls
}

// serve opens the listeners beside the proxy, and runs the proxy.
func (d *dataplane) serve(proxyCtx, linkCtx context.Context, stopProxy func(error)) error {
	closeLifecycle, err := d.serveLifecycle(proxyCtx, stopProxy)
	if err != nil {
		return err
	}
	defer closeLifecycle()

	if d.config.DNSServer.BindPort >= 0 {
		closeDNS, err := d.serveDNS(linkCtx)
		if err != nil {
			return err
		}
		defer closeDNS()
	}

	published, closeNames, err := d.serveNames(linkCtx)
	if err != nil {
		return err
	}
	defer func() { closeNames(proxyCtx.Err() != nil && failure(proxyCtx) == nil) }()

	return d.runProxy(proxyCtx, sync.OnceFunc(func() {
		select {
		case <-published: // applications such as nginx exit without their names
			if err := d.becomeReady(linkCtx); err != nil {
				stopProxy(err)
			}
		case <-proxyCtx.Done():
		}
	}))
}

func (d *dataplane) becomeReady(ctx context.Context) error {
	if err := d.serveReadiness(ctx); err != nil {
		return err
	}
	d.servers.StartLimit.Lift()
	d.log.Info("the proxy is ready")
	close(d.ready)
	return nil
}

// runProxy runs the proxy until ctx ends. The relays then get the part of stopbudget.Flush that the proxy has left.
func (d *dataplane) runProxy(ctx context.Context, ready func()) error {
	flushDeadline := make(chan time.Time, 1)
	unregister := context.AfterFunc(ctx, func() { flushDeadline <- time.Now().Add(stopbudget.Flush) })
	defer unregister()

	stopMetrics := d.writeMetrics(ctx)
	err := d.proxy.run(ctx, ready)
	stopMetrics()
	if ctx.Err() == nil {
		return err
	}
	if cause := failure(ctx); cause != nil {
		return cause // err is only a consequence of the cancellation
	}

	flushCtx, cancel := context.WithDeadline(context.WithoutCancel(ctx), <-flushDeadline)
	defer cancel()
	d.config.Application.Flush(flushCtx, d.log)
	return nil
}
