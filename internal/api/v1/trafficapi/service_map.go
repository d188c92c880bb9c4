package trafficapi

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceMap has the allowed and the actual calls between services.
type ServiceMap struct {
	DefaultAllow bool         // the decision for calls without an intention
	Services     []MapService // with instances, by name
	Calls        []MapCall    // by destination and source
	Groups       []MapGroup   `json:",omitempty"` // services that are not listed individually
	Between      []MapSum     `json:",omitempty"` // calls of and to these
	Silent       []string     // agents that the caller may read and that did not return their counters in time

	CallNames     []configentry.Service `json:",omitempty"` // the sources under whose names people call, by the setting call_as
	LoadBalancers []MapLoadBalancer     `json:",omitempty"` // their calls, by called service
}

// The states of calls.
const (
	callsUsed    = "used"    // allowed, and there were some in the last hour
	callsUnused  = "unused"  // allowed, and there were none
	callsDenied  = "denied"  // not allowed, and some were refused in the last hour
	callsClosed  = "closed"  // denied, and there were no attempts
	callsAudited = "audited" // would be denied, and audit mode let some through in the last hour
)

// MapCall is a pair of services with calls, or with an intention. An end of an intention may be "*".
type MapCall struct {
	callstats.Counts        // of the last hour
	State            string // used, unused (allowed, no calls), denied, closed (denied, no calls), audited
	Open             bool   // allowed by the intentions
	Audit            bool   `json:",omitempty"` // the destination is in audit mode
	WouldDeny        uint64 `json:",omitempty"` // the part of Allowed that only audit mode lets through
	By               string // reason for the decision
	// Intention is the action of the intention for exactly this pair: "allow", "deny", or "requests" if it has
	// permissions for requests; "" if there is no such intention.
	Intention string `json:",omitempty"`
	Otherwise bool   // would be allowed without Intention
	// Others are the calls of other pairs that a wildcard intention also decides. Each pair is also listed
	// individually.
	Others Others `json:",omitzero"`
	// Health is that of Traffic: "healthy", "degraded", "failing" or "not measured".
	Health callstats.Health

	lifted   bool                  // audit mode lets the calls through
	requests bool                  // the decision depends on the request
	rules    []intention.Intention // intentions of the destination
	exact    int                   // index in rules of the intention for exactly this pair; -1 is none
}

// Others are calls of the last hour between other services.
type Others struct {
	Allowed, Denied uint64 // numbers of allowed and denied calls
}

// MapRead asks for the map of a namespace, or of all of a partition ("*").
type MapRead struct {
	tenancy.Scope
	Service configentry.Service // only calls from and to this service; without a name all
	Most    int                 // maximum number of individually listed services; above it, services are grouped, except those of Group. 0 is unlimited
	Group   string
	Major   bool // a blocking query returns before its wait time only for what hasMajorChange reports
	operation.Read
}

// Map returns the intentions and the calls of the last hour. It includes services with service:read, and calls and
// intentions with service:read on both services and intention:read on the destination.
func (e Graph) Map(ctx context.Context, caller acl.Caller, known *Calls, req MapRead) (*ServiceMap, operation.Meta, error) {
	caller.SkipCheck() // an empty map needs no permission
	var out *ServiceMap
	meta, err := e.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		names, err := tx.ServiceNames(ws, req.Scope)
		if err != nil {
			return 0, err
		}
		entries, err := tx.ConfigEntries(ws, configentry.KindServiceIntentions, req.Scope)
		if err != nil {
			return 0, err
		}
		index, err := tx.WatchTables(ws, state.TableConfigEntries, state.TableNamespaces, state.TableServiceNames, state.TableInstances,
			state.TableChecks)
		if err != nil {
			return 0, err
		}
		if ws != nil && index <= req.MinIndex {
			return index, nil
		}
		if ws != nil && req.Major {
			if major, err := hasMajorChange(tx, req.Scope, req.MinIndex); err != nil || !major {
				return req.MinIndex, err
			}
		}
		responses := known.Current(ctx)
		figures, silent := known.mergeFor(caller, req.Partition, responses)
		m := &mapBuilder{tx: tx, caller: caller, req: req, rules: map[configentry.Service]*destinationRules{}, wildcards: map[callstats.Pair]*callstats.Counts{}}
		out = &m.ServiceMap
		out.DefaultAllow, out.Silent, out.Calls = e.DefaultAllow(), silent, []MapCall{}
		if out.Services, err = mapServices(tx, caller, req.Scope, names); err != nil {
			return 0, err
		}
		if err := m.markAudited(); err != nil {
			return 0, err
		}
		if err := m.addPairs(figures, entries); err != nil {
			return 0, err
		}
		if out.LoadBalancers, err = e.mapLoadBalancers(tx, caller, &req, latestStatuses(responses)); err != nil {
			return 0, err
		}
		if err := m.addCallNames(); err != nil {
			return 0, err
		}
		if req.Most > 0 && req.Service.Name == "" && len(out.Services) > req.Most {
			m.group()
		}
		m.explain()
		return index, nil
	})
	return out, meta, err
}

