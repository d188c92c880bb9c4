package awslocal

import (
	"cmp"
	"time"
)

const (
	maxProtectedBatch        = 10
	defaultProtectionMinutes = 120
	maxProtectionMinutes     = 2880
)

type updateTaskProtectionInput struct {
	Cluster string   `json:"cluster"`
	Tasks   []string `json:"tasks"` // IDs or ARNs
	Enabled bool     `json:"protectionEnabled"`
	Minutes *int     `json:"expiresInMinutes"`
}

type taskProtection struct {
	ARN     string `json:"taskArn"`
	Enabled bool   `json:"protectionEnabled"`
	Expires epoch  `json:"expirationDate"`
}

type taskProtectionResult struct {
	Tasks    []taskProtection `json:"protectedTasks"`
	Failures []failure        `json:"failures"`
}

type getTaskProtectionInput struct {
	Cluster string   `json:"cluster"`
	Tasks   []string `json:"tasks"` // IDs or ARNs
}

func (s *Server) getTaskProtection(who caller, in getTaskProtectionInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	result := taskProtectionResult{Tasks: []taskProtection{}, Failures: []failure{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range in.Tasks {
		arn, t := s.findTask(who, cluster, ref)
		if err := who.requireIn(cluster, "ecs:GetTaskProtection", arn); err != nil {
			return nil, err
		}
		switch reason := s.protectionFailure(t, false); {
		case reason != "":
			result.Failures = append(result.Failures, failure{arn, reason})
		case t.protectedUntil.After(s.now()):
			result.Tasks = append(result.Tasks, taskProtection{ARN: arn, Enabled: true, Expires: epoch{t.protectedUntil}})
		default:
			result.Tasks = append(result.Tasks, taskProtection{ARN: arn})
		}
	}
	return result, nil
}

// updateTaskProtection sets or clears the scale-in protection of tasks. A protected task stays in its target groups and in Service
// Connect, which ECS makes it leave only when it stops it.
func (s *Server) updateTaskProtection(who caller, in updateTaskProtectionInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	minutes := *cmp.Or(in.Minutes, new(defaultProtectionMinutes))
	switch {
	case len(in.Tasks) == 0 || len(in.Tasks) > maxProtectedBatch:
		return nil, invalidParameter("Tasks should have 1 to %d elements.", maxProtectedBatch)
	case minutes < 1 || minutes > maxProtectionMinutes:
		return nil, invalidParameter("expiresInMinutes should be between 1 and %d.", maxProtectionMinutes)
	}
	var until time.Time
	if in.Enabled {
		until = s.now().Add(time.Duration(minutes) * time.Minute)
	}

	result := taskProtectionResult{Tasks: []taskProtection{}, Failures: []failure{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range in.Tasks {
		arn, t := s.findTask(who, cluster, ref)
		if err := who.requireIn(cluster, "ecs:UpdateTaskProtection", arn); err != nil {
			return nil, err
		}
		if reason := s.protectionFailure(t, in.Enabled); reason != "" {
			result.Failures = append(result.Failures, failure{arn, reason})
			continue
		}
		t.protectedUntil = until
		s.wakeService(t)
		result.Tasks = append(result.Tasks, taskProtection{ARN: arn, Enabled: in.Enabled, Expires: epoch{until}})
	}
	return result, nil
}

// protectionFailure returns why the protection of a task cannot be changed, or "". The caller holds s.mu for writing.
func (s *Server) protectionFailure(t *task, enable bool) string {
	if t == nil {
		return "MISSING"
	}
	v := s.services[t.service().arn()]
	if v == nil || t.desired == Stopped {
		return "TASK_NOT_VALID"
	}

	others := 0
	for _, other := range s.tasksOf(v) {
		if other != t && other.desired != Stopped && other.protectedUntil.After(s.now()) {
			others++
		}
	}
	// AWS's list of failure reasons also has this one while protected tasks keep a deployment from its steady state.
	state := s.observe(v)
	if enable && (others >= state.Describe().Desired || state.BlockedByProtection()) {
		return "DEPLOYMENT_BLOCKED"
	}
	return ""
}

// leavesWhileProtected reports whether [ecsdeploy.Behavior.ProtectedTasksLeave] applies to a task. The caller holds s.mu for writing.
func (s *Server) leavesWhileProtected(v *ecsService, t *task) bool {
	if !s.behavior(v.key.arn()).ProtectedTasksLeave || !t.protectedUntil.After(s.now()) {
		return false
	}
	revisions := s.observe(v).Describe().Deployments
	return len(revisions) > 0 && revisions[0].ID != t.spec.StartedBy
}
