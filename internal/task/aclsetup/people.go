package aclsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// PeopleMethod is the auth method of lictor login.
const PeopleMethod = people.Method

const (
	peopleTokenTTL    = 12 * time.Hour
	moduleOwner       = "control-plane"
	peopleServerIDKey = "ServerIDHeaderValue"
)

// People gives IAM roles and users the built-in roles. It replaces what its owner has stored before, and nothing else.
type People struct {
	Owner                      string // "" is the module control-plane
	ServerID                   string // see people.ServerID; the module's has precedence, and "" keeps the stored one
	Viewers, Operators, Admins []string
	NamespaceOperators         map[string][]string // "namespace" or "partition/namespace", by ARN
	CallAs                     map[string][]string // see people.ParseCallName, by ARN
}

// Validate returns an error that begins with the name of the setting.
func (w People) Validate() error {
	_, err := w.grants()
	return err
}

// Warnings returns a message for each valid entry that looks like a list. Names and paths in IAM can contain its separator.
func (w People) Warnings() (warnings []string) {
	entries := slices.Concat(w.Viewers, w.Operators, w.Admins, slices.Sorted(maps.Keys(w.NamespaceOperators)),
		slices.Sorted(maps.Keys(w.CallAs)))
	for _, arn := range people.SplitARNs(entries...) {
		if e, err := people.ParseARN(arn); err == nil && strings.ContainsAny(arn, ",;") {
			warnings = append(warnings, fmt.Sprintf("%q admits only the %s %q: to list several, write the full ARN of each", arn, e.Kind, e.Name))
		}
	}
	return warnings
}

// IsEmpty reports whether w names nobody.
func (w People) IsEmpty() bool {
	return len(w.Viewers)+len(w.Operators)+len(w.Admins)+len(w.NamespaceOperators)+len(w.CallAs) == 0
}

func (w People) owner() string { return cmp.Or(w.Owner, moduleOwner) }

func (w People) grants() (people.Grants, error) {
	grants := people.Grants{}
	add := func(setting, role string, entries ...string) error {
		for _, arn := range people.SplitARNs(entries...) {
			e, err := people.ParseARN(arn)
			if err != nil {
				return fmt.Errorf("%s: %w", setting, err)
			}
			grants[e.ARN()] = slices.Compact(slices.Sorted(slices.Values(append(grants[e.ARN()], role))))
		}
		return nil
	}
	err := cmp.Or(add("viewers", people.Viewer, w.Viewers...), add("operators", people.Operator, w.Operators...),
		add("admins", people.Admin, w.Admins...))
	for _, arn := range slices.Sorted(maps.Keys(w.NamespaceOperators)) {
		if len(w.NamespaceOperators[arn]) == 0 {
			return nil, fmt.Errorf("namespace_operators: %q has no namespace; for all namespaces, use operators", arn)
		}
		for _, name := range w.NamespaceOperators[arn] {
			partition, namespace, qualified := strings.Cut(name, "/")
			if !qualified {
				partition, namespace = tenancy.DefaultName, name
			}
			scope, invalid := tenancy.Parse(partition, namespace)
			if invalid != nil || partition == "" || namespace == "" {
				return nil, fmt.Errorf("namespace_operators: %q of %q is not NAMESPACE or PARTITION/NAMESPACE, without wildcards", name, arn)
			}
			err = cmp.Or(err, add("namespace_operators", people.OperatorIn(scope), arn))
		}
	}
	for _, arn := range slices.Sorted(maps.Keys(w.CallAs)) {
		if _, invalid := people.ParseARN(people.SplitARNs(arn)[0]); invalid != nil { // first, for a map from names to ARNs
			return nil, fmt.Errorf("call_as: %w", invalid)
		}
		if len(w.CallAs[arn]) == 0 {
			return nil, fmt.Errorf(`call_as: %q has no name: list one, such as ["developers"], or remove the entry`, arn)
		}
		for _, text := range w.CallAs[arn] {
			name, invalid := people.ParseCallName(text)
			if invalid != nil {
				return nil, fmt.Errorf("call_as: %q: %w", arn, invalid)
			}
			err = cmp.Or(err, add("call_as", name.Role(), arn))
		}
	}
	return grants, err
}

