package attentionapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// StartGrace is how long a new task may take to become healthy.
	StartGrace = 2 * time.Minute
	// stopGrace is how long a task may take to stop. ECS kills a container two minutes after SIGTERM at the latest.
	stopGrace = 3 * time.Minute
	// exitDelay covers the time between the exit of an application and its task's report that it stops.
	exitDelay = 8 * time.Second
)

type instanceKey struct {
	scope    tenancy.Scope
	node, id string
}

func keyOf(i *catalog.Instance) instanceKey { return instanceKey{i.Scope, tenancy.Fold(i.Node), i.ID} }

// milestones is what this leader has ever found of an instance.
type milestones struct{ healthy, connected bool }

// addMilestones takes the present state of a partition's instances, and adds the earlier ones to it.
func (h *History) addMilestones(partition string, present map[instanceKey]milestones) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, earlier := range h.instances {
		if m, registered := present[key]; registered {
			present[key] = milestones{m.healthy || earlier.healthy, m.connected || earlier.connected}
		} else if key.scope.Partition == partition {
			delete(h.instances, key)
		}
	}
	if h.instances == nil {
		h.instances = map[instanceKey]milestones{}
	}
	maps.Copy(h.instances, present)
}

// readCatalog reads the instances of the partition, and their critical checks.
func (l *request) readCatalog() error {
	critical, err := l.tx.ChecksInState(l.ws, l.scope, catalog.Critical)
	if err != nil {
		return err
	}
	if l.instances, err = l.tx.Instances(nil, l.scope); err != nil {
		return err
	}
	l.unhealthy, l.milestones = map[instanceKey][]*catalog.Check{}, map[instanceKey]milestones{}
	for _, c := range critical {
		key := instanceKey{c.Scope, tenancy.Fold(c.Node), c.ServiceID}
		l.unhealthy[key] = append(l.unhealthy[key], c)
	}
	for _, i := range l.instances {
		key := keyOf(i)
		l.milestones[key] = milestones{healthy: l.unhealthy[key] == nil, connected: l.streams.of(i) != nil}
	}
	l.History.addMilestones(l.scope.Partition, l.milestones)
	return l.findFailing(critical)
}

func within(since string, grace time.Duration, now time.Time) bool {
	t, err := time.Parse(time.RFC3339, since)
	return err == nil && now.Sub(t).Abs() < grace
}

// Stopping reports whether the output of a check is that of a task that stops, and has not taken too long for it.
func Stopping(output string, now time.Time) bool {
	_, since, _ := strings.Cut(output, catalog.StoppingSince)
	return within(since, stopGrace, now)
}

// planned reports whether an instance is a task that starts or stops. Calls that fail meanwhile have findings of their own, and so
// has a crash loop.
func (l *request) planned(i *catalog.Instance) bool {
	key, application := keyOf(i), keyOf(i)
	application.id = cmp.Or(i.Proxy.DestinationServiceID, i.ID)
	stops := func(c *catalog.Check) bool { return Stopping(c.Output, l.now) }
	return !l.milestones[key].healthy && within(i.Meta[catalog.MetaTaskStarted], StartGrace, l.now) ||
		slices.ContainsFunc(l.unhealthy[key], stops) || slices.ContainsFunc(l.unhealthy[application], stops)
}

// checkDelay returns how long a check of an instance has to be critical to be a problem.
func (l *request) checkDelay(i *catalog.Instance, c *catalog.Check) time.Duration {
	switch {
	case i.Meta[catalog.MetaTaskStarted] == "" && c.Output == catalog.NotKnownYet:
		return StartGrace
	case i.Meta["task-arn"] != "":
		return exitDelay
	}
	return 0
}
