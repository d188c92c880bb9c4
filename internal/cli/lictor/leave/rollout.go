package leave

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
)

// uncheckedWait is how long a task without any health check has to run until ECS counts it as healthy.
const uncheckedWait = 40 * time.Second

// rollout carries out a plan.
//
// Without servers, an old task knows only the old tasks of the services that it calls, and a new task calls past the mesh. So an old
// task has to run until all old tasks of its callers have stopped, and these can stop only once their replacements are healthy.
type rollout struct {
	*plan
	account *account
	out     io.Writer
	began   time.Time
}

func (r *rollout) logf(format string, args ...any) {
	command.Fprintf(r.out, "%7s  %s\n", time.Since(r.began).Round(time.Second), fmt.Sprintf(format, args...))
}

func (r *rollout) run(ctx context.Context) error {
	fmt.Fprintln(r.out)
	for _, step := range []func(context.Context) error{r.protect, r.deploy, r.release} {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w\nOld tasks can still be protected from scale-in, for 48 hours. Run the command again to go on", err)
		}
	}
	r.logf("Out of the mesh: %s. Remove the sidecars from your stacks and pipelines before these deploy again.",
		plural.Count(len(r.services), "service"))
	return nil
}

// protect also clears the protection of an earlier run, if this one has -now.
func (r *rollout) protect(ctx context.Context) error {
	if err := r.account.refresh(ctx, r.services); err != nil { // the operator may have taken long to confirm
		return err
	}
	count := 0
	for _, s := range r.services {
		if len(s.callers) == 0 && s.deploysMesh() { // its application may have protected its tasks itself
			continue
		}
		tasks := s.servingOldTasks()
		err := r.account.setProtection(ctx, s.cluster, tasks, !r.now)
		switch {
		case err != nil && r.now:
			r.logf("Cannot release the old tasks of %s, which matters only if they are protected: %v", s.name, err)
		case err != nil:
			return fmt.Errorf("cannot protect the old tasks of %s: %w", s.name, err)
		}
		count += len(tasks)
	}
	if !r.now {
		r.logf("Protected from scale-in: %s.", plural.Count(count, "old task"))
	}
	return nil
}

// deploy returns when the new tasks are healthy. If the old tasks are in Service Connect or Cloud Map, new callers can use them, so all
// services are deployed together. Otherwise a service has to be ready before its callers.
func (r *rollout) deploy(ctx context.Context) error {
	batches := [][]*service{r.services}
	if slices.ContainsFunc(r.services, func(s *service) bool { return s.serviceConnect != nil }) {
		batches = slices.Clone(r.waves)
		slices.Reverse(batches)
	}
	for _, batch := range batches {
		for _, s := range batch {
			if err := r.deployService(ctx, s); err != nil {
				return fmt.Errorf("cannot deploy %s: %w", s.name, err)
			}
		}
		if err := r.redeployCycles(ctx, batch); err != nil {
			return err
		}
		if err := r.await(ctx, "healthy new tasks of", batch, r.isReady); err != nil {
			return err
		}
	}
	return nil
}

func (r *rollout) deployService(ctx context.Context, s *service) error {
	if s.definition == nil {
		s.deployment = s.ecs.primary().ID
		return nil
	}
	arn, err := r.account.register(ctx, s.definition)
	if err != nil {
		return err
	}
	if !s.deployedByECS() {
		r.logf("Deploy %s with %s now.", s.name, arn)
		return nil
	}

	input := object{"taskDefinition": arn}
	if s.loadBalancers != nil {
		input["loadBalancers"] = s.loadBalancers
	}
	if s.serviceConnect != nil {
		input["serviceConnectConfiguration"] = s.serviceConnect
	}
	if s.deployment, err = r.account.update(ctx, s, input); err != nil {
		return err
	}
	r.logf("Deploying %s with %s.", s.name, arn[strings.LastIndexByte(arn, '/')+1:])
	return nil
}

// redeployCycles deploys a service again if one that it calls has got Service Connect after it. A task knows only the names that
// existed when its deployment began.
func (r *rollout) redeployCycles(ctx context.Context, batch []*service) error {
	for i, s := range batch {
		lacksName := slices.ContainsFunc(batch[i+1:], func(later *service) bool {
			return later.serviceConnect != nil && slices.Contains(later.callers, s)
		})
		if !lacksName || !s.deployedByECS() {
			continue
		}
		var err error
		if s.deployment, err = r.account.update(ctx, s, object{"forceNewDeployment": true}); err != nil {
			return fmt.Errorf("cannot deploy %s again: %w", s.name, err)
		}
	}
	return nil
}

