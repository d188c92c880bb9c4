package operatorapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const notCompared = "everybody who had access when the snapshot was saved: these servers have other data, " +
	"and cannot tell what was revoked since"

// maxAccessors limits the tokens that a report names for one service: each task that has stopped since the snapshot has one.
const maxAccessors = 20

// comparison finds the access that a restored state gives, and the current one does not. Where it cannot tell whether a difference
// gives or takes access, it reports the object.
type comparison struct {
	current, next *state.Tx
	admitted      []string
	err           error
}

func newRestoreReport(current, next *state.Tx, now time.Time) (*recovery.RestoreReport, error) {
	c := &comparison{current: current, next: next, admitted: []string{}}
	if c.origin(current) != c.origin(next) {
		c.addf(notCompared)
	} else {
		c.authMethods()
		c.tokens(now)
		c.permissions()
		c.configEntries()
		c.jwtRequirements()
		c.trust()
	}
	return &recovery.RestoreReport{Admitted: c.admitted}, c.err
}

func (c *comparison) origin(tx *state.Tx) string {
	origin, err := tx.Origin()
	c.err = cmp.Or(c.err, err)
	return origin
}

func (c *comparison) addf(format string, args ...any) {
	c.admitted = append(c.admitted, fmt.Sprintf(format, args...))
}

// eachRow calls visit for each key in either state, in order. One of the rows may be nil.
func eachRow[R any](c *comparison, table *state.Table, key func(*R) string, visit func(key string, current, next *R)) {
	pairs := map[string][2]*R{}
	for side, tx := range []*state.Tx{c.current, c.next} {
		rows, err := tx.Rows(table)
		if err != nil {
			c.err = err
			return
		}
		for row := range rows {
			name := key(row.(*R))
			pair := pairs[name]
			pair[side] = row.(*R)
			pairs[name] = pair
		}
	}
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		visit(name, pairs[name][0], pairs[name][1])
	}
}

// addChanged reports the rows that return, or whose content differs.
func addChanged[R any](c *comparison, table *state.Table, label func(*R) string, content func(*R) any) {
	eachRow(c, table, label, func(label string, current, next *R) {
		switch {
		case next == nil:
		case current == nil:
			c.addf("%s exists again", label)
		case !sameJSON(content(current), content(next)):
			c.addf("%s has its earlier permissions", label)
		}
	})
}

func sameJSON(a, b any) bool {
	first, errFirst := json.Marshal(a)
	second, errSecond := json.Marshal(b)
	return errFirst == nil && errSecond == nil && bytes.Equal(first, second)
}

func scoped(scope tenancy.Scope, name string) string {
	if scope.IsDefault() {
		return name
	}
	return scope.String() + "/" + name
}

func (c *comparison) authMethods() {
	label := func(m *authmethod.Method) string { return "auth method " + scoped(m.Scope, m.Name) }
	settings := func(m *authmethod.Method) any { return []any{m.Type, m.Config, m.NamespaceRules, m.MaxTokenTTL} }
	addChanged(c, state.TableAuthMethods, label, settings)
	eachRow(c, state.TableAuthMethods, label, func(label string, current, next *authmethod.Method) {
		known := principals(current)
		for _, principal := range slices.Sorted(maps.Keys(principals(next))) {
			if !known[principal] {
				c.addf("%s trusts %s", label, principal)
			}
		}
	})
}

// principals returns the ARNs in the settings of a method, which may be nil, with the roles or services that they map to.
func principals(m *authmethod.Method) map[string]bool {
	found := map[string]bool{}
	var walk func(key string, value any)
	walk = func(key string, value any) {
		switch v := value.(type) {
		case map[string]any:
			for name, element := range v {
				walk(name, element)
			}
		case []any:
			for _, element := range v {
				walk(key, element)
			}
		case string:
			if strings.HasPrefix(key, "arn:") {
				found[key+" as "+v] = true
			} else if strings.HasPrefix(v, "arn:") {
				found[v] = true
			}
		}
	}
	if m != nil && m.Type == "aws-iam" { // other types have secrets in their settings
		walk("", m.Config)
	}
	return found
}

func (c *comparison) tokens(now time.Time) {
	ofWorkloads := map[string][]string{}
	eachRow(c, state.TableTokens, func(t *acl.Token) string { return t.AccessorID }, func(accessor string, current, next *acl.Token) {
		if next == nil || next.Expired(now) {
			return
		}
		holder := cmp.Or(next.Principal, next.Name, next.Description)
		switch valid := current != nil && current.SecretID.Equal(next.SecretID); {
		case !valid && next.IsOfWorkload():
			ofWorkloads[workload(next)] = append(ofWorkloads[workload(next)], accessor)
		case !valid:
			c.addf("token %s (%.200q) is valid again", accessor, holder)
		case !bytes.Equal(current.Hash, next.Hash):
			c.addf("token %s (%.200q) has its earlier permissions", accessor, holder)
		}
	})
	for _, name := range slices.Sorted(maps.Keys(ofWorkloads)) {
		accessors := ofWorkloads[name]
		c.addf("tokens of ended logins of %s are valid again: %d (%s)", name, len(accessors), plural.List(accessors, maxAccessors))
	}
}

