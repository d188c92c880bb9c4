package objects

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var intentions = kind{
	singular: "intention", plural: "intentions", group: "Mesh", annotate: addLastUse,
	columns: []string{"Source and destination", "Action", lastUseColumn: "Last used", "Precedence", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, meta, err := r.Client.Connect().Intentions(r.Follow())
		if err == nil && meta.ResultsFilteredByACLs {
			r.NeedRules(r.ScopeOf(""), frame.Rule(acl.IntentionRead, ""))
		}
		return rowsOf(all, func(i *api.Intention) row {
			cells := []string{intentionName(r, i), action(i), "", strconv.Itoa(i.Precedence), i.Description}
			return row{ID: intentionID(i), Cells: cells, unknown: unknownEnds(i)}
		}), err
	},
	read:  readIntention,
	write: writeIntention,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		r := f.Request
		source, destination, _ := strings.Cut(f.id, ">")
		err := confirmIntention(r, source, destination, "delete")
		if err == nil {
			_, err = r.Client.Connect().IntentionDeleteExact(source, destination, unchanged)
		}
		return r.NamePermission(err, acl.IntentionWrite, destination)
	},
}

func unknownEnds(i *api.Intention) unknownNames {
	return func(l *lookup) (all []*frame.Unknown) {
		if originOf(i) == (intention.Origin{}) {
			all = append(all, l.service(frame.Service(i.SourcePartition, i.SourceNS, i.SourceName)))
		}
		return append(all, l.service(destinationOf(i)))
	}
}

// confirmIntention returns an error until the user has confirmed the live calls that an action would deny.
func confirmIntention(r *frame.Request, source, destination, action string) error {
	preview, err := traffic.ReadPreview(r, source, destination, action)
	if err != nil {
		return err
	}
	return preview.Confirm(r)
}

// intentionID returns the ID of an intention for addresses: the full names of source and destination.
func intentionID(i *api.Intention) string {
	return sourceID(i) + ">" + frame.FullName(destinationOf(i))
}

// IntentionLink returns the name of an intention and the address of its page.
func IntentionLink(r *frame.Request, i *api.Intention) (name, link string) {
	return intentionName(r, i), r.Link("intention", "id", intentionID(i))
}

func intentionName(r *frame.Request, i *api.Intention) string {
	return sourceName(r, i) + " → " + r.ShortName(destinationOf(i))
}

func originOf(i *api.Intention) intention.Origin {
	return intention.Origin{Peer: i.SourcePeer, Group: i.SourceSamenessGroup}
}

func destinationOf(i *api.Intention) configentry.Service {
	return frame.Service(i.DestinationPartition, i.DestinationNS, i.DestinationName)
}

// sourceID returns the full name of an intention's source, with its peer or sameness group.
func sourceID(i *api.Intention) string {
	if origin := originOf(i); origin != (intention.Origin{}) {
		return origin.Join(cmp.Or(i.SourceNS, "default") + "/" + i.SourceName)
	}
	return frame.FullName(frame.Service(i.SourcePartition, i.SourceNS, i.SourceName))
}

// sourceName returns the short name of an intention's source, with its peer and sameness group.
func sourceName(r *frame.Request, i *api.Intention) string {
	origin, partition := originOf(i), i.SourcePartition
	if origin != (intention.Origin{}) && partition == "" {
		partition = r.Get("partition")
	}
	return origin.Label(r.ShortName(frame.Service(partition, i.SourceNS, i.SourceName)))
}

// listedRules is the number of an intention's permissions in a list.
const listedRules = 3

// action returns the action of an intention, or its first permissions.
func action(i *api.Intention) string {
	var parts []string
	for _, rule := range requestRules(i) {
		if len(parts) == listedRules {
			parts = append(parts, "…")
			break
		}
		parts = append(parts, rule.Action+" "+rule.Match)
	}
	return cmp.Or(strings.Join(parts, "; "), string(i.Action))
}

