package objects

import (
	"net/url"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// FindServices returns the services that a text finds in any namespace: by their names as the UI prints them and by their tags, or else
// by the address or ID of an instance.
func FindServices(r *frame.Request, text string) ([]configentry.Service, error) {
	summaries, err := servicesNamed(r, text)
	var found []configentry.Service
	for _, s := range summaries {
		found = append(found, s.Service())
	}
	if len(found) > 0 || err != nil {
		return found, err
	}
	instances, err := findInstances(r, text)
	for _, i := range instances {
		if s := frame.Service(i.Partition, i.Namespace, i.Service); !slices.Contains(found, s) {
			found = append(found, s)
		}
	}
	return found, err
}

// servicesNamed returns the services of the page's partition that match a text, and those of the partition that the text names.
func servicesNamed(r *frame.Request, text string) (found []*ServiceSummary, err error) {
	if address, err := url.Parse(text); err == nil {
		if id, err := ca.ParseServiceID(address); err == nil {
			text = frame.FullName(frame.Service(id.Partition, id.Namespace, id.Service))
		}
	}
	partitions := []string{r.Partition()}
	if parts := strings.Split(tenancy.Fold(text), "/"); len(parts) > 2 && parts[0] != r.Partition() {
		partitions = append(partitions, parts[0])
	}
	for n, partition := range partitions {
		q := r.Once()
		q.Partition = partition
		all, complete, err := ReadServices(r, tenancy.Wildcard, q)
		if err != nil && n == 0 { // the other one may be any text
			return nil, err
		}
		if n == 0 && complete {
			calls, _ := traffic.ReadFindings(r) // the search works without them
			all = WithAbsent(all, calls, partition, tenancy.Wildcard)
		}
		found = append(found, slices.DeleteFunc(all, func(s *ServiceSummary) bool { return !hasText(s.searchText(text), text) })...)
	}
	return found, nil
}

// searchText returns the text in which to search for another. Only one with a slash is compared with the partition and namespace.
func (s *ServiceSummary) searchText(wanted string) string {
	name := s.Name
	if strings.Contains(wanted, "/") {
		name = frame.FullName(s.Service())
	}
	return strings.Join(append([]string{name, s.Kind}, s.Tags...), " ")
}

func hasText(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

// foundInstance is a result of /v1/catalog/search.
type foundInstance struct {
	Service, ID, Node, Address string
	Port                       int
	tenancy.Scope
}

// findInstances returns the instances of the page's partition with a text in their ID, address or metadata.
func findInstances(r *frame.Request, text string) (found []foundInstance, err error) {
	q := frame.WithQuery(r.Once(), url.Values{"text": {text}, "ns": {tenancy.Wildcard}})
	_, err = r.Client.Raw().Query("/v1/catalog/search", &found, q)
	return found, err
}