// Resources returns the objects for a valid w in a cluster without other owners.
func (w People) Resources() Resources {
	grants, _ := w.grants()
	r := builtinRoles(rolesOf(people.Mapping{w.owner(): grants}))
	r.Methods = []api.ACLAuthMethod{w.store(api.ACLAuthMethod{Name: PeopleMethod})}
	return r
}

// rolesOf returns the ACL roles that must exist for a mapping.
func rolesOf(m people.Mapping) []string {
	roles := []string{people.Viewer, people.Operator, people.Admin}
	for _, grants := range m {
		for _, granted := range grants {
			roles = append(roles, granted...)
		}
	}
	for _, name := range people.CallNames(roles) {
		roles = append(roles, people.CallerIn(name.Partition))
	}
	return slices.Compact(slices.Sorted(slices.Values(roles)))
}

// builtinRoles returns the roles with their policies and binding rules.
func builtinRoles(names []string) (r Resources) {
	for _, name := range names {
		description := "Built-in role of lictor login: " + people.Title([]string{name})
		policy := api.ACLPolicy{Name: name, Description: description, Rules: people.Rules(name)}
		if name == people.Admin {
			policy.Name = "global-management"
		} else {
			r.Policies = append(r.Policies, policy)
		}
		r.Roles = append(r.Roles, api.ACLRole{Name: name, Description: description, Policies: []*api.ACLLink{{Name: policy.Name}}})
		r.Rules = append(r.Rules, api.ACLBindingRule{
			AuthMethod: PeopleMethod, BindType: api.BindingRuleBindTypeRole, BindName: name, Description: description,
			Selector: fmt.Sprintf("%q in %s", name, people.Attribute),
		})
	}
	return r
}

// mapping returns the stored mapping with the grants of a valid w.
func (w People) mapping(stored people.Mapping) people.Mapping {
	next := people.Mapping{}
	maps.Copy(next, stored)
	if next[w.owner()], _ = w.grants(); w.IsEmpty() {
		delete(next, w.owner())
	}
	return next
}

// store returns m with the settings and the grants of w.
func (w People) store(m api.ACLAuthMethod) api.ACLAuthMethod {
	stored, _ := people.MappingOf(m.Config) // Plan returns the error
	config := map[string]any{
		people.ConfigKey: w.mapping(stored).Stored(), "SingleUseTokens": true, "MaxTokenLifetime": peopleTokenTTL.String(),
	}
	if w.ServerID != "" && (w.Owner == "" || stored[moduleOwner] == nil) {
		config[peopleServerIDKey] = w.ServerID + people.HeaderSuffix
	}
	return mergeMethod(m, api.ACLAuthMethod{
		Type: "aws-iam", Description: "AWS IAM auth method for lictor login", MaxTokenTTL: peopleTokenTTL, Config: config,
	})
}

