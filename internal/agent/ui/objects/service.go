package objects

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Health counts instances, or services, by status.
type Health struct {
	All    int
	States []state // the worst first, without zeros
}

type state struct {
	Status string
	Count  int
}

// HealthOf returns the counts by status as Health.
func HealthOf(counts map[string]int) Health {
	var h Health
	for _, status := range statuses {
		if n := counts[status]; n > 0 {
			h.All += n
			h.States = append(h.States, state{status, n})
		}
	}
	return h
}

func healthOf(instances []*api.ServiceEntry) Health {
	counts := map[string]int{}
	for _, i := range instances {
		counts[i.Checks.AggregatedStatus()]++
	}
	return HealthOf(counts)
}

// servicePage is the data of service.html.
type servicePage struct {
	Health
	failureReasons
	Name       string
	Unknown    *frame.Unknown // nothing is known of the name
	Hidden     bool           // it has instances that the token may not view
	LacksNodes bool           // for that, it lacks only node:read
	Properties []property
	Rollouts   []rollout
	Instances  *list[*instance]
	Tasks      bool // the instances are ECS tasks
	Audit      bool
	Details    serviceDetails
	Figures    traffic.Figures
	Requests   *traffic.Requests
	Failing    failingTable
	Upstreams  []upstream
	Intentions []*api.Intention
	Otherwise  string // decision for sources without an intention, "" if unknown or if there is one for all
	Dashboard  string // address, "" for none
	Chain      *chainStep
	Traffic    *traffic.History // of the calls to the service
	Past       *ChangeHistory
	Problems   []string // errors of reads
	Silence    *silence.Silence

	r        *frame.Request
	overview traffic.Problems
	total    callstats.Traffic // as in Figures
	healthy  map[string]int    // instances by revision
}

func showService(r *frame.Request) (any, error) {
	name := r.Get("name")
	r.Title = name
	if err := r.FollowAny(func(q *api.QueryOptions) error {
		_, _, err := r.Client.Health().Service(frame.Segment(name), "", false, q)
		return err
	}, func(q *api.QueryOptions) error {
		if _, err := ReadChanges(r, name, q); err != nil {
			<-q.Context().Done() // without permission for the changes, only the instances update the page
		}
		return nil
	}, followRollouts(r, name)); err != nil {
		return nil, err
	}
	instances, meta, err := r.Client.Health().Service(frame.Segment(name), "", false, r.Follow())
	if err != nil {
		return nil, err
	}
	proxies, _, failed := r.Client.Health().Connect(frame.Segment(name), "", false, nil)
	instances = withSidecars(instances, proxies)
	if meta.ResultsFilteredByACLs {
		r.NeedRules(r.ScopeOf(""), serviceRules(name))
	}
	p := servicePage{r: r, Name: name, Health: healthOf(instances)}
	p.Dashboard = r.DashboardLink(r.Partition(), r.Namespace(), name)
	if p.Hidden = meta.ResultsFilteredByACLs; len(instances) == 0 && !p.Hidden {
		p.Unknown = UnknownService(r, r.PageService(name))
	}
	said := func(err error) {
		if frame.StatusOf(err) == http.StatusForbidden {
			r.NeedRules(r.ScopeOf(""), serviceRules(name))
		}
		if text := frame.Missing(err); text != "" && !slices.Contains(p.Problems, text) { // without the accessor ID in the error: the page is shared
			p.Problems = append(p.Problems, text)
		}
	}
	said(failed)
	said(p.readCalls())
	p.Rollouts, err = readRollouts(r, name)
	said(err)
	modes, _ := traffic.ReadModes(r, r.Once())
	p.Audit = modes.Audits(p.key())
	all := instancesOf(r, name, instances, p.Details)
	p.Failing = p.failingTable(all)
	p.healthy = healthyByRevision(all)
	p.Tasks = slices.ContainsFunc(all, func(i *instance) bool { return i.Service.Meta["task-id"] != "" })
	p.Instances = paginate(r, all, func(i *instance) string {
		words := []string{i.Service.ID, i.Address(), i.Node.Node, i.Checks.AggregatedStatus(), i.Details.Revision, i.Zone()}
		return strings.Join(append(words, i.Service.Tags...), " ")
	}, "name", name)
	p.Upstreams = upstreams(r, proxies, p.Details.Problems)
	if len(proxies) > 0 {
		roots, _, err := r.Client.Connect().CARoots(nil)
		said(err)
		p.Properties = certificate(proxies[0], name, roots)
	}
	matched, _, err := r.Client.Connect().IntentionMatch(&api.IntentionMatch{By: api.IntentionMatchDestination, Names: []string{name}}, nil)
	said(err)
	if p.Intentions = matched[name]; err == nil {
		p.Otherwise, err = defaultDecision(r, name, p.Intentions)
		said(err)
	}
	chain, _, err := r.Client.DiscoveryChain().Get(frame.Segment(name), nil, nil)
	said(err)
	if chain != nil && chain.Chain != nil {
		p.Chain = describeChain(r, chain.Chain)
	}
	p.Traffic, err = traffic.ReadHistory(r, name)
	p.Traffic.AddCurrent(p.total)
	said(err)
	p.Past, err = ReadChanges(r, name, r.Once())
	p.LacksNodes = p.Hidden && err == nil // that read needs service:read
	said(err)
	return p, nil
}

