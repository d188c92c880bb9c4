package importconsul

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const intentionsKind = "service-intentions"

// intention is a source of a destination. The two identify it, whether it was written by ID, by name or in a whole entry.
type intention struct {
	source     fields
	id         string // "" unless it was created by ID
	meta       fields // only with an ID
	precedence int
	moved      bool // another intention of the new cluster has the ID, and is deleted
}

// normalizedSource returns the callers of a source as they are stored.
func normalizedSource(source fields, destination configentry.Service) configentry.Source {
	s, _ := configentry.Source{ // the new cluster rejects an invalid one
		Name: source.text("Name"), Peer: source.text("Peer"), Partition: source.text("Partition"), Namespace: source.text("Namespace"),
		SamenessGroup: source.text("SamenessGroup"), Action: configentry.Allow,
	}.Normalized(destination)
	return s
}

// sourceID is equal for all spellings of a source of the destination o.
func (o *object) sourceID(source fields) string {
	s := normalizedSource(source, o.destination())
	return tenancy.Fold(strings.Join([]string{s.Peer, s.SamenessGroup, s.Partition, s.Namespace, s.Name}, "/"))
}

func (o *object) destination() configentry.Service {
	return configentry.Service{Name: o.entry.text("Name"), Scope: o.scope}
}

// newIntention returns a source of the entry holder as an object.
func newIntention(holder *object, source fields) *object {
	s := normalizedSource(source, holder.destination())
	o := &object{ref: holder.ref, origin: holder.origin, entry: holder.entry}
	o.kind, o.id = kindIntention, holder.id+"\x00"+holder.sourceID(source)
	o.intention = &intention{source: prune(source), id: source.text("LegacyID"), meta: source.object("LegacyMeta"), precedence: s.Precedence}
	caller := s.Name
	if s.Namespace != o.scope.Namespace {
		caller = s.Namespace + "/" + caller
	}
	if from := cmp.Or(s.Peer, s.SamenessGroup, s.Partition, o.scope.Partition); from != o.scope.Partition {
		caller += " of " + from
	}
	o.name = caller + " => " + o.entry.text("Name")
	o.label, o.earlier = holder.label+" ("+o.name+")", slices.Clone(holder.earlier)
	if id := o.intention.id; id != "" {
		o.label = "intention " + id + " (" + o.name + ")"
		o.earlier = append(o.earlier, ref{kindIntention, o.scope, id}.digestOf(o.byID()))
	}
	o.content = fields{"Kind": intentionsKind, "Name": o.entry["Name"], "Sources": []any{map[string]any(o.intention.source)}}
	o.digest = o.intention.digest(o.ref)
	return o
}

func (i *intention) digest(r ref) digest {
	content := i.source.without("Name", "Peer", "Partition", "Namespace", "SamenessGroup", "Type")
	content["ID"], content["Meta"] = i.id, i.meta
	return r.digestOf(content)
}

func (i intention) withoutID() *intention {
	i.id, i.meta = "", nil
	return &i
}

func (o *object) dropID() {
	o.intention = o.intention.withoutID()
	o.digest = o.intention.digest(o.ref)
}

// allows reports whether o is an intention that allows all calls of its callers.
func (o *object) allows() bool {
	return o.intention != nil && o.intention.source.text("Action") == "allow"
}

// byID returns an intention in the form of /v1/connect/intentions.
func (o *object) byID() fields {
	source := o.intention.source
	s := normalizedSource(source, o.destination())
	return prune(fields{
		"ID": o.intention.id, "Meta": map[string]any(o.intention.meta), "Description": source["Description"],
		"Action": source["Action"], "Permissions": source["Permissions"], "SourceType": configentry.SourceConsul,
		"SourceName": s.Name, "SourceNS": s.Namespace, "SourcePartition": s.Partition,
		"SourcePeer": s.Peer, "SourceSamenessGroup": s.SamenessGroup,
		"DestinationName": o.entry["Name"], "DestinationNS": o.scope.Namespace, "DestinationPartition": o.scope.Partition,
	})
}

// intentionsByID reads the intentions of a Consul before 1.9, which has no service-intentions. in is the scope of the request.
func (r *reader) intentionsByID(ctx context.Context, list location, in tenancy.Scope) error {
	index, err := r.cluster.scan(ctx, location{"connect/intentions", in}, "DestinationName", func(i fields) {
		if scopeOf("", i.text("DestinationNS")).Namespace != list.scope.Namespace {
			return
		}
		r.addEntry(list, fields{"Kind": intentionsKind, "Name": i["DestinationName"], "Sources": []any{map[string]any{
			"Name": i["SourceName"], "Namespace": i["SourceNS"], "Action": i["Action"], "Description": i["Description"],
			"LegacyID": i["ID"], "LegacyMeta": i["Meta"],
		}}})
	})
	if err == nil {
		r.mu.Lock()
		r.withoutEntries = true
		r.mu.Unlock()
		r.noteList(list, index)
	}
	return err
}

func intentionAt(id string) location {
	return location{"connect/intentions/" + url.PathEscape(id), tenancy.Default}
}

