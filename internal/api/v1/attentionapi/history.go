package attentionapi

import (
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
)

// History has the state of the tracker, and the reports of controllers. The leader's rounds and the reports write it, and the other
// servers copy it (decision 106). The zero value is empty.
type History struct {
	updating sync.Mutex // held from reading tracked to replacing it, so that readers need not wait for a step

	mu          sync.Mutex // guards the fields below
	tracked     tracker.State
	controllers []controllerReport
	clusters    []ecsCluster
	instances   map[instanceKey]milestones // not copied
}

func (h *History) state() tracker.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tracked
}

// step advances the tracker.
func (h *History) step(round tracker.Round) {
	h.updating.Lock()
	defer h.updating.Unlock()
	next := tracker.Step(h.state(), round)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tracked = next
}

// interrupt notes an election, which this server may have won again.
func (h *History) interrupt() {
	h.updating.Lock()
	defer h.updating.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tracked.Interrupt()
}

// keepPartitions forgets the facts of the partitions that were deleted.
func (h *History) keepPartitions(names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.instances, func(key instanceKey, _ milestones) bool { return !slices.Contains(names, key.scope.Partition) })
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool { return !slices.Contains(names, r.Partition) })
	h.clusters = slices.DeleteFunc(h.clusters, func(c ecsCluster) bool { return !slices.Contains(names, c.Partition) })
}
