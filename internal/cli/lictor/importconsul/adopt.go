package importconsul

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// controllerName matches the names of the policies and roles that consul-ecs controller creates in each cluster.
var controllerName = regexp.MustCompile(`^(consul-ecs-(client|[a-z]+-gateway)-(policy|role)|anonymous-token-policy|cross-namespace-read)$`)

func isControllerMethod(name string) bool {
	return name == aclsetup.DefaultServiceMethod || name == aclsetup.DefaultClientMethod
}

// controllerKey returns what the controller identifies a policy, role or binding rule by, or false for other objects.
func (o *object) controllerKey() (ref, bool) {
	switch o.kind {
	case kindPolicy, kindRole:
		return ref{o.kind, o.scope, o.name}, controllerName.MatchString(o.name)
	case kindBindingRule:
		method := o.content.text("AuthMethod")
		id := strings.Join([]string{method, o.content.text("BindType"), o.content.text("BindName")}, "\x00")
		return ref{o.kind, o.scope, id}, isControllerMethod(method)
	}
	return ref{}, false
}

// adopt gives the old controller's objects the IDs of the new controller's. The other way round, running tasks would lose the
// roles that their tokens link to.
func (p *plan) adopt() {
	candidates := map[ref][]*object{}
	for _, o := range p.existing {
		key, ok := o.controllerKey()
		if !ok || p.wanted[o.ref] != nil {
			continue
		}
		if row, known := p.record.rows[o.key()]; row.Shared || !known && !p.file.has(o) {
			candidates[key] = append(candidates[key], o)
		}
	}
	if len(candidates) == 0 {
		return
	}
	var duplicates []*object
	for _, o := range p.wanted {
		if key, ok := o.controllerKey(); ok && p.existing[o.ref] == nil && candidates[key] != nil {
			slices.SortFunc(candidates[key], byID)
			duplicates = append(duplicates, o)
		}
	}
	slices.SortFunc(duplicates, byID)
	ids := map[string]string{}
	for _, anySelector := range []bool{false, true} {
		for _, o := range duplicates {
			key, _ := o.controllerKey()
			n := slices.IndexFunc(candidates[key], func(other *object) bool {
				return anySelector || other.content.text("Selector") == o.content.text("Selector")
			})
			if o.adopted || n < 0 {
				continue
			}
			id := candidates[key][n].id
			candidates[key] = slices.Delete(candidates[key], n, n+1)
			delete(p.wanted, o.ref)
			ids[o.id], o.id, o.content["ID"], o.adopted = id, id, id, true
			o.setContent(o.content)
			p.wanted[o.ref] = o
		}
	}
	p.relink(ids)
}

// relink replaces the IDs in links. Objects that the new controller maintains keep their links to the new cluster's own policies.
func (p *plan) relink(ids map[string]string) {
	own := map[string]*object{}
	for _, o := range p.existing {
		if _, known := p.record.rows[o.key()]; o.kind == kindPolicy && !known && p.wanted[o.ref] == nil && !p.file.has(o) {
			own[o.id] = o
		}
	}
	for _, o := range p.wanted {
		if o.kind != kindRole && o.kind != kindToken && o.kind != kindNamespaceDefaults {
			continue
		}
		for _, name := range []string{"Policies", "Roles", "PolicyDefaults", "RoleDefaults"} {
			for _, link := range o.content.objects(name) {
				if id := ids[link.text("ID")]; id != "" {
					link["ID"] = id
				}
			}
			if p.existing[o.ref] == nil {
				continue
			}
			for _, link := range p.existing[o.ref].content.objects(name) {
				policy := own[link.text("ID")]
				shared := o.id == acl.AnonymousAccessor || o.kind == kindNamespaceDefaults
				if policy != nil && (o.adopted || shared && controllerName.MatchString(policy.name)) {
					links, _ := o.content[name].([]any)
					o.content[name] = append(links, map[string]any(link))
				}
			}
		}
		o.setContent(o.content)
	}
}
