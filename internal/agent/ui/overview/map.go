package overview

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits of the map.
const (
	maxServices = 60
	maxRows     = 220
	maxFound    = 20 // services in a search result
)

// mapRefresh is how old rates and health on an open map can be. Other changes, and the failure of a service's last healthy
// instance, update the map immediately.
const mapRefresh = 10 * time.Second

// call is the calls from one service to another, as returned by /v1/connect/map.
type call struct {
	callstats.Counts
	State     string
	Health    callstats.Health
	Open      bool
	Audit     bool
	WouldDeny uint64
	By        string
	Intention string
	Otherwise bool
	Others    struct{ Allowed, Denied uint64 }
}

// callSums counts pairs of services by the state of their calls, and has their traffic.
type callSums struct {
	Used, Unused, Denied, Closed int
	Unmeasured                   int
	Traffic                      callstats.Traffic
}

// callEnd is a group or a service.
type callEnd struct {
	Group   string
	Service configentry.Service
}

// mapService is a service with its instances.
type mapService struct {
	configentry.Service
	catalog.InstanceCounts
	Audit bool
}

// serviceMap is the response of /v1/connect/map.
type serviceMap struct {
	Services  []mapService
	Calls     []*call
	CallNames []configentry.Service
	Groups    []struct {
		Name     string
		Services int
		catalog.InstanceCounts
		callSums
	}
	Between []struct {
		Source, Destination callEnd
		callSums
	}
	LoadBalancers []mapLoadBalancer
	Silent        []string
}

// stateTexts describes each state.
var stateTexts = map[string]string{
	"used": "allowed and used", "unused": "allowed, never used", "denied": "attempted and denied", "closed": "denied",
	"audited": "would be denied",
}

// box is a service or a group on the map. The script of the map reads its fields from the list of services.
type box struct {
	ID    string // unique, and the same in later versions of the page
	Name  string // short name
	Note  string // number of services of a group; may be empty
	Link  string
	Group bool
	Audit bool
	Mark  string // see objects.Silenced.Mark
	// Status is the worst status of the instances, "" if it is unknown. Health describes it.
	Status, Health string

	service configentry.Service // zero unless the box is one service
}

func (b *box) setHealth(h catalog.InstanceCounts) {
	all := h.Passing + h.Warning + h.Critical + h.Maintenance
	switch {
	case all == 0:
		b.Health = "no visible instances"
	case h.Maintenance > 0:
		b.Status, b.Health = "maintenance", fmt.Sprintf("%d of %d in maintenance", h.Maintenance, all)
	case h.Critical > 0:
		b.Status, b.Health = "critical", fmt.Sprintf("%d of %d critical", h.Critical, all)
	case h.Warning > 0:
		b.Status, b.Health = "warning", fmt.Sprintf("%d of %d with a warning", h.Warning, all)
	default:
		b.Status, b.Health = "passing", fmt.Sprintf("%d healthy", all)
	}
}

// row is a row of the table of calls. The script of the map draws a line for it.
type row struct {
	Source, Destination  *box
	State, Details, Link string
	trafficText
	weight   float64
	findings traffic.Findings
}

// StateText returns the state in words.
func (r *row) StateText() string {
	if r.Source.ID == loadBalancerID {
		return "no intention applies"
	}
	return stateText(r.State, r.findings)
}

// stateText describes the state of calls. What intentions allow says nothing if no call can arrive.
func stateText(state string, findings traffic.Findings) string {
	switch {
	case findings.Has(callstats.NoService):
		return "there is no such service"
	case findings.Blocks() && (state == "used" || state == "unused"):
		return "allowed, but every call fails"
	}
	return stateTexts[state]
}

// addFindings marks a line whose calls cannot arrive.
func (r *row) addFindings(findings traffic.Findings) {
	if r.findings = findings; findings.Blocks() && r.State != "closed" {
		r.Failing, r.Errors = "many", cmp.Or(r.Errors, "calls fail")
	}
}

// addFindings colours a service with failing calls, unless its checks are worse.
func (b *box) addFindings(findings traffic.Findings) {
	status := findings.Status()
	if status != "" && (b.Status == "" || b.Status == "passing" || b.Status == "warning" && status == "critical") {
		b.Status, b.Health = status, findings.Summary()
	}
}