// isReady reports whether a service has all the healthy new tasks that it can have beside the protected ones.
func (r *rollout) isReady(ctx context.Context, s *service) (bool, error) {
	if err := s.deploymentFailure(); err != nil {
		return false, err
	}
	wanted := s.ecs.DesiredCount
	if r.protects(s) {
		wanted = s.room()
	}

	tasks := slices.DeleteFunc(slices.Clone(s.newTasks), func(t *awsapi.Task) bool { return !r.isHealthy(s, t) })
	for _, group := range s.targetGroups() {
		if len(tasks) < wanted {
			break
		}
		healthy, err := r.account.healthyTargets(ctx, group)
		if err != nil {
			return false, err
		}
		tasks = slices.DeleteFunc(tasks, func(t *awsapi.Task) bool { return !slices.Contains(healthy, t.Attachment("privateIPv4Address")) })
	}
	return len(tasks) >= wanted, nil
}

func (r *rollout) isHealthy(s *service, t *awsapi.Task) bool {
	switch {
	case t.LastStatus != running || t.DesiredStatus != running:
		return false
	case s.deployedByECS() && t.StartedBy != s.deployment:
		return false
	case r.account.definitions[t.TaskDefinitionARN].checked:
		return t.HealthStatus == "HEALTHY"
	case len(s.ecs.LoadBalancers) > 0:
		return true
	}
	return t.StartedAt != 0 && time.Since(awsapi.Time(t.StartedAt)) >= uncheckedWait
}

// deploymentFailure returns an error if the deployment of this run has failed or was replaced. One that is not listed yet is neither,
// since the API of ECS is eventually consistent.
func (s *service) deploymentFailure() error {
	i := slices.IndexFunc(s.ecs.Deployments, func(d ecsDeployment) bool { return d.ID == s.deployment })
	s.deploymentListed = s.deploymentListed || i >= 0
	replaced := s.deploymentListed && i != 0
	if replaced || i == 0 && s.ecs.primary().RolloutState == rolloutFailed {
		return errors.New("its deployment has failed, or another has replaced it: see the service's events in ECS")
	}
	return nil
}

// release lets ECS stop the old tasks, wave by wave.
func (r *rollout) release(ctx context.Context) error {
	for _, wave := range r.waves {
		if err := r.account.refresh(ctx, wave); err != nil {
			return err
		}
		if err := r.releaseTogether(ctx, wave); err != nil {
			return err
		}
		hasLeft := func(_ context.Context, s *service) (bool, error) { return len(s.oldTasks) == 0, s.deploymentFailure() }
		if err := r.await(ctx, "the old tasks to stop in", wave, hasLeft); err != nil {
			return err
		}
	}
	return nil
}

// releaseTogether releases old tasks so that their applications get the signal at the same time, which is the best that a cycle can
// have. ECS first lets load balancers drain, so a service with less draining is released that much later.
func (r *rollout) releaseTogether(ctx context.Context, wave []*service) error {
	protected := slices.DeleteFunc(slices.Clone(wave), func(s *service) bool { return !r.protects(s) || len(s.oldTasks) == 0 })
	slices.SortStableFunc(protected, func(a, b *service) int { return cmp.Compare(b.drainTime, a.drainTime) })
	began := time.Now()
	for _, s := range protected {
		if !backoff.For(ctx, protected[0].drainTime-s.drainTime-time.Since(began)) {
			return ctx.Err()
		}
		if err := r.account.setProtection(ctx, s.cluster, s.oldTasks, false); err != nil {
			return fmt.Errorf("cannot release the old tasks of %s: %w", s.name, err)
		}
		r.logf("Released the old tasks of %s.", s.name)
	}
	return nil
}

// await polls until all services meet a condition at once.
func (r *rollout) await(ctx context.Context, what string, services []*service, done func(context.Context, *service) (bool, error)) error {
	deadline := time.Now().Add(r.timeout)
	logged := ""
	for {
		if err := r.account.refresh(ctx, services); err != nil {
			return err
		}
		var pending []string
		for _, s := range services {
			switch met, err := done(ctx, s); {
			case err != nil:
				return fmt.Errorf("service %s: %w", s.name, err)
			case !met:
				pending = append(pending, s.name)
			}
		}

		switch list := strings.Join(pending, ", "); {
		case list == "":
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("timeout after %v of waiting for %s %s: see their events in ECS", r.timeout, what, list)
		case list != logged:
			r.logf("Waiting for %s %s.", what, list)
			logged = list
		}
		if !backoff.For(ctx, r.pollInterval) {
			return ctx.Err()
		}
	}
}
