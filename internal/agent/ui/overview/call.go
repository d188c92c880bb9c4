package overview

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// callPage is the data of call.html: the calls from one service to another.
type callPage struct {
	*call
	To       string
	Ago      string // time since the last call, in words
	Minute   string // traffic of the last minute, in words
	Changes  []change
	Findings traffic.Findings
	Requests *traffic.Requests // to the destination; nil for a wildcard or a peer's service
	Unknown  []*frame.Unknown  // the source and the destination, or nil
	explanation

	HasServicesFile bool
}

// explanation is the part of /v1/connect/explain that the page shows.
type explanation struct {
	Stages []callStage
	Order  []callOrder // instances, in the order in which the calls reach them

	Measured *struct {
		Succeeded  uint64
		What, Note string
	}
}

// markUnmeasured changes good observations to "not measured" unless calls have succeeded.
func (e *explanation) markUnmeasured() {
	for i := range e.Stages {
		s := &e.Stages[i]
		if s.Name != "observations" || s.Result != "good" || e.Measured == nil {
			continue
		}
		s.Note = e.Measured.What
		if e.Measured.Note != "" {
			s.Note += "; " + e.Measured.Note
		}
		if e.Measured.Succeeded == 0 {
			s.Result = string(callstats.NotMeasured)
		}
	}
}

// callStage is a step on the path of a call.
type callStage struct {
	Name, Result, Note string
	Finding            *finding.Finding
}

// Status returns the result as the status of a check.
func (s *callStage) Status() string {
	switch s.Result {
	case "good":
		return api.HealthPassing
	case "bad":
		return api.HealthCritical
	case string(callstats.NotMeasured):
		return "none"
	}
	return api.HealthWarning
}

// change is a possible change of the intention, with its effect on the calls of the last hour.
type change struct {
	Effect  string // effect
	Denies  bool
	Buttons []button
}

// button is a button: the form value and the label.
type button struct{ Do, Name string }

// callEnds returns the source and the destination in the address.
func callEnds(r *frame.Request) (source, destination configentry.Service, err error) {
	read := func(name string) configentry.Service {
		s, ok := frame.ParseFullName(r.Get(name))
		if !ok {
			err = frame.Invalid("The URL parameter “" + name + "” is missing or is not a valid service name.")
		}
		return s
	}
	source, destination = read("source"), read("destination")
	return source, destination, err
}

// withCallRules names the rules that suffice to view the calls of the page, or for a form to change them, if err is a denial.
func withCallRules(r *frame.Request, err error) error {
	source, destination, invalid := callEnds(r)
	if invalid != nil || destination.Peer != "" || frame.StatusOf(err) != http.StatusForbidden {
		return err
	}
	permission := acl.IntentionRead
	if r.Method == http.MethodPost {
		permission = acl.IntentionWrite
	}
	r.NeedRules(destination.Scope, frame.Rule(permission, destination.Name))
	if source.Name != tenancy.Wildcard && source.Peer == "" && source.Folded() != destination.Folded() {
		r.NeedRules(source.Scope, frame.Rule(acl.ServiceRead, source.Name))
	}
	return err
}

func showCall(r *frame.Request) (_ any, err error) {
	defer func() { err = withCallRules(r, err) }()
	source, destination, err := callEnds(r)
	if err != nil {
		return nil, err
	}
	r.Title = r.ShortName(source) + " calls " + r.ShortName(destination)
	var found serviceMap
	var explained explanation
	readMap := func(q *api.QueryOptions) error {
		_, err := r.Client.Raw().Query("/v1/connect/map", &found, frame.WithQuery(q, url.Values{"service": {frame.FullName(destination)}}))
		return err
	}
	explain := func(q *api.QueryOptions) error {
		ends := url.Values{"source": {frame.FullName(source)}, "destination": {frame.FullName(destination)}}
		_, err := r.Client.Raw().Query("/v1/connect/explain", &explained, frame.WithQuery(q, ends))
		return err
	}
	reads := []func(*api.QueryOptions) error{readMap, explain}
	if source.Name == tenancy.Wildcard || destination.Peer != "" {
		reads = reads[:1]
	}
	if err := r.FollowAny(reads...); err != nil {
		return nil, err
	}
	for _, read := range reads {
		if err := read(r.Follow()); err != nil {
			return nil, err
		}
	}
	for _, c := range found.Calls {
		if serviceID(c.Source) == serviceID(source) && serviceID(c.Destination) == serviceID(destination) {
			found := &callPage{call: c, To: r.ShortName(destination), Changes: changes(c), Ago: "not in the last hour"}
			found.explanation = explained
			found.markUnmeasured()
			found.HasServicesFile = destination.Peer == "" && hasServicesFile(r, destination.Partition)
			var findings traffic.Findings
			minute := &c.Traffic
			if destination.Name != tenancy.Wildcard && destination.Peer == "" {
				var current *callstats.Traffic
				found.Requests, findings, current = objects.ReadCallsTo(r, source, destination)
				minute = cmp.Or(current, minute)
			} else {
				findings, _ = traffic.ReadFindings(r) // the page works without them
			}
			if found.Findings = findings.Between(source, destination); found.NoService() && c.Intention == "" {
				found.Changes = nil
			}
			if c.Last.IsZero() {
				found.Unknown = []*frame.Unknown{objects.UnknownService(r, source), objects.UnknownService(r, destination)}
			} else {
				found.Ago = r.Ago(c.Last)
			}
			switch {
			case found.AnySource():
			case minute.Requests+minute.Connections == 0 && found.Findings.Has(callstats.Denied): // they have not left their task
				found.Minute = "only denied calls"
			default:
				found.Minute = describeTraffic(minute, !c.Last.IsZero()).Traffic
			}
			return found, nil
		}
	}
	return nil, frame.NotFound("call or intention", r.ShortName(source)+" → "+r.ShortName(destination))
}