// matchIDs leaves out the IDs that cannot be kept. An intention gets its ID only when it is created, and deleting it for that
// would change decisions. After the old cluster has replaced an ID, which has the same gap, the import does so too.
func (p *plan) matchIDs() {
	holders, deleted, stored := map[string]*object{}, map[ref]bool{}, map[ref]bool{}
	for _, c := range p.changes {
		deleted[c.ref] = true
	}
	for _, o := range p.existing {
		if o.entryKind() == intentionsKind {
			stored[o.holder()] = true
		}
		if o.intention != nil && o.intention.id != "" {
			holders[o.intention.id] = o
		}
	}
	for _, o := range p.wanted {
		if o.intention == nil {
			continue
		}
		existing, holder := p.existing[o.ref], holders[o.intention.id]
		o.intention.moved = holder != nil && holder != existing
		withEntry := p.wanted[o.holder()] != nil && !stored[o.holder()] // an entry with JWT or Meta is created with its sources
		if o.intention.id != "" && (withEntry || existing != nil && existing.intention.id == "" || o.intention.moved && !deleted[holder.ref]) {
			o.dropID()
			p.notes = append(p.notes, o.String()+": it is imported without its ID: import it into Terraform's state again, if it is there")
		}
		if o.intention.id == "" && existing != nil {
			existing.dropID()
		}
	}
}

// editSources makes changes in service-intentions. The sources get the order of the old entry, which Terraform compares.
func editSources(entry fields, changes []*change) {
	c := changes[0]
	order := map[string]int{}
	for n, source := range slices.Backward(c.entry.objects("Sources")) {
		order[c.sourceID(source)] = n - configentry.MaxSources // before the new cluster's own
	}
	type placed struct {
		source map[string]any
		place  int
	}
	var sources []placed
	changed := map[string]bool{}
	for _, change := range changes {
		_, id, _ := strings.Cut(change.id, "\x00")
		changed[id] = true
		if change.sign != remove {
			sources = append(sources, placed{change.intention.source, order[id]})
		}
	}
	for _, source := range entry.objects("Sources") {
		if id := c.sourceID(source); !changed[id] {
			sources = append(sources, placed{source, order[id]})
		}
	}
	slices.SortStableFunc(sources, func(a, b placed) int { return cmp.Compare(a.place, b.place) })
	list := []any{}
	for _, s := range sources {
		list = append(list, s.source)
	}
	entry["Sources"] = list
}

// needsID reports whether the change is made through the routes for intentions with an ID.
func (c *change) needsID() bool {
	return c.intention != nil && c.intention.id != "" && c.sign != remove
}

// writeByID is idempotent: the first attempt is also rejected after a lost response, or after another importer's write.
func (c *cluster) writeByID(ctx context.Context, change *change) error {
	if change.sign == create && !change.intention.moved { // without reading the entry, which grows with each intention
		if err := c.do(ctx, change.creationByID(), nil); !rejected(err) {
			return err
		}
	}
	err := c.writeByIDOnce(ctx, change)
	if rejected(err) {
		err = c.writeByIDOnce(ctx, change)
	}
	return err
}

const intentionsRoute = "connect/intentions"

func (c *change) creationByID() request {
	return request{http.MethodPost, intentionsRoute + "?keep-id", c.scope.PartitionRoot(), encode(c.byID())} // the body has the namespaces
}

func (c *cluster) writeByIDOnce(ctx context.Context, change *change) error {
	stored, err := c.storedEntry(ctx, change.object)
	if err != nil {
		return err
	}
	id, write := change.intention.id, change.creationByID()
	var replaced []string
	for _, source := range stored.objects("Sources") {
		switch other := source.text("LegacyID"); {
		case other == id:
			write.method, write.path = http.MethodPut, intentionsRoute+"/"+url.PathEscape(id)
		case !strings.EqualFold(source.text("Name"), change.intention.source.text("Name")) ||
			change.sourceID(source) != change.sourceID(change.intention.source):
		case other == "":
			return c.editEntry(ctx, change)
		default:
			replaced = append(replaced, other)
		}
	}
	if change.intention.moved && write.method == http.MethodPost { // from another destination
		replaced = append(replaced, id)
	}
	for _, other := range replaced {
		deletion := request{method: http.MethodDelete, path: intentionsRoute + "/" + url.PathEscape(other), scope: write.scope}
		if err := c.do(ctx, deletion, nil); err != nil {
			return err
		}
	}
	return c.do(ctx, write, nil)
}

// intentionStage orders the changes of service-intentions, from 0 to 99. Intentions are written by falling precedence, and deleted
// by rising precedence, so that each call is decided as before the import or as after it.
func (c *change) intentionStage() int {
	precedence := normalizedSource(fields{"Name": "any", "Namespace": tenancy.DefaultName}, c.destination()).Precedence
	switch {
	case c.mode() == configentry.Audit || c.mode() != "" && c.beforeAudit:
		return 9 - precedence
	case c.part != nil: // enforcing needs the intentions, and an owner needs the entry
		return 50
	case c.intention == nil: // a JWT restricts the calls that the sources allow
		return 10 + 3*(9-precedence)
	case c.intention.source.text("SamenessGroup") != "": // other sources override it
		return 12 + 3*(9-c.intention.precedence)
	}
	return 11 + 3*(9-c.intention.precedence)
}
