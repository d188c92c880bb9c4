package objects

import (
	"bytes"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// rules are the binding rules of an auth method.
type rules struct {
	Method string
	Rows   []row
}

var authMethods = kind{
	singular: "auth method", plural: "auth methods", group: "Access", columns: []string{"Name", "Type", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.ACL().AuthMethodList(r.Follow())
		return rowsOf(all, func(m *api.ACLAuthMethodListEntry) row {
			return row{ID: m.Name, Cells: []string{m.Name, m.Type, m.Description}}
		}), err
	},
	read:  readAuthMethod,
	write: writeAuthMethod,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		rules := readObjects(f.Request, "Binding rules", "/v1/acl/binding-rules", url.Values{"authmethod": {f.id}}, ruleName)
		err := confirmEffects(f.Request, traffic.Effects{
			Deleted: []traffic.Objects{loginsOf(f.Request, f.id), rules},
			Own:     ownDeletion(f.Request, func(t *api.ACLToken) bool { return issuedBy(f.Request, t, f.id) }),
		})
		if err == nil {
			_, err = f.Client.ACL().AuthMethodDelete(f.id, unchanged)
		}
		return err
	},
}

func readAuthMethod(r *frame.Request, id string) (*object, error) {
	if id == "" {
		return &object{Fields: append([]field{
			{Name: "name", Label: "Name", Required: true},
			{Name: "type", Label: "Type", Choice: []string{"aws-iam", "jwt", "oidc", "kubernetes"}},
		}, methodFields(r, &api.ACLAuthMethod{Config: map[string]any{}})...)}, nil
	}
	m, _, err := r.Client.ACL().AuthMethodRead(id, r.Follow())
	if m == nil || err != nil {
		return nil, err
	}
	found, _, err := r.Client.ACL().BindingRuleList(id, nil)
	if err != nil {
		return nil, err
	}
	return &object{
		Name: m.Name, Index: m.ModifyIndex, Properties: []property{{"Type", m.Type}, {"Tokens", m.TokenLocality}}, Fields: methodFields(r, m),
		Rules: &rules{m.Name, rowsOf(found, ruleRow)},
	}, nil
}

func methodFields(r *frame.Request, m *api.ACLAuthMethod) []field {
	var config bytes.Buffer
	out := json.NewEncoder(&config)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false) // keeps < and & readable
	_ = out.Encode(m.Config) // decoded from JSON, so it can be encoded
	life := ""
	if m.MaxTokenTTL != 0 {
		life = m.MaxTokenTTL.String()
	}
	fields := []field{
		{Name: "description", Label: "Description", Value: m.Description},
		{Name: "ttl", Label: "Maximum token TTL", Value: life, Note: "Such as 8h or 30 days; empty for no limit"},
		{Name: "config", Label: "Configuration", Value: strings.TrimSpace(config.String()), Lines: 12, Note: "JSON"},
	}
	if r.Namespace() != tenancy.DefaultName { // only there may a method have namespace rules
		return fields
	}
	for i, rule := range slices.Concat(m.NamespaceRules, []*api.ACLAuthMethodNamespaceRule{{}}) {
		selector, namespace := namespaceRuleFields(i)
		label := "Namespace rule " + strconv.Itoa(i+1)
		fields = append(fields, field{Name: selector, Label: label + ": selector", Value: rule.Selector},
			field{Name: namespace, Label: label + ": namespace", Value: rule.BindNamespace})
	}
	fields[len(fields)-1].Note = "Optional. A login's token is created in the namespace of the first rule whose selector matches, such " +
		"as ${entity_tags.team}; an empty selector matches every login. Save to get fields for another rule. Empty both to remove one"
	return fields
}

// namespaceRuleFields returns the names of the fields for the namespace rule with an index.
func namespaceRuleFields(i int) (selector, namespace string) {
	prefix := "rule-" + strconv.Itoa(i+1)
	return prefix + "-selector", prefix + "-namespace"
}

func editedNamespaceRules(f *form, before []*api.ACLAuthMethodNamespaceRule) (all []*api.ACLAuthMethodNamespaceRule) {
	for i, rule := range slices.Concat(before, []*api.ACLAuthMethodNamespaceRule{{}}) {
		selector, namespace := namespaceRuleFields(i)
		f.setText(selector, &rule.Selector)
		f.setText(namespace, &rule.BindNamespace)
		if *rule != (api.ACLAuthMethodNamespaceRule{}) {
			all = append(all, rule)
		}
	}
	return all
}

func writeAuthMethod(f *form) (string, error) {
	acl := f.Client.ACL()
	made, err := storage[api.ACLAuthMethod]{
		acl.AuthMethodRead, func(m *api.ACLAuthMethod) uint64 { return m.ModifyIndex }, acl.AuthMethodCreate, acl.AuthMethodUpdate,
	}.save(f, func(m *api.ACLAuthMethod) error {
		f.setText("name", &m.Name)
		f.setText("type", &m.Type)
		f.setText("description", &m.Description)
		m.NamespaceRules = editedNamespaceRules(f, m.NamespaceRules)
		if err := f.setDuration("ttl", "Maximum token TTL", &m.MaxTokenTTL); err != nil {
			return err
		}
		forPeople := hasConfigKey(m, people.ConfigKey)
		if err := setConfig(f, m); err != nil || !forPeople {
			return err
		}
		return confirmEffects(f.Request, traffic.Effects{Own: ownDeletion(f.Request, func(t *api.ACLToken) bool {
			return issuedBy(f.Request, t, m.Name) && losesRole(t, m)
		})})
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}

func setConfig(f *form, m *api.ACLAuthMethod) error {
	if f.edited("config") {
		m.Config = nil
		if err := json.Unmarshal([]byte(f.PostForm.Get("config")), &m.Config); err != nil {
			return frame.Invalid("“Configuration” is not a JSON object: " + err.Error())
		}
	}
	for key, value := range m.Config {
		if value == any(logging.Hidden) {
			return frame.Invalid("Nothing was saved: " + key + " is hidden from your token, and would be lost. Enter its value again.")
		}
	}
	return nil
}

// hasConfigKey reports whether the configuration has a key, in any case.
func hasConfigKey(m *api.ACLAuthMethod, key string) bool {
	return (&authmethod.Method{Config: m.Config}).HasConfigKey(key)
}

// losesRole reports whether a person's token has a role that the method does not give any more, for which the servers delete it.
func losesRole(t *api.ACLToken, m *api.ACLAuthMethod) bool {
	mapping, err := people.MappingOf(m.Config)
	if err != nil {
		return false // the API refuses the change
	}
	_, caller, _ := people.ParseDescription(t.Description)
	roles := mapping.Roles(caller)
	isLost := func(link *api.ACLLink) bool { return people.IsBuiltin(link.Name) && !people.Covers(roles, link.Name) }
	return len(roles) == 0 || slices.ContainsFunc(t.Roles, isLost)
}
