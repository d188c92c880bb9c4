package attentionapi

import (
	"maps"

	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type instanceKey struct {
	scope    tenancy.Scope
	node, id string
}

func keyOf(i *catalog.Instance) instanceKey { return instanceKey{i.Scope, tenancy.Fold(i.Node), i.ID} }

// readCatalog reads all instances of the partition, whatever the caller may read, with their critical checks and streams.
func (l *request) readCatalog() error {
	checks, err := l.tx.ChecksInState(l.ws, l.scope, catalog.Critical)
	if err != nil {
		return err
	}
	critical := map[instanceKey][]*catalog.Check{} // those of a node have no instance ID
	for _, c := range checks {
		key := instanceKey{c.Scope, tenancy.Fold(c.Node), c.ServiceID}
		critical[key] = append(critical[key], c)
		if c.ServiceID == "" {
			l.facts.NodeChecks = append(l.facts.NodeChecks, c)
		}
	}

	instances, err := l.tx.Instances(nil, l.scope)
	if err != nil {
		return err
	}
	l.facts.StreamsComplete = l.streams.complete
	l.facts.Instances = make([]clusterdiag.Instance, len(instances))
	for n, i := range instances {
		key, fact := keyOf(i), &l.facts.Instances[n]
		*fact = clusterdiag.Instance{
			Instance: i, Critical: critical[key], NodeCritical: critical[instanceKey{i.PartitionRoot(), key.node, ""}] != nil,
		}
		if application := i.Proxy.DestinationServiceID; application != "" {
			fact.ApplicationCritical = critical[instanceKey{i.Scope, key.node, application}]
		}
		if err := l.readStream(fact); err != nil {
			return err
		}
	}
	l.History.addMilestones(l.facts.Instances)
	return nil
}

// readStream adds the stream of a proxy, or how its last one has ended.
func (l *request) readStream(i *clusterdiag.Instance) error {
	if i.Identity() == "" {
		return nil
	}
	if i.Stream = l.streams.of(i.Instance); i.Stream != nil {
		return nil
	}
	i.StreamEnd = l.streams.endOf(i.Instance)
	if i.StreamEnd == nil || i.StreamEnd.AuthMethod == "" {
		return nil
	}
	method, err := l.tx.AuthMethod(nil, i.StreamEnd.AuthMethodScope, i.StreamEnd.AuthMethod)
	i.AuthMethodDeleted = method == nil
	return err
}

func (l *request) checks(c *Concern) error {
	l.noteHidden(c)
	return nil
}

func (l *request) proxies(c *Concern) error {
	l.noteHidden(c)
	if !l.streams.complete {
		c.partial = true
		c.Unknown = "not all servers have reported which proxies are connected to them"
	}
	return nil
}

// milestones is what this leader has ever found of an instance.
type milestones struct{ healthy, connected bool }

// addMilestones sets the fields WasHealthy and WasConnected of some instances.
func (h *History) addMilestones(instances []clusterdiag.Instance) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := range instances {
		i := &instances[n]
		known := h.instances[keyOf(i.Instance)]
		i.WasHealthy = known.healthy || len(i.Critical) == 0
		i.WasConnected = known.connected || i.Stream != nil
	}
}

// storeMilestones keeps these fields of all instances of a partition.
func (h *History) storeMilestones(partition string, instances []clusterdiag.Instance) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.instances == nil {
		h.instances = map[instanceKey]milestones{}
	}
	maps.DeleteFunc(h.instances, func(key instanceKey, _ milestones) bool { return key.scope.Partition == partition })
	for _, i := range instances {
		h.instances[keyOf(i.Instance)] = milestones{healthy: i.WasHealthy, connected: i.WasConnected}
	}
}
