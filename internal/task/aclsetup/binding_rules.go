package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/setuprecord"
)

// A login succeeds if any rule matches. So this file adds no rule beside an admin's for the same purpose, and the further rules that it
// adds match only the logins that get a service.

type bindingRule = api.ACLBindingRule

func (p *planner) bindingRules(ctx context.Context) error {
	for _, want := range slices.Concat(p.want.Rules, p.want.MoreRules) {
		if want.AuthMethod == p.want.OptionalMethod && p.lacksOptional {
			continue
		}
		stored, err := p.listRules(ctx, want)
		if err != nil {
			return err
		}
		stored = p.removeDuplicates(stored, want)
		if !p.want.ShareMethods && p.want.ServiceMethod == "" {
			p.ownRule(want, stored)
		} else if err := p.shareRule(ctx, want, stored); err != nil {
			return err
		}
	}
	return nil
}

// listRules returns the stored rules of the auth method of want, the oldest first.
func (p *planner) listRules(ctx context.Context, want bindingRule) ([]*bindingRule, error) {
	list, _, err := p.client.ACL().BindingRuleList(want.AuthMethod, queryOptions(ctx, want.Partition, want.Namespace))
	if err != nil && !IsMissing(err) && !(isMissingScope(err) && p.partitionIsNew(want.Partition)) {
		return nil, fmt.Errorf("failed to list binding rules of %q: %w", want.AuthMethod, err)
	}
	slices.SortFunc(list, func(a, b *bindingRule) int {
		return cmp.Or(cmp.Compare(a.CreateIndex, b.CreateIndex), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// ownRule plans a rule for people or for a controller. Only a condition that an admin has added to its selector stays.
func (p *planner) ownRule(want bindingRule, stored []*bindingRule) {
	isSame := func(have *bindingRule) bool { return sameRule(have, want) }
	same := filter(stored, isSame)
	switch {
	case len(same) == 0:
		p.createRule(want, func(_ context.Context, stored []*bindingRule) ([]bindingRule, error) {
			if slices.ContainsFunc(stored, isSame) {
				return nil, nil
			}
			return []bindingRule{want}, nil
		})
	case !slices.ContainsFunc(same, func(have *bindingRule) bool { return setuprecord.Narrows(have.Selector, want.Selector) }):
		p.updateSelector(*same[0], want.Selector)
	}
}

func (p *planner) updateSelector(have bindingRule, selector string) {
	var d details
	d.text("selector", have.Selector, selector)
	if len(d) == 0 {
		return
	}
	have.Selector = selector
	p.add(Update, "binding rule", ruleName(have), d, func(ctx context.Context) error {
		opts := writeOptions(apiclient.WithCAS(ctx, have.ModifyIndex), have.Partition, have.Namespace)
		_, _, err := p.client.ACL().BindingRuleUpdate(&have, opts)
		return err
	})
}

// shareRule plans a rule for tasks, beside the stored ones.
func (p *planner) shareRule(ctx context.Context, want bindingRule, stored []*bindingRule) error {
	// The plan may create the rule for services first. The change itself relies only on what is stored by then.
	limit, possible, err := p.limit(ctx, want, stored, p.plannedRules)
	if err != nil {
		return err
	}
	if !p.want.ShareMethods && want.Selector != "" {
		for _, have := range stored {
			if sameRule(have, want) && (have.Selector == "" || have.Selector == want.Selector) {
				p.updateSelector(*have, setuprecord.Limit(want.Selector, limit))
			}
		}
	}

	rules := p.missingRules(want, stored, limit)
	if !possible || len(rules) == 0 {
		return nil
	}
	isRemoved := p.want.record[ruleGrant(want)] && !p.creates("auth method", want.AuthMethod) && !slices.ContainsFunc(stored, p.isObsolete)
	if isRemoved {
		p.notes = append(p.notes, fmt.Sprintf("binding rule %q was deleted, and stays so until you run %s",
			ruleName(want), setuprecord.RepairCommand(want.Partition, "")))
		return nil
	}

	if want.AuthMethod == p.serviceMethod() && isMainRule(&want) {
		for i := range rules {
			p.plannedRules = append(p.plannedRules, &rules[i])
		}
	}
	p.createRule(rules[0], func(ctx context.Context, stored []*bindingRule) ([]bindingRule, error) {
		limit, possible, err := p.limit(ctx, want, stored, nil)
		rules := p.missingRules(want, stored, limit)
		if err != nil || !possible || len(rules) == 0 {
			return nil, err
		}
		return rules, p.readTagsFor(ctx, rules)
	})
	if rules[0].Selector != want.Selector {
		p.list[len(p.list)-1].Details = []string{"selector: " + rules[0].Selector}
	}
	return nil
}

func (p *planner) serviceMethod() string { return cmp.Or(p.want.ServiceMethod, DefaultServiceMethod) }

// limit returns the selector that a new rule needs in addition to its own. A further rule for services is not possible without a main
// rule, since that may return with a selector.
func (p *planner) limit(ctx context.Context, want bindingRule, stored, planned []*bindingRule) (limit string, possible bool, err error) {
	if want.AuthMethod == p.serviceMethod() {
		if isMainRule(&want) {
			return "", true, nil
		}
		main := slices.Concat(filter(stored, isMainRule), planned)
		return admitted(main), len(main) > 0, nil
	}

	services := bindingRule{AuthMethod: p.serviceMethod(), Partition: want.Partition}
	main, err := p.listRules(ctx, services)
	if main = filter(main, isMainRule); len(main) == 0 {
		main = editedRules(p.want.record, ruleGrant(services))
	}
	return admitted(main), true, err
}

// admitted returns the selector for the logins that get a service from some main rules. If none names a service, any may grant one.
func admitted(main []*bindingRule) string {
	bindsService := func(r *bindingRule) bool {
		return r.BindType == api.BindingRuleBindTypeService || r.BindName == api.ACLTemplatedPolicyServiceName
	}
	if slices.ContainsFunc(main, bindsService) {
		main = filter(main, bindsService)
	}
	var selectors []string
	for _, r := range main {
		selectors = append(selectors, r.Selector)
	}
	return setuprecord.AnyOf(selectors)
}

// missingRules returns the rules to create for want: none if a stored rule is in its place, and else those that were there last.
func (p *planner) missingRules(want bindingRule, stored []*bindingRule, limit string) (rules []bindingRule) {
	models := filter(stored, p.isObsolete)
	isInPlace := func(have *bindingRule) bool {
		return sameRule(have, want) || len(models) == 0 && slices.Contains(ruleGrants(*have, want.AuthMethod), ruleGrant(want))
	}
	if slices.ContainsFunc(stored, isInPlace) {
		return nil
	}
	if len(models) == 0 {
		models = editedRules(p.want.record, ruleGrant(want))
	}
	if len(models) == 0 {
		models = []*bindingRule{&want}
	}

	for _, model := range models {
		rule := want
		rule.Selector = setuprecord.Limit(model.Selector, limit)
		if !p.isObsolete(model) {
			rule.BindType, rule.BindName, rule.BindVars = model.BindType, model.BindName, model.BindVars
		}
		rules = append(rules, rule)
	}
	return rules
}

func (p *planner) isObsolete(have *bindingRule) bool {
	return slices.ContainsFunc(p.want.Obsolete, func(r bindingRule) bool {
		return strings.EqualFold(r.AuthMethod, have.AuthMethod) && sameRule(have, r)
	})
}

var tagInSelector = regexp.MustCompile("entity_tags(?:\\[\\s*[\"`]([^\"`]+)|[./]([\\w.-]+))")

// readTagsFor lets the auth method of some rules read the tags in their selectors. An unread tag is empty, and would pass a "!=".
func (p *planner) readTagsFor(ctx context.Context, rules []bindingRule) error {
	var tags []string
	for _, rule := range rules {
		for _, match := range tagInSelector.FindAllStringSubmatch(rule.Selector, -1) {
			tags = append(tags, match[1]+match[2])
		}
	}
	if len(tags) == 0 || rules[0].AuthMethod == p.serviceMethod() {
		return nil
	}
	want := api.ACLAuthMethod{Name: rules[0].AuthMethod, Partition: rules[0].Partition, Config: map[string]any{entityTags: tags}}
	return p.rewriteMethod(ctx, want, nil, func(m api.ACLAuthMethod) api.ACLAuthMethod { return shareMethod(m, want) })
}

// draftRole does not exist. 0.7.0 requires this form of name: its controllers take any other rule for an admin's main rule.
const draftRole = "consul-ecs-draft-gateway-role"

// createRule plans the creation of want. At that time, decide returns the rules that are missing beside the stored ones.
//
// A creation has no check-and-set, so a snapshot that is restored between the decision and the write would get the rule beside an
// admin's. The rule therefore begins as a draft that matches nobody, and the decision follows. A restore before the draft is seen by the
// decision, and a later one removes the draft, so that its update fails. Processes that run at the same time use the oldest draft.
func (p *planner) createRule(want bindingRule, decide func(context.Context, []*bindingRule) ([]bindingRule, error)) {
	draft := bindingRule{
		AuthMethod: want.AuthMethod, BindType: api.BindingRuleBindTypeRole, BindName: draftRole, Selector: `account_id == "none"`,
		Description: "Matches nobody, and becomes the rule " + ruleName(want), Partition: want.Partition, Namespace: want.Namespace,
	}
	isDraft := func(r *bindingRule) bool { return sameRule(r, draft) && r.Description == draft.Description }
	p.add(Create, "binding rule", ruleName(want), nil, func(ctx context.Context) error {
		for range maxRewrites {
			stored, err := p.listRules(ctx, want)
			if err != nil {
				return err
			}
			drafts := filter(stored, isDraft)
			rules, err := decide(ctx, stored)
			if err == nil {
				err = checkRecord(ctx, p.client)
			}
			if err != nil || len(rules) == 0 {
				return errors.Join(err, p.deleteRules(ctx, drafts...))
			}

			if len(drafts) == 0 {
				_, _, err = p.client.ACL().BindingRuleCreate(&draft, writeOptions(ctx, want.Partition, want.Namespace))
				if err != nil {
					return err
				}
			} else if err = p.replaceDraft(ctx, drafts[0], rules); !isConflict(err) && !IsMissing(err) {
				return err
			}
		}
		return errors.New("the binding rules keep changing; try again")
	})
}

func (p *planner) replaceDraft(ctx context.Context, draft *bindingRule, rules []bindingRule) error {
	first := rules[0]
	first.ID = draft.ID
	opts := writeOptions(apiclient.WithCAS(ctx, draft.ModifyIndex), first.Partition, first.Namespace)
	_, _, err := p.client.ACL().BindingRuleUpdate(&first, opts)
	for _, rule := range rules[1:] {
		if err == nil {
			_, _, err = p.client.ACL().BindingRuleCreate(&rule, writeOptions(ctx, rule.Partition, rule.Namespace))
		}
	}
	return err
}

// deleteRules ignores the rules that another process has deleted.
func (p *planner) deleteRules(ctx context.Context, rules ...*bindingRule) error {
	for _, r := range rules {
		if _, err := p.client.ACL().BindingRuleDelete(r.ID, writeOptions(ctx, r.Partition, r.Namespace)); err != nil && !IsMissing(err) {
			return err
		}
	}
	return nil
}

// Duplicates returns the changes that delete duplicate binding rules. Several processes can create the same rule at the
// same time, so this must run after Apply.
func (r Resources) Duplicates(ctx context.Context, client *api.Client) ([]Change, error) {
	p := &planner{client: client, want: r}
	for _, want := range slices.Concat(r.Rules, r.MoreRules) {
		list, err := p.listRules(ctx, want)
		if err != nil {
			return nil, err
		}
		p.removeDuplicates(list, want)
	}
	return p.list, nil
}

// removeDuplicates deletes all binding rules with the effect of want except the oldest: rules have no name, so the API
// accepts duplicates. It returns the remaining rules.
func (p *planner) removeDuplicates(list []*bindingRule, want bindingRule) []*bindingRule {
	found := false
	return slices.DeleteFunc(list, func(r *bindingRule) bool {
		if !sameRule(r, want) || r.Selector != want.Selector {
			return false
		}
		if !found {
			found = true
			return false
		}
		p.add(Delete, "binding rule", ruleName(want), []string{"duplicate of an older binding rule"}, func(ctx context.Context) error {
			return p.deleteRules(ctx, r)
		})
		return true
	})
}

func (p *planner) deleteObsolete(ctx context.Context) error {
	for _, rule := range p.want.Obsolete {
		list, err := p.listRules(ctx, rule)
		if err != nil {
			return err
		}
		for _, have := range list {
			if sameRule(have, rule) {
				p.add(Delete, "binding rule", ruleName(rule), nil, func(ctx context.Context) error { return p.deleteRules(ctx, have) })
			}
		}
	}
	return nil
}

func sameRule(have *bindingRule, want bindingRule) bool {
	return have.BindType == want.BindType && strings.EqualFold(have.BindName, want.BindName)
}

func ruleName(r bindingRule) string {
	return fmt.Sprintf("%s: %s %s", r.AuthMethod, r.BindType, r.BindName)
}

var (
	gatewayRoleName = regexp.MustCompile(`^(?i)consul-ecs-[a-z]+-gateway-role$`)
	gatewayKinds    = []string{"api-gateway", "ingress-gateway", "mesh-gateway", "terminating-gateway"}
)

// isMainRule reports whether a binding rule can be what gives tasks their identity. Any rule of an admin counts, since it may be meant
// to grant less than the controller's.
func isMainRule(rule *bindingRule) bool {
	return !gatewayRoleName.MatchString(rule.BindName) && !strings.EqualFold(rule.BindName, ecsstatus.CrossNamespacePolicy)
}

// ruleGrants returns the grants in whose place a stored rule is. An admin's rule that goes by the tag of a kind of gateway is also in
// the place of that kind's rule.
func ruleGrants(rule bindingRule, method string) []grant {
	rule.AuthMethod = method // The servers ignore the case of names.
	grants := []grant{ruleGrant(rule)}
	if rule.BindType == api.BindingRuleBindTypeService {
		return grants
	}
	for _, kind := range gatewayKinds {
		selectsKind := strings.Contains(rule.Selector, TagGatewayKind) && strings.Contains(rule.Selector, kind)
		if isMainRule(&rule) && (selectsKind || strings.Contains(rule.BindName, TagGatewayKind)) {
			role := bindingRule{AuthMethod: method, BindType: api.BindingRuleBindTypeRole, BindName: "consul-ecs-" + kind + "-role"}
			grants = append(grants, ruleGrant(role))
		}
	}
	return grants
}

// filter returns the elements of a list that match.
func filter[T any](list []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return !matches(element) })
}
