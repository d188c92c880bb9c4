package objects

import (
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/catalog"
)

// ChangeHistory is recent changes, the newest first, as returned by /v1/catalog/changes.
type ChangeHistory struct {
	Since   time.Time
	Changes []*Change
}

// Change is a change of a service or of a node's check.
type Change struct {
	Time                            time.Time
	Kind, Name, Node, Instance, Now string
	Service, Namespace, Partition   string // in a list for all services
	Authors                         []*author
	Difference                      struct {
		Fields []struct{ Field, Before, After string }
		More   int
	}

	Ago string `json:"-"`
	// Subject is the changed service or node in a list for all services, and Link is its page.
	Subject string `json:"-"`
	Link    string `json:"-"`

	others int // further instances with the same change
}

// author is the token that made a change. Without acl:read it has no name.
type author struct {
	AccessorID, Name, Namespace, Partition string
	Link                                   string `json:"-"`
}

// ShortID returns the first group of the accessor ID.
func (a *author) ShortID() string {
	id, _, _ := strings.Cut(a.AccessorID, "-")
	return id
}

// visibleChanges is the number of changes that are visible before the user opens the rest.
const visibleChanges = 5

// First returns the visible changes.
func (p *ChangeHistory) First() []*Change {
	return p.Changes[:min(visibleChanges, len(p.Changes))]
}

// Rest returns the remaining changes.
func (p *ChangeHistory) Rest() []*Change {
	return p.Changes[min(visibleChanges, len(p.Changes)):]
}

// ReadChanges returns the last changes of a service, or of all services for "".
func ReadChanges(r *frame.Request, service string, q *api.QueryOptions) (*ChangeHistory, error) {
	path := "/v1/catalog/changes"
	if service != "" {
		path += "/" + frame.Segment(service)
	}
	var found ChangeHistory
	if _, err := r.Client.Raw().Query(path, &found, q); err != nil {
		return nil, err
	}
	found.Changes = mergeInstances(found.Changes)
	for _, c := range found.Changes {
		c.Ago = r.Ago(c.Time)
		for _, a := range c.Authors {
			a.Link = r.Link("token", "id", a.AccessorID, "ns", a.Namespace, "partition", a.Partition)
		}
		if service == "" {
			c.Subject, c.Link = c.subject(r)
		}
	}
	return &found, nil
}

// mergeWindow is the time within which the starts, or the stops, of a service's instances count as one change.
const mergeWindow = 5 * time.Minute

// mergeInstances turns the registrations and the deregistrations of a rollout into one change each.
func mergeInstances(all []*Change) (merged []*Change) {
	newest := map[[3]string]*Change{}
	for _, c := range all {
		if key := [3]string{c.Namespace, c.Service, c.Now}; c.Kind == "instance" && c.Now != "changed" {
			if first := newest[key]; first != nil && first.Time.Sub(c.Time) < mergeWindow {
				first.others++
				continue
			}
			newest[key] = c
		}
		merged = append(merged, c)
	}
	return merged
}

var longID = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// shortenIDs cuts the IDs of ECS tasks in a text to their beginning.
func shortenIDs(text string) string { return longID.ReplaceAllStringFunc(text, catalog.ShortID) }

// subject returns the changed service or node and the address of its page, "" if it has none.
func (c *Change) subject(r *frame.Request) (name, link string) {
	switch c.Service {
	case "":
		return shortenIDs(c.Node), r.Link("node", "name", c.Node, "partition", c.Partition)
	case "*":
		return "any service", ""
	}
	if c.Kind == api.ProxyDefaults || c.Kind == api.MeshConfig {
		return "all services", ""
	}
	s := frame.Service(c.Partition, c.Namespace, c.Service)
	return r.ShortName(s), r.ServiceLink("service", s)
}

// Status returns the new status of a check, "" for other changes.
func (c *Change) Status() string {
	if c.Kind == "check" {
		return c.Now
	}
	return ""
}

// Text describes the change.
func (c *Change) Text() template.HTML { return frame.EscapeText(shortenIDs(c.text())) }

func (c *Change) text() string {
	var said map[string]string
	name := c.Name
	on, from := " on "+c.Node, " from "+c.Node
	if strings.Contains(c.Name, c.Node) || longID.MatchString(c.Name) { // the ID of an ECS task suffices
		on, from = "", ""
	}
	switch c.Kind {
	case "check":
		if task := longID.FindString(c.Instance); task != "" {
			return fmt.Sprintf("“%s” of task %s", c.Name, task)
		}
		return fmt.Sprintf("“%s” on %s", c.Name, c.Node)
	case "instance":
		if c.others > 0 {
			return fmt.Sprintf("%d instances were %s", c.others+1, map[string]string{"there": "registered", "gone": "deregistered"}[c.Now])
		}
		said = map[string]string{"there": "Instance %s was registered" + on, "gone": "Instance %s was deregistered" + from, "changed": "Instance %s was registered again" + on}
	case api.ServiceIntentions: // the fields beside the sources
		return "The service-intentions config entry was changed (fields other than Sources)"
	case "intention":
		if name == "*" {
			name = "any service"
		}
		said = map[string]string{
			"allow": "An intention allows calls from %s", "deny": "An intention denies calls from %s", "requests": "An intention has L7 permissions for %s",
			"gone": "The intention for %s was deleted",
		}
	default:
		name, said = c.Kind, map[string]string{"there": "The %s was written", "gone": "The %s was deleted", "changed": "The %s was changed"}
	}
	if said[c.Now] == "" {
		return name + ": " + c.Now
	}
	return fmt.Sprintf(said[c.Now], name)
}