func workload(t *acl.Token) string {
	if len(t.ServiceIdentities) > 0 {
		return "service " + scoped(t.Scope, t.ServiceIdentities[0].ServiceName)
	}
	return "auth method " + t.AuthMethod
}

func (c *comparison) permissions() {
	addChanged(c, state.TableBindingRules, func(r *authmethod.BindingRule) string {
		return fmt.Sprintf("the binding rule of %s for %s %q with the selector %q", scoped(r.Scope, r.AuthMethod), r.BindType, r.BindName,
			r.Selector)
	}, func(r *authmethod.BindingRule) any { return r.BindVars })
	addChanged(c, state.TableRoles,
		func(r *acl.Role) string { return "role " + scoped(r.Scope, r.Name) },
		func(r *acl.Role) any { return []any{r.ID, r.Hash} })
	addChanged(c, state.TablePolicies,
		func(p *acl.Policy) string { return "policy " + scoped(p.Scope, p.Name) },
		func(p *acl.Policy) any { return []any{p.ID, p.Rules, p.Datacenters} })
	addChanged(c, state.TableNamespaces,
		func(n *tenancy.Namespace) string { return "namespace " + n.Partition + "/" + n.Name },
		func(n *tenancy.Namespace) any { return []any{n.ACLs, n.DeletedAt} })
}

// trust compares who can present or sign certificates.
func (c *comparison) trust() {
	eachRow(c, state.TableCARoots, func(r *ca.Root) string { return r.ID }, func(id string, current, _ *ca.Root) {
		if current == nil {
			c.addf("root %s of the mesh CA is trusted again, with all certificates of its key", id)
		}
	})
	addChanged(c, state.TablePeerings,
		func(p *peering.Peering) string { return "peering " + scoped(p.Scope, p.Name) },
		func(p *peering.Peering) any { return []any{p.ID, p.DeletedAt, p.TokenHash, p.ConnectedHash} })
}

func entryLabel(e *configentry.Entry) string { return string(e.Kind) + " " + scoped(e.Scope, e.Name) }

// configEntries reports all kinds, since most can open a port, export a service or redirect calls.
func (c *comparison) configEntries() {
	eachRow(c, state.TableConfigEntries, entryLabel, func(label string, current, next *configentry.Entry) {
		switch {
		case cmp.Or(current, next).Kind == configentry.KindServiceIntentions:
			c.intentions(current, next)
		case next == nil:
			c.addf("%s is removed, with any restriction in it", label)
		case current == nil:
			c.addf("%s exists again", label)
		case current.Hash() != next.Hash():
			c.addf("%s has its earlier settings", label)
		}
	})
}

// intentions compares two service-intentions, of which one may be nil.
func (c *comparison) intentions(current, next *configentry.Entry) {
	empty := *cmp.Or(current, next)
	empty.ServiceIntentions = &configentry.ServiceIntentions{}
	current, next = cmp.Or(current, &empty), cmp.Or(next, &empty)
	allowsAll := func(i intention.Intention) bool { return i.Action == configentry.Allow && !i.ByRequest() }
	rules := func(i intention.Intention) any { return []any{i.Action, i.Permissions, i.JWT} }

	removed := map[configentry.Service]intention.Intention{}
	for _, i := range intention.All(current) {
		removed[i.Source()] = i
	}
	for _, i := range intention.All(next) {
		if old := removed[i.Source()]; i.Action != configentry.Deny && !allowsAll(old) && !sameJSON(rules(old), rules(i)) {
			c.addf("intention %s applies again", i.Summary())
		}
		delete(removed, i.Source())
	}
	for _, i := range intention.Sorted(slices.Collect(maps.Values(removed))) {
		if !allowsAll(i) {
			c.addf("intention %s is removed", i.Summary())
		}
	}

	switch from, to := current.ServiceIntentions.Mode, next.ServiceIntentions.Mode; {
	case to == configentry.Audit && from != to:
		c.addf("%s is in audit mode again, which admits every caller without an exact denial", next.Destination())
	case to == "" && from == configentry.Enforce:
		c.addf("%s is no longer exempt from audit mode", next.Destination())
	}
}
