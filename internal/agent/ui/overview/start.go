package overview

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// startPage is the data of start.html. Each part has its own error, so that the page also works without a leader.
type startPage struct {
	Servers     servers
	Services    services
	Requests    requests
	Measured    measured
	Expirations expirations
	Changes     *objects.ChangeHistory
	NoChanges   string // reason why Changes is missing
	Traffic     *traffic.History
	NoTraffic   string // reason why Traffic is missing

	Fault   string   // of the demo of lictor dev, "" elsewhere
	Audited []string // names of the destinations in audit mode

	Problems   []*problems    // kinds with problems
	Denied     []*problems    // kinds that the token may not read
	Unknown    []*problems    // kinds that may have more problems, once for each reason
	Resolved   []*findingView // in the last day, the newest first
	Advice     []*findingView // does not change the status
	Unmeasured []*findingView // the advice about load balancers, whose failing calls would not be among the problems
	Recovering bool           // problems with calls have ended, and are still in the figures of the last minute
	Others     []otherPartition
	NoProblems string // reason why Problems are missing
	Silences   []*silence.Silence

	rows []*problemRow
}

// servers is the state of the servers.
type servers struct {
	Healthy, All int
	Leader       string // name, "" if there is none
	Tolerance    int    // number of servers that may fail
	Failing      []string
	Versions     map[string]int // number of servers by their version of Lictor
	Missing      string

	problem *findingView // from readQuorum
}

// Note describes the tolerance for failures.
func (s *servers) Note() string {
	switch {
	case len(s.Failing) > 0:
		return "not healthy: " + strings.Join(s.Failing, ", ")
	case s.All == 1:
		return "a single server: no failover"
	}
	return "servers that can fail without losing quorum: " + strconv.Itoa(s.Tolerance)
}

// Status returns the state as the status of a check.
func (s *servers) Status() string {
	switch {
	case s.Leader == "":
		return api.HealthCritical
	case len(s.Failing) > 0 || s.All > 1 && s.Tolerance == 0:
		return api.HealthWarning
	}
	return api.HealthPassing
}

func (s *servers) read(r *frame.Request) error {
	state, err := r.Client.Operator().AutopilotState(frame.NeedsLeader(r.Once()))
	if err != nil && r.Leaderless() {
		if err = s.readQuorum(r); err == nil {
			return nil
		}
	}
	if err != nil {
		s.Missing = frame.Missing(err)
		if !reason.TokenUnknown(err) {
			if leader, failed := r.Client.Status().LeaderWithQueryOptions(r.Once()); failed == nil { // needs no permission
				s.Leader = leader
			}
		}
		return err
	}
	s.All, s.Tolerance = len(state.Servers), state.FailureTolerance
	s.Versions = map[string]int{}
	for id, one := range state.Servers {
		if version := one.Meta["lictor-version"]; version != "" {
			s.Versions[version]++
		}
		if id == state.Leader {
			s.Leader = one.Name
		}
		if one.Healthy {
			s.Healthy++
		} else {
			s.Failing = append(s.Failing, one.Name)
		}
	}
	slices.Sort(s.Failing)
	return nil
}

// services has the services and instances of the partition by health.
type services struct {
	Instances, Services objects.Health            // services count by their worst instance or finding
	Down                []*objects.ServiceSummary // services without a healthy instance
	Complete            bool                      // the token may read all
	LacksNodes          bool                      // it may read services, but none of their instances
	Missing             string

	all []*objects.ServiceSummary
}

// maxDown is the maximum number of listed services without a healthy instance.
const maxDown = 5

// FirstDown returns the listed services without a healthy instance.
func (s *services) FirstDown() []*objects.ServiceSummary { return s.Down[:min(maxDown, len(s.Down))] }

// Others returns the number of services without a healthy instance that are not listed.
func (s *services) Others() int { return len(s.Down) - len(s.FirstDown()) }

func (s *services) read(r *frame.Request, q *api.QueryOptions) error {
	all, complete, err := objects.ReadServices(r, "*", q)
	if err != nil {
		s.Missing = frame.Missing(err)
		return err
	}
	s.all, s.Complete = all, complete
	s.LacksNodes = !complete && len(all) == 0 && objects.LacksNodes(r, "*")
	return nil
}

