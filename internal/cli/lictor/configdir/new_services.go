package configdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/arn"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// awsTimeout limits the search for host names in AWS.
const awsTimeout = 15 * time.Second

// newServices are the values of -new. The servers cannot see whether a host name already leads somewhere. AWS shows that for Service
// Connect and Cloud Map. If it cannot be read, only the team can say that adding a name early takes no call from its path.
type newServices []string

func (n newServices) has(s configentry.Service) bool {
	return slices.ContainsFunc(n, func(name string) bool { return strings.EqualFold(name, s.Name) || strings.EqualFold(name, s.String()) })
}

// earlyName is a host name that a plan adds for a service without a sidecar.
type earlyName struct {
	host    string
	service configentry.Service
	opIndex int // of its table
}

// checkNewNames removes the warnings about names that come before their services and are not in use, and adds a stop for each name that
// is. It returns notes about -new.
func (s *servers) checkNewNames(ctx context.Context, p *plan, result *configentry.TxnResult, declared newServices) (notes []string) {
	undeployed := s.undeployed(ctx, p, result.Warnings)
	names, partitions := earlyNames(p.changes(), undeployed)
	clusters, published, unread := s.findPublished(ctx, names, partitions)

	excused := map[configentry.Service]bool{}
	for service := range undeployed {
		excused[service] = declared.has(service)
	}
	for _, n := range names {
		excused[n.service] = excused[n.service] || unread == nil
	}
	var stops []configentry.TxnMessage
	inUse := map[configentry.Service]bool{}
	for _, n := range names {
		if len(published[n.host]) == 0 {
			continue
		}
		excused[n.service] = declared.has(n.service)
		if stop, found := n.conflict(published[n.host], clusters, declared); found && p.services != nil {
			inUse[n.service] = true
			stops = append(stops, stop)
		} else if !declared.has(n.service) {
			notes = append(notes, fmt.Sprintf("%s already has the name %s", published[n.host][0], n.host))
		}
	}

	result.Warnings = slices.DeleteFunc(result.Warnings, func(warning configentry.TxnMessage) bool {
		isOpen := func(service configentry.Service) bool { return !excused[service] && !inUse[service] }
		return len(warning.Undeployed) > 0 && !slices.ContainsFunc(warning.Undeployed, isOpen)
	})
	result.Warnings = append(result.Warnings, stops...)

	var open []configentry.Service
	for service := range undeployed {
		if !excused[service] && !inUse[service] {
			open = append(open, service)
		}
	}
	if len(open) > 0 && unread != nil && len(clusters) > 0 {
		notes = append(notes, fmt.Sprintf("cannot tell whether Service Connect or Cloud Map have the new names: %v", unread))
	}
	return append(notes, declared.notes(slices.Collect(maps.Keys(undeployed)), open)...)
}

// undeployed returns the services that get a new name and have no sidecar.
func (s *servers) undeployed(ctx context.Context, p *plan, warnings []configentry.TxnMessage) map[configentry.Service]bool {
	found := map[configentry.Service]bool{}
	for _, warning := range warnings {
		for _, service := range warning.Undeployed {
			found[service] = true
		}
	}
	// The servers list none in a warning that is also about a new port of a running service.
	isMixed := func(m configentry.TxnMessage) bool {
		return len(m.Undeployed) == 0 && arrival.IsAboutEarlyNames(m.What)
	}
	if p.services == nil || !slices.ContainsFunc(warnings, isMixed) {
		return found
	}
	for _, change := range p.changes() {
		for port := range differing(portsIn(change.stored), portsIn(change.wanted)) {
			if port.service.Scope == p.scope && p.services.Service(port.service.Name) != nil {
				tasks, err := s.tasks(ctx, port.service)
				found[port.service] = found[port.service] || err == nil && len(tasks) == 0
			}
		}
	}
	maps.DeleteFunc(found, func(_ configentry.Service, lacksSidecar bool) bool { return !lacksSidecar })
	return found
}

// conflict returns the stop for a name that exists outside the mesh. Service Connect in a cluster that is not one of the mesh may belong to
// another system, such as that for staging, so -new decides about that.
func (n earlyName) conflict(publishers []awsapi.Publisher, clusters []string, declared newServices) (configentry.TxnMessage, bool) {
	i := slices.IndexFunc(publishers, func(p awsapi.Publisher) bool { return p.Cluster == "" || slices.Contains(clusters, p.Cluster) })
	what := fmt.Sprintf("Names: %s already has the name %s, and %s has no sidecar, so calls to it would fail once a caller has one: "+
		"move the running service first, with lictor import ecs, or choose another name", publishers[max(i, 0)], n.host, n.service)
	if i < 0 {
		what += ". If no task of the mesh calls that ECS service, pass -new " + n.service.String()
	}
	return configentry.TxnMessage{OpIndex: n.opIndex, What: what, Breaks: true}, i >= 0 || !declared.has(n.service)
}

