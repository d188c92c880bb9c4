package taskhealth

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// MarkHealthy implements lifecycle.Health.
func (o *Observer) MarkHealthy() {
	o.wasHealthy.Store(true)
	o.probation.start()
}

// CheckApplication returns an error if the task must not replace another one in a deployment. The servers can only shorten
// a probation, so no task needs them to become healthy. It is safe for concurrent use.
func (o *Observer) CheckApplication(ctx context.Context) error {
	if o.env.Config.Rollback {
		return o.probation.check(func() error { return o.checkReady(ctx) }, func() bool { return o.isCleared(ctx) })
	}
	return o.checkReady(ctx)
}

// clearanceTimeout leaves a health check enough time for its other steps.
const clearanceTimeout = time.Second

func (o *Observer) isCleared(ctx context.Context) bool {
	if o.config.IsCleared == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, clearanceTimeout)
	defer cancel()
	cleared, err := o.config.IsCleared(ctx)
	switch {
	case err != nil:
		o.env.Log.Debug("cannot read the deployment, so the probation takes its whole time", logging.Err, err)
	case cleared:
		o.env.Log.Info("the probation ends early: no other revision runs, or this one succeeds while the other fails")
	}
	return cleared
}

// checkReady returns an error unless the application listens, and the synced containers have been healthy.
func (o *Observer) checkReady(ctx context.Context) error {
	var missing []int
	if port := o.newProbe(); port != nil {
		o.ports.start(time.Now()) // the container with this check starts after the application
		missing, _ = o.ports.record(port.Quiet().Check(ctx))
	}

	config := o.env.Config
	switch {
	case config.Gateway == nil && config.Service.Port == 0:
		return errors.New("the sidecar has no CONSUL_ECS_PORT")
	case len(missing) > 0:
		return fmt.Errorf("the application does not listen on port %d", missing[0])
	case len(config.HealthSyncContainers) > 0 && !o.wasHealthy.Load():
		return fmt.Errorf("the containers %q in CONSUL_ECS_HEALTH_SYNC have not been healthy yet", config.HealthSyncContainers)
	}
	return nil
}