func (s *services) addFindings(r *frame.Request, calls traffic.Findings, problems traffic.Problems) {
	if s.Complete {
		s.all = objects.WithAbsent(s.all, calls, r.Partition(), tenancy.Wildcard)
	}
	objects.AddFindings(r, s.all, calls, problems)
	for _, one := range s.all {
		if one.Failing() {
			s.Down = append(s.Down, one)
		}
	}
}

// expirations is what expires next, as returned by /v1/operator/expirations.
type expirations struct {
	Next []struct {
		What, Token, Namespace, Partition string
		Ends                              time.Time
	}
	Needs      []string
	Incomplete bool
	Missing    string `json:"-"`

	now time.Time
}

// shownExpirations is the number of expirations on the page.
const shownExpirations = 5

// First returns the expirations on the page.
func (e *expirations) First() any { return e.Next[:min(shownExpirations, len(e.Next))] }

// TokenLabel returns the text before the description of a token, "" if the description already says that it is one.
func (e *expirations) TokenLabel(description string) string {
	if strings.Contains(strings.ToLower(description), "acl token") {
		return ""
	}
	return "ACL token "
}

// Remaining describes the time until t.
func (e *expirations) Remaining(t time.Time) string {
	switch left := t.Sub(e.now); {
	case left <= 0:
		return "expired"
	case left < time.Hour:
		return "in " + plural.Count(int(left.Minutes()), "minute")
	case left < 48*time.Hour:
		return "in " + plural.Count(int(left.Hours()), "hour")
	case left < 730*24*time.Hour:
		return "in " + plural.Count(int(left.Hours()/24), "day")
	default:
		return "in " + plural.Count(int(left.Hours()/24/365), "year")
	}
}

// Soon returns the status of an expiration at t.
func (e *expirations) Soon(t time.Time) string {
	switch left := t.Sub(e.now); {
	case left < 24*time.Hour:
		return api.HealthCritical
	case left < 7*24*time.Hour:
		return api.HealthWarning
	}
	return "none"
}

func (e *expirations) read(r *frame.Request) error {
	_, err := r.Client.Raw().Query("/v1/operator/expirations", e, frame.NeedsLeader(r.Once()))
	e.Missing, e.now = frame.Missing(err), r.Now()
	return err
}

func showStart(r *frame.Request) (any, error) {
	var ignored startPage
	if err := r.FollowAny(
		frame.FollowPart(func(q *api.QueryOptions) error { return ignored.readProblems(r, q) }),
		frame.FollowPart(func(q *api.QueryOptions) error { return new(services).read(r, q) }),
		frame.FollowPart(func(q *api.QueryOptions) error { _, err := objects.ReadChanges(r, "", allNamespaces(q)); return err }),
	); err != nil {
		return nil, err
	}
	p := &startPage{}
	r.FollowErrors()
	var findings traffic.Findings
	parts := []func() error{
		func() (err error) { findings, err = traffic.ReadFindings(r); return err },
		func() error { return p.readProblems(r, r.Follow()) },
		func() error { return p.Servers.read(r) },
		func() error { return p.Services.read(r, r.Follow()) },
		func() error { return p.Requests.read(r) },
		func() error { return p.Expirations.read(r) },
		func() (err error) {
			p.Changes, err = objects.ReadChanges(r, "", allNamespaces(r.Follow()))
			p.NoChanges = frame.Missing(err)
			return err
		},
		func() (err error) {
			p.Traffic, err = traffic.ReadHistory(r, "")
			p.NoTraffic = frame.Missing(err)
			return err
		},
		func() error { p.Audited = readAudited(r); return nil },
		func() (err error) { p.Silences, err = objects.ReadSilences(r, "*"); return err },
		func() error { p.Fault = readFault(r); return nil },
		func() error { p.Others = findOthers(r); return nil },
	}
	errs := make([]error, len(parts))
	var all sync.WaitGroup
	for i, read := range parts {
		all.Go(func() { errs[i] = read() })
	}
	all.Wait()
	for _, err := range errs {
		if err != nil && reason.TokenUnknown(err) {
			return nil, err
		}
	}
	p.Services.addFindings(r, findings, p.allProblems())
	p.Requests.catchUp(p.callFindings(findings))
	p.Services.Instances, p.Services.Services = objects.SumHealth(p.Services.all)
	p.Measured = measure(p.Services.all, p.Requests.Services)
	if len(p.Requests.Silent) == 0 {
		p.Traffic.AddCurrent(p.Requests.Traffic)
	}
	if p.NoProblems != "" {
		p.addStaleProblems(r, findings)
	}
	p.rows = newRows(p.Problems, p.Requests.Services, findings)
	addPaths(r, p.rows)
	switch {
	case len(p.Requests.Silent) > 0:
		p.addUnknown(&problems{Title: "Calls between services", Unknown: "some agents have not reported their calls in time"})
	case p.Requests.Hidden:
		p.addUnknown(&problems{Title: "Calls between services", Unknown: "the token may not read all calls"})
	}
	if len(p.Denied) > 0 || p.Requests.Hidden || p.Services.Missing == "" && !p.Services.Complete {
		r.NeedRules(r.ScopeOf(tenancy.Wildcard), objects.ReadRules)
		r.NeedRules(r.ScopeOf(tenancy.DefaultName), partitionRules)
		r.NeedRules(tenancy.Default, `operator = "read"`)
	}
	return p, nil
}

