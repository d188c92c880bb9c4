package setup

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const (
	owner = "lictor setup" // of the file's trust by tags and by list

	// noRole does not exist: an auth method needs a trusted ARN. With aclsetup.PlaceholderRole, a controller would add its binding rules.
	noRole = "arn:aws:iam::000000000000:role/none"
)

// trust returns the file's trust by tags and by list.
func (f *SetupFile) trust() taskrole.Trust {
	t := taskrole.Trust{Cluster: f.Cluster}
	if f.Roles != nil {
		t.Roles = *f.Roles
	}
	if f.Cluster != "" {
		for _, id := range f.accounts() {
			t.Accounts = append(t.Accounts, taskrole.AccountARN(awsiam.PartitionOf(f.Region), id))
		}
	}
	return t
}

// resources returns the ACL objects for the file.
func (f *SetupFile) resources() aclsetup.Resources {
	if f.noTasks {
		return aclsetup.Resources{}
	}
	t := aclsetup.Tasks{Names: f.Names, Partition: f.Partition}
	if f.onlyLogins {
		return aclsetup.Resources{Methods: []api.ACLAuthMethod{t.ClientMethod(), t.ServiceMethod()}, Logins: f.logins(), OnlyLogins: true}
	}
	for _, id := range f.accounts() {
		t.Trusted = append(t.Trusted, "arn:"+awsiam.PartitionOf(f.Region)+":iam::"+id+":role"+f.RolePath+"*")
	}
	if len(t.Trusted) == 0 {
		t.Trusted = []string{noRole}
	}
	services := t.ServiceMethod()
	if f.Namespaces {
		services.Config["IAMEntityTags"] = []string{aclsetup.TagServiceName, aclsetup.TagNamespace}
		services.NamespaceRules = aclsetup.NamespaceRules()
	}
	f.addControllerTags(&services)
	clients := t.ClientMethod()
	if f.Issuers != nil {
		services.Config["WebIdentityIssuers"], clients.Config["WebIdentityIssuers"] = f.issuers(), f.issuers()
		if f.ClientPolicy == ownNode {
			clients.Config["WebIdentityIssuers"] = []string{} // the binding rule uses the name of the session, which such tokens do not contain
		}
	}
	r := aclsetup.Resources{
		Methods: []api.ACLAuthMethod{f.withTokenSettings(clients), f.withTokenSettings(services)},
		TaskRoles: &aclsetup.TaskRoles{
			Owner: owner, Trust: f.trust(), OnlyList: f.Accounts == nil, KeepList: f.Roles == nil,
			ClientMethod: clients.Name, ClientRoles: f.ClientAgentRoles,
		},
		Logins: f.logins(), KeepTrusted: f.Accounts == nil, KeepPolicies: true, ServiceMethod: services.Name,
		Rules: []api.ACLBindingRule{t.ServiceRule()}, MoreRules: f.controllerRules(),
	}
	if f.Partition != "" {
		r.Partition = &api.Partition{Name: f.Partition}
	}
	f.addClients(&r, t)
	return r
}

// addClients adds what the logins of client agents grant.
func (f *SetupFile) addClients(r *aclsetup.Resources, t aclsetup.Tasks) {
	if !f.hasClients {
		r.OptionalMethod = t.Names.ClientMethod
	}
	if !f.hasClients && f.keepClients {
		return
	}

	client, other := ownNodeRule(t), t.ClientRule()
	if f.ClientPolicy == anyNode {
		r.Policies, r.Roles = []api.ACLPolicy{t.ClientPolicy()}, []api.ACLRole{t.ClientRole()}
		for _, t.Partition = range []string{"", cmp.Or(f.Partition, tenancy.DefaultName)} {
			r.ReplacedRules = append(r.ReplacedRules, t.ClientPolicy().Rules)
		}
		client, other = other, client
	}
	r.Rules = slices.Insert(r.Rules, 0, client)
	if !f.keepClients {
		r.Obsolete = []api.ACLBindingRule{other}
	}
}

