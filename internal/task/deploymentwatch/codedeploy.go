package deploymentwatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/deployment"
)

// readCodeDeploy reports the deployment of a service with the deployment controller CODE_DEPLOY. It lasts for as long as the
// service has several task sets, since the tasks without traffic are registered until then.
func (r *round) readCodeDeploy(ctx context.Context, s reading) {
	sets := s.described.TaskSets
	if len(sets) < 2 {
		s.settled = primary(sets)
		r.observe(s.service, r.endOfCodeDeploy(ctx, s))
		return
	}
	newest := slices.MaxFunc(sets, func(a, b awsapi.TaskSet) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
	if newest.ExternalID != "" && newest.ExternalID == s.finished || awsapi.Time(newest.CreatedAt).Before(s.newest) {
		r.observe(s.service, r.endOfCodeDeploy(ctx, s))
		return
	}
	s.deploying = true
	if r.wasThrottled {
		return
	}
	target, err := r.target(ctx, s, newest.ExternalID)
	if err != nil {
		r.failService(s.service, actionGetTarget, err)
		return
	}
	o := s.codeDeployObservation(newest, target)
	if err := s.check(o); err != nil {
		r.failService(s.service, actionGetTarget, fmt.Errorf("unexpected response for the deployment %s: %w", o.ID, err))
		return
	}
	s.newest = o.Started
	r.observe(s.service, o)
}

func (r *round) target(ctx context.Context, s reading, id string) (awsapi.ECSTarget, error) {
	if id == "" {
		return awsapi.ECSTarget{}, errors.New("the newest task set has no externalId")
	}
	if r.codeDeployErr != nil {
		return awsapi.ECSTarget{}, r.codeDeployErr
	}

	// A VPC may have a route to ECS only. The report waits for this request, also for the other services.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.singleRequests++
	target, err := r.CodeDeploy.ECSTarget(ctx, id, taskmeta.ResourceName(r.Cluster), s.name)
	if ctx.Err() != nil {
		r.codeDeployErr = err
	}
	if err == nil && target.Status == "" {
		err = fmt.Errorf("the response for the deployment %s has no ecsTarget", id)
	}
	return target, err
}

func (s reading) codeDeployObservation(newest awsapi.TaskSet, target awsapi.ECSTarget) *deployment.Observation {
	o := &deployment.Observation{
		ECSService: s.name, ID: newest.ExternalID, Strategy: deployment.CodeDeploy, Status: deployment.InProgress,
		Started: awsapi.Time(newest.CreatedAt), Desired: s.described.DesiredCount, Target: newest.ID,
	}
	// Another deployment performs the rollback, so the weights of this one may stay as they were.
	if (target.Status == "Failed" || target.Status == "Skipped") && newest.Status != "PRIMARY" {
		o.Status = deployment.RollingBack
	}
	for _, set := range s.described.TaskSets {
		o.Revisions = append(o.Revisions, s.revision(set.ID, s.described.TaskSets))
	}
	for _, set := range target.TaskSetsInfo {
		if revision := o.Revision(set.ID); revision != nil {
			revision.Weight = set.TrafficWeight
		}
	}
	setWeights(o, primary(s.described.TaskSets))
	o.Weighted = o.Weighted || o.Status == deployment.InProgress && hasTraffic(target) // Validate rejects traffic to unknown task sets
	return o
}

func hasTraffic(target awsapi.ECSTarget) bool {
	for _, set := range target.TaskSetsInfo {
		if set.TrafficWeight != 0 {
			return true
		}
	}
	return false
}

// endOfCodeDeploy returns the final status of the ordered deployment, or nil if there is none yet.
func (r *round) endOfCodeDeploy(ctx context.Context, s reading) *deployment.Observation {
	sets := s.described.TaskSets
	switch {
	case s.order.ID == "" || strings.HasPrefix(s.order.ID, "arn:"): // the service had another deployment controller
		return s.ended(deployment.Unknown)
	case len(sets) == 1 && sets[0].ExternalID == s.order.ID:
		return s.ended(deployment.Successful)
	}
	// Its task set is gone, or the response is from before its start.
	target, err := r.target(ctx, s, s.order.ID)
	var apiErr smithy.APIError
	if err != nil && (!errors.As(err, &apiErr) || !strings.Contains(apiErr.ErrorCode(), "DoesNotExist")) {
		r.failService(s.service, actionGetTarget, err)
	}
	switch target.Status {
	case "Succeeded":
		return s.ended(deployment.Successful)
	case "Failed", "Skipped":
		return s.ended(deployment.RolledBack)
	}
	return s.endedIfStillMissing(s.missingSince, r.now())
}
