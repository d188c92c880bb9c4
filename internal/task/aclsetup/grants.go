package aclsetup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
)

type grant = setuprecord.Grant

// Grants returns what the objects of r grant, without TaskRoles and Logins. owner is that of the trusted paths.
func (r Resources) Grants(owner string) (grants []grant) {
	for _, policy := range r.Policies {
		grants = append(grants, policyGrant(policy.Name))
	}
	for _, role := range r.Roles {
		grants = append(grants, roleGrants(role)...)
	}
	for _, method := range r.Methods {
		grants = append(grants, methodGrants(method, owner)...)
	}
	for _, rule := range slices.Concat(r.Rules, r.MoreRules) {
		grants = append(grants, ruleGrant(rule))
	}
	if r.AnonymousReads != nil {
		grants = append(grants, anonymousGrant(r.AnonymousReads.Name))
	}
	return grants
}

func policyGrant(name string) grant    { return grant{Kind: setuprecord.Policy, Name: name} }
func anonymousGrant(name string) grant { return grant{Kind: setuprecord.AnonymousPolicy, Name: name} }
func methodGrant(name string) grant    { return grant{Kind: setuprecord.Method, Name: name} }

func linkGrant(role, policy string) grant {
	return grant{Kind: setuprecord.RolePolicy, Name: role, Value: policy}
}

func roleGrants(role api.ACLRole) []grant {
	grants := []grant{setuprecord.RoleIn(role.Namespace, role.Name)}
	for _, link := range role.Policies {
		grants = append(grants, linkGrant(role.Name, link.Name))
	}
	return grants
}

func methodGrants(m api.ACLAuthMethod, owner string) []grant {
	grants := []grant{methodGrant(m.Name)}
	_, paths := configList(m.Config, boundARNs)
	for _, path := range paths {
		grants = append(grants, grant{Owner: owner, Kind: setuprecord.Path, Name: m.Name, Value: path})
	}
	_, tags := configList(m.Config, entityTags)
	for _, tag := range tags {
		grants = append(grants, grant{Kind: setuprecord.Tag, Name: m.Name, Value: tag})
	}
	if len(m.NamespaceRules) > 0 {
		grants = append(grants, grant{Kind: setuprecord.NamespaceRule, Name: m.Name})
	}
	return grants
}

func ruleGrant(rule api.ACLBindingRule) grant {
	if isMainRule(&rule) {
		return grant{Kind: setuprecord.MainRule, Name: rule.AuthMethod}
	}
	return grant{Kind: setuprecord.Rule, Name: rule.AuthMethod, Value: fmt.Sprintf("%s %s", rule.BindType, strings.ToLower(rule.BindName))}
}

// Grants returns what t grants at an auth method.
func (t TaskRoles) Grants(method string) (grants []grant) {
	for _, account := range t.Accounts {
		grants = append(grants, t.taggedGrant(method, account))
	}
	for arn, services := range splitRoles(t.Roles) {
		for _, service := range services {
			grants = append(grants, t.listedGrant(method, arn, service))
		}
	}
	return grants
}

func (t TaskRoles) taggedGrant(method, account string) grant {
	return grant{Owner: t.Owner, Kind: setuprecord.Tagged, Name: method, Value: t.Cluster + " " + account}
}

func (t TaskRoles) listedGrant(method, arn, service string) grant {
	return grant{Owner: t.Owner, Kind: setuprecord.Listed, Name: method, Value: setuprecord.Digest(arn, service)}
}

// Grants returns what l grants at an auth method, which is nil if it does not exist.
func (l Logins) Grants(name string, have *api.ACLAuthMethod) (grants []grant) {
	for _, arn := range people.SplitARNs(l.PublishedConsulECS...) {
		grants = append(grants, l.weakerGrant(name, arn))
	}
	// A method without a server ID accepts any. If it gets one later, it needs that of l beside it, which nobody has removed.
	acceptsAnyID := have != nil && strictnessOf(*have).ServerIDHeaderValue == ""
	if l.ServerID != "" && !acceptsAnyID {
		grants = append(grants, l.serverIDGrant(name))
	}
	if equals(l.Strict, false) {
		grants = append(grants, l.notStrictGrant(name))
	}
	return grants
}

func (l Logins) weakerGrant(method, arn string) grant {
	return grant{Owner: l.Owner, Kind: setuprecord.Weaker, Name: method, Value: setuprecord.Digest(arn)}
}

func (l Logins) serverIDGrant(method string) grant {
	return grant{Owner: l.Owner, Kind: setuprecord.ServerID, Name: method, Value: l.ServerID}
}

func (l Logins) notStrictGrant(method string) grant {
	return grant{Owner: l.Owner, Kind: setuprecord.NotStrict, Name: method}
}

// GrantsIn returns what a stored auth method has of the grants that an owner can make, apart from binding rules.
func GrantsIn(m api.ACLAuthMethod, owner string) setuprecord.Record {
	stored := setuprecord.Record{}
	stored.Add(methodGrants(m, owner)...)
	stored.Add(TaskRoles{Owner: owner, Trust: TrustOf(m, owner)}.Grants(m.Name)...)

	s := strictnessOf(m)
	logins := Logins{Owner: owner, Strict: new(s.isStrict()), PublishedConsulECS: s.WeakerRoles[owner]}
	stored.Add(logins.Grants(m.Name, &m)...)
	for _, id := range s.serverIDs() {
		logins.ServerID = id
		stored.Add(logins.serverIDGrant(m.Name))
	}
	return stored
}

// TrustOf returns the trust that an owner has in a stored auth method.
func TrustOf(m api.ACLAuthMethod, owner string) taskrole.Trust {
	owners, _ := ownersOf(m.Config) // The servers have validated it.
	return owners[owner]
}
