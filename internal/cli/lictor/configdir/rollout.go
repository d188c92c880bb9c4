package configdir

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
)

type rolloutOptions struct {
	wait  time.Duration // for the proxies after each step; 0 writes one transaction
	drain time.Duration // before a revocation
}

// routeKinds are the kinds that send calls to a service.
var routeKinds = append([]configentry.Kind{configentry.KindIngressGateway, configentry.KindHTTPRoute, configentry.KindTCPRoute},
	configentry.ChainKinds...)

// write makes the changes of a plan, in steps if its dry run had any.
func (s *servers) write(ctx context.Context, p *plan, inSteps bool, opts rolloutOptions) error {
	if inSteps {
		// Again, since the steps also depend on entries without a file, and now with the permissions to write.
		changes := p.changes()
		result, err := s.txn(ctx, p.operations(changes), "dry-run", "authorize")
		switch {
		case err != nil:
			return unchanged(err)
		case len(result.Errors) > 0:
			return unchanged(explain(changes, result.Errors)...)
		case result.Unordered != "" || result.Steps == nil:
			return unchanged(errors.New("the order of the changes has changed since the plan: run lictor apply again"))
		case len(result.Steps) > 0:
			return s.rollOut(ctx, p, result.Steps, opts)
		}
	}
	if opts.wait > 0 && p.followsRoutes() {
		if err := s.awaitRoutes(ctx, opts); err != nil {
			return unchanged(err)
		}
	}
	_, err := s.commit(ctx, p, p.operations(p.steps))
	if err != nil && !errors.Is(err, errUnknownResult) {
		return unchanged(err)
	}
	return err
}

// followsRoutes reports whether the plan may be the revocation of a run that has stopped after its routes: they are the last write
// to the plan's entries, and it changes an older entry that grants something.
func (p *plan) followsRoutes() bool {
	var last, routed uint64
	for _, s := range p.steps {
		if s.stored == nil {
			continue
		}
		last = max(last, s.stored.index)
		if k := s.stored.Kind; slices.Contains(routeKinds, k) || k == configentry.KindProxyDefaults { // with the name table
			routed = max(routed, s.stored.index)
		}
	}
	grants := []configentry.Kind{configentry.KindServiceIntentions, configentry.KindExportedServices, configentry.KindTerminatingGateway}
	return routed == last && slices.ContainsFunc(p.changes(), func(s step) bool {
		return s.stored != nil && s.stored.index < routed && slices.Contains(grants, s.stored.Kind)
	})
}

// awaitRoutes waits as before the last step of a rollout. Only an interruption keeps the revocation from following.
func (s *servers) awaitRoutes(ctx context.Context, opts rolloutOptions) error {
	command.Fprintf(s.env.Out, "Waiting for the proxies to confirm the last routes, and %v for calls under way.\n", opts.drain)
	if err := (&proxyWaiter{servers: s, timeout: opts.wait}).start(ctx); err != nil && !errors.Is(err, errInterrupted) {
		command.Fprintf(s.env.Err, "Warning: continuing without the proxies' confirmation of the last routes: %v\n", err)
	}
	if ctx.Err() != nil || !backoff.For(ctx, opts.drain) {
		return errInterrupted
	}
	return nil
}

var errUnknownResult = errors.New("the result is unknown; the transaction was applied either completely or not at all: " +
	"check with lictor apply -plan")

// commit sends a transaction with an operation for each entry of a plan, and returns their indexes after it.
func (s *servers) commit(ctx context.Context, p *plan, ops []configentry.TxnOp) ([]uint64, error) {
	result, err := s.txn(ctx, ops)
	switch code := status(err); {
	case code >= http.StatusBadRequest && code < http.StatusInternalServerError:
		return nil, err
	case err != nil:
		return nil, errors.Join(err, errUnknownResult)
	}
	return result.Indexes, errors.Join(explain(p.steps, result.Errors)...)
}

// rollOut writes each step once the proxies have the one before. Every transaction checks all entries that it does not write.
func (s *servers) rollOut(ctx context.Context, p *plan, steps []configentry.TxnStep, opts rolloutOptions) error {
	proxies := &proxyWaiter{servers: s, timeout: opts.wait}
	if err := proxies.start(ctx); err != nil {
		return unchanged(err)
	}
	final, indexes := p.operations(p.steps), make([]uint64, len(p.steps))
	var changes []int // positions in p.steps
	for i, op := range final {
		if indexes[i] = *op.Index; op.Verb != configentry.VerbCheck {
			changes = append(changes, i)
		}
	}
	for n, step := range steps {
		ops, err := stepOperations(step, final, changes, indexes)
		if err == nil && n > 0 {
			err = proxies.wait(ctx)
		}
		if err == nil && step.Name == configentry.StepRevoke && !backoff.For(ctx, opts.drain) {
			err = errInterrupted
		}
		if err == nil {
			indexes, err = s.commit(ctx, p, ops)
		}
		switch {
		case err == nil:
			command.Fprintf(s.env.Out, "Step %d of %d (%s) is written.\n", n+1, len(steps), step.Name)
		case n > 0:
			return errors.Join(err, fmt.Errorf("stopped after step %d of %d (%s): this run has left the grants for the old and the new "+
				"routes, so revocations may still be missing; run lictor apply again to finish", n, len(steps), steps[n-1].Name))
		case errors.Is(err, errUnknownResult):
			return err
		default:
			return unchanged(err)
		}
	}
	return nil
}

// stepOperations returns the transaction for a step. final has the operations of the whole plan, changes the positions of those that
// the step counts, and indexes the ModifyIndex that each entry has.
func stepOperations(step configentry.TxnStep, final []configentry.TxnOp, changes []int, indexes []uint64) ([]configentry.TxnOp, error) {
	if len(indexes) != len(final) {
		return nil, errors.New("the leader's response lacks the indexes of the entries")
	}
	ops := make([]configentry.TxnOp, len(final))
	for i, op := range final {
		e := op.Entry
		name := map[string]any{"Kind": e["Kind"], "Name": e["Name"], "Partition": e["Partition"], "Namespace": e["Namespace"]}
		ops[i] = configentry.TxnOp{Verb: configentry.VerbCheck, Index: &indexes[i], Entry: name}
	}
	for _, op := range step.Ops {
		i := changes[op.OpIndex]
		if ops[i].Verb, ops[i].Entry = final[i].Verb, final[i].Entry; op.Interim != nil {
			ops[i].Verb, ops[i].Entry = configentry.VerbSet, op.Interim
		}
	}
	return ops, nil
}
