package awslocal

import (
	"slices"
	"strings"
	"time"
)

const (
	serviceGroup  = "service:" // followed by the name of the service: the group of its tasks
	maxRetryDelay = 27 * time.Minute
)

// serviceKey identifies a service.
type serviceKey struct{ account, region, cluster, name string }

func (k serviceKey) arn() string {
	return "arn:aws:ecs:" + k.region + ":" + k.account + ":service/" + k.cluster + "/" + k.name
}

// ecsService keeps a number of tasks running. The fields above the blank line are immutable.
type ecsService struct {
	key        serviceKey
	definition *registered
	request    RunRequest // of each task
	network    networkConfiguration
	by         string
	at         epoch
	changed    chan struct{} // has an element after a change

	desired int // guarded by the server's mu
}

func (v *ecsService) wake() {
	select {
	case v.changed <- struct{}{}:
	default: // the change before this one is not handled yet
	}
}

// runService starts and stops tasks of a service until the server is closed.
func (s *Server) runService(v *ecsService) {
	for {
		var retry <-chan time.Time
		if wait := s.scale(v); wait > 0 {
			retry = time.After(wait)
		}
		select {
		case <-v.changed:
		case <-retry:
		case <-s.closing.Done():
			return
		}
	}
}

// scale starts or stops tasks until the desired number runs. If tasks do not start, it returns after which time to try
// again.
func (s *Server) scale(v *ecsService) (wait time.Duration) {
	for s.closing.Err() == nil {
		s.mu.Lock()
		all, now := s.tasksOf(v), s.now()
		active := slices.DeleteFunc(slices.Clone(all), func(t *task) bool { return t.desired == Stopped })
		missing := v.desired - len(active)
		var surplus *task
		if missing < 0 {
			surplus = inFullestZone(active)
			surplus.beginStop(now.UTC(), "Scaling activity initiated by (deployment "+v.request.StartedBy+")", "ServiceSchedulerInitiated")
		}
		s.mu.Unlock()
		switch {
		case missing == 0:
			return 0
		case surplus != nil && surplus.spec.Stop != nil:
			go surplus.spec.Stop(surplus.reason)
		case surplus != nil:
			s.StopTask(surplus.ID)
		default:
			if wait = startDelay(all, now); wait > 0 {
				return wait
			}
			if result := s.runRequested(v.request, 1, v.network); len(result.Failures) > 0 {
				return time.Second
			}
		}
	}
	return 0
}

// startDelay returns how long a service still waits before it starts a task. The delay grows with the number of tasks in a row
// that have failed to start.
func startDelay(tasks []*task, now time.Time) time.Duration {
	delay, last := time.Duration(0), time.Time{}
	for _, t := range slices.Backward(tasks) {
		if !t.started.IsZero() {
			break
		}
		if t.ended && t.code != "ServiceSchedulerInitiated" {
			delay = min(max(2*delay, time.Second), maxRetryDelay)
			if last.IsZero() {
				last = t.stopped
			}
		}
	}
	return last.Add(delay).Sub(now)
}

// tasksOf returns the tasks of a service in the order of their start. The caller holds s.mu.
func (s *Server) tasksOf(v *ecsService) []*task {
	return slices.DeleteFunc(s.ordered(), func(t *task) bool { return t.spec.StartedBy != v.request.StartedBy || t.service() != v.key })
}

// service returns the service of a task. Its name is empty for other tasks.
func (t *task) service() serviceKey {
	name, ok := strings.CutPrefix(t.spec.Group, serviceGroup)
	if !ok {
		name = ""
	}
	return serviceKey{t.role.account, t.spec.Region, t.spec.Cluster, name}
}

// emptiestZone returns the first zone with the fewest running tasks of the group of a requested task.
func (s *Server) emptiestZone(request RunRequest, zones []string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	count := map[string]int{}
	for _, t := range s.tasks {
		if t.desired != Stopped && t.spec.Region == request.Region && t.spec.Cluster == request.Cluster && t.spec.Group == request.group() {
			count[t.spec.Zone]++
		}
	}
	return slices.MinFunc(zones, func(a, b string) int { return count[a] - count[b] })
}

// inFullestZone returns the latest task in the zone with the most tasks.
func inFullestZone(tasks []*task) *task {
	count := map[string]int{}
	for _, t := range tasks {
		count[t.spec.Zone]++
	}
	latest := slices.Clone(tasks)
	slices.Reverse(latest)
	return slices.MaxFunc(latest, func(a, b *task) int { return count[a.spec.Zone] - count[b.spec.Zone] })
}
