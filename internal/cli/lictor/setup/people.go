package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

var validServerID = regexp.MustCompile(`^[!-~]*$`)

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// hasPeople reports whether the file replaces the mapping of people. A file for one partition's tasks leaves it unchanged.
func (f *SetupFile) hasPeople() bool {
	return f.Viewers != nil || f.Operators != nil || f.NamespaceOperators != nil || f.Admins != nil || f.CallAs != nil
}

func (f *SetupFile) people() aclsetup.People {
	return aclsetup.People{
		Owner: owner, ServerID: f.ServerID, Viewers: valueOf(f.Viewers), Operators: valueOf(f.Operators), Admins: valueOf(f.Admins),
		NamespaceOperators: valueOf(f.NamespaceOperators), CallAs: valueOf(f.CallAs),
	}
}

func (f *SetupFile) checkPeople() error {
	if !validServerID.MatchString(f.ServerID) {
		return fmt.Errorf("server_id: %q may contain only printable ASCII characters without spaces", f.ServerID)
	}
	return f.people().Validate()
}

func (f *SetupFile) planPeople(ctx context.Context, client *api.Client, destroy bool) ([]aclsetup.Change, error) {
	switch {
	case !f.hasPeople():
		return nil, nil
	case destroy:
		return aclsetup.People{Owner: owner}.Plan(ctx, client)
	}
	return f.people().Plan(ctx, client)
}

// warnOfPeople prints what is valid in the mapping, but likely a mistake.
func (f *SetupFile) warnOfPeople(ctx context.Context, env *command.Env, c *lictor.Conn, destroy bool) error {
	client, err := c.Open(env)
	if err != nil || !f.hasPeople() {
		return err
	}
	in := func(partition string) *api.QueryOptions {
		return (&api.QueryOptions{Partition: partition, Namespace: tenancy.DefaultName}).WithContext(ctx)
	}
	if m, _, _ := client.ACL().AuthMethodRead(people.Method, in(tenancy.DefaultName)); m != nil && (destroy || len(valueOf(f.Admins)) == 0) {
		stored, _ := people.MappingOf(m.Config) // the plan has reported both errors
		maps.DeleteFunc(stored, func(_ string, grants people.Grants) bool {
			return !slices.Contains(slices.Concat(slices.Collect(maps.Values(grants))...), people.Admin)
		})
		if len(stored) == 1 && stored[owner] != nil {
			fmt.Fprintln(env.Err, "Warning: no admin remains, so the next change of roles needs the management token")
		}
	}
	if destroy {
		return nil
	}
	for _, warning := range f.people().Warnings() {
		command.Fprintf(env.Err, "Warning: %s\n", warning)
	}
	for _, role := range f.people().Resources().Roles {
		if name, ok := people.CallNameOf(role.Name); ok {
			f.warnOfService(ctx, env, client, name)
		}
		s, scoped := people.ScopeOf(role.Name)
		if !scoped {
			continue
		}
		if found, _, err := client.Namespaces().Read(s.Namespace, in(s.Partition)); err != nil {
			command.Fprintf(env.Err, "Warning: namespace_operators: cannot read the namespace %s: %v\n", s, err)
		} else if found == nil {
			command.Fprintf(env.Err, "Warning: namespace_operators: the namespace %s does not exist yet; check its spelling and partition\n", s)
		}
	}
	return nil
}

// warnOfService reports a name of call_as that a service has too.
func (f *SetupFile) warnOfService(ctx context.Context, env *command.Env, client *api.Client, name people.CallName) {
	found, err := f.isService(ctx, client, name)
	if err != nil {
		command.Fprintf(env.Err, "Warning: call_as: cannot check whether %s is also the name of a service: %v\n", name, err)
	} else if found {
		command.Fprintf(env.Err, "Warning: call_as: %s is also the name of a service, so these people may call whatever it may, "+
			"and look like it to those that they call\n", name)
	}
}

// isService reports whether a name is registered, or listed for a task role in the file or in an auth method.
func (f *SetupFile) isService(ctx context.Context, client *api.Client, name people.CallName) (bool, error) {
	var listed []taskrole.Entry
	if name.Partition == cmp.Or(f.Partition, tenancy.DefaultName) {
		policy, err := taskrole.NewPolicy(nil, map[string]taskrole.Trust{owner: f.trust()})
		if err != nil {
			return false, err
		}
		listed = policy.Entries()
	}
	in := (&api.QueryOptions{Partition: name.Partition, Namespace: tenancy.DefaultName}).WithContext(ctx)
	method, _, err := client.ACL().AuthMethodRead(f.Names.ServiceMethod, in)
	if err != nil && !aclsetup.IsMissing(err) {
		return false, err
	}
	if method != nil {
		listed = append(listed, taskrole.ListedIn(method.Config)...)
	}
	isName := func(s taskrole.Service) bool { return s == taskrole.NewService(name.Name, name.Namespace, s.Gateway) }
	for _, entry := range listed {
		if slices.ContainsFunc(entry.Services, isName) {
			return true, nil
		}
	}

	in.Namespace = name.Namespace
	instances, _, err := client.Catalog().Service(name.Name, "", in)
	return len(instances) > 0, err
}

func (f *SetupFile) terraformPeople(block func(kind, name string, lines ...string)) {
	if f.people().IsEmpty() {
		return
	}
	r := f.people().Resources()
	policyIDs := map[string]string{people.Admin: `"00000000-0000-0000-0000-000000000001"`} // global-management
	for _, p := range r.Policies {
		block("consul_acl_policy", p.Name, "name = "+quote(p.Name), "description = "+quote(p.Description),
			"rules = <<-EOT\n"+indent(p.Rules, "    ")+"  EOT")
		policyIDs[p.Name] = "consul_acl_policy." + p.Name + ".id"
	}
	for _, role := range r.Roles {
		block("consul_acl_role", role.Name, "name = "+quote(role.Name), "description = "+quote(role.Description),
			"policies = ["+policyIDs[role.Name]+"]")
	}
	m, parts := r.Methods[0], map[string]any{}
	for key, stored := range m.Config[people.ConfigKey].(people.Stored) {
		grants := map[string]any{}
		for arn, roles := range stored {
			grants[arn] = roles
		}
		parts[key] = grants
	}
	m.Config[people.ConfigKey] = parts
	block("consul_acl_auth_method", "people", "name = "+quote(m.Name), "type = "+quote(m.Type), "description = "+quote(m.Description),
		"config_json = jsonencode("+tfValue(m.Config)+")", "max_token_ttl = "+quote(m.MaxTokenTTL.String()))
	for _, rule := range r.Rules {
		block("consul_acl_binding_rule", rule.BindName, "auth_method = consul_acl_auth_method.people.name", `bind_type = "role"`,
			"bind_name = consul_acl_role."+rule.BindName+".name", "selector = "+quote(rule.Selector), "description = "+quote(rule.Description))
	}
}
