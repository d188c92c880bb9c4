package objects

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

var roles = kind{
	singular: "role", plural: "roles", group: "Access", columns: []string{"Name", "Grants", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().RoleList(r.Follow())
		return rowsOf(all, func(p *api.ACLRole) row {
			return row{p.ID, []string{p.Name, describeGrants(p.Policies, nil, p.ServiceIdentities, p.NodeIdentities, p.TemplatedPolicies), p.Description}}
		}), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		p := &api.ACLRole{}
		if id != "" {
			var err error
			if p, _, err = r.Client.ACL().RoleRead(id, r.Follow()); p == nil || err != nil {
				return nil, err
			}
		}
		return &object{
			Name: p.Name, Index: p.ModifyIndex, Properties: []property{{"ID", p.ID}, {"Templated policies", templateNames(p.TemplatedPolicies)}},
			Fields: append([]field{
				{Name: "name", Label: "Name", Value: p.Name, Required: true},
				{Name: "description", Label: "Description", Value: p.Description},
			}, grantFields(r, p.Policies, p.ServiceIdentities, p.NodeIdentities)...),
		}, nil
	},
	write: writeRole,
	remove: func(r *frame.Request, id string) error {
		_, err := r.Client.ACL().RoleDelete(id, nil)
		return err
	},
}

// describeGrants lists all policies, roles and identities of a role or token.
func describeGrants(policies, roles []*api.ACLLink, services []*api.ACLServiceIdentity, nodes []*api.ACLNodeIdentity, templates []*api.ACLTemplatedPolicy) string {
	var all []string
	for _, some := range []string{
		linkNames(policies, ", "), linkNames(roles, ", "), serviceNames(services, ", "), nodeNames(nodes, ", "), templateNames(templates),
	} {
		if some != "" {
			all = append(all, some)
		}
	}
	return strings.Join(all, ", ")
}

func writeRole(r *frame.Request, id string) (string, error) {
	acl := r.Client.ACL()
	made, err := storage[api.ACLRole]{
		"role", acl.RoleRead, func(p *api.ACLRole) uint64 { return p.ModifyIndex }, acl.RoleCreate, acl.RoleUpdate,
	}.save(r, id, func(p *api.ACLRole) error {
		p.Name, p.Description = value(r, "name"), value(r, "description")
		p.Policies, p.ServiceIdentities, p.NodeIdentities = links(r, "policies"), serviceIdentities(r), nodeIdentities(r)
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.ID, nil
}
