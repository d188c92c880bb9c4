package deploymentwatch

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// targetsInterval is the time after which an unchanged report of load balancers is repeated, since the servers have it only in memory.
const targetsInterval = time.Minute

// targetsState is what the watcher remembers of its reports of load balancers.
type targetsState struct {
	complete bool                         // every service was described once
	last     ecsstatus.LoadBalancerReport // that the servers have accepted
	sent     time.Time                    // of the last attempt
	failed   bool                         // that attempt has failed
}

// targetPorts has the ports at which ECS registers the tasks of a service with load balancers.
type targetPorts struct {
	current    []int
	byRevision map[string][]int
}

// update reads the ports of a service. A task keeps the ports with which it was registered, and ECS shows those of a deployment only
// while it is the primary one. So the ports of earlier deployments are remembered.
func (p *targetPorts) update(s *awsapi.ECSService) {
	known := p.byRevision
	p.current = portsOf(s.LoadBalancers)
	p.byRevision = map[string][]int{}
	for _, d := range s.Deployments {
		if d.Status == "PRIMARY" {
			p.byRevision[d.ID] = p.current
		} else if ports, found := known[d.ID]; found {
			p.byRevision[d.ID] = ports
		}
	}
	for _, set := range s.TaskSets {
		if len(set.LoadBalancers) > 0 {
			p.byRevision[set.ID] = portsOf(set.LoadBalancers)
		}
	}
}

func (p *targetPorts) of(revision string) []int {
	if ports, found := p.byRevision[revision]; found {
		return ports
	}
	return p.current
}

func portsOf(balancers []awsapi.ServiceLoadBalancer) (ports []int) {
	for _, b := range balancers {
		if b.ContainerPort != 0 {
			ports = append(ports, b.ContainerPort)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// reportLoadBalancers sends the report if it has changed or is due. A cluster without load balancers sends none.
func (w *Watcher) reportLoadBalancers(ctx context.Context) {
	state := &w.targets
	state.complete = state.complete || w.hasDescribedAll()
	if !state.complete { // a part of the services would replace all that the previous controller has reported
		return
	}
	report := w.loadBalancerReport()
	changed := !reflect.DeepEqual(report, state.last)
	due := w.now().Sub(state.sent) >= targetsInterval
	switch {
	case !changed && len(report.Targets) == 0:
		return
	case !due && (!changed || state.failed):
		return
	}

	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := w.SendLoadBalancers(bounded, report)
	switch {
	case err == nil:
		state.last = report
	case !state.failed && ctx.Err() == nil:
		w.Log.Warn("failed to report load balancers to the servers; retrying", logging.Err, err)
	}
	state.sent = w.now()
	state.failed = err != nil
}

func (w *Watcher) hasDescribedAll() bool {
	for _, s := range w.services {
		if len(s.tasks) > 0 && s.read.IsZero() {
			return false
		}
	}
	return w.tasks.complete
}

func (w *Watcher) loadBalancerReport() (report ecsstatus.LoadBalancerReport) {
	byPorts := map[string]ecsstatus.Targets{}
	listed := 0
	for _, name := range slices.Sorted(maps.Keys(w.services)) {
		s := w.services[name]
		if listed+len(s.tasks) > ecsstatus.MaxTargetTasks {
			continue
		}
		for _, t := range s.tasks {
			ports := s.targetPorts.of(t.revision)
			if t.running && len(ports) > 0 {
				key := fmt.Sprint(ports)
				byPorts[key] = ecsstatus.Targets{Ports: ports, Tasks: append(byPorts[key].Tasks, t.id)}
				listed++
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(byPorts)) {
		slices.Sort(byPorts[key].Tasks)
		report.Targets = append(report.Targets, byPorts[key])
	}
	return report
}
