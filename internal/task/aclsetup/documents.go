package aclsetup

import (
	"cmp"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/taskrole"
)

// Tags of a task's IAM role.
const (
	TagServiceName = taskrole.TagServiceName
	TagNamespace   = taskrole.TagNamespace
	TagGatewayKind = taskrole.TagGatewayKind
)

// Keys of a login's metadata, which identify the task of the token.
const (
	MetaTask    = "consul.hashicorp.com/task-id"
	MetaCluster = "consul.hashicorp.com/cluster"
)

// Default names of the auth methods, as in the documentation.
const (
	DefaultClientMethod  = "iam-ecs-client-token"
	DefaultServiceMethod = "iam-ecs-service-token"
	DefaultRolePath      = "/consul-ecs/" // of task roles
)

// Names are the names of the ACL objects for logins of tasks.
type Names struct {
	// The auth method for the tokens of client agents. Default: `iam-ecs-client-token`.
	ClientMethod string `json:"client_method"`
	// The auth method for the tokens of services. Default: `iam-ecs-service-token`.
	ServiceMethod string `json:"service_method"`
	// The policy of client agents. Default: `consul-ecs-client-policy`.
	ClientPolicy string `json:"client_policy"`
	// The ACL role of client agents. Default: `consul-ecs-client-role`.
	ClientRole string `json:"client_role"`
}

// OrDefault returns n with the default names in place of empty ones.
func (n Names) OrDefault() Names {
	return Names{
		ClientMethod:  cmp.Or(n.ClientMethod, DefaultClientMethod),
		ServiceMethod: cmp.Or(n.ServiceMethod, DefaultServiceMethod),
		ClientPolicy:  cmp.Or(n.ClientPolicy, "consul-ecs-client-policy"),
		ClientRole:    cmp.Or(n.ClientRole, "consul-ecs-client-role"),
	}
}

// Tasks creates the ACL objects for logins of tasks, as the documentation describes them.
type Tasks struct {
	Names     Names
	Partition string   // "" without partitions
	Trusted   []string // ARNs of IAM roles
}

// ClientMethod returns the auth method for the tokens of tasks' client agents.
func (t Tasks) ClientMethod() api.ACLAuthMethod { return t.method(t.Names.ClientMethod, "client") }

// ServiceMethod returns the auth method for the tokens of tasks' services. Of the role's tags it reads only the service
// name.
func (t Tasks) ServiceMethod() api.ACLAuthMethod {
	m := t.method(t.Names.ServiceMethod, "service")
	m.Config["IAMEntityTags"] = []string{TagServiceName}
	return m
}

func (t Tasks) method(name, what string) api.ACLAuthMethod {
	return api.ACLAuthMethod{
		Name: name, Type: "aws-iam", Description: "AWS IAM auth method for ECS " + what + " tokens", Partition: t.Partition,
		Config: map[string]any{boundARNs: t.Trusted, "EnableIAMEntityDetails": true, leaseMetaKey: MetaTask},
	}
}

// NamespaceRules returns the rules for selecting a service's namespace by a tag of the task's IAM role. The auth method
// has to read this tag.
func NamespaceRules() []*api.ACLAuthMethodNamespaceRule {
	return []*api.ACLAuthMethodNamespaceRule{{
		Selector:      fmt.Sprintf(`entity_tags[%q] != ""`, TagNamespace),
		BindNamespace: "${entity_tags." + TagNamespace + "}",
	}}
}

// ClientPolicy returns the policy of client agents: write access to all nodes of the partition.
func (t Tasks) ClientPolicy() api.ACLPolicy {
	rules := "node_prefix \"\" {\n  policy = \"write\"\n}\nservice_prefix \"\" {\n  policy = \"read\"\n}\n"
	if t.Partition != "" {
		rules = fmt.Sprintf("partition %q {\n  node_prefix \"\" {\n    policy = \"write\"\n  }\n  namespace_prefix \"\" {\n"+
			"    service_prefix \"\" {\n      policy = \"read\"\n    }\n  }\n}\n", t.Partition)
	}
	return api.ACLPolicy{Name: t.Names.ClientPolicy, Description: "Consul Client Token Policy for ECS", Rules: rules, Partition: t.Partition}
}

// ClientRole returns the role of client agents, with a policy.
func (t Tasks) ClientRole() api.ACLRole {
	return api.ACLRole{
		Name: t.Names.ClientRole, Description: "Consul Client Token Role for ECS",
		Policies: []*api.ACLLink{{Name: t.Names.ClientPolicy}}, Partition: t.Partition,
	}
}

// ClientRule returns the binding rule for the role of client agents.
func (t Tasks) ClientRule() api.ACLBindingRule {
	return api.ACLBindingRule{
		AuthMethod: t.Names.ClientMethod, BindType: api.BindingRuleBindTypeRole, BindName: t.Names.ClientRole,
		Description: "Bind a policy for Consul clients on ECS", Partition: t.Partition,
	}
}

// ServiceRule returns the binding rule that grants a task the identity of the service in the role's tag.
func (t Tasks) ServiceRule() api.ACLBindingRule {
	return api.ACLBindingRule{
		AuthMethod: t.Names.ServiceMethod, BindType: api.BindingRuleBindTypeService, BindName: "${entity_tags." + TagServiceName + "}",
		Description: "Bind a service identity from IAM role tag for ECS", Partition: t.Partition,
	}
}