// mapPage is the data of map.html.
type mapPage struct {
	Boxes          []*box
	Rows           []*row
	All            int    // number of rows without the limit
	Service, Group string // selected service or group, "" for all
	Grouped        bool
	Removed        int // number of services that are left out, because they have no instances
	Silent         []string
	Find           string // search text
	Found          []*box // services with the search text in their name
	FoundAll       int    // number of services found without the limit

	ServiceLink string         // to the page of the selected service, "" if it has none
	Unknown     *frame.Unknown // nothing is known of the selected service

	Causes     traffic.Findings // about the services on the map
	Unmeasured []*box           // services whose load balancer's calls are not measured

	boxes    map[string]*box
	findings traffic.Findings
}

// selectedService returns the service whose neighbours the map shows.
func selectedService(r *frame.Request) (s configentry.Service, isSelected bool) {
	if s, ok := frame.ParseFullName(r.Get("service")); ok {
		return s, true
	}
	return r.ParseService(r.Get("service")), r.Get("service") != ""
}

func showMap(r *frame.Request) (any, error) {
	query := url.Values{"most": {strconv.Itoa(maxServices)}, "major": {""}}
	if group := r.Get("group"); group != "" {
		query.Set("group", group)
	}
	options := r.Follow()
	options.WaitTime = min(options.WaitTime, mapRefresh)
	selected, isSelected := selectedService(r)
	namespace := r.Namespace()
	if r.Get("all") != "" || isSelected { // neighbours can be in any namespace
		namespace = tenancy.Wildcard
		options.Namespace = namespace
	}
	if isSelected {
		query.Set("service", frame.FullName(selected))
	}
	var found serviceMap
	if _, err := r.Client.Raw().Query("/v1/connect/map", &found, frame.WithQuery(options, query)); err != nil {
		return nil, err
	}
	m := &mapPage{Group: r.Get("group"), Grouped: len(found.Groups) > 0, Silent: found.Silent, Find: strings.TrimSpace(r.Get("find")), boxes: map[string]*box{}}
	var problems traffic.Problems
	problems, m.findings = traffic.ReadAll(r)
	m.findings.CatchUp(found.shownCalls())
	if r.Get("removed") == "" {
		m.Removed = m.dropRemoved(r, &found)
	}
	if isSelected {
		m.Service, m.ServiceLink = r.ShortName(selected), r.ServiceLink("service", selected)
		m.service(r, selected)
		if !slices.ContainsFunc(found.Services, func(s mapService) bool { return serviceID(s.Service) == serviceID(selected) }) {
			m.Unknown = objects.UnknownService(r, selected)
		}
	} else {
		for i := range found.Services {
			m.service(r, found.Services[i].Service)
		}
	}
	for i := range found.Groups {
		if g := &found.Groups[i]; g.Name != m.Group {
			b := m.group(r, g.Name)
			b.Note = plural.Count(g.Services, "service")
			b.setHealth(g.InstanceCounts)
		}
	}
	m.fill(r, &found)
	m.addHealth(r, &found, namespace, problems)
	for _, f := range m.findings {
		if s := f.Subject(); m.boxes[serviceID(s)] != nil || m.Grouped && m.Group == "" {
			m.Causes = append(m.Causes, f)
		}
	}
	m.Causes = m.Causes.Folded()
	m.Boxes = slices.SortedFunc(maps.Values(m.boxes), func(a, b *box) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	if len(m.Boxes) == 0 {
		if _, complete, err := objects.ReadServices(r, namespace, r.Once()); err == nil && !complete {
			r.NeedRules(r.ScopeOf(namespace), objects.ReadRules)
		}
	}
	return m, m.search(r)
}

// RecentErrors reports whether a line shows failing calls, although there is no finding.
func (m *mapPage) RecentErrors() bool {
	hasFailed := func(r *row) bool { return r.State == "used" && r.Failing == lineClasses[callstats.Failing] }
	return len(m.findings) == 0 && slices.ContainsFunc(m.Rows, hasFailed)
}

// addHealth adds the status to the boxes of services. The response has the instances of one namespace, or of all ("*").
func (m *mapPage) addHealth(r *frame.Request, found *serviceMap, namespace string, problems traffic.Problems) {
	var neighbours []*box // in the other namespaces
	for _, b := range m.boxes {
		switch s := b.service; {
		case s.Peer != "" || s.Partition != r.Partition():
		case s.Namespace == namespace || namespace == tenancy.Wildcard:
			b.Health = "no instances"
		default:
			neighbours = append(neighbours, b)
		}
	}
	addNeighbourHealth(r, neighbours)
	for _, name := range found.CallNames {
		if b := m.boxes[serviceID(name)]; b != nil {
			b.Health = "people" // the health of a service with that name replaces it
		}
	}
	for _, s := range found.Services {
		if b := m.boxes[serviceID(s.Service)]; b != nil {
			b.setHealth(s.InstanceCounts)
			b.Audit = s.Audit
		}
	}
	silenced := objects.ReadSilenced(r)
	for _, b := range m.boxes {
		if b.service.Name != "" {
			findings := problems.Complete(r, m.findings.About(b.service), b.service)
			b.addFindings(findings)
			b.Mark = silenced.Mark(b.service, findings)
		}
	}
	for _, f := range m.findings {
		if b := m.boxes[serviceID(f.Service)]; b != nil && f.Cause == string(callstats.NoService) {
			b.Status, b.Health = "critical", "no such service"
		}
	}
}

func addNeighbourHealth(r *frame.Request, boxes []*box) {
	if len(boxes) == 0 {
		return
	}
	all, complete, _ := objects.ReadServices(r, tenancy.Wildcard, r.Once()) // without them the health is unknown
	for _, b := range boxes {
		isIt := func(s *objects.ServiceSummary) bool { return s.Service().Folded() == b.service.Folded() }
		if i := slices.IndexFunc(all, isIt); i >= 0 {
			b.setHealth(all[i].InstanceCounts)
		} else if complete {
			b.Health = "no instances"
		}
	}
}

// shownCalls returns the traffic of the lines between services.
func (found *serviceMap) shownCalls() []traffic.Calls {
	shown := make([]traffic.Calls, len(found.Calls))
	for i, c := range found.Calls {
		shown[i] = traffic.Calls{Pair: c.Pair, Traffic: &c.Traffic, Health: &c.Health}
	}
	return shown
}

// search finds services, also in other namespaces and in groups that are not open.
func (m *mapPage) search(r *frame.Request) error {
	if m.Find == "" {
		return nil
	}
	services, err := objects.FindServices(r, m.Find)
	m.FoundAll = len(services)
	for _, s := range services[:min(len(services), maxFound)] {
		m.Found = append(m.Found, serviceBox(r, s))
	}
	return err
}

// fill creates the rows: denied calls first, then by the number of calls.
func (m *mapPage) fill(r *frame.Request, found *serviceMap) {
	for _, c := range found.Calls {
		m.Rows = append(m.Rows, &row{
			Source: m.service(r, c.Source), Destination: m.service(r, c.Destination), State: c.State, Details: c.describe(), weight: c.weight(),
			trafficText: describeTraffic(&c.Traffic, !c.Last.IsZero() && c.Source.Name != tenancy.Wildcard),
			Link:        r.Link("call", "source", frame.FullName(c.Source), "destination", frame.FullName(c.Destination)),
		})
		line := m.Rows[len(m.Rows)-1]
		if c.Health != "" && c.State == "used" {
			line.Failing = lineClasses[c.Health]
		}
		line.addFindings(m.findings.Between(c.Source, c.Destination))
	}
	for i := range found.Between {
		b := &found.Between[i]
		line := &row{
			Source: m.end(r, b.Source), Destination: m.end(r, b.Destination), State: b.state(), Details: b.describe(), weight: float64(b.Denied<<40 + b.Used),
			trafficText: describeTraffic(&b.Traffic, b.Unmeasured > 0),
		}
		if line.Link = line.Destination.Link; b.Destination.Group == "" {
			line.Link = line.Source.Link
		}
		m.Rows = append(m.Rows, line)
	}
	m.addLoadBalancers(r, found.LoadBalancers)
	slices.SortStableFunc(m.Rows, func(a, b *row) int { return cmp.Compare(b.weight, a.weight) })
	m.All = len(m.Rows)
	m.Rows = m.Rows[:min(maxRows, m.All)]
}

func (m *mapPage) end(r *frame.Request, e callEnd) *box {
	if e.Group != "" {
		return m.group(r, e.Group)
	}
	return m.service(r, e.Service)
}

func (m *mapPage) group(r *frame.Request, name string) *box {
	id := "group:" + name
	if m.boxes[id] == nil {
		m.boxes[id] = &box{ID: id, Name: name, Link: mapLink(r, "group", name), Group: true}
	}
	return m.boxes[id]
}

func (m *mapPage) service(r *frame.Request, s configentry.Service) *box {
	id := serviceID(s)
	if m.boxes[id] == nil {
		m.boxes[id] = serviceBox(r, s)
	}
	return m.boxes[id]
}

// mapLink returns the address of another part of the map.
func mapLink(r *frame.Request, pairs ...any) string {
	return r.Link("map", append(pairs, "all", r.Get("all"), "removed", r.Get("removed"))...)
}

func serviceID(s configentry.Service) string { return "service:" + strings.ToLower(frame.FullName(s)) }

func serviceBox(r *frame.Request, s configentry.Service) *box {
	if s.Name == tenancy.Wildcard {
		return &box{ID: serviceID(s), Name: intention.Origin{Peer: s.Peer}.Label("any service"), Link: mapLink(r)}
	}
	pairs := []any{"service", frame.FullName(s)}
	if s.Peer == "" && s.Partition != r.Partition() { // only the map of its own partition has its health and problems
		pairs = append(pairs, "partition", s.Partition, "ns", s.Namespace)
	}
	return &box{ID: serviceID(s), Name: r.ShortName(s), Link: mapLink(r, pairs...), service: s}
}

func (s *callSums) state() string {
	switch {
	case s.Denied > 0:
		return "denied"
	case s.Used > 0:
		return "used"
	case s.Unused > 0:
		return "unused"
	}
	return "closed"
}

func (s *callSums) describe() string {
	var parts []string
	for _, p := range []struct {
		n    int
		what string
	}{{s.Denied, "attempted and denied"}, {s.Used, "used"}, {s.Unused, "allowed but unused"}, {s.Closed, "denied"}} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.what))
		}
	}
	text := "service pairs: " + strings.Join(parts, ", ")
	if s.Unmeasured > 0 && s.Traffic.Seconds > 0 {
		text += fmt.Sprintf("; the proxies of %d pairs report no metrics", s.Unmeasured)
	}
	return text
}

