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
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// progressInterval is the least time between two lines about one wait.
const progressInterval = time.Minute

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
	for _, step := range []func(context.Context) error{r.checkUnchanged, r.protect, r.deploy, r.release} {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w\nOld tasks can still be protected from scale-in, for 48 hours. Run the command again to go on", err)
		}
	}
	r.logf("Out of the mesh: %s. A stack or pipeline that still has the sidecar brings it back.",
		plural.Count(len(r.services), "service"))
	return nil
}

// checkUnchanged fails if the plan is outdated, since the operator may have taken long to confirm.
func (r *rollout) checkUnchanged(ctx context.Context) error {
	planned := map[*service]awsapi.ECSService{}
	for _, s := range r.services {
		planned[s] = s.ecs
	}
	if err := r.account.refresh(ctx, r.services); err != nil {
		return err
	}
	for _, s := range r.services {
		replaced := s.ecs.TaskDefinition != planned[s].TaskDefinition || s.ecs.Primary().ID != planned[s].Primary().ID
		sourceListed := slices.ContainsFunc(s.ecs.Deployments, func(d awsapi.TaskSet) bool { return d.ID == s.source.ID })
		if replaced || s.source.ID != "" && !sourceListed {
			return fmt.Errorf("the deployments of %s have changed since the plan", s.name)
		}
	}
	return nil
}

// protect also clears the protection of an earlier run, if this one has -now.
func (r *rollout) protect(ctx context.Context) error {
	count := 0
	for _, s := range r.services {
		if err := r.protectService(ctx, s); err != nil {
			return fmt.Errorf("cannot protect the old tasks of %s: %w", s.name, err)
		}
		count += len(s.protection.own)
	}
	if !r.now {
		r.logf("Protected from scale-in: %s. After an interrupt, run the command again to release them.", plural.Count(count, "old task"))
	}
	return nil
}

func (r *rollout) protectService(ctx context.Context, s *service) error {
	if err := r.account.readProtection(ctx, s, r.dir); err != nil {
		return err
	}
	if r.now {
		if err := r.account.release(ctx, s); err != nil {
			r.logf("Cannot release the old tasks of %s, which matters only if they are protected: %v", s.name, err)
		}
		return nil
	}
	if len(s.callers) == 0 {
		return s.protection.save() // an empty record shows a later run that no protection is ours
	}

	switch blocked, err := r.account.protect(ctx, s); {
	case err != nil:
		return err
	case blocked > 0 && s.deploysMesh():
		return errors.New("DEPLOYMENT_BLOCKED: other protected tasks hold up its deployment, or reach its desired count")
	case blocked > 0: // its deployment runs already, so stopping here would not keep these tasks either
		r.logf("ECS does not protect %s of %s, which can stop out of order.", plural.Count(blocked, "old task"), s.name)
	}
	return nil
}

// batches returns the services in the order of their deployment. If the old tasks are in Service Connect or Cloud Map, new callers can
// use them, so all services are deployed together. Otherwise a service has to be ready before its callers.
func (r *rollout) batches() (batches [][]*service) {
	joins := func(s *service) bool { return s.changesServiceConnect() || s.gainsNames() }
	if !slices.ContainsFunc(r.services, joins) {
		return [][]*service{r.services}
	}

	// Services whose callers are unknown look like a cycle. Within one, those that join Service Connect go first.
	for _, wave := range slices.Backward(r.waves) {
		batches = append(batches, filter(wave, joins), slices.DeleteFunc(slices.Clone(wave), joins))
	}
	return slices.DeleteFunc(batches, func(batch []*service) bool { return len(batch) == 0 })
}

