package aclsetup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/taskrole"
)

// MetaServerID is the key in a login's metadata for the server ID that it has signed. Only programs that also sign each request
// anew and replace their tokens send it. It is a claim, for plans: no login depends on it.
const MetaServerID = "lictor/server-id"

// DeniedAdvice follows a list of tasks that could no longer log in.
const DeniedAdvice = "deploy them again with a current image and, if they set a server ID, with the new one; " + taskrole.WeakerAdvice

// loginToken is an entry of the list of tokens.
type loginToken struct {
	AuthMethod, Description, Principal string
	ServiceIdentities                  []api.ACLServiceIdentity
}

// DeniedTasks describes the running tasks that might no longer log in after the plan of r, one line each.
func (r Resources) DeniedTasks(ctx context.Context, client *api.Client) ([]string, error) {
	p := &planner{client: client, want: r}
	for _, step := range []func(context.Context) error{p.partition, p.resolveLogins} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	var all []string
	for _, want := range r.Methods {
		have, err := p.readMethod(ctx, want)
		if have != nil {
			var tasks []string
			tasks, err = p.deniedTasks(ctx, *have, p.merge(want)(*have))
			all = append(all, tasks...)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// deniedTasks describes the tasks with a token of the auth method have that are not known to meet what next adds.
func (p *planner) deniedTasks(ctx context.Context, have, next api.ACLAuthMethod) ([]string, error) {
	before, after := strictnessOf(have), strictnessOf(next)
	newID := before.ServerIDHeaderValue != after.ServerIDHeaderValue
	losesID := slices.ContainsFunc(before.OtherServerIDs, func(id string) bool { return !slices.Contains(after.serverIDs(), id) })
	stricter := !before.isStrict() || newID || losesID
	if !after.isStrict() || !stricter && slices.Equal(before.WeakerRoles.All(), after.WeakerRoles.All()) {
		return nil, nil
	}
	var tokens []loginToken
	if _, err := p.client.Raw().Query("/v1/acl/tokens", &tokens, queryOptions(ctx, have.Partition, "*")); err != nil {
		return nil, fmt.Errorf("failed to list the tokens of running tasks: %w", err)
	}
	var lines []string
	for _, t := range tokens {
		meta := t.meta()
		if !strings.EqualFold(t.AuthMethod, have.Name) || meta[MetaTask] == "" || !stricter && !t.hasRoleIn(before.WeakerRoles) {
			continue
		}
		var why string
		switch signed := cmp.Or(meta[MetaServerID], before.ServerIDHeaderValue); {
		case signed != "" && !slices.Contains(after.serverIDs(), signed):
			why = fmt.Sprintf("signs the server ID %q instead of %q", signed, after.ServerIDHeaderValue)
		case meta[MetaServerID] == "" && !t.hasRoleIn(after.WeakerRoles):
			why = "logged in with an older or the published image, with consul login, or before the upgrade of the servers"
		default:
			continue
		}
		lines = append(lines, fmt.Sprintf("%s, task %s: %s", t.services(), meta[MetaTask], why))
	}
	slices.Sort(lines)
	return slices.Compact(lines), nil
}

func (t loginToken) meta() (meta map[string]string) {
	_, text, _ := strings.Cut(t.Description, "token created via login: ")
	_ = json.Unmarshal([]byte(text), &meta) // other tokens belong to no task
	return meta
}

// hasRoleIn compares names, since a token does not record the account.
func (t loginToken) hasRoleIn(roles taskrole.WeakerRoles) bool {
	return slices.ContainsFunc(roles.All(), func(arn string) bool {
		role, _ := taskrole.ParseRole(arn)
		principal, name := strings.ToLower(t.Principal), strings.ToLower(role.Name)
		return strings.HasSuffix(principal, "("+name+")") || principal == name+" (iam role)" // the latter without a session
	})
}

func (t loginToken) services() string {
	var names []string
	for _, s := range t.ServiceIdentities {
		names = append(names, s.ServiceName)
	}
	return cmp.Or(strings.Join(names, " and "), t.AuthMethod)
}
