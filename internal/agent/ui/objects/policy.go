package objects

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var policies = kind{
	singular: "policy", plural: "policies", group: "Access", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().PolicyList(r.Follow())
		return rowsOf(all, func(p *api.ACLPolicyListEntry) row { return row{ID: p.ID, Cells: []string{p.Name, p.Description}} }), err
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
		if isBuiltin(p.ID) {
			t.ReadOnly = "This built-in policy cannot be changed."
		}
		return t, nil
	},
	write: writePolicy,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		err := confirmEffects(f.Request, traffic.Effects{
			Users:  usersOf(f.Request, api.BindingRuleBindTypePolicy, f.id, f.shown.Name),
			Result: "They lose the permissions of this policy.",
			Own:    ownLoss(f.Request, func(own *ownToken) { own.policies[strings.ToLower(f.id)] = nil }),
		})
		if err == nil {
			_, err = f.Client.ACL().PolicyDelete(f.id, unchanged)
		}
		return err
	},
}

func isBuiltin(policyID string) bool {
	return policyID == acl.GlobalManagementID || policyID == acl.GlobalReadOnlyID
}

func rowsOf[T any](all []T, of func(T) row) []row {
	rows := make([]row, len(all))
	for i, one := range all {
		rows[i] = of(one)
	}
	return rows
}

func writePolicy(f *form) (string, error) {
	client := f.Client.ACL()
	made, err := storage[api.ACLPolicy]{
		client.PolicyRead, func(p *api.ACLPolicy) uint64 { return p.ModifyIndex }, client.PolicyCreate, client.PolicyUpdate,
	}.save(f, func(p *api.ACLPolicy) error {
		f.setText("name", &p.Name)
		f.setText("description", &p.Description)
		if f.edited("rules") {
			p.Rules = asInBrowser(f.PostForm.Get("rules"))
		}
		if _, err := acl.ParseRules(p.Rules); f.id == "" || err != nil {
			return nil //nolint:nilerr // the API reports the error
		}
		effects := renamed(f, api.BindingRuleBindTypePolicy, p.Name)
		if f.edited("rules") {
			effects.Own = ownLoss(f.Request, func(own *ownToken) { own.policies[p.ID] = p })
		}
		return confirmEffects(f.Request, effects)
	})
	if err != nil {
		return "", err
	}
	return made.ID, nil
}

// renamed returns the effects of a new name for a policy or role.
func renamed(f *form, kind api.BindingRuleBindType, name string) traffic.Effects {
	if tenancy.SameName(name, f.shown.Name) {
		return traffic.Effects{}
	}
	return traffic.Effects{
		Users:  []traffic.Objects{rulesThatBind(f.Request, kind, f.shown.Name)},
		Result: "They keep the old name, so new logins do not get this " + string(kind) + ".",
	}
}
