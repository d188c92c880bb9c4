package operation

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// rightsTables are the tables, besides the tokens, that determine permissions.
var rightsTables = []*state.Table{state.TablePolicies, state.TableRoles, state.TableNamespaces}

// rulesKey identifies immutable rules: a version of a policy, or the rules generated for an identity.
type rulesKey struct {
	kind     byte // 'p' policy, 's' service identity, 'n' node identity, 't' templated policy
	scope    tenancy.Scope
	name     string // policy ID for a policy
	variable string // variable of a templated policy; hash of a policy
	index    uint64 // ModifyIndex of a policy; with the hash unique even across restored snapshots
}

// contentKey is a hash over the rulesKeys behind an authorizer.
type contentKey [sha256.Size]byte

// source is a policy or identity of a token. policy returns the policy, which is generated for an identity.
type source struct {
	rulesKey
	policy func() (acl.Policy, error)
}

// rights has the sources and roles that a token is linked to.
type rights struct {
	own      []source
	defaults []source // from the namespace, used where own has no matching rule
	roles    []*acl.Role
	ns       *tenancy.Namespace // may be nil
}

// collectRights collects the permissions of t: from its policies, identities and roles, and from the defaults of its
// namespace. Links to missing objects are ignored; with local set, also policies limited to other datacenters.
func (r *Resolver) collectRights(tx *state.Tx, t *acl.Token, local bool) (rights, error) {
	var all rights
	g := ruleCollector{tx: tx, datacenter: r.Datacenter, all: !local, scope: t.Scope, sources: &all.own}
	g.policies(t.Policies)
	g.identities(t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
	all.roles = g.linkedRoles(t.Roles)
	if g.err == nil {
		all.ns, g.err = tx.Namespace(nil, t.Partition, t.Namespace)
	}
	if all.ns != nil && all.ns.ACLs != nil {
		g.scope, g.sources = t.PartitionRoot(), &all.defaults
		g.policies(ACLLinks(all.ns.ACLs.PolicyDefaults))
		all.roles = append(all.roles, g.linkedRoles(ACLLinks(all.ns.ACLs.RoleDefaults))...)
	}
	return all, g.err
}

// ruleCollector appends sources to a list. The first error stops it.
type ruleCollector struct {
	tx         *state.Tx
	datacenter string
	all        bool // include all datacenters
	scope      tenancy.Scope
	sources    *[]source
	changed    *acl.Policy // replaces the stored policy; may be nil
	err        error
}

func (g *ruleCollector) policies(links []acl.Link) {
	for _, l := range links {
		if g.err != nil {
			return
		}
		var p *acl.Policy
		p, g.err = g.tx.LinkedPolicy(nil, g.scope, l.ID)
		if p != nil && g.changed != nil && g.changed.ID == p.ID {
			p = g.changed
		}
		if p != nil && (g.all || p.ValidInDatacenter(g.datacenter)) {
			g.add(source{
				rulesKey: rulesKey{kind: 'p', scope: p.Scope, name: p.ID, variable: string(p.Hash), index: p.ModifyIndex},
				policy:   func() (acl.Policy, error) { return *p, nil },
			})
		}
	}
}

func (g *ruleCollector) identities(services []acl.ServiceIdentity, nodes []acl.NodeIdentity, templates []acl.TemplatedPolicy) {
	scope := g.scope
	for _, i := range services {
		if g.isValidHere(i.Datacenters) {
			g.add(source{
				rulesKey: rulesKey{kind: 's', scope: scope, name: i.ServiceName},
				policy:   func() (acl.Policy, error) { return i.SynthesizedPolicy(scope), nil },
			})
		}
	}
	for _, i := range nodes {
		if g.isValidHere([]string{i.Datacenter}) {
			g.add(source{
				rulesKey: rulesKey{kind: 'n', scope: scope, name: i.NodeName},
				policy:   func() (acl.Policy, error) { return i.SynthesizedPolicy(scope), nil },
			})
		}
	}
	for _, t := range templates {
		if g.isValidHere(t.Datacenters) {
			key := rulesKey{kind: 't', scope: scope, name: t.TemplateName}
			if t.TemplateVariables != nil {
				key.variable = t.TemplateVariables.Name
			}
			g.add(source{rulesKey: key, policy: func() (acl.Policy, error) { return t.SynthesizedPolicy(scope) }})
		}
	}
}

func (g *ruleCollector) isValidHere(datacenters []string) bool {
	return g.all || acl.ValidInDatacenter(datacenters, g.datacenter)
}

// linkedRoles adds the sources of the roles and returns the existing roles.
func (g *ruleCollector) linkedRoles(links []acl.Link) []*acl.Role {
	var roles []*acl.Role
	for _, l := range links {
		if g.err != nil {
			break
		}
		var role *acl.Role
		if role, g.err = g.tx.Role(nil, g.scope, l.ID); role != nil {
			roles = append(roles, role)
			g.policies(role.Policies)
			g.identities(role.ServiceIdentities, role.NodeIdentities, role.TemplatedPolicies)
		}
	}
	return roles
}

// add appends s unless it is already present.
func (g *ruleCollector) add(s source) {
	if !slices.ContainsFunc(*g.sources, func(have source) bool { return have.rulesKey == s.rulesKey }) {
		*g.sources = append(*g.sources, s)
	}
}

// permissions are the compiled rights of all tokens with the same contentKey.
type permissions struct {
	content    contentKey
	authorizer *acl.Authorizer
	policies   []*acl.Rules // keeps them in Resolver.rules, for tokens that differ only in an identity
}

// permissionsOf returns the permissions of t. With unchanged content they are before, which may be nil, since a new
// authorizer ends blocking queries.
func (r *Resolver) permissionsOf(tx *state.Tx, t *acl.Token, before *permissions) (*permissions, error) {
	all, err := r.collectRights(tx, t, true)
	if err != nil {
		return nil, err
	}
	key := all.key()
	if before != nil && key == before.content {
		return before, nil
	}
	return r.permissions.Get(key, func() (*permissions, error) {
		sources := slices.Concat(all.own, all.defaults)
		grants, err := r.grants(sources)
		if err != nil {
			return nil, err
		}
		p := &permissions{content: key}
		p.authorizer = acl.Compile(grants[:len(all.own)], grants[len(all.own):], acl.Defaults{Allow: r.DefaultPolicyAllow})
		p.authorizer.Key = r.authorizerKey(key)
		for i, s := range sources {
			if s.kind == 'p' {
				p.policies = append(p.policies, grants[i].Rules)
			}
		}
		return p, nil
	})
}

// authorizerKey returns acl.Authorizer.Key for a token's permissions.
func (r *Resolver) authorizerKey(content contentKey) string {
	return hex.EncodeToString(content[:]) + strconv.FormatBool(r.DefaultPolicyAllow)
}

// PermissionsKey returns a key that is equal for tokens of a partition with the same permissions. It changes with every
// policy, role and namespace, and with the default policy. The partition decides about exported services.
func (r *Resolver) PermissionsKey(secret logging.Secret) (string, error) {
	tx := r.Store.Latest()
	if _, err := r.caller(tx, nil, secret); err == nil { // now the token is cached
		if c, ok := r.tokens.Get(secret); ok && c.isCurrent(tx, r.now()) {
			return r.permissionsKey(c.permissions.content, c.rights, c.caller.Token), nil
		}
	}
	t, err := r.Token(tx, nil, secret) // such as a token of a deleted namespace
	if err != nil || t == nil {
		return "", err
	}
	all, err := r.collectRights(tx, t, true)
	if err != nil {
		return "", err
	}
	return r.permissionsKey(all.key(), tx.LastIndex(rightsTables...), t), nil
}

func (r *Resolver) permissionsKey(content contentKey, rights uint64, t *acl.Token) string {
	text := hex.AppendEncode(make([]byte, 0, 128), content[:])
	text = strconv.AppendUint(append(text, '-'), rights, 10)
	text = strconv.AppendBool(append(text, '-'), r.DefaultPolicyAllow)
	return string(append(append(text, '-'), t.Partition...))
}

// key returns a hash, equal for all tokens with the same permissions.
func (all *rights) key() contentKey {
	h := sha256.New()
	for _, sources := range [][]source{all.own, all.defaults} {
		sorted := slices.Clone(sources)
		slices.SortFunc(sorted, func(a, b source) int { return a.compare(b.rulesKey) })
		writeUint(h, uint64(len(sorted)))
		for _, s := range sorted {
			s.write(h)
		}
	}
	return contentKey(h.Sum(nil))
}

func (k rulesKey) compare(other rulesKey) int {
	if c := int(k.kind) - int(other.kind); c != 0 {
		return c
	}
	if c := strings.Compare(k.name, other.name); c != 0 {
		return c
	}
	if c := strings.Compare(k.variable, other.variable); c != 0 {
		return c
	}
	return strings.Compare(k.scope.String(), other.scope.String())
}

// write hashes every field; strings are prefixed with their length.
func (k rulesKey) write(h hash.Hash) {
	_, _ = h.Write([]byte{k.kind})
	writeUint(h, k.index)
	for _, s := range []string{k.scope.Partition, k.scope.Namespace, k.name, k.variable} {
		writeUint(h, uint64(len(s)))
		_, _ = h.Write([]byte(s))
	}
}

func writeUint(h hash.Hash, n uint64) {
	_, _ = h.Write(binary.BigEndian.AppendUint64(nil, n))
}

// grants returns the parsed rules of sources.
func (r *Resolver) grants(sources []source) ([]acl.Grant, error) {
	out := make([]acl.Grant, 0, len(sources))
	for _, s := range sources {
		rules, err := r.rules.Get(s.rulesKey, s.parse)
		if err != nil {
			return nil, err
		}
		out = append(out, acl.Grant{Rules: rules, Scope: s.scope})
	}
	return out, nil
}

func (s source) parse() (*acl.Rules, error) {
	p, err := s.policy()
	if err != nil {
		return nil, fmt.Errorf("%s: %v", s.name, err)
	}
	rules, err := acl.ParseRules(p.Rules)
	if err != nil {
		return nil, fmt.Errorf("policy %s: %v", p.Name, err)
	}
	return rules, nil
}
