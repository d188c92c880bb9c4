package objects

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// Tokens and roles have the same form fields for policies and identities. Identities have the syntax of the command
// line.

func grantFields(r *frame.Request, policies []*api.ACLLink, services []*api.ACLServiceIdentity, nodes []*api.ACLNodeIdentity) []field {
	names, err := policyNames(r)
	return []field{
		withOptions(field{Name: "policies", Label: "Policies", Value: linkNames(policies, "\n"), Lines: 3, Note: "Names, one per line"}, names, err),
		{Name: "services", Label: "Service identities", Value: serviceNames(services, "\n"), Lines: 2,
			Note: "One per line: a service (web), or a service and its datacenter (web:dc1)"},
		{Name: "nodes", Label: "Node identities", Value: nodeNames(nodes, "\n"), Lines: 2,
			Note: "One per line: a node and its datacenter (node1:dc1)"},
	}
}

func linkNames(links []*api.ACLLink, between string) string {
	var names []string
	for _, l := range links {
		names = append(names, l.Name)
	}
	return strings.Join(names, between)
}

// editedLinks returns the links in a field. Those that were there before keep their IDs, since a name can be that of two policies.
func (f *form) editedLinks(name string, before []*api.ACLLink) []*api.ACLLink {
	if !f.edited(name) {
		return before
	}
	var all []*api.ACLLink
	for _, line := range f.lines(name) {
		link := &api.ACLLink{Name: line}
		if i := slices.IndexFunc(before, func(l *api.ACLLink) bool { return l.Name == line }); i >= 0 {
			link = before[i]
		}
		all = append(all, link)
	}
	return all
}

func serviceNames(ids []*api.ACLServiceIdentity, between string) string {
	var names []string
	for _, id := range ids {
		name := id.ServiceName
		if len(id.Datacenters) > 0 {
			name += ":" + strings.Join(id.Datacenters, ",")
		}
		names = append(names, name)
	}
	return strings.Join(names, between)
}

func (f *form) editedServices(before []*api.ACLServiceIdentity) []*api.ACLServiceIdentity {
	if !f.edited("services") {
		return before
	}
	var all []*api.ACLServiceIdentity
	for _, line := range f.lines("services") {
		id := &api.ACLServiceIdentity{}
		name, datacenters, some := strings.Cut(line, ":")
		if id.ServiceName = name; some {
			id.Datacenters = strings.Split(datacenters, ",")
		}
		all = append(all, id)
	}
	return all
}

func nodeNames(ids []*api.ACLNodeIdentity, between string) string {
	var names []string
	for _, id := range ids {
		names = append(names, id.NodeName+":"+id.Datacenter)
	}
	return strings.Join(names, between)
}

func (f *form) editedNodes(before []*api.ACLNodeIdentity) []*api.ACLNodeIdentity {
	if !f.edited("nodes") {
		return before
	}
	var all []*api.ACLNodeIdentity
	for _, line := range f.lines("nodes") {
		name, datacenter, _ := strings.Cut(line, ":")
		all = append(all, &api.ACLNodeIdentity{NodeName: name, Datacenter: datacenter})
	}
	return all
}

func templateNames(templates []*api.ACLTemplatedPolicy) string {
	var names []string
	for _, t := range templates {
		name := t.TemplateName
		if t.TemplateVariables != nil && t.TemplateVariables.Name != "" {
			name += " for " + t.TemplateVariables.Name
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// unknownIdentities returns object.unknown for service identities.
func unknownIdentities(ids []*api.ACLServiceIdentity) unknownNames {
	return func(l *lookup) (all []*frame.Unknown) {
		for _, id := range ids {
			all = append(all, l.service(l.r.PageService(id.ServiceName)))
		}
		return all
	}
}
