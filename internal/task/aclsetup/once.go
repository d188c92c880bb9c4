package aclsetup

import (
	"context"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// This file leaves out of a controller's settings what its record says was granted before.

// noAccount does not exist. It lets an auth method keep the name of its cluster without trusting the tags of any account.
var noAccount = taskrole.AccountARN("aws", "000000000000")

// Remaining returns r without the recorded grants, and the grants that are settled once its plan is applied. Those in an auth method
// that was deleted are not: they wait for its return.
func (r Resources) Remaining(
	ctx context.Context, client *api.Client, partition, owner string, record setuprecord.Record,
) (rest Resources, settled []grant, err error) {
	grants := r.Grants(owner)
	rest = Resources{Partition: r.Partition, Logins: r.Logins, KeepPolicies: true, ShareMethods: true, record: record}
	if !slices.ContainsFunc(grants, func(g grant) bool { return !record[g] }) {
		return rest, nil, nil
	}
	inPlace, err := InPlace(ctx, client, partition, grants)
	if err != nil {
		return Resources{}, nil, err
	}
	removed := func(g grant) bool { return record[g] && !inPlace[g] }
	settled = slices.DeleteFunc(grants, func(g grant) bool { return record[g] || removed(methodGrant(g.Method())) })

	for _, policy := range r.Policies {
		if !record[policyGrant(policy.Name)] {
			rest.Policies = append(rest.Policies, policy)
		}
	}
	for _, role := range r.Roles {
		role.Policies = slices.DeleteFunc(slices.Clone(role.Policies), func(link *api.ACLLink) bool {
			return record[linkGrant(role.Name, link.Name)] || removed(policyGrant(link.Name))
		})
		if !removed(setuprecord.RoleIn(role.Namespace, role.Name)) {
			rest.Roles = append(rest.Roles, role)
		}
	}
	for _, method := range r.Methods {
		if slices.ContainsFunc(settled, func(g grant) bool { return g.Method() == method.Name }) {
			rest.Methods = append(rest.Methods, remainingMethod(method, record))
		}
	}
	isDone := func(rule api.ACLBindingRule) bool { return !slices.Contains(settled, ruleGrant(rule)) }
	rest.Rules = slices.DeleteFunc(slices.Clone(r.Rules), isDone)
	rest.MoreRules = slices.DeleteFunc(slices.Clone(r.MoreRules), isDone)
	if r.AnonymousReads != nil && !record[anonymousGrant(r.AnonymousReads.Name)] {
		rest.AnonymousReads = r.AnonymousReads
	}
	return rest, settled, nil
}

// remainingMethod returns m without its recorded settings. A path counts whichever owner has added it: the method has it only once,
// so an admin who removes it removes it for all.
func remainingMethod(m api.ACLAuthMethod, record setuprecord.Record) api.ACLAuthMethod {
	isRecorded := func(kind setuprecord.Kind) func(string) bool {
		return func(value string) bool {
			return record.Contains(func(g grant) bool { return g.Kind == kind && g.Name == m.Name && g.Value == value })
		}
	}
	_, paths := configList(m.Config, boundARNs)
	paths = slices.DeleteFunc(slices.Clone(paths), isRecorded(setuprecord.Path))
	if len(paths) == 0 {
		paths = []string{PlaceholderRole}
	}
	m = withSetting(m, boundARNs, paths)

	if _, tags := configList(m.Config, entityTags); len(tags) > 0 {
		m = withSetting(m, entityTags, slices.DeleteFunc(slices.Clone(tags), isRecorded(setuprecord.Tag)))
	}
	if isRecorded(setuprecord.NamespaceRule)("") {
		m.NamespaceRules = nil
	}
	return m
}

// remaining returns the part of t that is for m, without the recorded grants that an admin has removed from it.
func (t TaskRoles) remaining(m api.ACLAuthMethod) TaskRoles {
	t.Trust = t.In(m)
	if len(t.Record) == 0 {
		return t
	}
	inPlace := GrantsIn(m, t.Owner)
	removed := func(g grant) bool { return t.Record[g] && !inPlace[g] }

	roles := map[string][]string{}
	for arn, services := range splitRoles(t.Roles) {
		services = slices.DeleteFunc(slices.Clone(services), func(service string) bool { return removed(t.listedGrant(m.Name, arn, service)) })
		if len(services) > 0 {
			roles[arn] = services
		}
	}
	t.Roles = roles

	t.Accounts = slices.DeleteFunc(slices.Clone(t.Accounts), func(account string) bool { return removed(t.taggedGrant(m.Name, account)) })
	if t.Cluster != "" && len(t.Accounts) == 0 {
		// The stored name stays, since it denies the roles under a trusted path that are tagged for another cluster.
		t.Cluster = TrustOf(m, t.Owner).Cluster
		if t.Cluster != "" {
			t.Accounts = []string{noAccount}
		}
	}
	return t
}

// remaining returns l without the recorded grants that an admin has removed from m.
func (l Logins) remaining(m api.ACLAuthMethod) Logins {
	if len(l.Record) == 0 {
		return l
	}
	inPlace := GrantsIn(m, l.Owner)
	removed := func(g grant) bool { return l.Record[g] && !inPlace[g] }

	l.PublishedConsulECS = slices.DeleteFunc(people.SplitARNs(l.PublishedConsulECS...), func(arn string) bool {
		return removed(l.weakerGrant(m.Name, arn))
	})
	if stored := strictnessOf(m).ServerIDHeaderValue; stored != "" && removed(l.serverIDGrant(m.Name)) {
		l.ServerID = stored
	}
	if equals(l.Strict, false) && l.Record[l.notStrictGrant(m.Name)] {
		l.Strict = nil
	}
	return l
}
