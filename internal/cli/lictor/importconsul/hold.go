package importconsul

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// holdBack drops the changes that could grant more than the old cluster does while the obstacles are not copied, and reports them.
func (p *plan) holdBack(obstacles []*object) {
	if len(obstacles) == 0 && !p.unsure {
		return
	}
	p.markRevocations()
	h := &holds{plan: p, refs: map[ref]bool{}, linked: map[ref]bool{}}
	for _, o := range obstacles {
		h.add(o)
	}
	p.changes = slices.DeleteFunc(p.changes, func(c *change) bool { // in their order, so each follows those that it depends on
		if c.done || c.err != nil && h.refs[c.ref] || !h.waits(c) {
			return false
		}
		if !p.unsure || c.sign != create { // a missing list can hold back a whole import
			p.waiting = append(p.waiting, refusal{c.object, verdict{skip: "its change or deletion depends on an object that cannot be copied"}})
		}
		h.add(c.object)
		return !p.unlink(c)
	})
}

// holds are the objects that keep their state in the new cluster.
type holds struct {
	*plan
	refs    map[ref]bool
	linked  map[ref]bool // what they link to in the new cluster
	acls    []*object    // the policies and roles among them
	entries []*object    // the config entries and intentions
}

func (h *holds) add(o *object) {
	h.refs[o.ref] = true
	if existing := h.existing[o.ref]; existing != nil {
		for _, link := range existing.links() {
			h.linked[link] = true
		}
	}
	if o.kind == kindPolicy || o.kind == kindRole {
		h.acls = append(h.acls, o)
	} else if o.entry != nil {
		h.entries = append(h.entries, o)
	}
}

func (h *holds) waits(c *change) bool {
	switch {
	case c.entry != nil:
		// A list that is missing can have any intention. Only those of its own entry override one with an exact destination.
		exposed := c.entryKind() == intentionsKind && (c.sign == remove || c.destination().Name == tenancy.Wildcard)
		return !c.urgent && (h.unsure && exposed || slices.ContainsFunc(h.entries, c.dependsOn))
	case c.replaced: // like its creation
		return h.unsure
	case c.sign == remove:
		return h.linked[c.ref] && h.restricts(c.ref)
	case h.unsure && (c.sign == create || c.kind == kindPolicy && h.names == nil): // its checks need that list
		return true
	case c.kind == kindBindingRule && slices.ContainsFunc(h.acls, c.mayBind): // another object may have the name
		return true
	}
	return c.parent != nil && h.refs[*c.parent] || h.reaches(c.object)
}

// reaches reports whether o gets permissions from an object that is held. That one may have denials.
func (h *holds) reaches(o *object) bool {
	links := o.links()
	if o.kind == kindToken {
		links = append(links, ref{kindNamespaceDefaults, o.scope.PartitionRoot(), o.scope.Namespace})
	}
	return slices.ContainsFunc(links, func(link ref) bool { return h.refs[link] || h.wanted[link] != nil && h.reaches(h.wanted[link]) })
}

// dependsOn reports whether a change of a config entry or an intention must not be made before the write of o.
func (c *change) dependsOn(o *object) bool {
	same := c.holder() == o.holder()
	if c.kind == kindEntry && c.part == nil && c.sign == create && (same || c.names(o)) { // it is created with all that it holds
		return true
	}
	if (&change{sign: update, object: o}).stage() >= c.stage() {
		return false
	}
	if same || o.entryKind() == "proxy-defaults" && o.scope.Partition == c.scope.Partition || c.names(o) {
		return true
	}
	ours, theirs := c.destination(), o.destination()
	return c.entryKind() == intentionsKind && (ours.Covers(theirs) || theirs.Covers(ours) && (c.sign == remove || o.intention == nil))
}

// names reports whether a write has the name of the config entry o, such as that of a JWT provider or a gateway.
func (c *change) names(o *object) bool {
	content := c.body
	if c.kind == kindEntry && c.sign == create {
		content = encode(c.entry)
	}
	return o.entryKind() != intentionsKind && bytes.Contains(content, encode(o.entry["Name"]))
}