// deploy returns when the new tasks are healthy.
func (r *rollout) deploy(ctx context.Context) error {
	outdated := filter(r.services, r.lacksNames) // this needs the deployments as they are before this run
	for _, batch := range r.batches() {
		for _, s := range batch {
			if err := r.deployService(ctx, s); err != nil {
				return fmt.Errorf("cannot deploy %s: %w", s.name, err)
			}
		}
		if err := r.redeploy(ctx, batch, outdated); err != nil {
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
		s.deployment = s.ecs.Primary().ID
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

	input := s.changedSettings()
	input["taskDefinition"] = arn
	if s.deployment, err = r.account.update(ctx, s, input); err != nil {
		return err
	}
	r.logf("Deploying %s with %s.", s.name, taskmeta.ResourceName(arn))
	return nil
}

// lacksNames reports whether a service that is deployed already began that deployment before one that it calls had its names.
func (r *rollout) lacksNames(s *service) bool {
	return s.definition == nil && slices.ContainsFunc(r.services, func(called *service) bool {
		since, gainsNames := called.namedSince()
		return gainsNames && slices.Contains(called.callers, s) && (since == 0 || since >= s.ecs.Primary().CreatedAt)
	})
}

// redeploy deploys a service again if one that it calls has got Service Connect after it, in this batch or in an earlier run. A task
// knows only the names that existed when its deployment began.
func (r *rollout) redeploy(ctx context.Context, batch, outdated []*service) error {
	for i, s := range batch {
		lacksName := slices.Contains(outdated, s) || slices.ContainsFunc(batch[i+1:], func(later *service) bool {
			return later.changesServiceConnect() && slices.Contains(later.callers, s)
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

	tasks := filter(s.newTasks, func(t *awsapi.Task) bool { return !s.deployedByECS() || t.StartedBy == s.deployment })
	healthy, err := r.account.healthyTasks(ctx, s, tasks)
	return len(healthy) >= wanted, err
}

// deploymentFailure returns an error if the deployment of this run has failed or was replaced. One that is not listed yet is neither,
// since the API of ECS is eventually consistent.
func (s *service) deploymentFailure() error {
	i := slices.IndexFunc(s.ecs.Deployments, func(d awsapi.TaskSet) bool { return d.ID == s.deployment })
	s.deploymentListed = s.deploymentListed || i >= 0
	replaced := s.deploymentListed && i != 0
	if replaced || i == 0 && s.ecs.Primary().RolloutState == rolloutFailed {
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
	// A low maximumPercent lets some new tasks start only now.
	return r.await(ctx, "the remaining new tasks of", r.services, r.isReady)
}

// releaseTogether releases old tasks so that their applications get the signal at the same time, which is the best that a cycle can
// have. ECS first lets load balancers drain, so a service with less draining is released that much later.
func (r *rollout) releaseTogether(ctx context.Context, wave []*service) error {
	protected := filter(wave, func(s *service) bool { return !r.now && len(s.protection.own) > 0 && len(s.oldTasks) > 0 })
	slices.SortStableFunc(protected, func(a, b *service) int { return cmp.Compare(b.drainTime, a.drainTime) })
	began := time.Now()
	for i, s := range protected {
		err := r.releaseAfter(ctx, s, protected[0].drainTime-s.drainTime-time.Since(began))
		if err != nil && len(protected) > 1 { // a request that has failed may have taken effect
			return fmt.Errorf("%w\nHurry: calls from the old tasks of %s can fail until they are released too", err,
				strings.Join(namesOf(protected[max(i, 1):]), ", "))
		}
		if err != nil {
			return err
		}
	}
	if len(protected) > 0 {
		r.logf("Released the old tasks of %s.", strings.Join(namesOf(protected), ", "))
	}
	return nil
}

func (r *rollout) releaseAfter(ctx context.Context, s *service, delay time.Duration) error {
	if !backoff.For(ctx, delay) {
		return ctx.Err()
	}
	if err := r.account.readProtection(ctx, s, r.dir); err != nil { // a task may have begun a job meanwhile
		return err
	}
	if err := r.account.release(ctx, s); err != nil {
		return fmt.Errorf("cannot release the old tasks of %s: %w", s.name, err)
	}
	return nil
}

// await polls until all services meet a condition at once.
func (r *rollout) await(ctx context.Context, what string, services []*service, done func(context.Context, *service) (bool, error)) error {
	deadline := time.Now().Add(r.timeout)
	logged := ""
	var loggedAt time.Time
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
		case list != logged && time.Since(loggedAt) >= progressInterval:
			r.logf("Waiting for %s %s.", what, list)
			logged = list
			loggedAt = time.Now()
		}
		if !backoff.For(ctx, r.pollInterval) {
			return ctx.Err()
		}
	}
}
