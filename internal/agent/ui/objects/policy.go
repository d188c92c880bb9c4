package objects

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

var policies = kind{
	singular: "policy", plural: "policies", group: "Access", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().PolicyList(r.Follow())
		return rowsOf(all, func(p *api.ACLPolicyListEntry) row { return row{p.ID, []string{p.Name, p.Description}} }), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		p := &api.ACLPolicy{}
		if id != "" {
			var err error
			if p, _, err = r.Client.ACL().PolicyRead(id, r.Follow()); p == nil || err != nil {
				return nil, err
			}
		}
		t := &object{Name: p.Name, Index: p.ModifyIndex, Properties: []property{{"ID", p.ID}}, Fields: []field{
			{Name: "name", Label: "Name", Value: p.Name, Required: true},
			{Name: "description", Label: "Description", Value: p.Description},
			{Name: "rules", Label: "Rules", Value: p.Rules, Lines: 14, Note: `Such as service "web" { policy = "read" }`},
		}}
		if p.ID == globalManagement || p.ID == globalReadOnly {
			t.ReadOnly = "This built-in policy cannot be changed."
		}
		return t, nil
	},
	write: writePolicy,
	remove: func(r *frame.Request, id string) error {
		_, err := r.Client.ACL().PolicyDelete(id, nil)
		return err
	},
}

const (
	globalManagement = "00000000-0000-0000-0000-000000000001"
	globalReadOnly   = "00000000-0000-0000-0000-000000000002"
)

func rowsOf[T any](all []T, of func(T) row) []row {
	rows := make([]row, len(all))
	for i, one := range all {
		rows[i] = of(one)
	}
	return rows
}

func writePolicy(r *frame.Request, id string) (string, error) {
	acl := r.Client.ACL()
	made, err := storage[api.ACLPolicy]{
		"policy", acl.PolicyRead, func(p *api.ACLPolicy) uint64 { return p.ModifyIndex }, acl.PolicyCreate, acl.PolicyUpdate,
	}.save(r, id, func(p *api.ACLPolicy) error {
		p.Name, p.Description, p.Rules = value(r, "name"), value(r, "description"), normalizeNewlines(r.PostForm.Get("rules"))
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.ID, nil
}