// mapBuilder builds a ServiceMap.
type mapBuilder struct {
	ServiceMap
	tx        *state.Tx
	caller    acl.Caller
	req       MapRead
	rules     map[configentry.Service]*destinationRules // by destination; nil if the caller may not read the intentions
	wildcards map[callstats.Pair]*callstats.Counts      // calls decided by wildcard intentions, by source and destination of the intention
}

// destinationRules has the intentions of a destination.
type destinationRules struct {
	rules []intention.Intention
	added []bool // for each rule, whether the map has its pair
	audit bool
}

// markAudited marks the services in audit mode whose intentions the caller may read.
func (m *mapBuilder) markAudited() error {
	all := tenancy.Scope{Partition: m.req.Partition, Namespace: tenancy.Wildcard}
	entries, err := m.tx.ConfigEntries(nil, configentry.KindServiceIntentions, all)
	modes := slices.DeleteFunc(entries, func(e *configentry.Entry) bool { return e.ServiceIntentions.Mode == "" })
	for i := range m.Services {
		s := &m.Services[i]
		s.Audit = configentry.Audits(modes, s.Service) && m.caller.Allowed(s.Scope, acl.IntentionRead, s.Name)
	}
	return err
}

// addPairs adds the pairs with calls, then the pairs with only an intention.
func (m *mapBuilder) addPairs(figures []callstats.Counts, entries []*configentry.Entry) error {
	for i := range figures {
		f := &figures[i]
		if !m.readable(f.Source) {
			continue
		}
		to, err := m.rulesOf(f.Destination)
		if err != nil {
			return err
		}
		if to != nil {
			m.add(f, to, to.indexOf(&f.Pair))
		}
	}
	for _, e := range entries {
		to, err := m.rulesOf(e.Destination())
		if err != nil {
			return err
		}
		if to == nil {
			continue
		}
		for i := range to.rules {
			r := &to.rules[i]
			own := r.Destination().Folded() == e.Destination().Folded() // not a wildcard intention
			f := &callstats.Counts{Pair: callstats.Pair{Source: sourceOf(r), Destination: r.Destination()}}
			if own && !to.added[i] && m.readable(f.Source) && m.wanted(&f.Pair) {
				m.add(f, to, i)
			}
		}
	}
	return nil
}

// sourceOf returns the source of an intention as in counted calls: a peer's service has the partition with the peering.
func sourceOf(i *intention.Intention) configentry.Service {
	s := i.Source()
	if s.Peer != "" {
		s.Partition = i.Destination().Partition
	}
	return s
}

// indexOf returns the index of the intention for exactly this pair, -1 if there is none.
func (t *destinationRules) indexOf(p *callstats.Pair) int {
	from := p.Source.Folded()
	if from.Peer != "" {
		from.Partition = "" // as in intentions
	}
	return slices.IndexFunc(t.rules, func(r intention.Intention) bool {
		return tenancy.SameName(r.SourceName, p.Source.Name) && tenancy.SameName(r.DestinationName, p.Destination.Name) &&
			r.Source().Folded() == from && r.Destination().Folded() == p.Destination.Folded()
	})
}

// add adds a pair to the map. exact is the index in to of the intention for exactly this pair.
func (m *mapBuilder) add(f *callstats.Counts, to *destinationRules, exact int) {
	c := MapCall{Counts: *f, Health: judge.Health(&f.Traffic), Audit: to.audit, rules: to.rules, exact: exact}
	toPeer := f.Destination.Peer != "" // whose intentions are not known here: connections that were made are allowed
	decision := intention.Evaluate(f.Source, f.Destination, to.rules, m.DefaultAllow || toPeer)
	c.Open, c.requests = decision.Allowed, decision.By != nil && decision.By.ByRequest()
	c.lifted = decision.InMode(c.Audit).Audit
	switch {
	case exact < 0:
	case to.rules[exact].SourceSamenessGroup != "": // an intention for this pair would be an exception to the group's
		to.added[exact], c.exact = true, -1
	default:
		to.added[exact] = true
		if c.Intention = string(to.rules[exact].Action); to.rules[exact].ByRequest() {
			c.Intention = "requests"
		}
	}
	// The proxies of source and destination both count a call, and only the destination's counts the decision. Count
	// each call once.
	checks := c.Checks.Sum()
	c.Made, c.Checks = max(c.Made, checks.Requests), callstats.Checks{}
	if untold := c.Made - min(c.Made, c.Allowed+c.Denied); c.Open || c.requests || c.lifted {
		c.Allowed += untold
	} else {
		c.Denied += untold
	}
	c.Made = 0
	if c.lifted && !c.Open && !c.requests {
		c.WouldDeny = c.Allowed
	} else if c.Audit && c.requests { // the built-in proxy, which counts Allowed, cannot apply rules for requests
		c.WouldDeny = min(c.Allowed, checks.Denied+f.Allowed)
	}
	if by := decision.By; by != nil && exact < 0 {
		m.wildcardCalls(by).Add(&c.Counts)
	} else if wide := m.wildcards[callstats.Pair{Source: f.Source.Folded(), Destination: f.Destination.Folded()}]; wide != nil {
		c.Others, c.Last = Others{wide.Allowed, wide.Denied}, wide.Last
	}
	if c.State = c.state(); m.wanted(&f.Pair) {
		m.Calls = append(m.Calls, c)
	}
}

