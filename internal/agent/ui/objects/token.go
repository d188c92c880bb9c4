package objects

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/lib/logging"
)

var tokens = kind{
	singular: "token", plural: "tokens", group: "Access", columns: []string{"Token", "Grants", "Created", "Expires"},
	listPart: listTokens,
	read: func(r *frame.Request, id string) (*object, error) {
		t := &api.ACLToken{}
		if id != "" {
			var err error
			if id == r.Accessor() { // needs no permission
				t, _, err = r.Client.ACL().TokenReadSelf(nil)
			} else {
				t, _, err = r.Client.ACL().TokenRead(id, frame.WithQuery(r.Follow(), url.Values{"redact": {""}}))
			}
			if t == nil || err != nil {
				return nil, err
			}
		}
		shown := &object{
			Index: t.ModifyIndex, Secret: id != "" && id != r.Accessor(),
			Properties: []property{
				{"Accessor", t.AccessorID}, {"Auth method", t.AuthMethod}, {"Templated policies", templateNames(t.TemplatedPolicies)},
				{"Expires", formatTime(t.ExpirationTime)},
			},
			Fields: []field{{Name: "description", Label: "Description", Value: t.Description}},
		}
		if t.AuthMethod == "" { // a task logs in before it registers
			shown.unknown = unknownIdentities(t.ServiceIdentities)
		}
		if id != "" {
			shown.Name = tokenName(t.Description, t.AccessorID)
			shown.Properties = append(shown.Properties, property{"Created", formatTime(&t.CreateTime)})
		}
		shown.Fields = append(shown.Fields, grantFields(r, t.Policies, t.ServiceIdentities, t.NodeIdentities)...)
		names, failed := roleNames(r)
		shown.Fields = append(shown.Fields, withOptions(field{Name: "roles", Label: "Roles", Value: linkNames(t.Roles, "\n"), Lines: 2, Note: "Names, one per line"}, names, failed))
		if id == "" {
			shown.Fields = append(shown.Fields, field{Name: "ttl", Label: "Expires after", Note: "Such as 8h or 30 days; empty for no expiration"})
		}
		return shown, nil
	},
	write:  writeToken,
	remove: removeToken,
}

func removeToken(f *form, unchanged *api.WriteOptions) error {
	t, _, err := f.Client.ACL().TokenRead(f.id, frame.WithQuery(f.Once(), url.Values{"redact": {""}}))
	if err == nil && t.AuthMethod != "" && t.AccessorID != f.Accessor() { // the API refuses to delete the caller's own token
		err = confirmEffects(f.Request, traffic.Effects{
			Users:  []traffic.Objects{{What: "Logins with the auth method " + t.AuthMethod, Names: []string{f.shown.Name}}},
			Result: "Its requests fail until it logs in again.",
		})
	}
	if err == nil {
		_, err = f.Client.ACL().TokenDelete(f.id, unchanged)
	}
	return err
}

func writeToken(f *form) (string, error) {
	acl := f.Client.ACL()
	made, err := storage[api.ACLToken]{
		acl.TokenRead, func(t *api.ACLToken) uint64 { return t.ModifyIndex }, acl.TokenCreate, acl.TokenUpdate,
	}.save(f, func(t *api.ACLToken) error {
		f.setText("description", &t.Description)
		t.Policies, t.Roles = f.editedLinks("policies", t.Policies), f.editedLinks("roles", t.Roles)
		t.ServiceIdentities, t.NodeIdentities = f.editedServices(t.ServiceIdentities), f.editedNodes(t.NodeIdentities)
		if f.id == "" {
			return f.setDuration("ttl", "Expires after", &t.ExpirationTTL)
		}
		if t.AccessorID != f.Accessor() {
			return nil
		}
		return confirmEffects(f.Request, traffic.Effects{Own: ownLoss(f.Request, func(own *ownToken) { own.token = *t })})
	})
	if err != nil {
		return "", err
	}
	return made.AccessorID, nil
}

// showSecret returns the secret of a token in the response to a form. The secret is in no address, so the browser's
// history does not have it.
func showSecret(r *frame.Request, id string) error {
	if id == r.Accessor() {
		return frame.Invalid("This is the token that you are logged in with, so its secret is not shown.")
	}
	t, _, err := r.Client.ACL().TokenRead(id, nil)
	if err != nil {
		return err
	}
	if t.SecretID == logging.Hidden {
		return frame.Denied("To view this token's secret, you need acl:write and every permission that this token has. " +
			"A login is never shown the management token or the secret of another login.")
	}
	r.Result = t.SecretID
	return nil
}

// loginMeta returns the metadata in the description of a token from a login, nil for other tokens.
func loginMeta(description string) (meta map[string]string) {
	if text, ok := strings.CutPrefix(description, "token created via login: "); !ok || json.Unmarshal([]byte(text), &meta) != nil {
		return nil
	}
	return meta
}

func tokenName(description, accessor string) string {
	meta := loginMeta(description)
	if meta == nil {
		return cmp.Or(description, accessor)
	}
	name := "Login"
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		name += ", " + path.Base(key) + " " + path.Base(meta[key]) // of an ARN or a path, the last element differs
	}
	return shortenIDs(name)
}

// formatTime formats a time, "" for none.
func formatTime(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04 UTC")
}