// withTokenSettings adds the file's settings for tokens and signatures to an auth method.
func (f *SetupFile) withTokenSettings(m api.ACLAuthMethod) api.ACLAuthMethod {
	m.MaxTokenTTL = f.ttl
	m.Config["SingleUseTokens"] = f.SingleUse != nil && *f.SingleUse
	return m
}

// ownNodeRule grants a task's agent write access to the node with the task's name. STS proves this name.
func ownNodeRule(t aclsetup.Tasks) api.ACLBindingRule {
	return api.ACLBindingRule{
		AuthMethod: t.Names.ClientMethod, BindType: api.BindingRuleBindTypeNode, BindName: "${session_name}",
		Description: "Bind a node identity to the task, for ECS", Partition: t.Partition,
	}
}

// terraform returns the resources as Terraform code for the consul and aws providers.
func (f *SetupFile) terraform() string {
	r := f.resources()
	var b strings.Builder
	block := func(kind, name string, lines ...string) {
		fmt.Fprintf(&b, "resource %q %q {\n", kind, name)
		for _, line := range alignArguments(slices.DeleteFunc(lines, func(line string) bool { return line == "" })) {
			fmt.Fprintf(&b, "  %s\n", line)
		}
		b.WriteString("}\n\n")
	}
	labels := map[string]string{f.Names.ClientMethod: "clients", f.Names.ServiceMethod: "services"}
	if r.OptionalMethod != "" {
		r.Methods, r.Rules, r.Policies, r.Roles = r.Methods[1:], r.Rules[len(r.Rules)-1:], nil, nil
	}
	locals := map[string]string{}
	b.WriteString(terraformTrust("task_roles", f.trust()))
	for _, m := range r.Methods {
		locals[m.Name] = "task_roles"
		if trust := r.TaskRoles.In(m); !reflect.DeepEqual(trust.Roles, f.trust().Roles) && len(f.trust().Roles) > 0 {
			locals[m.Name] = "client_roles"
			b.WriteString(terraformTrust("client_roles", trust))
		}
	}
	partition := ""
	if f.Partition == tenancy.DefaultName {
		partition = "partition = " + quote(f.Partition) // the default partition always exists, and cannot be destroyed
	} else if f.Partition != "" {
		block("consul_admin_partition", "tasks", fmt.Sprintf("name = %s", quote(f.Partition)))
		partition = "partition = consul_admin_partition.tasks.name"
	}
	for _, p := range r.Policies {
		block("consul_acl_policy", "clients", "name = "+quote(p.Name), "description = "+quote(p.Description), partition,
			"rules = <<-EOT\n"+indent(p.Rules, "    ")+"  EOT")
	}
	for _, role := range r.Roles {
		block("consul_acl_role", "clients", "name = "+quote(role.Name), "description = "+quote(role.Description), partition,
			"policies = [consul_acl_policy.clients.id]")
	}
	for _, m := range r.Methods {
		m = r.Logins.NewMethod(m)
		if !r.TaskRoles.In(m).IsEmpty() {
			m.Config[taskrole.ConfigKey] = tfExpression("{ " + quote(owner) + " = local." + locals[m.Name] + " }")
		}
		lines := []string{
			"name = " + quote(m.Name), "type = " + quote(m.Type), "description = " + quote(m.Description), partition,
			"config_json = jsonencode(" + tfValue(m.Config) + ")",
		}
		if m.MaxTokenTTL > 0 {
			lines = append(lines, "max_token_ttl = "+quote(m.MaxTokenTTL.String()))
		}
		for _, rule := range m.NamespaceRules {
			lines = append(lines, "namespace_rule {", "  selector = "+quote(rule.Selector), "  bind_namespace = "+quote(rule.BindNamespace), "}")
		}
		block("consul_acl_auth_method", labels[m.Name], lines...)
	}
	for _, rule := range r.Rules {
		label := labels[rule.AuthMethod]
		name := quote(rule.BindName)
		if rule.BindType == api.BindingRuleBindTypeRole {
			name = "consul_acl_role.clients.name"
		}
		block("consul_acl_binding_rule", label, "auth_method = consul_acl_auth_method."+label+".name",
			"bind_type = "+quote(string(rule.BindType)), "bind_name = "+name, "description = "+quote(rule.Description), partition)
	}
	f.terraformPeople(block)
	f.terraformSecrets(block)
	return strings.TrimSuffix(b.String(), "\n")
}

