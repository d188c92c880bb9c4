package objects

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// serviceDetails is the response of /v1/connect/instances.
type serviceDetails struct {
	Instances          []instanceDetails
	Revisions, Subsets []instanceGroup
	Problems           traffic.Findings
	Callers, Called    []pairFigures
	Traffic            callstats.Traffic // the sum of Callers and LoadBalancer
	LoadBalancer       *loadbalancer.Calls
	Advice             traffic.Findings
	Requests           *traffic.Requests
	Total              callstats.ServiceTraffic // of all callers
}

type instanceDetails struct {
	ID, ProxyID, Node, Revision, Proxy string
	Subsets                            []string
	Draining                           bool
	FailedAttempts                     uint64
	Traffic                            callstats.Traffic
}

// instanceGroup is the instances of a revision or a subset.
type instanceGroup struct {
	Name      string
	Instances int
	Traffic   callstats.Traffic
}

// Figures returns the figures of the group.
func (g instanceGroup) Figures() traffic.Figures { return traffic.FiguresOf(g.Traffic) }

// readDetails returns all figures of a service from one reading, so that they agree.
func readDetails(r *frame.Request, service configentry.Service) (d serviceDetails, err error) {
	q := frame.WithQuery(r.Once(), url.Values{"requests": {""}})
	q.Partition, q.Namespace = service.Partition, service.Namespace
	_, err = r.Client.Raw().Query("/v1/connect/instances/"+frame.Segment(service.Name), &d, q)
	d.Problems.On(r)
	d.Advice.On(r)
	if d.Requests == nil { // after an error, and from a server of 0.7.0
		d.Requests, d.Total.Traffic = traffic.ReadRequests(r, service), d.Traffic
	}
	return d, err
}

// ReadCallsTo returns the statuses of a service, and from the same reading its problems and the traffic of one caller, which may be nil.
func ReadCallsTo(r *frame.Request, source, service configentry.Service) (*traffic.Requests, traffic.Findings, *callstats.Traffic) {
	d, _ := readDetails(r, service) // the requests have a note about an error
	for i := range d.Callers {
		if traffic.KeyOf(d.Callers[i].Service) == traffic.KeyOf(source) {
			return d.Requests, d.Problems, &d.Callers[i].Traffic
		}
	}
	return d.Requests, d.Problems, nil
}

// instance is an instance with the checks and the figures of its sidecar.
type instance struct {
	*api.ServiceEntry
	Details  instanceDetails
	Findings traffic.Findings
	Link     string
	Age      string // "" if unknown
}

// instancesOf combines the instances of a service with their details, the worst first.
func instancesOf(r *frame.Request, service string, entries []*api.ServiceEntry, d serviceDetails) []*instance {
	details := map[[2]string]instanceDetails{}
	for _, i := range d.Instances {
		details[[2]string{i.Node, i.ID}] = i
	}
	all := make([]*instance, len(entries))
	for n, e := range entries {
		i := &instance{ServiceEntry: e, Details: details[[2]string{e.Node.Node, e.Service.ID}]}
		i.Details.Revision = cmp.Or(i.Details.Revision, e.Service.Meta["task-revision"])
		i.Findings = d.Problems.OfProxy(i.Details.ProxyID)
		i.Link = r.Link("instance", "service", service, "node", e.Node.Node, "id", e.Service.ID)
		if started, err := time.Parse(time.RFC3339, e.Service.Meta[catalog.MetaTaskStarted]); err == nil {
			i.Age = frame.FormatDuration(r.Now().Sub(started))
		}
		all[n] = i
	}
	slices.SortStableFunc(all, func(a, b *instance) int {
		return cmp.Or(statusRank(a.Checks)-statusRank(b.Checks), len(b.Findings)-len(a.Findings), compareNames(a.Name(), b.Name()))
	})
	return all
}

// Name returns the beginning of the ID of the ECS task, or else the ID of the instance.
func (i *instance) Name() string {
	if task := i.Service.Meta["task-id"]; task != "" {
		return catalog.ShortID(task)
	}
	return i.Service.ID
}

// Zone returns the availability zone, "" if it is unknown.
func (i *instance) Zone() string {
	if l := cmp.Or(i.Service.Locality, i.Node.Locality); l != nil {
		return l.Zone
	}
	return ""
}

// Address returns the address and the port.
func (i *instance) Address() string {
	return net.JoinHostPort(cmp.Or(i.Service.Address, i.Node.Address), strconv.Itoa(i.Service.Port))
}

// Figures returns the figures of the calls that the instance has received.
func (i *instance) Figures() traffic.Figures { return traffic.FiguresOf(i.Details.Traffic) }

// instancePage is the data of instance.html.
type instancePage struct {
	*instance
	Upstreams    []upstream
	Identifiers  []property
	EnvoyCommand string // "" unless the instance is a task with Envoy
}

func showInstance(r *frame.Request) (any, error) {
	service, node, id := r.Get("service"), r.Get("node"), r.Get("id")
	entries, meta, err := r.Client.Health().Service(frame.Segment(service), "", false, r.Follow())
	if err != nil {
		return nil, err
	}
	proxies, _, _ := r.Client.Health().Connect(frame.Segment(service), "", false, nil) // the page works without sidecar and figures
	details, _ := readDetails(r, r.PageService(service))
	entries = slices.DeleteFunc(withSidecars(entries, proxies), func(e *api.ServiceEntry) bool {
		return e.Node.Node != node || e.Service.ID != id
	})
	switch {
	case len(entries) == 0 && meta.ResultsFilteredByACLs:
		r.NeedRules(r.ScopeOf(""), serviceRules(service))
		return nil, frame.Denied("The instance does not exist, or your token may not view it.")
	case len(entries) == 0:
		return nil, frame.NotFound("instance", id)
	}
	p := instancePage{instance: instancesOf(r, service, entries, details)[0], Identifiers: []property{{"Instance ID", id}}}
	r.Title = service + " · " + p.Name()
	if p.Details.Proxy == callstats.EnvoyProxy && p.Service.Meta["task-id"] != "" {
		scope := traffic.Key(p.Service.Partition, p.Service.Namespace, service)
		p.EnvoyCommand = shellquote.Command("consul", "troubleshoot", "envoy",
			"-partition", scope.Partition, "-namespace", scope.Namespace, "--", service, p.Name())
	}
	p.Upstreams = upstreams(r, slices.DeleteFunc(proxies, func(e *api.ServiceEntry) bool {
		return e.Node.Node != node || e.Service.Proxy == nil || e.Service.Proxy.DestinationServiceID != id && e.Service.ID != id
	}), details.Problems)
	for _, key := range slices.Sorted(maps.Keys(p.Service.Meta)) {
		p.Identifiers = append(p.Identifiers, property{key, p.Service.Meta[key]})
	}
	return p, nil
}
