package relayapi

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	// reportWait is longer than a round of the controller, in which it reports a new task, or reports to a new leader.
	reportWait = 15 * time.Second
	reportPoll = 250 * time.Millisecond
)

// requireIntention returns errs.Denied unless an intention allows calls, or decides about each request.
func requireIntention(tx *state.Tx, ws memdb.WatchSet, from, to configentry.Service) error {
	entries, _, err := tx.IntentionsTo(ws, to.Scope, to.Name)
	if err != nil {
		return err
	}
	decision := intention.Evaluate(from, to, intention.All(entries...), false)
	if decision.Allowed || decision.ByRequest() {
		return nil
	}
	if by := decision.By; by != nil && by.Source().Folded() == from && by.Destination().Folded() == to {
		return errs.Errorf(errs.Denied, "the intention from %s to %s denies the call", from, to)
	}
	return errs.Errorf(errs.Denied, "no intention allows %s to call %s. Add the call to services.yaml, as in "+
		`"%s: { calls: [%s] }", or run: consul intention create -allow %[1]s %[2]s`, from, to, from.Name, to.Name)
}

// addressOf returns the address of a sidecar's task. Only the controller's report counts, since any token that may write a service
// can register any address.
func (a *API) addressOf(ctx context.Context, i *catalog.Instance) (netip.AddrPort, error) {
	refuse := func(format string, args ...any) (netip.AddrPort, error) {
		return netip.AddrPort{}, errs.Errorf(errs.Denied, "the servers do not relay calls to %s of %s: "+format,
			append([]any{i.Label(), i.Identity()}, args...)...)
	}
	if !i.ProvesTask() {
		return refuse("no ECS task has registered it with a login that proves the task's ID, as the sidecar does with a signed AWS request")
	}
	if i.Port != taskaddress.Port && !a.OnLoopback {
		return refuse("its sidecar is registered at port %d, and they connect only to port %d", i.Port, taskaddress.Port)
	}
	reported, err := a.awaitReport(ctx, i)
	if err != nil {
		return netip.AddrPort{}, err
	}

	addr := reported.Addr()
	if local := a.OnLoopback && addr.IsLoopback(); !local && (!addr.IsGlobalUnicast() || reported.Port() != taskaddress.Port) {
		return refuse("the controller reports %s, which is not port %d of a task", reported, taskaddress.Port)
	}
	host := i.Address
	if node, _ := a.Store.Read().Node(nil, i.Partition, i.Node); host == "" && node != nil {
		host = node.Address
	}
	if registered, _ := netip.ParseAddr(strings.Trim(host, "[]")); registered != addr || i.Port != int(reported.Port()) {
		return refuse("it is registered at %q and port %d, but ECS has the task's sidecar at %s", host, i.Port, reported)
	}
	return reported, nil
}

// awaitReport returns what the controller reports for the task of i.
func (a *API) awaitReport(ctx context.Context, i *catalog.Instance) (netip.AddrPort, error) {
	waitCtx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	q := taskaddress.Query{Cluster: taskaddress.Cluster{Partition: i.Partition, ARN: i.Cluster()}, Task: i.ProvenTask}
	for {
		result, err := a.find(ctx, q)
		if result.Address.IsValid() {
			return result.Address, nil
		}
		if backoff.For(waitCtx, reportPoll) {
			continue
		}
		const unknown = "the servers do not know the address of %s of %s: "
		switch {
		case err != nil:
			err = errs.Errorf(errs.Unavailable, unknown+"the leader has it, and does not respond: %v", i.Label(), i.Identity(), err)
		case result.Reported:
			err = unreachable(unknown+"the controller of %s finds no such task with a sidecar and its own network interface",
				i.Label(), i.Identity(), i.Cluster())
		default:
			err = unreachable(unknown+"no controller reports the tasks of %s. It needs one of the servers' release; "+
				"lictor doctor checks that it runs", i.Label(), i.Identity(), i.Cluster())
		}
		return netip.AddrPort{}, err
	}
}

func (a *API) find(ctx context.Context, q taskaddress.Query) (taskaddress.Result, error) {
	if a.AskLeader != nil {
		return a.AskLeader(ctx, q)
	}
	return a.Sidecars.Find(q, a.Time()), nil
}
