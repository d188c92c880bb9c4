package objects

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var bindingRules = kind{
	singular: "binding rule", plural: "binding rules", group: "Access", columns: []string{"Grants", "Auth method", "Selector"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().BindingRuleList("", r.Follow())
		return rowsOf(all, ruleRow), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		b := &api.ACLBindingRule{AuthMethod: r.Get("method")}
		if id != "" {
			var err error
			if b, _, err = r.Client.ACL().BindingRuleRead(id, r.Follow()); b == nil || err != nil {
				return nil, err
			}
		}
		t := &object{Index: b.ModifyIndex, Properties: []property{{"ID", b.ID}, {"Auth method", b.AuthMethod}}, Fields: []field{
			{Name: "type", Label: "Bind type", Value: string(b.BindType), Choice: []string{"service", "node", "role", "policy", "templated-policy"}},
			{Name: "bind", Label: "Bind name", Value: b.BindName, Required: true,
				Note: "May contain identity attributes from the auth method, such as ${entity_name}"},
			{Name: "variable", Label: "Template variable “name”", Value: variableOf(b),
				Note: "Only for templated policies; for builtin/service, the service name. May contain identity attributes from the auth method"},
			{Name: "selector", Label: "Selector", Value: b.Selector, Lines: 3,
				Note: "A filter expression on identity attributes that selects the logins for this rule; empty matches every login"},
			{Name: "description", Label: "Description", Value: b.Description},
		}}
		if id != "" {
			t.Name = ruleName(b)
			t.unknown = ruleRow(b).unknown
		} else if b.AuthMethod == "" {
			t.Fields = append([]field{{Name: "method", Label: "Auth method", Required: true}}, t.Fields...)
		}
		return t, nil
	},
	write: writeBindingRule,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		b, _, err := f.Client.ACL().BindingRuleRead(f.id, f.Once())
		if err == nil && b != nil {
			logins := loginsOf(f.Request, b.AuthMethod)
			logins.What = "Logins with the auth method " + b.AuthMethod
			err = confirmEffects(f.Request, traffic.Effects{
				Users:  []traffic.Objects{logins},
				Result: "Their tokens stay as they are. New logins do not get what this rule grants, and fail if no other rule matches.",
			})
		}
		if err == nil {
			_, err = f.Client.ACL().BindingRuleDelete(f.id, unchanged)
		}
		return err
	},
}

// unknownBinding returns the notice for a rule whose role, policy or service does not exist, else nil. Logins ignore a missing one.
func unknownBinding(l *lookup, b *api.ACLBindingRule) *frame.Unknown {
	if strings.Contains(b.BindName, "${") {
		return nil
	}
	r := l.r
	m := once(l, "auth method "+b.AuthMethod, func() *api.ACLAuthMethod {
		m, _, _ := r.Client.ACL().AuthMethodRead(b.AuthMethod, r.Once()) // without it, nothing is known to be missing
		return m
	})
	if m == nil {
		return nil
	}
	q := r.Once()
	otherNamespaces := len(m.NamespaceRules) > 0 || hasConfigKey(m, "MapNamespaces") || hasConfigKey(m, "TaskRoles")
	if otherNamespaces && r.Namespace() == tenancy.DefaultName {
		q.Namespace = tenancy.Wildcard // the name is looked up in the namespace of each token
	}
	if b.BindType == api.BindingRuleBindTypeService && q.Namespace == "" {
		return l.service(r.PageService(b.BindName))
	}
	path := map[api.BindingRuleBindType]string{
		api.BindingRuleBindTypeRole: "/v1/acl/roles", api.BindingRuleBindTypePolicy: "/v1/acl/policies",
	}[b.BindType]
	if path == "" {
		return nil
	}

	type listed struct{ ID, Name, Namespace string }
	all := once(l, path+"?"+q.Namespace, func() []listed {
		all := []listed{}
		if meta, err := r.Client.Raw().Query(path, &all, q); err != nil || meta.ResultsFilteredByACLs {
			return nil
		}
		return all
	})
	if all == nil {
		return nil
	}
	names := namesOf(all, func(one listed) string { return one.Name })
	return frame.UnknownAmong(string(b.BindType), b.BindName, names, func(name string) string {
		one := all[slices.Index(names, name)]
		return r.Link(string(b.BindType), "id", one.ID, "ns", one.Namespace)
	})
}

func variableOf(b *api.ACLBindingRule) string {
	if b.BindVars == nil {
		return ""
	}
	return b.BindVars.Name
}

func ruleName(b *api.ACLBindingRule) string { return string(b.BindType) + " " + b.BindName }

func ruleRow(b *api.ACLBindingRule) row {
	return row{
		ID: b.ID, Cells: []string{ruleName(b), b.AuthMethod, cmp.Or(b.Selector, "every login")},
		unknown: func(l *lookup) []*frame.Unknown { return []*frame.Unknown{unknownBinding(l, b)} },
	}
}

func writeBindingRule(f *form) (string, error) {
	acl := f.Client.ACL()
	made, err := storage[api.ACLBindingRule]{
		acl.BindingRuleRead, func(b *api.ACLBindingRule) uint64 { return b.ModifyIndex }, acl.BindingRuleCreate, acl.BindingRuleUpdate,
	}.save(f, func(b *api.ACLBindingRule) error {
		if f.id == "" {
			b.AuthMethod = cmp.Or(f.Get("method"), f.value("method"))
		}
		variable := variableOf(b)
		f.setText("type", (*string)(&b.BindType))
		f.setText("bind", &b.BindName)
		f.setText("variable", &variable)
		f.setText("selector", &b.Selector)
		f.setText("description", &b.Description)
		b.BindVars = nil
		if variable != "" && b.BindType == api.BindingRuleBindTypeTemplatedPolicy { // the browser also sends the variable for other types
			b.BindVars = &api.ACLTemplatedPolicyVariables{Name: variable}
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.ID, nil
}
