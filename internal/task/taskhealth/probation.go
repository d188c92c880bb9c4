package taskhealth

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// probation delays the health in ECS of a task with rollback. ECS then keeps the old tasks until the mesh has a verdict.
// It is safe for concurrent use.
type probation struct {
	started atomic.Pointer[time.Time] // when the task first was healthy in the mesh; nil until then
	checked atomic.Bool               // by a health check
	passed  atomic.Bool
}

// start starts the timer, unless it runs.
func (p *probation) start() { p.started.CompareAndSwap(nil, new(time.Now())) }

// check returns an error until the task has passed. It never does afterwards, and no longer calls the functions.
func (p *probation) check(checkApplication func() error, isCleared func() bool) error {
	p.checked.Store(true)
	if p.passed.Load() {
		return nil
	}
	if err := checkApplication(); err != nil {
		return err
	}
	if left := p.left(); left > 0 && (p.started.Load() == nil || !isCleared()) {
		return fmt.Errorf("%s keeps the old tasks for another %v", ecsconfig.RollbackVariable, left.Round(time.Second))
	}
	p.passed.Store(true)
	return nil
}

func (p *probation) left() time.Duration {
	if started := p.started.Load(); started != nil {
		return ecsconfig.RollbackHold - time.Since(*started)
	}
	return ecsconfig.RollbackHold
}

// warnIfUnchecked waits for the end of the probation, and logs if it has had no effect on ECS.
func (p *probation) warnIfUnchecked(ctx context.Context, log *slog.Logger) {
	for p.left() > 0 {
		if !backoff.For(ctx, p.left()) {
			return
		}
	}
	if !p.checked.Load() {
		log.Warn("CONSUL_ECS_ROLLBACK is set, but no health check has waited for the probation, so ECS can stop the old tasks before " +
			"the verdict: add the essential container consul-ecs-drain with the health check consul-ecs health -rollback")
	}
}
