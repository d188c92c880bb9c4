package aclsetup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// CrossNamespacePolicy returns the default policy of the namespaces of tasks.
func CrossNamespacePolicy(partition string) api.ACLPolicy {
	return api.ACLPolicy{
		Name: ecsstatus.CrossNamespacePolicy, Partition: partition,
		Description: "Allow service and node reads across namespaces within the partition",
		Rules: fmt.Sprintf("partition %q {\n  namespace_prefix \"\" {\n    node_prefix \"\" {\n      policy = \"read\"\n    }\n"+
			"    service_prefix \"\" {\n      policy = \"read\"\n    }\n  }\n}\n", partition),
	}
}

// CrossNamespaceRule grants CrossNamespacePolicy to the tasks of the default namespace. Logins into other namespaces skip it.
// Without the selector, it would admit a role that has no service.
func CrossNamespaceRule(partition, method string) api.ACLBindingRule {
	return api.ACLBindingRule{
		AuthMethod: method, BindType: api.BindingRuleBindTypePolicy, BindName: ecsstatus.CrossNamespacePolicy,
		Selector:    fmt.Sprintf(`entity_tags[%q] != ""`, TagServiceName),
		Description: "Let tasks in the default namespace find the services of other namespaces", Partition: partition,
	}
}

// LinkCrossNamespacePolicy makes CrossNamespacePolicy a default of the partition's default namespace. In the default partition
// that includes the anonymous token.
func LinkCrossNamespacePolicy(ctx context.Context, client *api.Client, partition string) error {
	return retryConflicts(func() error { return linkCrossNamespacePolicy(ctx, client, partition) })
}

func linkCrossNamespacePolicy(ctx context.Context, client *api.Client, partition string) error {
	ns, _, err := client.Namespaces().Read(tenancy.DefaultName, (&api.QueryOptions{Partition: partition}).WithContext(ctx))
	if err != nil || ns == nil || readsAcross(ns) {
		return err
	}
	if ns.ACLs == nil {
		ns.ACLs = &api.NamespaceACLConfig{}
	}
	ns.ACLs.PolicyDefaults = append(ns.ACLs.PolicyDefaults, api.ACLLink{Name: ecsstatus.CrossNamespacePolicy})
	if err := checkRecord(ctx, client); err != nil {
		return err
	}
	_, _, err = client.Namespaces().Update(ns, writeOptions(apiclient.WithCAS(ctx, ns.ModifyIndex), partition, ""))
	return err
}

func readsAcross(ns *api.Namespace) bool {
	return ns.ACLs != nil &&
		slices.ContainsFunc(ns.ACLs.PolicyDefaults, func(l api.ACLLink) bool { return l.Name == ecsstatus.CrossNamespacePolicy })
}

// crossNamespaceReads plans a partition with CrossNamespacePolicy.
func (p *planner) crossNamespaceReads(ctx context.Context, partition string) error {
	p.want = Resources{Partition: &api.Partition{Name: partition}, KeepPolicies: true}
	if err := p.partition(ctx); err != nil {
		return err
	}
	return p.policy(ctx, CrossNamespacePolicy(partition))
}
