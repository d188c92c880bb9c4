package attentionapi

import (
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
)

// History has the state of the tracker, and the reports of controllers. The leader's rounds and the reports write it, and the other
// servers copy it (decision 106). The zero value is empty.
type History struct {
	mu          sync.Mutex // guards the fields below
	tracked     tracker.State
	controllers []controllerReport
	clusters    []ecsCluster
	instances   map[instanceKey]milestones // not copied
}

// historyCopy is what the other servers get.
type historyCopy struct {
	tracker.Copy
	Controllers []controllerReport

	LoadBalancers []loadbalancer.Report `json:",omitempty"`
	ECSClusters   []ecsCluster          `json:",omitempty"`

	Changes *servicehistory.History `json:",omitempty"`
}

func (h *History) state() tracker.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tracked
}

// step advances the tracker. Only the Watcher replaces its state, so readers need not wait for that.
func (h *History) step(round tracker.Round) {
	next := tracker.Step(h.state(), round)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tracked = next
}

// keepPartitions forgets the facts of the partitions that were deleted.
func (h *History) keepPartitions(names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.instances, func(key instanceKey, _ milestones) bool { return !slices.Contains(names, key.scope.Partition) })
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool { return !slices.Contains(names, r.Partition) })
	h.clusters = slices.DeleteFunc(h.clusters, func(c ecsCluster) bool { return !slices.Contains(names, c.Partition) })
}

func (h *History) export() historyCopy {
	h.mu.Lock()
	defer h.mu.Unlock()
	return historyCopy{Copy: h.tracked.Copy(), Controllers: slices.Clone(h.controllers), ECSClusters: slices.Clone(h.clusters)}
}

func (h *History) replace(with historyCopy) {
	tracked := with.State()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tracked = tracked
	h.controllers = with.Controllers
	h.clusters = with.ECSClusters
	h.instances = nil
}