// Plan returns the necessary changes. The last owner to leave deletes the auth method. Its change is the last one, since the
// servers then delete the tokens of those who lose a role, and the caller may be among them.
func (w People) Plan(ctx context.Context, client *api.Client) ([]Change, error) {
	if err := w.Validate(); err != nil {
		return nil, err
	}
	p := &planner{client: client}
	have, _, err := client.ACL().AuthMethodRead(PeopleMethod, consistentRead(ctx))
	if err != nil && !IsMissing(err) {
		return nil, fmt.Errorf("failed to read auth method %q: %w", PeopleMethod, err)
	}
	var before people.Mapping
	if have != nil {
		if before, err = people.MappingOf(have.Config); err != nil {
			return nil, fmt.Errorf("auth method %q: %w", PeopleMethod, err)
		}
	}
	after := w.mapping(before)
	switch {
	case w.IsEmpty() && before[w.owner()] == nil:
		return nil, nil
	case have == nil && w.ServerID == "":
		return nil, errors.New("server_id is required for the logins of people: set it to a name that no other cluster has, " +
			"such as the host name of the servers")
	case have == nil:
		p.add(Create, "auth method", PeopleMethod, w.details(before, after), func(ctx context.Context) error {
			_, _, err := client.ACL().AuthMethodCreate(&w.Resources().Methods[0], write(apiclient.WithCAS(ctx, 0)))
			return err
		})
	}
	roles, err := planBuiltinRoles(ctx, client, before, after)
	if p.list = append(p.list, roles...); err != nil || have == nil {
		return p.list, err
	}
	settings := w.store(*have)
	settings.Config[people.ConfigKey] = have.Config[people.ConfigKey] // details has a line for each ARN instead
	d := append(methodDetails(have, &settings), w.details(before, after)...)
	if len(after) == 0 {
		return p.deletePeopleMethod(ctx, d)
	}
	if len(d) > 0 {
		p.add(Update, "auth method", PeopleMethod, d, func(ctx context.Context) error { return p.rewriteMethod(ctx, *have, have, w.store) })
	}
	return p.list, nil
}

// deletePeopleMethod completes a plan. The role of admins stays if the caller has logged in with the method: each of the two
// deletions would end its permission for the other.
func (p *planner) deletePeopleMethod(ctx context.Context, d details) ([]Change, error) {
	caller, _, err := p.client.ACL().TokenReadSelf(consistentRead(ctx))
	if err != nil {
		return nil, fmt.Errorf("failed to read the caller's token: %w", err)
	}
	var role []Change
	if caller.AuthMethod == PeopleMethod {
		d = append(d, fmt.Sprintf("ends your own login, so the role %q stays", people.Admin))
	} else if role, err = builtinRoles([]string{people.Admin}).PlanDestroy(ctx, p.client); err != nil {
		return nil, err
	}
	p.add(Delete, "auth method", PeopleMethod, d, func(ctx context.Context) error {
		_, err := p.client.ACL().AuthMethodDelete(PeopleMethod, write(ctx))
		return err
	})
	return append(p.list, role...), nil
}

// planBuiltinRoles creates the roles that a changed mapping needs, and deletes the others except that of admins:
// the caller may need it for the rest of the plan.
func planBuiltinRoles(ctx context.Context, client *api.Client, before, after people.Mapping) ([]Change, error) {
	var needed []string
	if len(after) > 0 {
		needed = rolesOf(after)
	}
	unused := builtinRoles(slices.DeleteFunc(rolesOf(before), func(r string) bool { return r == people.Admin || slices.Contains(needed, r) }))
	want := builtinRoles(needed)
	want.Obsolete = unused.Rules
	changes, err := want.Plan(ctx, client)
	if err != nil {
		return nil, err
	}
	deletions, err := unused.PlanDestroy(ctx, client)
	return append(changes, deletions...), err
}

// details has a line for each ARN whose grant changes.
func (w People) details(before, after people.Mapping) (d details) {
	have, want := before[w.owner()], after[w.owner()]
	for _, arn := range slices.Compact(slices.Sorted(slices.Values(append(before.ARNs(), after.ARNs()...)))) {
		if slices.Equal(have[arn], want[arn]) {
			continue
		}
		line := arn + " may log in as " + people.Title(want[arn])
		if want[arn] == nil {
			line = arn + " is removed"
		}
		if slices.ContainsFunc(have[arn], func(role string) bool { return !people.Covers(want[arn], role) }) {
			line += "; its tokens as " + people.Title(have[arn]) + " are deleted, unless another entry grants that role"
		}
		d = append(d, line)
	}
	return d
}
