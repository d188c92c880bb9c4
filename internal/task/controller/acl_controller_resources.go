package controller

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/aclsetup"
)

// resources returns the ACL objects for logins of tasks.
func (c *controller) resources() aclsetup.Resources {
	// The controllers of the control plane are one owner, so each has to want the paths of all.
	paths := withCluster(c.taskRoles.Trust, c.clusterARN, c.rolePath).KeepBound
	t := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Partition: c.partition, Trusted: paths}
	services := t.ServiceMethod()
	services.Config["IAMEntityTags"] = []string{aclsetup.TagServiceName, aclsetup.TagNamespace}
	if c.partition != "" {
		services.NamespaceRules = aclsetup.NamespaceRules()
	}
	r := aclsetup.Resources{
		Methods:        []api.ACLAuthMethod{services},
		Rules:          []api.ACLBindingRule{t.ServiceRule()},
		AnonymousReads: new(c.anonymousPolicy()),
		Logins:         c.logins,
		KeepPolicies:   true,
		ShareMethods:   true,
	}
	if c.logins != nil {
		r.AnonymousReads = nil // only the commands grant it, like the published ones
	}
	if c.Config == nil {
		r.Policies, r.Roles = []api.ACLPolicy{t.ClientPolicy()}, []api.ACLRole{t.ClientRole()}
		r.Methods, r.Rules = []api.ACLAuthMethod{t.ClientMethod(), services}, []api.ACLBindingRule{t.ClientRule(), t.ServiceRule()}
	} else {
		services.Config["IAMEntityTags"] = []string{aclsetup.TagGatewayKind, aclsetup.TagNamespace, aclsetup.TagServiceName}
		r.Policies, r.Roles, r.MoreRules = c.gatewayPolicies(), c.gatewayRoles(), c.gatewayRules()
	}
	if c.partition != "" {
		r.Partition = &api.Partition{Name: c.partition}
		r.Policies = append(r.Policies, aclsetup.CrossNamespacePolicy(c.partition))
		if c.logins != nil {
			r.MoreRules = append(r.MoreRules, aclsetup.CrossNamespaceRule(c.partition, services.Name))
		}
	}
	return r
}

// withoutPartition returns a controller for the objects that c has without the setting partition.
func (c *controller) withoutPartition() *controller {
	return &controller{Env: c.Env, clusterARN: c.clusterARN, rolePath: c.rolePath, taskRoles: c.taskRoles, logins: c.logins}
}

func (c *controller) anonymousPolicy() api.ACLPolicy {
	return api.ACLPolicy{Name: "anonymous-token-policy", Description: "Anonymous token Policy", Rules: c.anonymousRules()}
}

func (c *controller) anonymousRules() string {
	if c.partition == "" {
		return "node_prefix \"\" {\n  policy = \"read\"\n}\nservice_prefix \"\" {\n  policy = \"read\"\n}\n"
	}
	return "partition_prefix \"\" {\n  namespace_prefix \"\" {\n    node_prefix \"\" {\n      policy = \"read\"\n    }\n" +
		"    service_prefix \"\" {\n      policy = \"read\"\n    }\n  }\n}\n"
}
