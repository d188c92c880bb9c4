package overview

import (
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// reviewPage is the data of review.html: the steps from observed calls to enforced intentions for one service.
type reviewPage struct {
	observation
	Name       string
	Unknown    *frame.Unknown
	Audit      bool
	Suggested  []observed.Call
	OthersOpen bool // a caller without an intention is allowed

	r *frame.Request
}

func reviewedService(r *frame.Request) (configentry.Service, error) {
	name := r.Get("name")
	if name == "" || name == tenancy.Wildcard {
		return configentry.Service{}, frame.NotFound("service", name)
	}
	return r.PageService(name).Folded(), nil
}

func showReview(r *frame.Request) (any, error) {
	service, err := reviewedService(r)
	if err != nil {
		return nil, err
	}
	p := &reviewPage{Name: r.Get("name"), r: r}
	r.Title = "Callers of " + p.Name
	if err := p.read(r, frame.FullName(service)); err != nil {
		return nil, err
	}
	if len(p.Calls) == 0 {
		p.Unknown = objects.UnknownService(r, service)
	}
	p.Audit, p.Suggested = p.modes.Audits(service), p.added()
	p.OthersOpen, err = objects.AllowsOthers(r, p.Name)
	return p, err
}

// FullName returns the name of a service for forms.
func (*reviewPage) FullName(s configentry.Service) string { return frame.FullName(s) }

// IntentionLink returns the name of an intention and the address of its page.
func (p *reviewPage) IntentionLink(i *api.Intention) struct{ Name, Link string } {
	name, link := objects.IntentionLink(p.r, i)
	return struct{ Name, Link string }{name, link}
}

// Result describes what happened to the last call.
func (*reviewPage) Result(c observed.Call) string {
	switch c.Decision {
	case observed.WouldDeny:
		return "would be denied"
	case observed.ByRequest:
		return "decided by L7 permissions"
	}
	return string(c.Decision)
}

func changeReview(r *frame.Request) (string, error) {
	service, err := reviewedService(r)
	if err != nil {
		return "", err
	}
	next := r.Link("review", "name", r.Get("name"))
	if r.PostForm.Get("do") != "allow" {
		return next, setMode(r, service)
	}
	return next, r.NamePermission(allowCallers(r, service, r.PostForm["source"]), acl.IntentionWrite, service.Name)
}

// allowCallers creates an intention for each selected source. It never replaces one, and creates none that is not suggested any
// more, since somebody may have denied the calls meanwhile.
func allowCallers(r *frame.Request, service configentry.Service, selected []string) error {
	if len(selected) == 0 {
		return frame.Invalid("Select at least one caller.")
	}
	var current observation
	if err := current.read(r, frame.FullName(service)); err != nil {
		return err
	}
	calls := slices.DeleteFunc(current.added(), func(c observed.Call) bool { return !slices.Contains(selected, frame.FullName(c.Source)) })
	if len(calls) != len(selected) {
		return frame.Conflict("The intentions have changed since you opened the page, so nothing was saved. Check the callers again.")
	}
	for _, c := range calls {
		source := c.AsSource()
		if _, err := r.Client.Connect().IntentionUpsert(&api.Intention{
			SourceName: source.Name, SourceNS: source.Namespace, SourcePartition: source.Partition, SourcePeer: source.Peer,
			DestinationName: service.Name, DestinationNS: service.Namespace, DestinationPartition: service.Partition,
			Action: api.IntentionActionAllow,
		}, frame.IfIndex(0)); err != nil {
			return err
		}
	}
	return nil
}
