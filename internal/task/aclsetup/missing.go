package aclsetup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"
)

// PlanMissing returns the changes that create the deleted objects of r again, and links a policy among them to its roles. It keeps what
// an operator has edited, and does not change the anonymous token.
func (r Resources) PlanMissing(ctx context.Context, client *api.Client) ([]Change, error) {
	r.KeepPolicies = true
	p := &planner{client: client, want: r, untrusted: map[string]bool{}, onlyMissing: true}
	return p.run(ctx, p.partition, p.policies, p.roles, p.resolveLogins, p.methods, p.missingRules, p.trustRoles)
}

// missingRules plans the binding rules that are neither stored nor replaced by an operator.
func (p *planner) missingRules(ctx context.Context) error {
	wanted := slices.Concat(p.want.Rules, p.want.MoreRules)
	for _, method := range p.want.Methods {
		stored, _, err := p.client.ACL().BindingRuleList(method.Name, p.queryOptions(ctx, method.Partition, method.Namespace))
		if err != nil && !IsMissing(err) && !p.partitionIsNew(method.Partition) {
			return fmt.Errorf("failed to list binding rules of %q: %w", method.Name, err)
		}
		for i, want := range wanted {
			covers := func(have *api.ACLBindingRule) bool {
				if sameRule(have, want) || have.Description == want.Description {
					return true
				}
				// As in Plan, any rule of an operator replaces Rules, since it may be meant to grant less.
				isOurs := slices.ContainsFunc(wanted, func(other api.ACLBindingRule) bool { return sameRule(have, other) })
				return !isOurs && i < len(p.want.Rules)
			}
			if want.AuthMethod == method.Name && !slices.ContainsFunc(stored, covers) {
				p.createRule(want)
			}
		}
	}
	return nil
}