// tfExpression is Terraform code, which tfValue does not quote.
type tfExpression string

// terraformTrust returns a local value, with a line for each role; "" for an empty trust.
func terraformTrust(name string, t taskrole.Trust) string {
	if t.IsEmpty() {
		return ""
	}
	var lines, roles []string
	if t.Cluster != "" {
		lines = alignArguments([]string{"Cluster = " + quote(t.Cluster), "Accounts = " + tfValue(t.Accounts)})
	}
	for _, arn := range slices.Sorted(maps.Keys(t.Roles)) {
		roles = append(roles, "  "+quote(arn)+" = "+tfValue(t.Roles[arn]))
	}
	if len(roles) > 0 {
		lines = slices.Concat(lines, []string{"Roles = {"}, alignArguments(roles), []string{"}"})
	}
	return "locals {\n  " + name + " = {\n" + indent(strings.Join(lines, "\n"), "    ") + "  }\n}\n\n"
}

// alignArguments aligns the equals signs of consecutive arguments like terraform fmt.
func alignArguments(lines []string) []string {
	for first := 0; first < len(lines); {
		end, width := first, 0
		for ; end < len(lines) && strings.Contains(lines[end], " = "); end++ {
			width = max(width, strings.Index(lines[end], " = "))
		}
		for i := first; i < end; i++ {
			name, value, _ := strings.Cut(lines[i], " = ")
			lines[i] = fmt.Sprintf("%-*s = %s", width, name, value)
		}
		first = end + 1
	}
	return lines
}

func (f *SetupFile) terraformSecrets(block func(kind, name string, lines ...string)) {
	if f.Secrets == nil {
		return
	}
	region := ""
	if f.regional {
		region = "region = " + quote(f.Region)
	}
	for _, s := range f.Secrets.list() {
		label := strings.ReplaceAll(s.suffix, "-", "_")
		content := fmt.Sprintf("trimspace(file(%s))", quote(s.file))
		if f.Secrets.Store == parameterStore {
			block("aws_ssm_parameter", label, region, "name = "+quote(f.Secrets.nameOf(s)), `type = "SecureString"`, `tier = "Intelligent-Tiering"`, "value = "+content)
			continue
		}
		block("aws_secretsmanager_secret", label, region, "name = "+quote(f.Secrets.nameOf(s)))
		block("aws_secretsmanager_secret_version", label, region, "secret_id = aws_secretsmanager_secret."+label+".id", "secret_string = "+content)
	}
}

// quote returns a Terraform string literal, with ${ and %{ escaped.
func quote(s string) string {
	var b strings.Builder
	for _, r := range strings.NewReplacer("${", "$${", "%{", "%%{").Replace(s) {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r) // Terraform does not support Go's \x escapes
		}
	}
	return `"` + b.String() + `"`
}

func tfValue(v any) string {
	switch v := v.(type) {
	case map[string]any:
		var parts []string
		for _, key := range slices.Sorted(maps.Keys(v)) {
			name := key
			if strings.ContainsAny(key, " :") {
				name = quote(key)
			}
			parts = append(parts, name+" = "+tfValue(v[key]))
		}
		return "{ " + strings.Join(parts, ", ") + " }"
	case []string:
		quoted := make([]string, len(v))
		for i, s := range v {
			quoted[i] = quote(s)
		}
		return "[" + strings.Join(quoted, ", ") + "]"
	case string:
		return quote(v)
	default:
		return fmt.Sprint(v)
	}
}

func indent(text, by string) string {
	return by + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+by) + "\n"
}
