package overview

import (
	"cmp"
	"html/template"
	"net/url"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// item is a problem, as returned by /v1/operator/attention.
type item struct {
	Severity, What, Remedy, Command string
	Headline, About, Name           string
	Namespace, Partition            string
	Cause                           callstats.Cause
	Source                          configentry.Service
	Times                           int
	Last, Since, Resolved, now      time.Time
	link, id                        string
}

// ID returns the ID of the HTML element with the command.
func (i *item) ID() string { return i.id }

// Link returns the address of the page with details, "" for none.
func (i *item) Link() string { return i.link }

// Text returns the headline. Servers of an earlier release send only the details.
func (i *item) Text() template.HTML { return frame.EscapeText(cmp.Or(i.Headline, i.What)) }

// Details returns the text below the headline, "" for none.
func (i *item) Details() template.HTML {
	if i.Headline == "" || i.Headline == i.What {
		return ""
	}
	return frame.EscapeText(i.What)
}

// Period returns since when the problem exists, or how long it lasted; "" if that is unknown.
func (i *item) Period() string {
	switch {
	case i.Since.IsZero():
		return ""
	case !i.Resolved.IsZero():
		return "lasted " + frame.FormatDuration(i.Resolved.Sub(i.Since))
	}
	return frame.FormatSince(i.Since, i.now)
}

// LastTime returns the time of the last refused login, "" for other problems.
func (i *item) LastTime() string {
	if i.About != "login" || i.Last.IsZero() {
		return ""
	}
	return "last at " + i.Last.UTC().Format("15:04 UTC")
}

// Status returns the severity as the status of a check, for the CSS class.
func (i *item) Status() string {
	if i.Severity == "warning" {
		return "warning"
	}
	return "critical"
}

// problems is all problems of one kind.
type problems struct {
	Kind, Title     string
	Cluster         bool
	Count           int
	Items, Resolved []*item
	Needs           string
}

// Heading returns the title of the kind. Servers of an earlier release send none.
func (c *problems) Heading() string { return cmp.Or(c.Title, "Problems with "+c.Kind) }

// Status returns the worst status of the items.
func (c *problems) Status() string {
	if slices.ContainsFunc(c.Items, func(i *item) bool { return i.Status() == "critical" }) {
		return "critical"
	}
	return "warning"
}

// ofCluster reports whether the problems are the same in every partition.
func (c *problems) ofCluster() bool {
	return c.Cluster || c.Title == "" && slices.Contains([]string{"servers", "recoveries", "certificates", "versions"}, c.Kind)
}

// rank returns the place of the kind on the page: outages are first, since a refused login may be an hour old.
func (c *problems) rank() int {
	switch {
	case c.Status() == "warning":
		return 2
	case c.Kind == "logins":
		return 1
	}
	return 0
}

// visibleItems is the number of items of a kind that are visible before the user opens the rest.
const visibleItems = 5

// First returns the visible items.
func (c *problems) First() []*item { return c.Items[:min(visibleItems, len(c.Items))] }

// Rest returns the remaining items in the response.
func (c *problems) Rest() []*item { return c.Items[min(visibleItems, len(c.Items)):] }

// Omitted returns the number of items that are not in the response.
func (c *problems) Omitted() int { return c.Count - len(c.Items) }

// linkTo returns the page with details about an item, in the namespace of the item.
func linkTo(r *frame.Request, i *item) string {
	in := []any{"ns", i.Namespace, "partition", i.Partition}
	if i.Cause == callstats.NoService && i.Source.Name != "" { // the called service has no page
		return r.Link("service", "name", i.Source.Name, "ns", i.Source.Namespace, "partition", i.Source.Partition)
	}
	switch i.About {
	case "login":
		return r.Link("refused", append(in, "id", i.Name)...)
	case "service", "node", "peering":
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
		if p.Name == cmp.Or(r.Get("partition"), tenancy.DefaultName) {
			continue
		}
		var concerns []*problems
		q := frame.NeedsLeader(frame.WithQuery(r.Once(), url.Values{"partition": {p.Name}}))
		if _, err := r.Client.Raw().Query("/v1/operator/attention", &concerns, q); err != nil {
			continue
		}
		one := otherPartition{Name: p.Name, Link: r.Link("", "partition", p.Name, "ns", "")}
		for _, c := range concerns {
			if !c.ofCluster() {
				one.Count += c.Count
			}
		}
		if one.Count > 0 {
			found = append(found, one)
		}
	}
	return found
}
