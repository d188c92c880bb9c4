package canary

import (
	"slices"

	"github.com/lictor/lictor/internal/model/deployment"
)

// cleared returns deployment.View.Cleared. Few calls and missing reports clear nothing, since they are also what a bad revision has at
// first. isFix is true if the target has succeeded while its sources failed most calls.
func (s *survey) cleared(verdict deployment.Verdict, isFix bool) (ids []string) {
	switch {
	case s.Status.Final() || s.Stale:
	case verdict.Result == deployment.Worse: // ECS may have to start tasks of the earlier revision for its rollback
		for _, r := range s.revisions {
			if r.standing == trusted && r.ID != s.Target {
				ids = append(ids, r.ID)
			}
		}
	case s.Status != deployment.InProgress:
	case isFix, !slices.ContainsFunc(s.revisions, s.runsBesideTarget):
		ids = append(ids, s.Target)
	}
	return ids
}

// runsBesideTarget reports whether a revision is another than the target, and has a task in ECS or in the catalog. The controller still
// lists a task that this deployment has stopped, because ECS's circuit breaker can roll back to its revision during the probation.
func (s *survey) runsBesideTarget(r *revision) bool {
	return r.ID != s.Target && (len(r.Tasks) > 0 || s.traffic[r.ID] != nil)
}
