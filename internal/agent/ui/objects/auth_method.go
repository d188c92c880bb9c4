package objects

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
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
		return rowsOf(all, func(m *api.ACLAuthMethodListEntry) row { return row{m.Name, []string{m.Name, m.Type, m.Description}} }), err
	},
	read:  readAuthMethod,
	write: writeAuthMethod,
	remove: func(r *frame.Request, id string) error {
		_, err := r.Client.ACL().AuthMethodDelete(id, nil)
		return err
	},
}

func readAuthMethod(r *frame.Request, id string) (*object, error) {
	if id == "" {
		return &object{Fields: append([]field{
			{Name: "name", Label: "Name", Required: true},
			{Name: "type", Label: "Type", Choice: []string{"aws-iam", "jwt", "oidc", "kubernetes"}},
		}, methodFields(&api.ACLAuthMethod{Config: map[string]any{}})...)}, nil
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
		Name: m.Name, Index: m.ModifyIndex, Properties: []property{{"Type", m.Type}, {"Tokens", m.TokenLocality}}, Fields: methodFields(m),
		Rules: &rules{m.Name, rowsOf(found, ruleRow)},
	}, nil
}

func methodFields(m *api.ACLAuthMethod) []field {
	var config bytes.Buffer
	out := json.NewEncoder(&config)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false) // keeps < and & readable
	_ = out.Encode(m.Config) // decoded from JSON, so it can be encoded
	life := ""
	if m.MaxTokenTTL != 0 {
		life = m.MaxTokenTTL.String()
	}
	return []field{
		{Name: "description", Label: "Description", Value: m.Description},
		{Name: "ttl", Label: "Maximum token TTL", Value: life, Note: "Such as 8h; empty for no limit"},
		{Name: "config", Label: "Configuration", Value: strings.TrimSpace(config.String()), Lines: 12, Note: "JSON"},
	}
}

func writeAuthMethod(r *frame.Request, id string) (string, error) {
	acl := r.Client.ACL()
	made, err := storage[api.ACLAuthMethod]{
		"auth method", acl.AuthMethodRead, func(m *api.ACLAuthMethod) uint64 { return m.ModifyIndex }, acl.AuthMethodCreate, acl.AuthMethodUpdate,
	}.save(r, id, func(m *api.ACLAuthMethod) (err error) {
		if id == "" {
			m.Name, m.Type = value(r, "name"), value(r, "type")
		}
		if m.MaxTokenTTL, err = duration(r, "ttl", "Maximum token TTL"); err != nil {
			return err
		}
		m.Description, m.Config = value(r, "description"), nil
		if err := json.Unmarshal([]byte(r.PostForm.Get("config")), &m.Config); err != nil {
			return frame.Invalid("“Configuration” is not a JSON object: " + err.Error())
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}
