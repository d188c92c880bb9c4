package objects

import (
	"cmp"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceSummary is a service with its instances by health, as returned by /v1/health/services.
type ServiceSummary struct {
	Name, Kind, Namespace, Partition string
	Tags                             []string
	Mesh                             bool
	Instances                        int
	catalog.InstanceCounts

	Figures  traffic.Figures  `json:"-"`
	Findings traffic.Findings `json:"-"`
	Audit    bool             `json:"-"`
	Mark     string           `json:"-"` // see Silenced.Mark
}

// Service returns the name with its partition and namespace.
func (s *ServiceSummary) Service() configentry.Service {
	return frame.Service(s.Partition, s.Namespace, s.Name)
}

// Statuses of instances, the worst first.
var statuses = []string{api.HealthMaint, api.HealthCritical, api.HealthWarning, api.HealthPassing}

func (s *ServiceSummary) counts() map[string]int {
	return map[string]int{api.HealthMaint: s.Maintenance, api.HealthCritical: s.Critical, api.HealthWarning: s.Warning, api.HealthPassing: s.Passing}
}

// Status returns the worst status of the instances and of the findings.
func (s *ServiceSummary) Status() string {
	for _, status := range statuses {
		if s.has(status) {
			return status
		}
	}
	return ""
}

// has reports whether an instance or a finding has a status.
func (s *ServiceSummary) has(status string) bool {
	return s.counts()[status] > 0 || s.Findings.Status() == status
}

// matches reports whether the filter for a status selects the service. It is passing only if all of it is.
func (s *ServiceSummary) matches(status string) bool {
	return s.has(status) && (status != api.HealthPassing || s.Status() == status)
}

// Failing reports whether the service has no instance that receives requests.
func (s *ServiceSummary) Failing() bool { return s.Passing+s.Warning == 0 }

// IsCallable reports whether the service has a sidecar, so that proxies can measure its calls.
func (s *ServiceSummary) IsCallable() bool { return s.Mesh && s.Kind == "" }

// Health returns the instances by status.
func (s *ServiceSummary) Health() Health { return HealthOf(s.counts()) }

// SumHealth returns the instances of all services by status, and the services by their Status.
func SumHealth(all []*ServiceSummary) (instances, services Health) {
	byInstance, byService := map[string]int{}, map[string]int{}
	for _, s := range all {
		for status, n := range s.counts() {
			byInstance[status] += n
		}
		byService[s.Status()]++
	}
	return HealthOf(byInstance), HealthOf(byService)
}

// WithAbsent adds to the services of a namespace, or of any ("*"), those whose calls fail because their last instance is gone. all has
// to be complete: a service whose instances the token may not read is not absent.
func WithAbsent(all []*ServiceSummary, calls traffic.Findings, partition, namespace string) []*ServiceSummary {
	listed := map[configentry.Service]bool{}
	for _, s := range all {
		listed[s.Service().Folded()] = true
	}
	for _, f := range calls {
		s := traffic.KeyOf(f.Service)
		isInScope := s.Peer == "" && s.Partition == partition && (namespace == tenancy.Wildcard || s.Namespace == namespace)
		if f.Cause == string(callstats.NoInstance) && isInScope && !listed[s] {
			listed[s] = true
			all = append(all, &ServiceSummary{Name: s.Name, Namespace: s.Namespace, Partition: s.Partition, Mesh: true})
		}
	}
	return all
}

// AddFindings adds to each service the findings about it.
func AddFindings(r *frame.Request, all []*ServiceSummary, calls traffic.Findings, problems traffic.Problems) {
	for _, s := range all {
		key := s.Service().Folded()
		s.Findings = problems.Complete(r, calls.About(key), key)
	}
}

// ReadRules are ACL rules that suffice for the lists of services and nodes, and for the map.
const ReadRules = `service_prefix "" {
  policy = "read"
  intentions = "read"
}
node_prefix "" {
  policy = "read"
}`

// ReadServices returns the services of a namespace, or of all namespaces of the page's partition ("*"). complete reports
// whether the token may read all.
func ReadServices(r *frame.Request, namespace string, q *api.QueryOptions) (all []*ServiceSummary, complete bool, err error) {
	q.Namespace = cmp.Or(namespace, tenancy.DefaultName)
	meta, err := r.Client.Raw().Query("/v1/health/services", &all, q)
	if err != nil {
		return nil, false, err
	}
	return all, !meta.ResultsFilteredByACLs, nil
}

// LacksNodes reports whether the token may read a service of a namespace, or of any ("*"), although ReadServices has returned none.
// Their instances need node:read too.
func LacksNodes(r *frame.Request, namespace string) bool {
	q := r.Once()
	q.Namespace = cmp.Or(namespace, tenancy.DefaultName)
	var found struct{ Services []configentry.Service }
	_, err := r.Client.Raw().Query("/v1/connect/map", &found, q)
	return err == nil && len(found.Services) > 0
}