// describe describes the calls of the last hour.
func (c *call) describe() string {
	switch {
	case c.Last.IsZero():
		return "no calls in the last hour"
	case c.Others.Allowed+c.Others.Denied > 0:
		return fmt.Sprintf("%s matched this wildcard intention in the last hour",
			plural.Count(c.Others.Allowed+c.Others.Denied, "call"))
	case c.State == "closed":
		return fmt.Sprintf("%d allowed earlier in the last hour", c.Allowed)
	case c.WouldDeny > 0 && c.WouldDeny < c.Allowed:
		return fmt.Sprintf("%d of %d in the last hour", c.WouldDeny, c.Allowed)
	case c.Allowed > 0 && c.Denied > 0:
		return fmt.Sprintf("%d allowed and %d denied in the last hour", c.Allowed, c.Denied)
	case c.Denied > 0:
		return fmt.Sprintf("%d denied in the last hour", c.Denied)
	case c.Allowed > 0 && c.Allowed < c.Traffic.Requests: // the called proxy decides once for each connection
		return plural.Count(c.Allowed, "connection") + " in the last hour"
	case c.Allowed > 0:
		return fmt.Sprintf("%d in the last hour", c.Allowed)
	}
	return "a connection is open"
}

func (c *call) weight() float64 {
	w := float64(c.Allowed)
	if c.State == "denied" || c.State == "audited" {
		w += 1 << 60
	}
	return w
}