// readCalls reads the figures and the problems of the service in parallel, since each read waits for other agents.
func (p *servicePage) readCalls() (err error) {
	var reads sync.WaitGroup
	reads.Go(func() { p.overview, _ = traffic.ReadProblems(p.r) }) // Without a leader, the page has only the findings about calls.
	reads.Go(func() { p.Silence, _ = readSilence(p.r, p.Name) })
	p.Details, err = readDetails(p.r, p.r.PageService(p.Name))
	reads.Wait()
	p.Requests = p.Details.Requests
	total := []callstats.ServiceTraffic{p.Details.Total}
	p.Details.Problems.CatchUpServices(total) // the callers may report some seconds after the tasks
	if p.total = total[0].Traffic; p.total.Seconds > 0 {
		p.Figures = traffic.FiguresOf(p.total).Rated(total[0].Health).Beside(p.Details.Problems.About(p.key()))
	}
	return err
}

func (p servicePage) key() configentry.Service { return p.r.PageService(p.Name).Folded() }

// Mark returns "alarm", "silenced" or "".
func (p servicePage) Mark() string {
	return Silenced{p.key(): p.Silence != nil}.Mark(p.key(), p.Findings())
}

// Findings returns the problems of this service, without those of the services that it calls.
func (p servicePage) Findings() traffic.Findings {
	return p.overview.Complete(p.r, p.Details.Problems.About(p.key()), p.key())
}

// AllFindings returns one finding for each problem of this service, or of the calls that it makes.
func (p servicePage) AllFindings() traffic.Findings {
	return p.overview.Complete(p.r, p.Details.Problems, p.key()).Folded()
}

// serviceRules returns ACL rules that suffice for the pages of a service and its instances.
func serviceRules(name string) string {
	return fmt.Sprintf(`service %q {
  policy = "read"
  intentions = "read"
}
service %q {
  policy = "read"
}
node_prefix "" {
  policy = "read"
}`, name, name+"-sidecar-proxy")
}

// groupTable has the figures of a service by revision or by subset.
type groupTable struct {
	Title string
	Rows  []instanceGroup
}

// Groups returns the tables that compare parts of the service. With a deployment, RevisionRows replaces that by revision.
func (p servicePage) Groups() (tables []groupTable) {
	if len(p.Details.Revisions) > 1 && len(p.Rollouts) == 0 {
		tables = append(tables, groupTable{"revision", p.Details.Revisions})
	}
	if len(p.Details.Subsets) > 0 {
		tables = append(tables, groupTable{"subset", p.Details.Subsets})
	}
	return tables
}

// FullName returns the name of the service with partition and namespace.
func (p servicePage) FullName() string { return frame.FullName(p.r.PageService(p.Name)) }

// withSidecars adds the checks of each sidecar to the instance that it represents, which does not work without it. A sidecar
// without such an instance is an instance itself, as in the list of services.
func withSidecars(instances, proxies []*api.ServiceEntry) []*api.ServiceEntry {
	type key struct{ node, id string }
	of := map[key]*api.ServiceEntry{}
	for _, i := range instances {
		of[key{i.Node.Node, i.Service.ID}] = i
	}
	for _, p := range proxies {
		if p.Service.Proxy == nil || p.Service.Kind != api.ServiceKindConnectProxy {
			continue
		}
		if i := of[key{p.Node.Node, p.Service.Proxy.DestinationServiceID}]; i != nil {
			for _, c := range p.Checks {
				if c.ServiceID != "" { // the instance has those of the node
					i.Checks = append(i.Checks, c)
				}
			}
		} else {
			instances = append(instances, p)
		}
	}
	return instances
}

// defaultDecision returns whether calls from a service without an intention are allowed, "" if an intention covers all
// services.
func defaultDecision(r *frame.Request, name string, known []*api.Intention) (string, error) {
	if slices.ContainsFunc(known, func(i *api.Intention) bool {
		return i.SourceName == "*" && i.SourcePeer == "" && i.SourcePartition == i.DestinationPartition
	}) {
		return "", nil
	}
	allowed, err := allowsOthers(r, name, known)
	switch {
	case err != nil:
		return "", err
	case allowed:
		return "allowed by default", nil
	}
	return "denied by default", nil
}

// statusRank returns the sort key of an instance: the worst status first.
func statusRank(checks api.HealthChecks) int {
	return slices.Index(statuses, checks.AggregatedStatus())
}

// certificate returns the SPIFFE ID of a service and the active CA root. Proxies renew leaf certificates themselves.
func certificate(proxy *api.ServiceEntry, name string, roots *api.CARootList) []property {
	if roots == nil || len(roots.Roots) == 0 {
		return nil
	}
	id := ca.ServiceID{TrustDomain: roots.TrustDomain, Datacenter: proxy.Node.Datacenter, Service: name, Scope: tenancy.Scope{
		Partition: cmp.Or(proxy.Service.Partition, tenancy.DefaultName), Namespace: cmp.Or(proxy.Service.Namespace, tenancy.DefaultName),
	}}
	facts := []property{{"Certificate", id.URI().String()}}
	for _, root := range roots.Roots {
		if root.Active {
			facts = append(facts, property{"Signed by", root.Name + ", until " + formatTime(root.NotAfter)})
		}
	}
	return facts
}

// FormatTime formats a time.
func (servicePage) FormatTime(t time.Time) string { return formatTime(&t) }

// IntentionID returns the ID of an intention for addresses.
func (servicePage) IntentionID(i *api.Intention) string { return intentionID(i) }

// Source returns the name of an intention's source.
func (p servicePage) Source(i *api.Intention) string {
	return sourceName(p.r, i)
}

// RequestRules returns the permissions of an intention.
func (servicePage) RequestRules(i *api.Intention) []requestRule { return requestRules(i) }
