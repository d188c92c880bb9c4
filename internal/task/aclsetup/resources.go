// Package aclsetup creates and updates the ACL objects of a cluster through the public API. It compares the existing
// objects with the wanted ones and returns the changes as a plan. Applying a plan twice changes nothing.
package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/setuprecord"
)

// Resources are the wanted objects. Objects are identified by name, and binding rules by auth method, bind type and
// bind name.
type Resources struct {
	Partition      *api.Partition
	Policies       []api.ACLPolicy
	Roles          []api.ACLRole // links to policies by name
	Methods        []api.ACLAuthMethod
	Rules          []api.ACLBindingRule
	MoreRules      []api.ACLBindingRule // added also to shared auth methods with other rules
	Obsolete       []api.ACLBindingRule // deleted if present, since they grant more than Rules
	AnonymousReads *api.ACLPolicy       // linked to the anonymous token; nil leaves the token unchanged
	TaskRoles      *TaskRoles           // for each of Methods; nil changes nothing
	Logins         *Logins              // for each of Methods, with ShareMethods only for new ones; may be nil

	// OnlyLogins applies Logins to those of Methods that exist, and leaves their other settings unchanged.
	OnlyLogins bool
	// KeepTrusted leaves the trusted ARNs of existing auth methods unchanged.
	KeepTrusted bool
	// KeepRulesOf names an auth method that gets its Rules only if it has none.
	KeepRulesOf string
	// KeepPolicies leaves existing policies unchanged, and the policies of roles that have any.
	KeepPolicies bool
	// ShareMethods adds trusted ARNs to existing auth methods and removes none, so that several clusters and accounts
	// can share an auth method. Existing binding rules of the method are kept. New ARNs are trusted after all binding
	// rules were created: an earlier login would get a token without some permissions.
	ShareMethods bool

	record setuprecord.Record // see Remaining
}

// Action is the kind of a change.
type Action string

// Kinds of changes.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// Change is a difference between the cluster and the wanted objects. Details describe the difference, one line each.
type Change struct {
	Action  Action
	Kind    string // "auth method", "binding rule", "partition", "policy", "role", "token"
	Name    string
	Details []string

	do func(ctx context.Context) error
}

// String returns for example `create policy "web"`.
func (c Change) String() string { return fmt.Sprintf("%s %s %q", c.Action, c.Kind, c.Name) }

// Apply makes the change.
func (c Change) Apply(ctx context.Context) error {
	if err := c.do(ctx); err != nil {
		return fmt.Errorf("%s: %w", c, err)
	}
	return nil
}

// planner builds the plan for a cluster.
type planner struct {
	client *api.Client
	want   Resources
	list   []Change
	trust  []func() // functions that plan the trusted ARNs of auth methods
}

// Plan returns the necessary changes, in the order to apply them; empty if there are none.
func (r Resources) Plan(ctx context.Context, client *api.Client) ([]Change, error) {
	p := &planner{client: client, want: r}
	for _, step := range []func(context.Context) error{
		p.partition, p.policies, p.roles, p.resolveLogins, p.methods, p.bindingRules,
		p.trustRoles, p.deleteObsolete, p.taskRoles, p.anonymous,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return p.list, nil
}

// Apply applies a plan and calls made after each change. It stops at the first error.
func Apply(ctx context.Context, plan []Change, made func(Change)) error {
	for _, c := range plan {
		if err := c.Apply(ctx); err != nil {
			return err
		}
		if made != nil {
			made(c)
		}
	}
	return nil
}

func (p *planner) add(a Action, kind, name string, details []string, do func(context.Context) error) {
	p.list = append(p.list, Change{Action: a, Kind: kind, Name: name, Details: details, do: do})
}

// addCreate adds the creation of an object. An error is ignored if the object exists afterwards: another process has
// created it at the same time.
func (p *planner) addCreate(kind, name string, create func(context.Context) error, exists func(context.Context) (bool, error)) {
	p.add(Create, kind, name, nil, func(ctx context.Context) error {
		err := create(ctx)
		if err == nil {
			return nil
		}
		if found, readErr := exists(ctx); readErr == nil && found {
			return nil
		}
		return err
	})
}

func consistentRead(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{RequireConsistent: true}).WithContext(ctx)
}

func write(ctx context.Context) *api.WriteOptions { return (&api.WriteOptions{}).WithContext(ctx) }

// IsMissing reports whether err is the API's error for an object that does not exist.
func IsMissing(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && status.Code == http.StatusNotFound || reason.Is(err, reason.ACLObjectNotFound)
}

func isMissingScope(err error) bool { return reason.Is(err, reason.ScopeNotFound) }

func (p *planner) partition(ctx context.Context) error {
	want := p.want.Partition
	if want == nil || want.Name == "default" {
		return nil
	}
	exists := func(ctx context.Context) (bool, error) {
		have, _, err := p.client.Partitions().Read(ctx, want.Name, consistentRead(ctx))
		return have != nil, err
	}
	found, err := exists(ctx)
	if err != nil && !IsMissing(err) {
		return fmt.Errorf("failed to read partition %q: %w", want.Name, err)
	}
	if err != nil || !found {
		p.addCreate("partition", want.Name, func(ctx context.Context) error {
			_, _, err := p.client.Partitions().Create(ctx, want, write(ctx))
			return err
		}, exists)
	}
	return nil
}

