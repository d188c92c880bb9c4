package objects

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
)

var roles = kind{
	singular: "role", plural: "roles", group: "Access", columns: []string{"Name", "Grants", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().RoleList(r.Follow())
		return rowsOf(all, func(p *api.ACLRole) row {
			grants := describeGrants(p.Policies, nil, p.ServiceIdentities, p.NodeIdentities, p.TemplatedPolicies)
			return row{ID: p.ID, Cells: []string{p.Name, grants, p.Description}}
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
			unknown: unknownIdentities(p.ServiceIdentities),
		}, nil
	},
	write: writeRole,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		err := confirmEffects(f.Request, traffic.Effects{
			Users:  usersOf(f.Request, api.BindingRuleBindTypeRole, f.id, f.shown.Name),
			Result: "They lose the permissions of this role.",
			Own:    ownLoss(f.Request, func(own *ownToken) { own.roles[strings.ToLower(f.id)] = nil }),
		})
		if err == nil {
			_, err = f.Client.ACL().RoleDelete(f.id, unchanged)
		}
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

func writeRole(f *form) (string, error) {
	acl := f.Client.ACL()
	made, err := storage[api.ACLRole]{
		acl.RoleRead, func(p *api.ACLRole) uint64 { return p.ModifyIndex }, acl.RoleCreate, acl.RoleUpdate,
	}.save(f, func(p *api.ACLRole) error {
		f.setText("name", &p.Name)
		f.setText("description", &p.Description)
		p.Policies = f.editedLinks("policies", p.Policies)
		p.ServiceIdentities, p.NodeIdentities = f.editedServices(p.ServiceIdentities), f.editedNodes(p.NodeIdentities)
		if f.id == "" {
			return nil
		}
		effects := renamed(f, api.BindingRuleBindTypeRole, p.Name)
		if f.edited("policies", "services", "nodes") {
			effects.Own = ownLoss(f.Request, func(own *ownToken) { own.roles[p.ID] = p })
		}
		return confirmEffects(f.Request, effects)
	})
	if err != nil {
		return "", err
	}
	return made.ID, nil
}