// wildcardCalls returns the counters for a wildcard intention.
func (m *mapBuilder) wildcardCalls(i *intention.Intention) *callstats.Counts {
	ends := callstats.Pair{Source: sourceOf(i).Folded(), Destination: i.Destination().Folded()}
	if m.wildcards[ends] == nil {
		m.wildcards[ends] = &callstats.Counts{}
	}
	return m.wildcards[ends]
}

// explain sorts the individually listed calls and adds the reason for each decision.
func (m *mapBuilder) explain() {
	slices.SortFunc(m.Calls, func(a, b MapCall) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source))
	})
	for i := range m.Calls {
		c := &m.Calls[i]
		c.By, c.Otherwise = intention.Evaluate(c.Source, c.Destination, c.rules, m.DefaultAllow).Describe(c.Source, c.Destination), c.Open
		if c.Destination.Peer != "" {
			c.By = "Intentions of peer " + c.Destination.Peer
		}
		if c.exact >= 0 {
			others := slices.Delete(slices.Clone(c.rules), c.exact, c.exact+1)
			onlyDenial := c.Audit && !c.lifted // audit mode lifts whatever would decide instead
			c.Otherwise = onlyDenial || intention.Evaluate(c.Source, c.Destination, others, m.DefaultAllow).Allowed
		}
	}
}

func (c *MapCall) state() string {
	switch open := c.Open || c.requests; {
	case c.WouldDeny > 0:
		return callsAudited
	case open && c.Last.IsZero():
		return callsUnused
	case open:
		return callsUsed
	case c.lifted && c.Allowed+c.Others.Allowed > 0:
		return callsAudited
	case c.Denied+c.Others.Denied > 0:
		return callsDenied
	}
	return callsClosed
}

// readable reports whether the caller may read a service. Everybody may read the wildcard.
func (m *mapBuilder) readable(s configentry.Service) bool {
	return s.Name == tenancy.Wildcard || m.caller.Allowed(s.Scope, acl.ServiceRead, s.Name)
}

func (m *mapBuilder) wanted(p *callstats.Pair) bool {
	if m.req.Service.Name != "" {
		return p.Source.Covers(m.req.Service) || p.Destination.Covers(m.req.Service)
	}
	in := func(s configentry.Service) bool {
		return s.Partition == m.req.Partition && (m.req.Namespace == tenancy.Wildcard || s.Namespace == tenancy.Wildcard || s.Namespace == m.req.Namespace)
	}
	return in(p.Source) || in(p.Destination)
}

// rulesOf returns the intentions of a destination, nil if the caller may not read them or the service.
func (m *mapBuilder) rulesOf(to configentry.Service) (*destinationRules, error) {
	to = to.Folded()
	if found, known := m.rules[to]; known {
		return found, nil
	}
	var found *destinationRules
	if m.readable(to) && m.caller.Allowed(to.Scope, acl.IntentionRead, to.Name) {
		entries, _, err := m.tx.IntentionsTo(nil, to.Scope, to.Name)
		if err != nil {
			return nil, err
		}
		rules := intention.All(entries...)
		found = &destinationRules{rules, make([]bool, len(rules)), configentry.Audits(entries, to)}
	}
	m.rules[to] = found
	return found, nil
}

// serviceMap handles GET /v1/connect/map.
func (a *API) serviceMap(r *httpserver.Request) (any, error) {
	req := MapRead{Scope: r.Scope, Group: r.Query.Get("group"), Major: r.Query.Has("major"), Read: r.Read}
	req.Most, _ = strconv.Atoi(r.Query.Get("most")) // an invalid number counts as 0
	if name := r.Query.Get("service"); name != "" {
		var err error
		origin, _ := intention.CutOrigin(name)
		if parts := strings.SplitN(name, "/", 3); len(parts) == 3 && origin == (intention.Origin{}) { // names of services may have slashes
			req.Service, err = configapi.EndOf(r, parts[0], parts[1], parts[2])
		} else {
			req.Service, err = configapi.ServiceIn(r, "service", name)
		}
		if err != nil {
			return nil, err
		}
	}
	return r.Answer(a.Graph.Map(r.Context(), r.Caller, a.Calls, req))
}
