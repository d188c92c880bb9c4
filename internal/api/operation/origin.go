package operation

import (
	"strconv"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Origin is a set of rules that applies to a token, with the link it comes from.
type Origin struct {
	acl.Grant
	PolicyID string // empty for an identity
	Name     string // policy name, or a description of the identity
	Via      string
}

func GrantsOf(origins []Origin) []acl.Grant {
	out := make([]acl.Grant, len(origins))
	for i, o := range origins {
		out[i] = o.Grant
	}
	return out
}

// Origins returns the rules behind the authorizer of a caller, each once per link. A caller without a stored token has
// none, except for the recovery token of this agent.
func (r *Resolver) Origins(tx *state.Tx, caller acl.Caller) (own, defaults []Origin, err error) {
	return r.OriginsAfter(tx, caller, nil)
}

// OriginsAfter returns the Origins after a hypothetical change of a policy.
func (r *Resolver) OriginsAfter(tx *state.Tx, caller acl.Caller, changed *acl.Policy) (own, defaults []Origin, err error) {
	t := caller.Token
	if t == nil {
		if caller.AccessorID == recoveryAccessor(r.NodeName) {
			rules, err := acl.AgentRecoveryRules(r.NodeName)
			return []Origin{{Grant: acl.Grant{Rules: rules, Scope: tenancy.Default}, Name: "the agent's recovery token", Via: "the token"}}, nil, err
		}
		return nil, nil, nil
	}
	r.init()
	c := originCollector{ruleCollector: ruleCollector{tx: tx, datacenter: r.Datacenter, scope: t.Scope, changed: changed}, resolver: r, origins: &own}
	c.add("the token", func(g *ruleCollector) {
		g.policies(t.Policies)
		g.identities(t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
	})
	c.roles(t.Roles, "")
	ns, err := tx.Namespace(nil, t.Partition, t.Namespace)
	if err != nil {
		return nil, nil, err
	}
	if ns != nil && ns.ACLs != nil {
		of := "the defaults of namespace " + strconv.Quote(ns.Name)
		c.scope, c.origins = t.PartitionRoot(), &defaults
		c.add(of, func(g *ruleCollector) { g.policies(ACLLinks(ns.ACLs.PolicyDefaults)) })
		c.roles(ACLLinks(ns.ACLs.RoleDefaults), " in "+of)
	}
	return own, defaults, c.err
}

// originCollector converts collected sources to origins. The first error stops it.
type originCollector struct {
	ruleCollector
	resolver *Resolver
	origins  *[]Origin
}

func (c *originCollector) add(via string, gather func(*ruleCollector)) {
	g, sources := c.ruleCollector, []source(nil)
	g.sources = &sources
	gather(&g)
	c.err = g.err
	for _, s := range sources {
		if c.err != nil {
			return
		}
		var grants []acl.Grant
		if grants, c.err = c.resolver.grants([]source{s}); c.err != nil {
			return
		}
		o := Origin{Grant: grants[0], Via: via}
		o.PolicyID, o.Name, c.err = s.describe()
		*c.origins = append(*c.origins, o)
	}
}

func (c *originCollector) roles(links []acl.Link, suffix string) {
	for _, l := range links {
		if c.err != nil {
			return
		}
		var role *acl.Role
		if role, c.err = c.tx.Role(nil, c.scope, l.ID); role != nil {
			c.add("role "+strconv.Quote(role.Name)+suffix, func(g *ruleCollector) { g.linkedRoles([]acl.Link{l}) })
		}
	}
}

// describe returns the ID and name of a policy, or a description of an identity.
func (s source) describe() (id, name string, err error) {
	switch s.kind {
	case 's':
		return "", "service identity " + strconv.Quote(s.name), nil
	case 'n':
		return "", "node identity " + strconv.Quote(s.name), nil
	case 't':
		name := "templated policy " + strconv.Quote(s.name)
		if s.variable != "" {
			name += " for " + strconv.Quote(s.variable)
		}
		return "", name, nil
	}
	p, err := s.policy()
	return p.ID, "policy " + strconv.Quote(p.Name), err
}

// recoveryAccessor returns the accessor for the recovery token of the agent on node.
func recoveryAccessor(node string) string { return "agent-recovery:" + node }