// grantFields are the fields that give a token, a role or a namespace its permissions. Some link to objects of a kind.
var grantFields = map[string]kind{
	"Policies": kindPolicy, "PolicyDefaults": kindPolicy, "Roles": kindRole, "RoleDefaults": kindRole,
	"ServiceIdentities": 0, "NodeIdentities": 0, "TemplatedPolicies": 0,
}

// links returns the policies and roles that o may link to.
func (o *object) links() (all []ref) {
	for name, k := range grantFields {
		for _, link := range o.content.objects(name) {
			all = append(all, o.targets(k, link)...)
		}
	}
	return all
}

// targets returns what a link of o can mean: an object of its namespace, or of the default one.
func (o *object) targets(k kind, link fields) []ref {
	scope := o.scope
	if o.kind == kindNamespaceDefaults {
		scope.Namespace = o.id
	}
	switch id := link.text("ID"); {
	case k != kindPolicy && k != kindRole:
		return nil
	case id == "":
		return []ref{{k, scope, namespaceManagement}}
	default:
		return []ref{{k, scope, id}, {k, scope.PartitionRoot(), id}}
	}
}

// restricts reports whether a policy or role of the new cluster has a denial, so that a token could gain by losing it.
func (p *plan) restricts(r ref) bool {
	o := p.existing[r]
	return o != nil && (strings.Contains(strings.ToLower(o.content.text("Rules")), `"deny"`) || slices.ContainsFunc(o.links(), p.restricts))
}

// unlink reduces an update to the removal of the links and identities that the old cluster has removed, and reports if there are any.
func (p *plan) unlink(c *change) bool {
	if c.sign != update || c.kind != kindRole && c.kind != kindToken && c.kind != kindNamespaceDefaults {
		return false
	}
	o := *p.existing[c.ref]
	content := o.content.without()
	for name, k := range grantFields {
		var kept []any
		for _, link := range o.content.objects(name) {
			if slices.ContainsFunc(c.content.objects(name), func(other fields) bool { return reflect.DeepEqual(link, other) }) ||
				slices.ContainsFunc(o.targets(k, link), p.restricts) {
				kept = append(kept, map[string]any(link))
			}
		}
		content[name] = kept
	}
	o.setContent(prune(content))
	o.body, c.object = encode(o.content), &o
	return o.digest != p.existing[c.ref].digest
}

// markRevocations finds the changes of intentions that allow no further call, whichever other changes are made.
func (p *plan) markRevocations() {
	var fallbacks []configentry.Service // the destinations of intentions that may allow the calls of a deleted one
	for _, objects := range []map[ref]*object{p.existing, p.wanted} {
		for _, o := range objects {
			if i := o.intention; i != nil && i.source.text("Action") != "deny" && (i.precedence < 9 || i.source["SamenessGroup"] != nil) {
				fallbacks = append(fallbacks, o.destination())
			}
		}
	}
	for _, c := range p.changes {
		switch existing := p.existing[c.ref]; {
		case c.intention == nil:
		case c.sign == remove:
			c.urgent = c.allows() || c.intention.source["Permissions"] != nil && p.to.intentionPolicy == "deny" &&
				!slices.ContainsFunc(fallbacks, func(d configentry.Service) bool { return d.Covers(c.destination()) })
		default:
			c.urgent = c.intention.source.text("Action") == "deny" ||
				existing != nil && (existing.allows() || narrows(existing.intention.source, c.intention.source))
		}
	}
}

// narrows reports whether the permissions of a source have only lost allowing ones and gained denying ones.
func narrows(before, after fields) bool {
	old, next := before.objects("Permissions"), after.objects("Permissions")
	if len(old) == 0 || len(next) == 0 {
		return false
	}
	denies := func(permission fields) bool { return permission.text("Action") == "deny" }
	for _, permission := range next {
		n := slices.IndexFunc(old, func(o fields) bool {
			return bytes.Equal(encode(canonical(o, false)), encode(canonical(permission, false)))
		})
		if n >= 0 && !slices.ContainsFunc(old[:n], denies) {
			old = old[n+1:]
		} else if !denies(permission) {
			return false
		}
	}
	return !slices.ContainsFunc(old, denies)
}
