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

	"github.com/lictor/lictor/internal/lib/apiclient"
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
	// ServiceMethod names the auth method of services, if the objects are those of tasks. An admin's rules then stay, and limit new ones.
	ServiceMethod string
	// OptionalMethod names one of Methods that is not created.
	OptionalMethod string
	// KeepPolicies leaves existing policies unchanged, and the policies of roles that have any.
	KeepPolicies bool
	// ReplacedRules are those of a policy that is updated despite KeepPolicies.
	ReplacedRules []string
	// ShareMethods adds trusted ARNs to existing auth methods and removes none, so that several clusters and accounts
	// can share an auth method. Existing binding rules of the method are kept. New ARNs are trusted after all binding
	// rules were created: an earlier login would get a token without some permissions.
	ShareMethods bool

	record setuprecord.Record // see Remaining and readRecord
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
	notes  []string // what stays although want differs

	lacksOptional bool           // the OptionalMethod does not exist
	plannedRules  []*bindingRule // the main rules that the plan creates in the auth method of services
}

// Plan returns the necessary changes, in the order to apply them; empty if there are none.
func (r Resources) Plan(ctx context.Context, client *api.Client) ([]Change, error) {
	plan, _, err := r.PlanWithNotes(ctx, client)
	return plan, err
}

// PlanWithNotes is Plan, and also describes the changes that it leaves out because they would undo an admin's restriction.
func (r Resources) PlanWithNotes(ctx context.Context, client *api.Client) (plan []Change, notes []string, err error) {
	p := &planner{client: client, want: r}
	for _, step := range []func(context.Context) error{
		p.readRecord, p.partition, p.policies, p.roles, p.resolveLogins, p.methods, p.bindingRules,
		p.trustRoles, p.deleteObsolete, p.taskRoles, p.anonymous,
	} {
		if err := step(ctx); err != nil {
			return nil, nil, err
		}
	}
	return p.list, p.notes, nil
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
		if err := checkRecord(ctx, p.client); err != nil {
			return err
		}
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
	return hasStatus(err, http.StatusNotFound) || reason.Is(err, reason.ACLObjectNotFound)
}

func isConflict(err error) bool { return hasStatus(err, http.StatusConflict) }

func hasStatus(err error, code int) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code == code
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
	isReplaced := func(rules string) bool { return strings.TrimSpace(rules) == strings.TrimSpace(have.Rules) }
	if p.want.KeepPolicies && !slices.ContainsFunc(p.want.ReplacedRules, isReplaced) {
		return nil
	}
	var d details
	d.text("description", have.Description, want.Description)
	d.text("rules", strings.TrimSpace(have.Rules), strings.TrimSpace(want.Rules))
	if len(d) > 0 {
		want.ID = have.ID
		p.add(Update, "policy", want.Name, d, func(ctx context.Context) error {
			opts := writeOptions(apiclient.WithCAS(ctx, have.ModifyIndex), want.Partition, want.Namespace)
			_, _, err := p.client.ACL().PolicyUpdate(&want, opts)
			return err
		})
	}
	return nil
}

// partitionIsNew reports whether the plan creates the partition, so that reads in it fail.
func (p *planner) partitionIsNew(name string) bool { return name != "" && p.creates("partition", name) }

func (p *planner) creates(kind, name string) bool {
	return slices.ContainsFunc(p.list, func(c Change) bool { return c.Action == Create && c.Kind == kind && c.Name == name })
}

func (p *planner) roles(ctx context.Context) error {
	for _, want := range p.want.Roles {
		// A recorded role has links left to plan only if an admin has asked for them.
		keepsLinks := p.want.KeepPolicies && !p.want.record[setuprecord.RoleIn(want.Namespace, want.Name)]
		missingLinks := func(have *api.ACLRole) []*api.ACLLink {
			if keepsLinks && len(have.Policies) > 0 {
				return nil
			}
			return filter(want.Policies, func(link *api.ACLLink) bool { return !hasLink(have.Policies, link.Name) })
		}
		attach := func(ctx context.Context) error { return p.attachPolicies(ctx, want, missingLinks) }

		have, _, err := p.client.ACL().RoleReadByName(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
		if err != nil && !IsMissing(err) && !p.partitionIsNew(want.Partition) {
			return fmt.Errorf("failed to read role %q: %w", want.Name, err)
		}
		if err != nil || have == nil {
			p.createRole(want, attach)
			continue
		}
		var d details
		for _, link := range missingLinks(have) {
			d = append(d, fmt.Sprintf("policy %q will be attached", link.Name))
		}
		if len(d) > 0 {
			p.add(Update, "role", want.Name, d, attach)
		}
	}
	return nil
}

// createRole creates a role without policies, and then calls attach. Only that update has check-and-set, so a snapshot that is restored
// meanwhile gets at most an empty role.
func (p *planner) createRole(role api.ACLRole, attach func(context.Context) error) {
	role.Policies = nil
	p.addCreate("role", role.Name, func(ctx context.Context) error {
		_, _, err := p.client.ACL().RoleCreate(&role, writeOptions(ctx, role.Partition, role.Namespace))
		return err
	}, func(ctx context.Context) (bool, error) {
		have, _, err := p.client.ACL().RoleReadByName(role.Name, queryOptions(ctx, role.Partition, role.Namespace))
		return have != nil, err
	})

	change := &p.list[len(p.list)-1]
	create := change.do
	change.do = func(ctx context.Context) error {
		if err := create(ctx); err != nil {
			return err
		}
		return attach(ctx)
	}
}

func (p *planner) attachPolicies(ctx context.Context, want api.ACLRole, missingLinks func(*api.ACLRole) []*api.ACLLink) error {
	return retryConflicts(func() error {
		have, _, err := p.client.ACL().RoleReadByName(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
		if err != nil || have == nil {
			return cmp.Or(err, errors.New("the role was deleted during the update; run the command again"))
		}
		links := missingLinks(have)
		if err := checkRecord(ctx, p.client); err != nil || len(links) == 0 {
			return err
		}
		have.Policies = append(have.Policies, links...)
		_, _, err = p.client.ACL().RoleUpdate(have, writeOptions(apiclient.WithCAS(ctx, have.ModifyIndex), want.Partition, want.Namespace))
		return err
	})
}

// retryConflicts repeats a read and its write with check-and-set, while another process is first.
func retryConflicts(update func() error) (err error) {
	for range maxRewrites {
		if err = update(); !isConflict(err) {
			break
		}
	}
	return err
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
		return retryConflicts(func() error {
			token, _, err := p.client.ACL().TokenRead(anonymousAccessor, consistentRead(ctx))
			if err == nil {
				err = checkRecord(ctx, p.client)
			}
			if err != nil || hasLink(token.Policies, want.Name) {
				return err
			}
			token.Policies = append(token.Policies, &api.ACLLink{Name: want.Name})
			_, _, err = p.client.ACL().TokenUpdate(token, write(apiclient.WithCAS(ctx, token.ModifyIndex)))
			return err
		})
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