// partitionRules are the ACL rules that the overview needs for its partition as a whole.
const partitionRules = `peering = "read"
acl = "read"`

// Status returns the state of the partition as the status of a check, "none" if it is not known.
func (p *startPage) Status() string {
	status := api.HealthPassing
	if p.RecentErrors() || p.NoProblems != "" || len(p.Denied) > 0 || len(p.Unknown) > 0 || len(p.Unmeasured) > 0 || p.Measured.Unconfirmed() {
		status = "none"
	}
	for _, kind := range p.Problems {
		for _, i := range kind.Items {
			if status = i.Status(); status == api.HealthCritical {
				return status
			}
		}
	}
	return status
}

// RecentErrors reports whether there is no problem, although the calls to a service have failed in the last minute.
func (p *startPage) RecentErrors() bool {
	hasFailed := func(s callstats.ServiceTraffic) bool { return s.Health == callstats.Failing }
	return len(p.Problems) == 0 && p.NoProblems == "" && slices.ContainsFunc(p.Requests.Services, hasFailed)
}

func (p *startPage) allProblems() (all traffic.Problems) {
	for _, kind := range p.Problems {
		for _, item := range kind.Items {
			all = append(all, item.Finding)
		}
	}
	return all
}

// callFindings returns the findings about calls with the figures that the rows have, which are from another read.
func (p *startPage) callFindings(read traffic.Findings) (all traffic.Findings) {
	if p.NoProblems != "" {
		return read
	}
	for _, problem := range finding.CallProblems(p.allProblems()) {
		all = append(all, &traffic.Finding{CallProblem: problem})
	}
	return all
}

func (p *startPage) addUnknown(c *problems) {
	if c.Unknown == "" {
		return
	}
	n := slices.IndexFunc(p.Unknown, func(other *problems) bool { return other.Unknown == c.Unknown })
	if n < 0 {
		p.Unknown = append(p.Unknown, &problems{Title: c.Title, Unknown: c.Unknown})
	} else {
		p.Unknown[n].Title += ", " + c.Title
	}
}

func allNamespaces(q *api.QueryOptions) *api.QueryOptions {
	q.Namespace = "*"
	return q
}

func (p *startPage) readProblems(r *frame.Request, q *api.QueryOptions) error {
	var all []*problems
	if _, err := r.Client.Raw().Query("/v1/operator/attention", &all, frame.NeedsLeader(q)); err != nil {
		p.NoProblems = frame.Missing(err)
		return err
	}
	for _, c := range all {
		for n, i := range c.Items {
			i.link, i.id = linkTo(r, i), c.Kind+"-"+strconv.Itoa(n)
		}
		for _, i := range slices.Concat(c.Items, c.Advice, c.Resolved) {
			i.r = r
		}
		for _, i := range c.Advice {
			i.link = linkTo(r, i)
			p.Advice = append(p.Advice, i)
			if i.Code.IsUnmeasured() {
				p.Unmeasured = append(p.Unmeasured, i)
			}
		}
		p.Resolved = append(p.Resolved, c.Resolved...)
		if c.Kind == "calls" && c.Count == 0 && len(c.Resolved) > 0 {
			p.Recovering = r.Now().Sub(c.Resolved[0].Resolved) < 90*time.Second
		}
		if len(c.Items) > 0 {
			p.Problems = append(p.Problems, c)
		}
		if c.Needs != "" {
			p.Denied = append(p.Denied, c)
		}
		p.addUnknown(c)
	}
	slices.SortStableFunc(p.Resolved, func(a, b *findingView) int { return b.Resolved.Compare(a.Resolved) })
	slices.SortStableFunc(p.Problems, (*problems).compare)
	return nil
}
