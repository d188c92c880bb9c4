package overview

import (
	"cmp"
	"html/template"
	"net/url"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

// findingView adds to a finding what the template needs.
type findingView struct {
	finding.Finding
	link, id string
	r        *frame.Request
}

// ID returns the ID of the HTML element with the command.
func (f *findingView) ID() string { return f.id }

// Link returns the address of the page with details, "" for none.
func (f *findingView) Link() string { return f.link }

// CodeLink returns the address of the description of its code.
func (f *findingView) CodeLink() string { return f.r.Link("finding", "code", string(f.Code)) }

// Text returns the headline, or the details of a finding without one.
func (f *findingView) Text() template.HTML { return frame.EscapeText(cmp.Or(f.Headline, f.What)) }

// Details returns the text below the headline, "" for none.
func (f *findingView) Details() template.HTML {
	if f.Headline == "" || f.Headline == f.What {
		return ""
	}
	return frame.EscapeText(f.What)
}

// Period returns since when the problem exists, or how long it lasted; "" if that is unknown.
func (f *findingView) Period() string { return frame.FormatPeriod(&f.Finding, f.r.Now()) }

// LastTime returns the time of the last refused login, "" for other problems.
func (f *findingView) LastTime() string {
	if f.About != finding.AboutLogin || f.Last.IsZero() {
		return ""
	}
	return "last at " + f.Last.UTC().Format("15:04 UTC")
}

// Status returns the severity as the status of a check, for the CSS class.
func (f *findingView) Status() string {
	if f.Code.IsUnmeasured() {
		return "none"
	}
	if f.Severity == finding.Warning {
		return "warning"
	}
	return "critical"
}

// AlarmRule returns by which rule the finding raises an alarm.
func (f *findingView) AlarmRule() string { return lasting.RuleOf(&f.Finding) }

// problems is all problems of one kind.
type problems struct {
	Kind, Title     string
	Cluster         bool
	Count           int
	Items, Resolved []*findingView
	Advice          []*findingView
	Needs, Unknown  string
}

// compare orders kinds by their first findings.
func (c *problems) compare(other *problems) int {
	return finding.CompareUrgency(c.Items[0].Finding, other.Items[0].Finding)
}

// linkTo returns the page with details about an item, in the namespace of the item.
func linkTo(r *frame.Request, i *findingView) string {
	in := []any{"ns", i.Namespace, "partition", i.Partition}
	if i.Cause == string(callstats.NoService) && i.Source.Name != "" { // the called service has no page
		return r.ServiceLink("service", i.Source)
	}
	if len(i.TasksOf) > 0 {
		return r.ServiceLink("service", i.TasksOf[0])
	}
	switch i.About {
	case finding.AboutLogin:
		return r.Link("refused", append(in, "id", i.Name)...)
	case finding.AboutToken:
		return r.Link("token", append(in, "id", i.Name)...)
	case finding.AboutService:
		return r.ServiceLink("service", i.Service())
	case finding.AboutNode, finding.AboutPeering:
		return r.Link(i.About, append(in, "name", i.Name)...)
	}
	return ""
}

// otherPartition is another partition with problems.
type otherPartition struct {
	Name, Link string
	Count      int
}

// maxPartitions is the maximum number of other partitions to query.
const maxPartitions = 20

// findOthers returns the other partitions with problems that the token may read.
func findOthers(r *frame.Request) (found []otherPartition) {
	all, _, err := r.Client.Partitions().List(r.Context(), nil)
	if err != nil {
		return nil
	}
	for _, p := range all[:min(maxPartitions, len(all))] {
		if p.Name == r.Partition() {
			continue
		}
		var concerns []*problems
		q := frame.NeedsLeader(frame.WithQuery(r.Once(), url.Values{"partition": {p.Name}}))
		if _, err := r.Client.Raw().Query("/v1/operator/attention", &concerns, q); err != nil {
			continue
		}
		one := otherPartition{Name: p.Name, Link: r.Link("", "partition", p.Name)}
		for _, c := range concerns {
			if !c.Cluster {
				one.Count += c.Count
			}
		}
		if one.Count > 0 {
			found = append(found, one)
		}
	}
	return found
}
