package dev

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/demo"
	"github.com/lictor/lictor/internal/model/deployment"
)

const (
	deployTimeout = 10 * time.Minute
	// deployInterval is the time between web's additional calls during a deployment. A tenth of the usual ones is few for a verdict.
	deployInterval = 100 * time.Millisecond
)

// deployer is the state of the demonstration "Deploy a bad revision".
type deployer struct {
	running atomic.Bool // guards count
	count   int
}

// startBadDeployment deploys a bad revision of a service in the background, and resets demo.FaultKey afterwards.
func (w *world) startBadDeployment(ctx context.Context, client *api.Client, good *service) {
	if !w.deployer.running.CompareAndSwap(false, true) {
		w.report.notice("A bad revision of " + good.name + " is already being deployed.")
		return
	}
	w.live.Go(func() {
		result, err := w.deployBadRevision(ctx, client, good)
		err = errors.Join(err, resetFault(ctx, client))
		w.deployer.running.Store(false)
		if err != nil {
			result = fmt.Sprintf("The deployment of a bad revision has failed: %v\n%s", err, w.advice())
		}
		if ctx.Err() == nil {
			w.report.notice(result)
		}
	})
}

// deployBadRevision returns when the good revision is the only one again, with a message for the user.
func (w *world) deployBadRevision(ctx context.Context, client *api.Client, good *service) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, deployTimeout)
	defer cancel()
	w.deployer.count++
	bad := &service{name: good.name, namespace: good.namespace, label: fmt.Sprint(good.name, "-bad-", w.deployer.count), broken: true}
	if err := w.define(ctx, bad, "", append(w.sidecarFlags(), "-rollback")...); err != nil {
		return "", err
	}

	// A task on ECS needs about a minute to start, in which the controller reports its deployment. A process would be faster.
	reported := make(chan struct{})
	release := sync.OnceFunc(func() { close(reported) })
	defer release()
	w.placeTasks(good, reported)
	id, err := w.updateECSService(ctx, bad)
	if err != nil {
		return "", err
	}
	name := w.register(bad)
	w.report.notice(fmt.Sprintf("ECS deploys %s, which fails every request. See the page of %s, or run:\n  "+
		"lictor deployment wait -task-definition %[1]s %[2]s", name, good.name))

	w.repeatCall(ctx, w.services[0], deployInterval)
	status, err := w.followDeployment(ctx, client, bad, id, release)
	if err != nil {
		return "", err
	}

	result := fmt.Sprintf("ECS has rolled %s back to %s.\nThe overview and lictor doctor report that for 15 minutes.", name, w.register(good))
	if status != deployment.RolledBack { // the user may have broken the good revision too, or stopped the servers
		result = fmt.Sprintf("The deployment of %s has ended as %q, so %s was deployed again.", name, status, w.register(good))
		if _, err := w.updateECSService(ctx, good); err != nil {
			return "", err
		}
	}
	return result, w.awaitSteady(ctx, good)
}

// followDeployment prints the steps of a deployment as the servers report them, and returns its final status. It calls reported
// whenever the servers have it.
func (w *world) followDeployment(
	ctx context.Context, client *api.Client, s *service, id string, reported func(),
) (deployment.Status, error) {
	printed := map[string]bool{}
	for backoff.For(ctx, time.Second) {
		var views []deployment.View
		_, err := client.Raw().Query("/v1/connect/deployments/"+s.name, &views, new(api.QueryOptions).WithContext(ctx))
		if err != nil || len(views) == 0 || views[0].Target != id { // the user may have killed the server
			continue
		}
		reported()
		if text := describeStep(w.register(s), &views[0]); text != "" && !printed[text] {
			printed[text] = true
			w.report.notice(text)
		}
		if views[0].Status.Final() {
			return views[0].Status, nil
		}
	}
	return "", fmt.Errorf("the servers have not reported its end: %w", ctx.Err())
}

// describeStep returns what the mesh does with the new revision, "" if that has no calls yet.
func describeStep(name string, v *deployment.View) string {
	if target, source := v.Verdict.Target, v.Verdict.Source; v.Verdict.Result == deployment.Worse {
		return fmt.Sprintf("The mesh has withdrawn %s: %d of its %d calls failed, and %d of %d others.",
			name, target.Failed, target.Calls, source.Failed, source.Calls)
	}
	for _, t := range v.Traffic {
		if t.Revision == v.Target && t.Share > 0 {
			return fmt.Sprintf("%s gets %.0f%% of the calls.", name, t.Share)
		}
	}
	return ""
}

func (w *world) awaitSteady(ctx context.Context, s *service) error {
	for !w.serviceState(s).Steady {
		if !backoff.For(ctx, pollInterval) {
			return fmt.Errorf("the ECS service %s is not steady: %w", s.name, ctx.Err())
		}
	}
	return nil
}

// resetFault offers the demonstration again, unless the user has chosen another fault meanwhile.
func resetFault(ctx context.Context, client *api.Client) error {
	return until(ctx, func(ctx context.Context) error {
		pair, _, err := client.KV().Get(demo.FaultKey, new(api.QueryOptions).WithContext(ctx))
		if err != nil || pair == nil || !strings.EqualFold(strings.TrimSpace(string(pair.Value)), demo.Deploy) {
			return err
		}
		pair.Value = []byte(demo.None)
		stored, _, err := client.KV().CAS(pair, new(api.WriteOptions).WithContext(ctx))
		if err == nil && !stored {
			return fmt.Errorf("%s keeps changing", demo.FaultKey)
		}
		return err
	})
}
