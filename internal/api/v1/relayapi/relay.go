// Package relayapi relays the connections of people to sidecars, for laptops that reach only the servers. See decision 161.
package relayapi

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// dialTimeout ends a connection attempt that a security group drops.
	dialTimeout = 5 * time.Second
	// checkInterval is the time after which an open connection is checked although nothing has changed, since tokens expire.
	checkInterval = 5 * time.Second
	// maxSilence is how long a server relays without a leader, from whom it would learn of a revocation.
	maxSilence = 30 * time.Second
)

// API has the relay of a server.
type API struct {
	*operation.Backend // nil on a client agent
	// Sidecars has the reports of the controllers while this server leads.
	Sidecars taskaddress.Table
	// AskLeader is Sidecars.Find at the leader. nil: this server leads.
	AskLeader func(context.Context, taskaddress.Query) (taskaddress.Result, error)
	// OnLoopback is set for a server whose own address is a loopback address, so that its tasks run on the same machine.
	OnLoopback bool
	// History gets the relayed connections. A person's proxy reports no calls, and Envoy does not report its callers.
	History *callstats.History

	limits limits
}

// Request names a caller, and the registration of a sidecar in the same partition.
type Request struct {
	Source    configentry.Service
	Node, ID  string
	Namespace string // of the sidecar
}

// Connection is an open connection to a sidecar. It has to be closed.
type Connection struct {
	api      *API
	caller   acl.Caller
	from, to configentry.Service
	task     net.Conn
	share    *share
}

// Open connects to a sidecar. It needs caller:write on the source, and an intention. It connects only after all checks.
func (a *API) Open(ctx context.Context, caller acl.Caller, req Request) (_ *Connection, err error) {
	if err := caller.Require(req.Source.Scope, acl.CallerWrite, req.Source.Name); err != nil {
		return nil, err
	}
	c := &Connection{api: a, caller: caller, from: req.Source.Folded()}
	if c.share, err = a.limits.acquire(caller.AccessorID); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.share.release()
		}
	}()

	sidecar, err := a.findSidecar(ctx, caller, req)
	if err != nil {
		return nil, err
	}
	c.to = configentry.Service{Name: sidecar.Identity(), Scope: sidecar.Scope}.Folded()
	if err := c.check(nil); err != nil {
		return nil, err
	}
	address, err := a.addressOf(ctx, sidecar)
	if err != nil {
		return nil, err
	}
	if err := c.check(nil); err != nil { // again, after the wait for a report
		return nil, err
	}

	c.task, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address.String())
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return nil, unreachable("%s of %s does not respond at %s: its security group has to admit that of the servers "+
			"at this port, as the task_security_group does", sidecar.Label(), c.to, address)
	}
	if err != nil {
		return nil, unreachable("cannot connect to %s of %s: %w", sidecar.Label(), c.to, err)
	}
	return c, nil
}

// unreachable returns an error after which a client tries another task. After other errors of this kind it tries the same again.
func unreachable(format string, args ...any) error {
	return reason.With(reason.TaskUnreachable, errs.Errorf(errs.Unavailable, format, args...))
}

// findSidecar returns the registration that req names, once this server has the latest state.
func (a *API) findSidecar(ctx context.Context, caller acl.Caller, req Request) (*catalog.Instance, error) {
	if a.WaitConsistent != nil {
		if err := a.WaitConsistent(ctx, operation.Read{}); err != nil {
			return nil, err
		}
	}
	scope, err := tenancy.Parse(req.Source.Partition, req.Namespace)
	if err != nil {
		return nil, err
	}
	i, err := a.Store.Read().Instance(nil, scope, req.Node, req.ID)
	if err != nil {
		return nil, err
	}
	if i == nil || i.Kind != catalog.KindConnectProxy || !caller.Allowed(i.Scope, acl.ServiceRead, i.Identity()) {
		return nil, errs.Errorf(errs.NotFound, "node %q has no sidecar with the ID %q that the token may read", req.Node, req.ID)
	}
	return i, nil
}

// check returns an error unless the token and the intentions allow the connection now. It adds what it has read to ws.
func (c *Connection) check(ws memdb.WatchSet) error {
	tx := c.api.Store.Read()
	ws.Add(tx.RestoredCh())
	caller, err := c.api.Resolver.Refresh(tx, ws, c.caller)
	if err != nil {
		return err
	}
	if err := caller.Require(c.from.Scope, acl.CallerWrite, c.from.Name); err != nil {
		return err
	}
	return requireIntention(tx, ws, c.from, c.to)
}

// Relay copies data until the connection ends, or is no longer allowed.
func (c *Connection) Relay(ctx context.Context, client relay.Side) {
	c.count(1)
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		defer cancel()
		c.watch(ctx)
	}()

	task := relay.NewConn(c.task)
	task.LimitQueues()
	relay.Run(ctx, client, closedAtEnd{task}, func(_ bool, data []byte, _ error) { c.share.wait(ctx, len(data)) })
	cancel()
	<-watched
}

// watch returns once the connection is no longer allowed, or ctx ends.
func (c *Connection) watch(ctx context.Context) {
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		if c.check(ws) != nil || c.api.isCutOff() {
			return
		}
		next, cancel := context.WithTimeout(ctx, checkInterval)
		_ = ws.WatchCtx(next) // a change and the timeout lead to the same check
		cancel()
		c.count(0)
	}
}

// count adds new connections to the observed calls of the pair, and marks it as in use.
func (c *Connection) count(connections uint64) {
	c.api.History.Add(callstats.Counts{Source: c.from, Destination: c.to, Made: connections, Last: c.api.Time().UTC()})
}

func (a *API) isCutOff() bool {
	if a.Contact == nil {
		return false
	}
	_, silence := a.Contact()
	return silence > maxSilence
}

// Close ends the connection.
func (c *Connection) Close() {
	_ = c.task.Close() // Relay has closed it, if it was called
	c.share.release()
}

// closedAtEnd is a task's side that is closed when the client's data ends. TLS has its own end for a client that still reads, so
// this one is gone, and the application must not keep its connection.
type closedAtEnd struct{ *relay.Conn }

// CloseWrite implements relay.Side.
func (c closedAtEnd) CloseWrite() error { return c.Close() }
