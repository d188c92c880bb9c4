package overview

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Enforcement has the pages that guide from observed calls to enforced intentions.
var Enforcement = frame.Set{Pages: []frame.Page{
	{Path: "enforce", Title: "Enforcement", Group: "Mesh", Show: showEnforcement, Do: changeNamespaceMode},
	{Path: "review", Title: "Review", Parent: "enforce", Show: showReview, Do: changeReview},
}}

// suggestion is the response of /v1/connect/intentions/suggest.
type suggestion struct {
	Entries []struct{ Added []observed.Call }
	Skipped []struct {
		Call   observed.Call
		Reason string
	}
	Unused []*api.Intention
}

// added returns the calls for which an intention is suggested.
func (s *suggestion) added() (calls []observed.Call) {
	for _, e := range s.Entries {
		calls = append(calls, e.Added...)
	}
	return calls
}

// observation is what is known about the calls to a service, or to all services of a namespace.
type observation struct {
	observed.List
	suggestion
	modes traffic.Modes
}

// read reads the observation of a destination, or with "" of the page's namespace.
func (o *observation) read(r *frame.Request, destination string) (err error) {
	query := url.Values{}
	if destination != "" {
		query.Set("destination", destination)
	}
	if o.modes, err = traffic.ReadModes(r, r.Follow()); err != nil {
		return err
	}
	q := frame.NeedsLeader(frame.WithQuery(r.Once(), query))
	if _, err := r.Client.Raw().Query("/v1/connect/intentions/observed", &o.List, q); err != nil {
		return err
	}
	_, err = r.Client.Raw().Query("/v1/connect/intentions/suggest", &o.suggestion, q)
	return err
}

// Brief reports whether calls were observed for less than a day, so that nightly jobs may be missing.
func (o *observation) Brief(now time.Time) bool { return now.Sub(o.Since) < 24*time.Hour }

// enforcementPage is the data of enforce.html.
type enforcementPage struct {
	observation
	Rows            []*enforcementRow
	Audit           bool // the mode for all services of the namespace
	DefaultDeny     intention.DefaultDeny
	Audited, Review int // numbers of services
}

type enforcementRow struct {
	Name             string
	Audit            bool
	Callers, Missing int    // Missing are callers without an intention
	AtRisk           int    // callers whose calls enforcing would deny, or may deny
	Obstacle         string // what to do first about calls that bypass the mesh
}

// rank orders services by the step that they are at.
func (row *enforcementRow) rank() int {
	switch {
	case row.Missing > 0:
		return 0
	case row.Audit:
		return 1
	}
	return 2
}

func showEnforcement(r *frame.Request) (any, error) {
	p := &enforcementPage{}
	if err := p.read(r, ""); err != nil {
		return nil, err
	}
	services, complete, err := objects.ReadServices(r, r.Namespace(), r.Once())
	if err != nil {
		return nil, err
	}
	if !complete {
		r.NeedRules(r.ScopeOf(""), objects.ReadRules)
	}
	rows := map[string]*enforcementRow{}
	rowOf := func(name string) *enforcementRow {
		key := r.PageService(name).Folded()
		if rows[key.Name] == nil {
			rows[key.Name] = &enforcementRow{Name: name, Audit: p.modes.Audits(key)}
		}
		return rows[key.Name]
	}
	for _, s := range services {
		if s.Mesh && s.Kind == "" {
			rowOf(s.Name)
		}
	}
	for _, m := range p.modes {
		if m.Name != tenancy.Wildcard && m.Namespace == r.Namespace() {
			rowOf(m.Name)
		}
	}
	for _, c := range p.Calls {
		row := rowOf(c.Destination.Name)
		if row.Callers++; c.AtRisk() {
			row.AtRisk++
		}
	}
	for _, c := range p.added() {
		rowOf(c.Destination.Name).Missing++
	}
	for _, b := range p.Bypasses {
		rowOf(b.Destination.Name).Obstacle = "Some callers bypass the mesh"
	}
	for _, path := range p.OldPaths {
		rowOf(path.Destination.Name).Obstacle = "Redeploy the callers that may bypass the mesh"
	}
	for _, s := range p.FallingBack {
		rowOf(s.Name).Obstacle = "Deploy it with the mesh: its names fall back"
	}
	p.Rows = slices.SortedFunc(maps.Values(rows), func(a, b *enforcementRow) int {
		return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.Name, b.Name))
	})
	for _, row := range p.Rows {
		if row.Audit {
			p.Audited++
		}
		if row.Missing > 0 {
			p.Review++
		}
	}
	// A hint only, so the page works without it.
	_, _ = r.Client.Raw().Query("/v1/connect/intentions/default-deny", &p.DefaultDeny, r.Once())
	p.Audit = p.modes.Audits(r.PageService(tenancy.Wildcard))
	return p, nil
}

// Enforced returns the number of services that are not in audit mode.
func (p *enforcementPage) Enforced() int { return len(p.Rows) - p.Audited }

func changeNamespaceMode(r *frame.Request) (string, error) {
	return r.Link("enforce"), setMode(r, r.PageService(tenancy.Wildcard))
}

// setMode gives a destination the mode in the form. The user has to confirm the calls that enforcing would deny, and the denials that
// audit mode would suspend.
func setMode(r *frame.Request, destination configentry.Service) error {
	mode := configentry.Mode(tenancy.Fold(r.PostForm.Get("do")))
	var preview *traffic.Preview
	var err error
	switch mode {
	case configentry.Enforce:
		preview, err = traffic.ReadEnforcement(r, frame.FullName(destination))
	case configentry.Audit:
		preview, err = traffic.ReadDenials(r, frame.FullName(destination))
	default:
		err = frame.Invalid("The mode must be audit or enforce.")
	}
	if err == nil {
		err = preview.Confirm(r)
	}
	if err != nil {
		return err
	}
	options := frame.WriteWithQuery(url.Values{"destination": {frame.FullName(destination)}})
	_, err = r.Client.Raw().Write("/v1/connect/intentions/mode", map[string]any{"Mode": mode}, nil, options)
	return err
}

// maxAudited is the maximum number of destinations in audit mode that the overview names.
const maxAudited = 8

// readAudited returns the names of the destinations that were switched to audit mode.
func readAudited(r *frame.Request) (names []string) {
	modes, _ := traffic.ReadModes(r, r.Once())
	for _, m := range modes {
		switch {
		case m.Mode != configentry.Audit:
		case m.Namespace == tenancy.Wildcard:
			names = append(names, "all services")
		case m.Name == tenancy.Wildcard:
			names = append(names, "all services of the namespace "+m.Namespace)
		default:
			names = append(names, r.ShortName(m.Service))
		}
	}
	if len(names) > maxAudited {
		return append(names[:maxAudited], plural.More(len(names)-maxAudited))
	}
	return names
}