func readIntention(r *frame.Request, id string) (*object, error) {
	i := &api.Intention{SourceName: r.Get("source"), DestinationName: r.Get("destination"), Action: api.IntentionAction(r.Get("action"))}
	t := &object{}
	if id == "" {
		t.Fields = []field{
			{Name: "source", Label: "Source", Value: i.SourceName, Required: true, Service: true,
				Note: "A service, namespace/service, or * for all. For other clusters: peer:NAME/service, sameness-group:NAME/service"},
			{Name: "destination", Label: "Destination", Value: i.DestinationName, Required: true, Service: true},
		}
	} else {
		source, destination, _ := strings.Cut(id, ">")
		var err error
		if i, _, err = r.Client.Connect().IntentionGetExact(source, destination, r.Follow()); i == nil || err != nil {
			return nil, r.NamePermission(err, acl.IntentionRead, destination)
		}
		from, to := sourceName(r, i), r.ShortName(destinationOf(i))
		t.Name, t.Index = from+" → "+to, i.ModifyIndex
		t.Properties = []property{{"Source", from}, {"Destination", to},
			{"Precedence", strconv.Itoa(i.Precedence) + " of 9; if several intentions match, the one with the highest precedence applies"},
			{"Changed", formatTime(&i.UpdatedAt)}, {"Last used", readLastUse(r).describe(r, intentionID(i))}}
		t.unknown = unknownEnds(i)
	}
	if len(i.Permissions) > 0 {
		t.Requests = requestRules(i)
		t.ReadOnly = "This intention has L7 permissions. Edit them in the config entry: " +
			shellquote.Command("consul", "config", "read", "-kind", api.ServiceIntentions, "-name", i.DestinationName)
		return t, nil
	}
	t.Fields = append(t.Fields,
		field{Name: "action", Label: "Action", Value: string(i.Action), Choice: []string{"allow", "deny"}},
		field{Name: "description", Label: "Description", Value: i.Description})
	return t, nil
}

func writeIntention(f *form) (string, error) {
	r, id := f.Request, f.id
	connect := r.Client.Connect()
	put := func(i *api.Intention, w *api.WriteOptions) (*api.Intention, *api.WriteMeta, error) {
		meta, err := connect.IntentionUpsert(i, w)
		return i, meta, err
	}
	made, err := storage[api.Intention]{
		func(id string, q *api.QueryOptions) (*api.Intention, *api.QueryMeta, error) {
			source, destination, _ := strings.Cut(id, ">")
			return connect.IntentionGetExact(source, destination, q)
		}, func(i *api.Intention) uint64 { return i.ModifyIndex }, put, put,
	}.save(f, func(i *api.Intention) error {
		if id == "" {
			origin, source := intention.CutOrigin(f.value("source"))
			i.SourcePeer, i.SourceSamenessGroup = origin.Peer, origin.Group
			from, to := r.ParseService(source), r.ParseService(f.value("destination"))
			i.SourcePartition, i.SourceNS, i.SourceName = from.Partition, from.Namespace, from.Name
			if origin != (intention.Origin{}) {
				if strings.Count(source, "/") > 1 {
					return frame.Invalid("A source in a peer or a sameness group cannot have a partition.")
				}
				i.SourcePartition = ""
			}
			i.DestinationPartition, i.DestinationNS, i.DestinationName = to.Partition, to.Namespace, to.Name
			destination := frame.FullName(destinationOf(i))
			if there, _, err := connect.IntentionGetExact(sourceID(i), destination, nil); err != nil {
				return err
			} else if there != nil {
				return frame.Conflict("An intention with this source and destination already exists, with the action " + action(there) + ". Edit that intention.")
			}
		}
		f.setText("action", (*string)(&i.Action))
		f.setText("description", &i.Description)
		i.Meta = nil // the route refuses it, and keeps what is stored
		if i.Action != api.IntentionActionDeny {
			return nil
		}
		return confirmIntention(r, sourceID(i), frame.FullName(destinationOf(i)), "deny")
	})
	if err != nil {
		_, destination, _ := strings.Cut(id, ">")
		return "", r.NamePermission(err, acl.IntentionWrite, cmp.Or(destination, f.value("destination")))
	}
	return intentionID(made), nil
}

// AllowsOthers reports whether the enforced intentions of a service allow a caller that none of them names.
func AllowsOthers(r *frame.Request, service string) (bool, error) {
	match := &api.IntentionMatch{By: api.IntentionMatchDestination, Names: []string{service}}
	matched, _, err := r.Client.Connect().IntentionMatch(match, nil)
	if err != nil {
		return false, err
	}
	return allowsOthers(r, service, matched[service])
}

func allowsOthers(r *frame.Request, service string, known []*api.Intention) (bool, error) {
	other := "other"
	named := func(i *api.Intention) bool { return tenancy.SameName(i.SourceName, other) || i.SourceNS == other }
	for n := 0; slices.ContainsFunc(known, named); n++ {
		other = "other" + strconv.Itoa(n)
	}
	for _, source := range []string{other, other + "/" + other} { // the source * is only about one namespace
		var result struct{ Allowed, WouldDeny bool }
		query := url.Values{"source": {source}, "destination": {service}}
		_, err := r.Client.Raw().Query("/v1/connect/intentions/check", &result, frame.WithQuery(r.Once(), query))
		if err != nil || result.Allowed && !result.WouldDeny {
			return err == nil, err
		}
	}
	return false, nil
}