func (p *planner) policies(ctx context.Context) error {
	for _, want := range p.want.Policies {
		if err := p.policy(ctx, want); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) policy(ctx context.Context, want api.ACLPolicy) error {
	opts := queryOptions(ctx, want.Partition, want.Namespace)
	have, _, err := p.client.ACL().PolicyReadByName(want.Name, opts)
	if err != nil && !IsMissing(err) && !p.partitionIsNew(want.Partition) {
		return fmt.Errorf("failed to read policy %q: %w", want.Name, err)
	}
	if err != nil || have == nil {
		p.addCreate("policy", want.Name, func(ctx context.Context) error {
			_, _, err := p.client.ACL().PolicyCreate(&want, writeOptions(ctx, want.Partition, want.Namespace))
			return err
		}, func(ctx context.Context) (bool, error) {
			have, _, err := p.client.ACL().PolicyReadByName(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
			return have != nil, err
		})
		return nil
	}
	if p.want.KeepPolicies {
		return nil
	}
	var d details
	d.text("description", have.Description, want.Description)
	d.text("rules", strings.TrimSpace(have.Rules), strings.TrimSpace(want.Rules))
	if len(d) > 0 {
		want.ID = have.ID
		p.add(Update, "policy", want.Name, d, func(ctx context.Context) error {
			_, _, err := p.client.ACL().PolicyUpdate(&want, writeOptions(ctx, want.Partition, want.Namespace))
			return err
		})
	}
	return nil
}

// partitionIsNew reports whether the plan creates the partition, so that reads in it fail.
func (p *planner) partitionIsNew(name string) bool {
	creates := func(c Change) bool { return c.Action == Create && c.Kind == "partition" && c.Name == name }
	return name != "" && slices.ContainsFunc(p.list, creates)
}

func (p *planner) roles(ctx context.Context) error {
	for _, want := range p.want.Roles {
		opts := queryOptions(ctx, want.Partition, want.Namespace)
		have, _, err := p.client.ACL().RoleReadByName(want.Name, opts)
		if err != nil && !IsMissing(err) && !p.partitionIsNew(want.Partition) {
			return fmt.Errorf("failed to read role %q: %w", want.Name, err)
		}
		if err != nil || have == nil {
			p.addCreate("role", want.Name, func(ctx context.Context) error {
				_, _, err := p.client.ACL().RoleCreate(&want, writeOptions(ctx, want.Partition, want.Namespace))
				return err
			}, func(ctx context.Context) (bool, error) {
				have, _, err := p.client.ACL().RoleReadByName(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
				return have != nil, err
			})
			continue
		}
		// A recorded role has links left to plan only if an admin has asked for them.
		restoresLinks := p.want.record[setuprecord.RoleIn(want.Namespace, want.Name)]
		if p.want.KeepPolicies && len(have.Policies) > 0 && !restoresLinks {
			continue
		}
		var d details
		for _, link := range want.Policies {
			if !hasLink(have.Policies, link.Name) {
				d = append(d, fmt.Sprintf("policy %q will be attached", link.Name))
				have.Policies = append(have.Policies, link)
			}
		}
		if len(d) > 0 {
			p.add(Update, "role", want.Name, d, func(ctx context.Context) error {
				_, _, err := p.client.ACL().RoleUpdate(have, writeOptions(ctx, want.Partition, want.Namespace))
				return err
			})
		}
	}
	return nil
}

func (p *planner) bindingRules(ctx context.Context) error {
	for n, want := range slices.Concat(p.want.Rules, p.want.MoreRules) {
		opts := queryOptions(ctx, want.Partition, want.Namespace)
		list, _, err := p.client.ACL().BindingRuleList(want.AuthMethod, opts)
		if err != nil && !IsMissing(err) && !p.partitionIsNew(want.Partition) {
			return fmt.Errorf("failed to list binding rules of %q: %w", want.AuthMethod, err)
		}
		list = p.removeDuplicates(list, want)
		if p.want.ShareMethods {
			p.shareRule(want, list)
			continue
		}
		if p.want.KeepRulesOf == want.AuthMethod && len(list) > 0 && n < len(p.want.Rules) {
			continue // an operator has decided what logins grant, which may be less
		}
		i := slices.IndexFunc(list, func(r *api.ACLBindingRule) bool { return sameRule(r, want) && r.Selector == want.Selector })
		if i < 0 {
			i = slices.IndexFunc(list, func(r *api.ACLBindingRule) bool { return sameRule(r, want) })
		}
		name := ruleName(want)
		if i < 0 {
			p.createRule(want)
			continue
		}
		have := list[i]
		var d details
		d.text("description", have.Description, want.Description)
		d.text("selector", have.Selector, want.Selector)
		if len(d) > 0 {
			want.ID = have.ID
			p.add(Update, "binding rule", name, d, func(ctx context.Context) error {
				_, _, err := p.client.ACL().BindingRuleUpdate(&want, writeOptions(ctx, want.Partition, want.Namespace))
				return err
			})
		}
	}
	return nil
}

func (p *planner) createRule(want api.ACLBindingRule) {
	p.add(Create, "binding rule", ruleName(want), nil, func(ctx context.Context) error {
		_, _, err := p.client.ACL().BindingRuleCreate(&want, writeOptions(ctx, want.Partition, want.Namespace))
		return err
	})
}

// Duplicates returns the changes that delete duplicate binding rules. Several processes can create the same rule at the
// same time, so this must run after Apply.
func (r Resources) Duplicates(ctx context.Context, client *api.Client) ([]Change, error) {
	p := &planner{client: client, want: r}
	for _, want := range slices.Concat(r.Rules, r.MoreRules) {
		list, _, err := client.ACL().BindingRuleList(want.AuthMethod, queryOptions(ctx, want.Partition, want.Namespace))
		if err != nil && !IsMissing(err) {
			return nil, fmt.Errorf("failed to list binding rules of %q: %w", want.AuthMethod, err)
		}
		p.removeDuplicates(list, want)
	}
	return p.list, nil
}

// removeDuplicates deletes all binding rules with the effect of want except the oldest: rules have no name, so the API
// accepts duplicates. It returns the remaining rules, the oldest first.
func (p *planner) removeDuplicates(list []*api.ACLBindingRule, want api.ACLBindingRule) []*api.ACLBindingRule {
	list = slices.SortedFunc(slices.Values(list), func(a, b *api.ACLBindingRule) int {
		return cmp.Or(cmp.Compare(a.CreateIndex, b.CreateIndex), cmp.Compare(a.ID, b.ID))
	})
	found := false
	return slices.DeleteFunc(list, func(r *api.ACLBindingRule) bool {
		if !sameRule(r, want) || r.Selector != want.Selector {
			return false
		}
		if !found {
			found = true
			return false
		}
		p.add(Delete, "binding rule", ruleName(want), []string{"duplicate of an older binding rule"}, func(ctx context.Context) error {
			_, err := p.client.ACL().BindingRuleDelete(r.ID, writeOptions(ctx, want.Partition, want.Namespace))
			if IsMissing(err) {
				return nil // deleted by another process
			}
			return err
		})
		return true
	})
}

func (p *planner) deleteObsolete(ctx context.Context) error {
	for _, rule := range p.want.Obsolete {
		list, _, err := p.client.ACL().BindingRuleList(rule.AuthMethod, queryOptions(ctx, rule.Partition, rule.Namespace))
		if err != nil && !IsMissing(err) && !p.partitionIsNew(rule.Partition) {
			return fmt.Errorf("failed to list binding rules of %q: %w", rule.AuthMethod, err)
		}
		for _, have := range list {
			if !sameRule(have, rule) {
				continue
			}
			p.add(Delete, "binding rule", ruleName(rule), nil, func(ctx context.Context) error {
				_, err := p.client.ACL().BindingRuleDelete(have.ID, writeOptions(ctx, rule.Partition, rule.Namespace))
				return err
			})
		}
	}
	return nil
}

func sameRule(have *api.ACLBindingRule, want api.ACLBindingRule) bool {
	return have.BindType == want.BindType && have.BindName == want.BindName
}

func ruleName(r api.ACLBindingRule) string {
	return fmt.Sprintf("%s: %s %s", r.AuthMethod, r.BindType, r.BindName)
}

const anonymousAccessor = "00000000-0000-0000-0000-000000000002"

// anonymous grants requests without a token read access to nodes and services, which requests between datacenters need.
func (p *planner) anonymous(ctx context.Context) error {
	want := p.want.AnonymousReads
	if want == nil {
		return nil
	}
	token, _, err := p.client.ACL().TokenRead(anonymousAccessor, consistentRead(ctx))
	if err != nil {
		return fmt.Errorf("failed to read the anonymous token: %w", err)
	}
	if hasLink(token.Policies, want.Name) {
		return nil
	}
	keep := p.want.KeepPolicies
	p.want.KeepPolicies = true // the policy is shared with other integrations
	err = p.policy(ctx, *want)
	p.want.KeepPolicies = keep
	if err != nil {
		return err
	}
	p.add(Update, "token", "anonymous", []string{fmt.Sprintf("policy %q will be attached", want.Name)}, func(ctx context.Context) error {
		token.Policies = append(token.Policies, &api.ACLLink{Name: want.Name})
		_, _, err := p.client.ACL().TokenUpdate(token, write(ctx))
		return err
	})
	return nil
}

// details are descriptions of differences, one per line.
type details []string

func (d *details) text(what, have, want string) {
	if have != want {
		*d = append(*d, fmt.Sprintf("%s: %q becomes %q", what, have, want))
	}
}

// value is text for values of any type. Their JSON needs no further quotes.
func (d *details) value(what string, have, want any) {
	if before, after := asJSON(have), asJSON(want); before != after {
		*d = append(*d, fmt.Sprintf("%s: %s becomes %s", what, before, after))
	}
}