// changes returns the possible changes of the intention between two services.
func changes(c *call) []change {
	if c.Destination.Peer != "" {
		return nil
	}
	if c.Intention == "requests" {
		return nil // allow or deny would replace the permissions
	}
	refuse := change{Effect: "This would not have denied any call in the last hour.", Denies: true}
	if n := c.AllowedCalls(); n > 0 {
		refuse.Effect = fmt.Sprintf("This would have denied %s in the last hour.", plural.Count(n, "call"))
	} else if c.State == "used" {
		refuse.Effect = "This would close a connection that the source now has open to the destination."
	}
	admit := change{Effect: "This would not have allowed any denied call in the last hour."}
	if n := c.DeniedCalls(); n > 0 {
		admit.Effect = fmt.Sprintf("This would have allowed %s that was denied in the last hour.", plural.Count(n, "call"))
		if n > 1 {
			admit.Effect = fmt.Sprintf("This would have allowed %d calls that were denied in the last hour.", n)
		}
	}
	other, back := &admit, button{"remove", "Delete the intention"}
	if c.Open {
		other = &refuse
		other.Buttons = []button{{"deny", "Deny these calls"}}
	} else {
		other.Buttons = []button{{"allow", "Allow these calls"}}
	}
	switch {
	case c.Intention == "":
		return []change{*other}
	case c.Open != c.Otherwise:
		other.Buttons = append(other.Buttons, back)
		return []change{*other}
	}
	return []change{*other, {Effect: "Deleting this intention would not change whether these calls are allowed.", Buttons: []button{back}}}
}

// AllowedCalls returns the number of allowed calls in the last hour. It includes calls of other services that the same intention
// allowed.
func (c *call) AllowedCalls() uint64 { return c.Allowed + c.Others.Allowed }

// DeniedCalls returns the number of denied calls in the last hour.
func (c *call) DeniedCalls() uint64 { return c.Denied + c.Others.Denied }

// DestinationID returns the full name of the destination.
func (c *callPage) DestinationID() string { return frame.FullName(c.Destination) }

// AnySource reports whether the page is about an intention for any service.
func (c *callPage) AnySource() bool { return c.Source.Name == tenancy.Wildcard }

// IntentionID returns the ID of the intention, for addresses.
func (c *callPage) IntentionID() string {
	return frame.FullName(c.Source) + ">" + frame.FullName(c.Destination)
}

// StateText returns the state in words.
func (c *callPage) StateText() string { return stateText(c.State, c.Findings) }

// NoService reports whether the destination does not exist, so that no intention helps.
func (c *callPage) NoService() bool { return c.Findings.Has(callstats.NoService) }

// confirmDenial returns an error until the user has confirmed the calls that the form would deny.
func confirmDenial(r *frame.Request, source, destination configentry.Service, do string) error {
	action := map[string]string{"deny": "deny", "remove": "delete"}[do]
	if action == "" {
		return nil
	}
	preview, err := traffic.ReadPreview(r, frame.FullName(source), frame.FullName(destination), action)
	if err != nil {
		return err
	}
	return preview.Confirm(r)
}

func changeCall(r *frame.Request) (next string, err error) {
	defer func() { err = withCallRules(r, err) }()
	source, destination, err := callEnds(r)
	if err != nil {
		return "", err
	}
	if destination.Peer != "" {
		return "", frame.Invalid("The intentions of a peer's service can be changed only in that cluster.")
	}
	do, write := r.PostForm.Get("do"), frame.IfIndex(0)
	now, _, err := r.Client.Connect().IntentionGetExact(frame.FullName(source), frame.FullName(destination), r.Once())
	if now != nil {
		write = frame.IfIndex(now.ModifyIndex)
	}
	if err == nil {
		err = confirmDenial(r, source, destination, do)
	}
	switch {
	case err != nil:
		return "", r.NamePermission(err, acl.IntentionWrite, frame.FullName(destination))
	case now != nil && len(now.Permissions) > 0: // allow or deny would replace the permissions
		return "", frame.Conflict("Nothing was changed: the intention was edited meanwhile and now has L7 permissions, " +
			"and your change would remove them. Reload the page.")
	case now != nil && r.PostForm.Has("was") && r.PostForm.Get("was") != string(now.Action):
		return "", frame.Conflict("Another user has set this intention to " + string(now.Action) + " meanwhile, so nothing was changed.")
	case do == "remove":
		_, err = r.Client.Connect().IntentionDeleteExact(frame.FullName(source), frame.FullName(destination), write)
	case do == "allow" || do == "deny":
		if now == nil {
			now = &api.Intention{
				SourceName: source.Name, SourceNS: source.Namespace, SourcePartition: source.Partition, SourcePeer: source.Peer,
				DestinationName: destination.Name, DestinationNS: destination.Namespace, DestinationPartition: destination.Partition,
			}
		}
		now.Action, now.Meta = api.IntentionAction(do), nil // the route refuses Meta, and keeps what is stored
		_, err = r.Client.Connect().IntentionUpsert(now, write)
	default:
		err = frame.Invalid("The form did not specify whether to allow, deny or delete. Reload the page and try again.")
	}
	return r.Link("map", "service", frame.FullName(destination)), r.NamePermission(err, acl.IntentionWrite, frame.FullName(destination))
}
