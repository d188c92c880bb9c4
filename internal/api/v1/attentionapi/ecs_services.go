package attentionapi

import (
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// countsValidity is how long the counts of ECS services apply. A controller repeats them every 30 s, and after a failure in a minute.
const countsValidity = 100 * time.Second

// ecsCluster is what the servers know of the services of an ECS cluster. Its slice and map are replaced, and never changed.
type ecsCluster struct {
	ARN, Partition string
	Contacted      time.Time // by its controller, also with an empty report

	Services []ecsstatus.Service
	Received time.Time // when Services were

	Members map[string]member // the ECS services that have had a registered task, by name
}

// member is an ECS service in the mesh.
type member struct {
	Service configentry.Service // as which its tasks have last registered
	Seen    time.Time           // in a report, before it left
	Left    bool                // it last ran only tasks without the sidecar
}

// SetECSServices stores the report of a controller, and returns the ECS services that it has to keep reporting.
func (a *API) SetECSServices(partition, arn string, report *ecsstatus.ServiceReport) (*ecsstatus.KnownServices, error) {
	h, now := a.History, a.Time().UTC()
	h.mu.Lock()
	defer h.mu.Unlock()
	n := slices.IndexFunc(h.clusters, func(c ecsCluster) bool { return c.Partition == partition && c.ARN == arn })
	if n < 0 {
		others := slices.DeleteFunc(slices.Clone(h.clusters), func(c ecsCluster) bool { return c.Partition != partition })
		if len(others) >= maxControllers {
			return nil, errs.Errorf(errs.Throttled, "the partition has reports of %d ECS clusters, which is the maximum", len(others))
		}
		n = len(h.clusters)
		h.clusters = append(h.clusters, ecsCluster{ARN: arn, Partition: partition})
	}

	c := &h.clusters[n]
	c.Contacted = now
	if len(report.Services) > 0 {
		c.Services = report.Services
		c.Received = now
	}
	return &ecsstatus.KnownServices{Names: append([]string{}, slices.Sorted(maps.Keys(c.Members))...)}, nil
}

// tasks adds the counts of the ECS services.
func (l *request) tasks(c *Concern) error {
	l.noteHidden(c)
	registered := map[string]configentry.Service{}
	for _, i := range l.facts.Instances {
		if task := i.Task(); task != "" && i.Identity() != "" && !i.IsMirror() {
			registered[task] = configentry.Service{Name: i.Identity(), Scope: i.Scope}
		}
	}
	var contacted []string
	l.facts.ECSServices, contacted = l.History.ecsServices(l.scope.Partition, registered, l.facts.Now)

	lacksCounts := func(r controllerReport) bool { return l.hasTasks(&r) && !slices.Contains(contacted, r.Cluster) }
	if c.Unknown == "" && slices.ContainsFunc(l.controllerReports(), lacksCounts) {
		c.Unknown = "a controller does not report the desired counts of its ECS services"
	}
	return l.markIntentions()
}

// markIntentions sets HasIntention for the ECS services that run tasks without the sidecar.
func (l *request) markIntentions() error {
	if !slices.ContainsFunc(l.facts.ECSServices, func(s clusterdiag.ECSService) bool { return s.LacksSidecar() }) {
		return nil
	}
	entries, err := l.tx.AllIntentions(nil)
	named := map[configentry.Service]bool{}
	for _, e := range entries {
		destination := configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}
		named[destination] = true
		for _, s := range e.ServiceIntentions.Sources {
			named[destination.Referenced(tenancy.Fold(s.Name), s.Namespace, s.Partition)] = true
		}
	}
	for n := range l.facts.ECSServices {
		s := &l.facts.ECSServices[n]
		s.HasIntention = named[configentry.Service{Name: tenancy.Fold(s.Mesh.Name), Scope: s.Mesh.Scope}]
	}
	return err
}

// ecsServices returns the current counts of a partition, and the ARNs of the clusters whose controllers send any. registered has the
// service of each registered task.
func (h *History) ecsServices(partition string, registered map[string]configentry.Service, now time.Time,
) (all []clusterdiag.ECSService, contacted []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := range h.clusters {
		c := &h.clusters[n]
		if c.Partition == partition && now.Sub(c.Contacted) <= countsValidity {
			contacted = append(contacted, c.ARN)
			all = append(all, c.join(registered, now)...)
		}
	}
	return all, contacted
}

// join returns the current counts with their registered tasks.
func (c *ecsCluster) join(registered map[string]configentry.Service, now time.Time) (all []clusterdiag.ECSService) {
	if now.Sub(c.Received) > countsValidity {
		return nil
	}
	for _, counts := range c.Services {
		s := clusterdiag.ECSService{Service: counts, Cluster: c.ARN, Mesh: c.Members[counts.Name].Service}
		for _, task := range counts.Tasks {
			if service, found := registered[task]; found {
				s.Mesh = service
				s.Registered++
			}
		}
		all = append(all, s)
	}
	return all
}

// storeMembers learns the members of a partition's clusters from the result of ecsServices.
func (h *History) storeMembers(partition string, services []clusterdiag.ECSService, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clusters = slices.DeleteFunc(h.clusters, func(c ecsCluster) bool { return now.Sub(c.Contacted) > tracker.Retention })
	for n := range h.clusters {
		if c := &h.clusters[n]; c.Partition == partition {
			c.updateMembers(services, now)
		}
	}
}

// updateMembers forgets a member a day after it was deleted in ECS, or has left the mesh.
func (c *ecsCluster) updateMembers(services []clusterdiag.ECSService, now time.Time) {
	members := map[string]member{}
	for name, m := range c.Members {
		if now.Sub(m.Seen) <= tracker.Retention {
			members[name] = m
		}
	}
	for _, s := range services {
		m, known := members[s.Name]
		joins := s.Registered > 0 && len(members) < ecsstatus.MaxServices
		if s.Cluster != c.ARN || !known && !joins {
			continue
		}
		m.Service = s.Mesh
		m.Left = s.Registered == 0 && (m.Left || s.LacksSidecar())
		if !m.Left {
			m.Seen = now
		}
		members[s.Name] = m
	}
	c.Members = members
}
