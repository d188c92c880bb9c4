package leave

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// revision is a deployment whose task definition and settings the new tasks can get.
type revision struct {
	awsapi.TaskSet
	definition *definition
	healthy    int // counts its tasks; it is read only while a service has several deployments
}

// name returns FAMILY:NUMBER.
func (r revision) name() string { return path.Base(r.TaskDefinition) }

// sameWithoutMesh reports whether two revisions give the same new tasks.
func (r revision) sameWithoutMesh(other revision) bool {
	own, ownErr := r.definition.withoutMesh()
	others, otherErr := other.definition.withoutMesh()
	sameSettings := reflect.DeepEqual(serviceConnectOf(r.TaskSet), serviceConnectOf(other.TaskSet)) &&
		reflect.DeepEqual(r.NetworkConfiguration.Document, other.NetworkConfiguration.Document)
	return ownErr == nil && otherErr == nil && sameSettings && reflect.DeepEqual(own, others)
}

// chooseSources sets the revision that each service leaves with. chosen are the values of -revision.
func (a *account) chooseSources(ctx context.Context, services []*service, chosen []string) error {
	for _, s := range services {
		if len(s.ecs.Deployments) < 2 {
			continue
		}
		revisions, err := a.readRevisions(ctx, s)
		if err != nil {
			return fmt.Errorf("service %s: %w", s.name, err)
		}
		s.chooseSource(revisions, chosen)
		if s.source.ID != s.ecs.Primary().ID {
			s.original = s.source.definition
			s.mesh = cmp.Or(s.original.mesh, s.mesh)
		}
	}
	return nil
}

func (a *account) readRevisions(ctx context.Context, s *service) (revisions []revision, _ error) {
	healthy, err := a.healthyTasks(ctx, s, slices.Concat(s.oldTasks, s.newTasks))
	if err != nil {
		return nil, err
	}
	for _, deployment := range s.ecs.Deployments {
		d, err := a.definition(ctx, deployment.TaskDefinition)
		if err != nil {
			return nil, err
		}
		own := filter(healthy, func(t *awsapi.Task) bool { return t.StartedBy == deployment.ID })
		revisions = append(revisions, revision{TaskSet: deployment, definition: d, healthy: len(own)})
	}
	return revisions, nil
}

// chooseSource decides among the revisions of an unfinished deployment, of which the primary one is the first. Without servers every
// deployment with the sidecar hangs, so that alone must not stop the exit.
func (s *service) chooseSource(revisions []revision, chosen []string) {
	primary := revisions[0]
	named := filter(revisions, func(r revision) bool { return slices.Contains(chosen, r.name()) })
	if len(named) == 0 && (!s.deploysMesh() || s.isProgressing(primary)) {
		return
	}

	candidates := revisions
	if len(named) > 0 {
		candidates = named
	}
	serving := filter(candidates, func(r revision) bool { return r.healthy > 0 && r.RolloutState != rolloutFailed })
	if len(serving) > 0 {
		candidates = serving
	}
	s.source = candidates[0]

	var facts []string
	for _, r := range revisions {
		facts = append(facts, fmt.Sprintf("%s is %s with %d healthy", r.name(), cmp.Or(r.RolloutState, "deployed"), r.healthy))
	}
	differ := slices.ContainsFunc(candidates, func(r revision) bool { return !r.sameWithoutMesh(s.source) })
	switch {
	case differ && len(named) == 0:
		s.problem("its deployment is unfinished (%s): name the one that works with -revision", strings.Join(facts, ", "))
	case s.source.ID != primary.ID:
		s.note("its deployment is unfinished (%s): it leaves with %s", strings.Join(facts, ", "), s.source.name())
		if len(s.ecs.LoadBalancers)+len(s.ecs.ServiceRegistries) > 0 {
			s.note("it keeps the load balancers and Cloud Map services of the unfinished deployment")
		}
	}
}

// isProgressing reports whether the primary revision serves, and nothing suggests that it will be rolled back.
func (s *service) isProgressing(primary revision) bool {
	if primary.RolloutState == rolloutCompleted {
		return true
	}
	config := s.ecs.DeploymentConfiguration
	onTrial := cmp.Or(config.Strategy, "ROLLING") != "ROLLING" || config.Alarms.Enable || s.mesh.Rollback
	failing := primary.RolloutState == rolloutFailed || primary.FailedTasks > 0
	return primary.healthy > 0 && !failing && !onTrial
}

// checkRevisions rejects a value of -revision that no service deploys, unless an earlier run may have replaced that revision.
func checkRevisions(all []*service, chosen []string) error {
	for _, name := range chosen {
		family, _, _ := strings.Cut(name, ":")
		related := filter(all, func(s *service) bool { return strings.HasPrefix(s.source.name(), family+":") })
		if !slices.ContainsFunc(related, func(s *service) bool { return s.source.name() == name || !s.deploysMesh() }) {
			return fmt.Errorf("-revision %s: no service has a deployment of it", name)
		}
	}
	return nil
}
