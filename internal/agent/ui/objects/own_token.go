package objects

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ownToken has what the permissions of the session's token consist of, so that a form can try a change before it is made.
type ownToken struct {
	r        *frame.Request
	token    api.ACLToken
	defaults api.ACLRole // has the default policies of the token's namespace
	// defaultRoles are the default roles of the token's namespace.
	defaultRoles []*api.ACLLink
	// Policies and roles by ID; nil after a deletion.
	policies map[string]*api.ACLPolicy
	roles    map[string]*api.ACLRole
}

func scopeOfToken(t *api.ACLToken) tenancy.Scope {
	return frame.Service(t.Partition, t.Namespace, "").Scope
}

// ownLoss returns what the session's token would lose by a change in the page's scope.
func ownLoss(r *frame.Request, change func(*ownToken)) traffic.OwnLoss {
	if r.Accessor() == "" {
		return traffic.OwnLoss{}
	}
	self, _, err := r.Client.ACL().TokenReadSelf(r.Once())
	if err != nil {
		return traffic.OwnLoss{Unknown: frame.Missing(err)}
	}
	scope := scopeOfToken(self)
	if page := r.ScopeOf(""); page.Partition != scope.Partition {
		return traffic.OwnLoss{} // a token has links only in its partition, apart from the built-in policies
	}
	q := frame.WithQuery(r.Once(), url.Values{"redact": {""}})
	q.Partition, q.Namespace = scope.Partition, scope.Namespace
	expanded, _, err := r.Client.ACL().TokenReadExpanded(self.AccessorID, q)
	if err != nil {
		return traffic.OwnLoss{Unknown: frame.Missing(err)}
	}

	own := &ownToken{r: r, token: expanded.ACLToken, policies: map[string]*api.ACLPolicy{}, roles: map[string]*api.ACLRole{}}
	for _, p := range expanded.ExpandedPolicies {
		own.policies[p.ID] = &p
	}
	for _, role := range expanded.ExpandedRoles {
		own.roles[role.ID] = &role
	}
	for _, id := range expanded.NamespaceDefaultPolicyIDs {
		own.defaults.Policies = append(own.defaults.Policies, &api.ACLLink{ID: id})
	}
	for _, id := range expanded.NamespaceDefaultRoleIDs {
		own.defaultRoles = append(own.defaultRoles, &api.ACLLink{ID: id})
	}

	before := own.grants()
	change(own)
	return traffic.OwnLoss{Permissions: acl.Lost(scope, before, own.grants(), acl.Defaults{Allow: expanded.AgentACLDefaultPolicy == "allow"})}
}

// ownDeletion returns the loss of the session's token, if deleted reports that it is deleted.
func ownDeletion(r *frame.Request, deleted func(*api.ACLToken) bool) traffic.OwnLoss {
	if r.Accessor() == "" {
		return traffic.OwnLoss{}
	}
	self, _, err := r.Client.ACL().TokenReadSelf(r.Once())
	return traffic.OwnLoss{Deleted: err == nil && deleted(self), Unknown: frame.Missing(err)}
}

func (o *ownToken) grants() acl.TokenGrants {
	t, scope := &o.token, scopeOfToken(&o.token)
	direct := &api.ACLRole{
		Policies: t.Policies, ServiceIdentities: t.ServiceIdentities, NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies,
	}
	return acl.TokenGrants{Own: o.grantsOf(scope, direct, t.Roles), Defaults: o.grantsOf(scope.PartitionRoot(), &o.defaults, o.defaultRoles)}
}

// grantsOf returns the rules of some policies and identities, and of linked roles. What cannot be read grants nothing.
func (o *ownToken) grantsOf(scope tenancy.Scope, direct *api.ACLRole, roles []*api.ACLLink) (all []acl.Grant) {
	add := func(p acl.Policy) {
		rules, err := acl.ParseRules(p.Rules)
		if err == nil && p.ValidInDatacenter(o.r.Datacenter()) {
			all = append(all, acl.Grant{Rules: rules, Scope: p.Scope})
		}
	}
	for _, link := range direct.Policies {
		if p := o.policy(scope, link); p != nil {
			add(acl.Policy{Rules: p.Rules, Datacenters: p.Datacenters, Scope: frame.Service(p.Partition, p.Namespace, "").Scope})
		}
	}
	for _, i := range direct.ServiceIdentities {
		add(acl.ServiceIdentity{ServiceName: i.ServiceName, Datacenters: i.Datacenters}.SynthesizedPolicy(scope))
	}
	for _, i := range direct.NodeIdentities {
		add(acl.NodeIdentity{NodeName: i.NodeName, Datacenter: i.Datacenter}.SynthesizedPolicy(scope))
	}
	for _, t := range direct.TemplatedPolicies {
		templated := acl.TemplatedPolicy{TemplateName: t.TemplateName, Datacenters: t.Datacenters}
		if t.TemplateVariables != nil {
			templated.TemplateVariables = &acl.TemplateVariables{Name: t.TemplateVariables.Name}
		}
		p, _ := templated.SynthesizedPolicy(scope) // without rules after an error
		add(p)
	}
	for _, link := range roles {
		if role := o.role(scope, link); role != nil {
			all = slices.Concat(all, o.grantsOf(scope, role, nil))
		}
	}
	return all
}

// policy returns the policy of a link, or nil. A link that the form adds has only a name.
func (o *ownToken) policy(scope tenancy.Scope, link *api.ACLLink) *api.ACLPolicy {
	if p, known := o.policies[link.ID]; known {
		return p
	}
	p, _, _ := o.r.Client.ACL().PolicyReadByName(link.Name, o.in(scope))
	if p != nil {
		return p
	}
	p, _, _ = o.r.Client.ACL().PolicyReadByName(link.Name, o.in(tenancy.Default))
	if p != nil && isBuiltin(p.ID) {
		return p
	}
	return nil
}

// role is policy for roles.
func (o *ownToken) role(scope tenancy.Scope, link *api.ACLLink) *api.ACLRole {
	role, known := o.roles[link.ID]
	if !known {
		role, _, _ = o.r.Client.ACL().RoleReadByName(link.Name, o.in(scope))
	}
	return role
}

func (o *ownToken) in(scope tenancy.Scope) *api.QueryOptions {
	q := o.r.Once()
	q.Partition, q.Namespace = scope.Partition, scope.Namespace
	return q
}

// issuedBy reports whether a token is from a login with an auth method of the page's namespace.
func issuedBy(r *frame.Request, t *api.ACLToken, method string) bool {
	home := frame.Service(t.Partition, cmp.Or(t.AuthMethodNamespace, t.Namespace), "").Scope
	return home == r.ScopeOf("") && tenancy.SameName(t.AuthMethod, method)
}