// notes returns a sentence for the values that the open services call for, and one for each value that concerns no undeployed service.
func (n newServices) notes(undeployed, open []configentry.Service) (notes []string) {
	var missing []string
	for _, s := range open {
		missing = append(missing, "-new "+s.String())
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		notes = append(notes, "for a service that you are about to create, and whose host names nothing calls yet, pass "+
			strings.Join(missing, " "))
	}
	for _, name := range n {
		if !slices.ContainsFunc(undeployed, newServices{name}.has) {
			notes = append(notes, "-new "+name+" has no effect: it applies only to an unused name that this change adds for a service without tasks")
		}
	}
	return notes
}

// namesIn returns the Names of an entry, which may be nil or of another kind.
func namesIn(e *entry) []configentry.Name {
	if e == nil || e.ProxyDefaults == nil {
		return nil
	}
	return e.ProxyDefaults.Names
}

// earlyNames returns the host names that changes add for undeployed services, and the partitions of their callers and services.
func earlyNames(changes []step, undeployed map[configentry.Service]bool) (names []earlyName, partitions map[string]bool) {
	partitions = map[string]bool{}
	for i, s := range changes {
		known := map[earlyName]bool{}
		for _, n := range namesIn(s.stored) {
			known[earlyName{host: n.Name, service: n.Destination(s.stored.Partition), opIndex: i}] = !n.Fallback
		}
		for _, n := range namesIn(s.wanted) {
			name := earlyName{host: n.Name, service: n.Destination(s.wanted.Partition), opIndex: i}
			if undeployed[name.service] && !n.Fallback && !known[name] {
				known[name] = true
				names = append(names, name)
				partitions[s.wanted.Partition] = true
				partitions[name.service.Partition] = true
			}
		}
	}
	return names, partitions
}

// findPublished looks for host names in the accounts and regions of the mesh's ECS clusters, and returns those too. With an error, the
// names that it has not found may exist.
func (s *servers) findPublished(ctx context.Context, names []earlyName, partitions map[string]bool) (
	clusters []string, published map[string][]awsapi.Publisher, err error,
) {
	if len(names) == 0 {
		return nil, nil, nil
	}
	var hosts []string
	for _, n := range names {
		hosts = append(hosts, n.host)
	}
	ctx, cancel := context.WithTimeout(ctx, awsTimeout)
	defer cancel()

	clusters, err = s.ecsClusters(ctx, partitions)
	byPlace := map[arn.ARN][]string{}
	for _, cluster := range clusters {
		place, _ := arn.Parse(cluster) // ecsClusters has checked it
		place.Resource = ""
		byPlace[place] = append(byPlace[place], cluster)
	}
	// Without input there is no prompt for an MFA code. The session that lictor connect has cached still counts.
	load := awscreds.Options{}.Loader(&command.Env{Out: io.Discard, Err: io.Discard, Getenv: s.env.Getenv})
	published = map[string][]awsapi.Publisher{}
	for place, own := range byPlace {
		config, loadErr := load(ctx, place.Region)
		if loadErr != nil {
			return clusters, nil, loadErr
		}
		found, findErr := awsapi.FindPublished(ctx, config, own, hosts)
		for host, publishers := range found {
			published[host] = append(published[host], publishers...)
		}
		err = cmp.Or(err, findErr)
	}
	return clusters, published, err
}

// ecsClusters returns the ARNs of the ECS clusters of partitions: a controller registers its cluster as a node before any task runs. With
// an error there may be more.
func (s *servers) ecsClusters(ctx context.Context, partitions map[string]bool) (clusters []string, incomplete error) {
	for _, partition := range slices.Sorted(maps.Keys(partitions)) {
		var nodes []struct{ Node string }
		call := apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/nodes", Query: url.Values{"partition": {partition}}}
		header, err := s.conn.Raw(ctx, s.env, call, &nodes)
		known := len(clusters)
		for _, n := range nodes {
			if _, err := ecsstatus.ParseCluster(n.Node); err == nil {
				clusters = append(clusters, n.Node)
			}
		}
		switch {
		case err != nil:
			incomplete = fmt.Errorf("listing the nodes of %s: %w", partition, err)
		case header.Get("X-Consul-Results-Filtered-By-ACLs") == "true":
			incomplete = errors.New("the token needs node:read on all nodes to find the mesh's ECS clusters")
		case len(clusters) == known:
			incomplete = fmt.Errorf("the partition %s has no ECS cluster", partition)
		}
	}
	return clusters, incomplete
}
