package aclsetup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"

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

// LinkCrossNamespacePolicy makes CrossNamespacePolicy a default of the partition's default namespace.
func LinkCrossNamespacePolicy(ctx context.Context, client *api.Client, partition string) error {
	ns, _, err := client.Namespaces().Read(tenancy.DefaultName, (&api.QueryOptions{Partition: partition}).WithContext(ctx))
	if err != nil || ns == nil || readsAcross(ns) {
		return err
	}
	if ns.ACLs == nil {
		ns.ACLs = &api.NamespaceACLConfig{}
	}
	ns.ACLs.PolicyDefaults = append(ns.ACLs.PolicyDefaults, api.ACLLink{Name: ecsstatus.CrossNamespacePolicy})
	_, _, err = client.Namespaces().Update(ns, writeOptions(ctx, partition, ""))
	return err
}

func readsAcross(ns *api.Namespace) bool {
	return ns != nil && ns.ACLs != nil &&
		slices.ContainsFunc(ns.ACLs.PolicyDefaults, func(l api.ACLLink) bool { return l.Name == ecsstatus.CrossNamespacePolicy })
}

// crossNamespaceReads plans a partition whose default namespace has CrossNamespacePolicy.
func (p *planner) crossNamespaceReads(ctx context.Context, partition string) error {
	p.want = Resources{Partition: &api.Partition{Name: partition}, KeepPolicies: true}
	if err := p.partition(ctx); err != nil {
		return err
	}
	if err := p.policy(ctx, CrossNamespacePolicy(partition)); err != nil {
		return err
	}
	ns, _, err := p.client.Namespaces().Read(tenancy.DefaultName, p.queryOptions(ctx, partition, ""))
	if err != nil && !p.partitionIsNew(partition) {
		return fmt.Errorf("failed to read the default namespace of partition %q: %w", partition, err)
	}
	if !readsAcross(ns) {
		p.add(Update, "namespace", tenancy.DefaultName, []string{fmt.Sprintf("policy %q will be a default", ecsstatus.CrossNamespacePolicy)},
			func(ctx context.Context) error { return LinkCrossNamespacePolicy(ctx, p.client, partition) })
	}
	return nil
}
