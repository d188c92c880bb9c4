package loginapi

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// drainTime is how long before the expiry of its last token a denied task stops getting calls. Tasks renew their tokens earlier.
	drainTime = 15 * time.Second

	// Waits between the rounds of LoginChecks. A denial or a second login ends the wait, and starts busyTime.
	minInterval  = 500 * time.Millisecond
	busyInterval = time.Second
	busyTime     = time.Minute
	idleInterval = 10 * time.Second

	streamsTimeout = 2 * time.Second
	checkWriters   = 32 // concurrent commands share a raft entry
)

// LoginChecks adds a critical check to the instances of tasks that can no longer log in as their service. Their proxies deny all
// callers, and without a token they cannot report that. All fields are required.
type LoginChecks struct {
	*Logins
	Streams func(context.Context) (all []proxycfg.SyncStatus, complete bool) // of proxies, at all servers
	Log     *slog.Logger
}

// Run calls Round on the leader until ctx is done.
func (c *LoginChecks) Run(ctx context.Context) error {
	var lastLogin time.Time
	for {
		changed := c.tasks.changed.Next()
		if err := c.Round(ctx); err != nil || !backoff.For(ctx, minInterval) {
			return err
		}
		wait := idleInterval
		if time.Since(lastLogin) < busyTime {
			wait = busyInterval
		}
		select {
		case <-changed:
			lastLogin = time.Now()
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// Round adds and removes checks once.
func (c *LoginChecks) Round(ctx context.Context) error {
	tx := c.Store.Read()
	tasks, err := registeredTasks(tx, c.Time())
	if err != nil {
		return err
	}
	c.tasks.keep(tasks)
	if len(tasks) == 0 {
		return nil
	}

	streams := sync.OnceValue(func() proxyStreams { return c.readStreams(ctx) })
	var writes errgroup.Group
	writes.SetLimit(checkWriters)
	for _, t := range tasks {
		check, err := tx.Check(nil, t.proxy.Scope, t.proxy.Node, catalog.LoginCheckID(t.proxy.ID))
		switch {
		case err != nil:
			return errors.Join(err, writes.Wait())
		case check == nil && c.lostAccess(tx, t, streams):
			writes.Go(func() error { return c.addChecks(ctx, t.proxy) })
		case check != nil && c.regainedAccess(t, streams):
			writes.Go(func() error { return c.removeChecks(ctx, t.proxy) })
		}
	}
	return writes.Wait()
}

// lostAccess reports whether a task's proxy gets no more configuration because of a denial, or is about to. A missing token alone
// says nothing: during an outage of AWS or of the servers, the proxy keeps serving.
func (c *LoginChecks) lostAccess(tx *state.Tx, t registeredTask, streams func() proxyStreams) bool {
	denied := c.tasks.denied(t, c.Time())
	if denied && c.expiresSoon(t) {
		return true
	}
	if !denied && !c.lostPermission(tx, t) {
		return false
	}
	_, connected := streams().configured[keyOfProxy(t.proxy)]
	return !connected && streams().complete
}

// regainedAccess reports whether a task's proxy has its configuration and a token that lasts. A stream outlives its token by a moment.
func (c *LoginChecks) regainedAccess(t registeredTask, streams func() proxyStreams) bool {
	if c.expiresSoon(t) || len(t.tokens) == 0 && c.tasks.denied(t, c.Time()) {
		return false
	}
	return streams().configured[keyOfProxy(t.proxy)]
}

// expiresSoon reports whether a task has tokens, all of which expire within drainTime.
func (c *LoginChecks) expiresSoon(t registeredTask) bool {
	soon := c.Time().Add(drainTime)
	return len(t.tokens) > 0 && !slices.ContainsFunc(t.tokens, func(token *acl.Token) bool { return !token.Expired(soon) })
}

// lostPermission reports whether the last login of a task may not run its proxy, as after a change of its role's tags.
func (c *LoginChecks) lostPermission(tx *state.Tx, t registeredTask) bool {
	for _, token := range t.tokens {
		if hasIdentity(token, t.proxy) && t.proxy.Kind != catalog.KindMeshGateway {
			return false
		}
		caller, err := c.Resolver.Refresh(tx, nil, acl.Caller{Token: token})
		caller.Uses = nil // this check is not a use of the token
		if err != nil || operation.RequireProxy(caller, &t.proxy.Service) == nil {
			return false
		}
		if token.ProvenTask != "" { // any task can claim the ID of another
			return true
		}
	}
	return len(t.tokens) > 0
}

// proxyKey needs no node, since the ID of a task's proxy contains that of the task.
type proxyKey struct {
	scope       tenancy.Scope
	service, id string
}

func keyOfProxy(i *catalog.Instance) proxyKey {
	return proxyKey{i.Scope, tenancy.Fold(i.Identity()), i.ID}
}

// proxyStreams has the proxies that are connected to a server.
type proxyStreams struct {
	configured map[proxyKey]bool // false until the proxy has responded to its configuration
	complete   bool
}

func (c *LoginChecks) readStreams(ctx context.Context) proxyStreams {
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	all, complete := c.Streams(ctx)
	configured := make(map[proxyKey]bool, len(all))
	for _, s := range all {
		key := proxyKey{s.Scope, tenancy.Fold(s.Service), s.ID}
		configured[key] = configured[key] || s.State != proxycfg.Stale || s.Rejection != ""
	}
	return proxyStreams{configured, complete}
}

// instancesOf returns the IDs of a task's instances. The proxy is last, since its check stands for both.
func (c *LoginChecks) instancesOf(proxy *catalog.Instance) []string {
	service, _ := c.Store.Read().Instance(nil, proxy.Scope, proxy.Node, proxy.Proxy.DestinationServiceID) // nil after an error
	if service == nil || !tenancy.SameName(service.Service.Service, proxy.Identity()) {
		return []string{proxy.ID}
	}
	return []string{service.ID, proxy.ID}
}

func (c *LoginChecks) addChecks(ctx context.Context, proxy *catalog.Instance) error {
	cmd := fsm.Register{Node: catalog.Node{Node: proxy.Node, Scope: proxy.PartitionRoot()}, SkipNodeUpdate: true}
	for _, id := range c.instancesOf(proxy) {
		cmd.Checks = append(cmd.Checks, catalog.Check{
			CheckID: catalog.LoginCheckID(id), Name: "login of the task", ServiceID: id, Scope: proxy.Scope, Status: catalog.Critical,
			Output: "the task can no longer log in as its service, so it gets no calls: trust its IAM role again, or stop it",
			Notes:  "The servers remove this check when the task's proxy has a valid token again.",
		})
	}
	_, err := c.Raft.Propose(ctx, cmd)
	if reason.Is(err, reason.ServiceNotRegistered) { // the task has just stopped
		return nil
	}
	if err == nil {
		c.Log.Warn("a task can no longer log in, and gets no calls", logging.Service, proxy.Identity(), "task", proxy.Task())
	}
	return err
}

func (c *LoginChecks) removeChecks(ctx context.Context, proxy *catalog.Instance) error {
	for _, id := range c.instancesOf(proxy) {
		if _, err := c.Raft.Propose(ctx, fsm.Deregister{Scope: proxy.Scope, Node: proxy.Node, CheckID: catalog.LoginCheckID(id)}); err != nil {
			return err
		}
	}
	c.Log.Info("a task has logged in again, and gets calls", logging.Service, proxy.Identity(), "task", proxy.Task())
	return nil
}
