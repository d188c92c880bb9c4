package connect

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/relay"
)

// forwarder leads a local port to the API, through one server at a time. It listens itself, so that no other program can take
// the port, and get the token, while it changes the server. New connections wait for that.
type forwarder struct {
	account  *account
	servers  *servers
	listener net.Listener
	first    *channel
	closed   chan struct{} // afterwards any program can take the port
	cancel   context.CancelFunc
	running  sync.WaitGroup

	address chan string // delivers the address of the current plugin, for as long as there is one
}

func localAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func listenLocal(port int) (net.Listener, error) { return net.Listen("tcp", localAddress(port)) }

func portOf(listener net.Listener) int { return listener.Addr().(*net.TCPAddr).Port }

// forward serves listener, and closes it in the end. ctx limits only the opening: Ctrl-C is for the user's command.
func (a *account) forward(ctx context.Context, s *servers, listener net.Listener) (*forwarder, error) {
	c, skipped, err := a.chooseChannel(ctx, s.tasks)
	if err != nil {
		_ = listener.Close()
		return nil, err
	}
	a.reportChoice(c, skipped)

	f := &forwarder{account: a, servers: s, listener: listener, first: c, closed: make(chan struct{}), address: make(chan string)}
	ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f.running.Go(func() { f.accept(ctx) })
	f.running.Go(func() { f.run(ctx) })
	return f, nil
}

func (a *account) reportChoice(c *channel, skipped []string) {
	for _, reason := range skipped {
		command.Fprintf(a.warnings, "Warning: skipped the server in %s\n", command.Lines(reason))
	}
	if c.state != working {
		command.Fprintf(a.warnings, "Warning: no server that works can be reached. The tunnel leads to the one in task %s, but %s: "+
			"see the servers' log.\n", c.task.id(), c.state.String())
	}
}

func (f *forwarder) close() {
	f.cancel()
	f.running.Wait()
}

func (f *forwarder) accept(ctx context.Context) {
	for {
		client, err := f.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			backoff.For(ctx, 100*time.Millisecond)
			continue
		}
		f.running.Go(func() { f.relay(ctx, client) })
	}
}

func (f *forwarder) relay(ctx context.Context, client net.Conn) {
	select {
	case address := <-f.address:
		if server, err := new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			relay.Run(ctx, relay.NewConn(client), relay.NewConn(server), nil)
			return
		}
	case <-f.closed:
	}
	relay.Reset(client)
}

// run keeps a channel open until ctx ends, or until a session ends although its server works. That was the idle timeout or an admin,
// and a new session would undo their decision.
func (f *forwarder) run(ctx context.Context) {
	defer f.listener.Close()
	defer close(f.closed)
	local := f.listener.Addr().String()
	for c := f.first; ; {
		lost := f.serve(ctx, c)
		lastOutput := c.plugin.lastLine()
		f.account.closeChannel(ctx, c)
		if ctx.Err() != nil {
			return
		}
		if !lost {
			command.Fprintf(f.account.warnings, "Warning: the tunnel at %s has closed, so run lictor connect again. Last output of %s: %s\n",
				local, plugin, lastOutput)
			return
		}

		command.Fprintf(f.account.warnings, "Warning: the tunnel at %s has lost the server in task %s, and moves to another.\n",
			local, c.task.id())
		var err error
		if c, err = f.reopen(ctx); err != nil {
			if ctx.Err() == nil {
				command.Fprintf(f.account.warnings, "Warning: the tunnel at %s has closed, so run lictor connect again: %v\n", local, err)
			}
			return
		}
	}
}

// serve uses a channel until it ends, and reports whether its server was lost. If a task dies, its plugin can keep the port open. So
// serve polls ECS; requests through the channel would defeat the idle timeout.
func (f *forwarder) serve(ctx context.Context, c *channel) (lost bool) {
	watchCtx, cancel := context.WithCancel(ctx)
	stopped := make(chan struct{})
	defer func() {
		cancel()
		<-stopped
	}()
	go func() {
		defer close(stopped)
		for backoff.For(watchCtx, f.account.timeouts.poll) {
			if f.hasStopped(watchCtx, c.task) {
				return
			}
		}
	}()

	for {
		select {
		case f.address <- c.plugin.address:
		case <-stopped: // or ctx has ended
			return true
		case <-c.plugin.exited:
			return f.hasStopped(ctx, c.task) || f.hasLostAgent(ctx, c)
		}
	}
}

// hasStopped reports whether ECS stops a task, or has stopped it. It is false if ECS does not respond.
func (f *forwarder) hasStopped(ctx context.Context, task *serverTask) bool {
	described, err := f.account.describeTasks(ctx, f.servers.cluster, task.TaskArn)
	return err == nil && !slices.ContainsFunc(described, (*serverTask).running)
}

// hasLostAgent starts a session without opening it, since only StartSession reports whether the agent is connected.
func (f *forwarder) hasLostAgent(ctx context.Context, c *channel) bool {
	s, err := f.account.startSession(ctx, c.task, portOf(f.listener))
	if err == nil {
		f.account.terminateSession(ctx, s)
	}
	return lacksAgent(err)
}

// reopen returns a channel to another server. It retries, since the only one may have to be replaced first.
func (f *forwarder) reopen(ctx context.Context) (*channel, error) {
	deadline := time.Now().Add(f.account.timeouts.reopen)
	for {
		c, err := f.choose(ctx)
		if err == nil || time.Now().After(deadline) || !backoff.For(ctx, f.account.timeouts.poll) {
			return c, err
		}
	}
}

func (f *forwarder) choose(ctx context.Context) (*channel, error) {
	tasks, err := f.account.listServers(ctx, f.servers.cluster, f.servers.families)
	if err != nil {
		return nil, err
	}
	if len(tasks) == 0 {
		return nil, errors.New("no server runs")
	}
	c, skipped, err := f.account.chooseChannel(ctx, tasks)
	if err == nil {
		f.account.reportChoice(c, skipped)
	}
	return c, err
}
