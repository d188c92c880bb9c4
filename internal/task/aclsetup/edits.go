package aclsetup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// This file keeps an admin's restrictions of an auth method and its rules in the record, so that they return with it after a deletion.

// editedRule is the Value of a grant of the kind EditedRule.
type editedRule struct {
	BindType api.BindingRuleBindType
	BindName string
	BindVars *api.ACLTemplatedPolicyVariables `json:",omitempty"`
	Selector string
}

// methodLimits is the Value of a grant of the kind MethodLimits.
type methodLimits struct {
	TTL            time.Duration                     `json:",omitempty"`
	SingleUse      bool                              `json:",omitempty"`
	ServerID       string                            `json:",omitempty"`
	OtherServerIDs []string                          `json:",omitempty"`
	NamespaceRules []*api.ACLAuthMethodNamespaceRule `json:",omitempty"`
	// Narrower has the trusted ARNs that stand in the place of a recorded path.
	Narrower []string `json:",omitempty"`
	// Tags are those that the method reads, since a selector may exclude roles by them.
	Tags []string `json:",omitempty"`
}

// RecordEdits notes the present state of the auth methods and rules of r. What is missing keeps its last note.
func (r Resources) RecordEdits(ctx context.Context, client *api.Client, partition string) error {
	p := &planner{client: client}
	_, err := UpdateRecord(ctx, client, partition, func(record setuprecord.Record) error {
		for _, want := range r.Methods {
			have, err := ReadMethod(ctx, client, want)
			if err != nil {
				return err
			}
			if have == nil {
				continue
			}
			stored, err := p.listRules(ctx, bindingRule{AuthMethod: want.Name, Partition: want.Partition})
			if err != nil {
				return err
			}
			have.Name = want.Name
			recordLimits(record, *have)
			for _, rule := range slices.Concat(r.Rules, r.MoreRules) {
				if rule.AuthMethod == want.Name {
					recordRules(record, rule, stored)
				}
			}
		}
		return nil
	})
	return err
}

func recordLimits(record setuprecord.Record, m api.ACLAuthMethod) {
	_, trusted := configList(m.Config, boundARNs)
	if slices.Contains(trusted, PlaceholderRole) && record.Contains(isLimitsOf(m.Name)) {
		return // It is just being created again.
	}
	s := strictnessOf(m)
	limits := methodLimits{
		TTL: s.ttl, SingleUse: s.SingleUseTokens, ServerID: s.ServerIDHeaderValue, OtherServerIDs: s.OtherServerIDs,
		NamespaceRules: m.NamespaceRules,
	}
	_, limits.Tags = configList(m.Config, entityTags)
	for _, g := range record.Sorted() {
		if g.Kind == setuprecord.Path && g.Name == m.Name {
			limits.Narrower = appendNew(limits.Narrower, narrowerEntries(record, m, g.Value)...)
		}
	}
	record.Forget(isLimitsOf(m.Name))
	record.Add(grant{Kind: setuprecord.MethodLimits, Name: m.Name, Value: asJSON(limits)})
}

func isLimitsOf(method string) func(grant) bool {
	return func(g grant) bool { return g.Kind == setuprecord.MethodLimits && g.Name == method }
}

func recordRules(record setuprecord.Record, want bindingRule, stored []*bindingRule) {
	inPlace := filter(stored, func(r *bindingRule) bool { return ruleGrants(*r, want.AuthMethod)[0] == ruleGrant(want) })
	if len(inPlace) == 0 {
		return
	}
	record.Forget(func(g grant) bool {
		rule := parseEditedRule(g)
		return rule != nil && ruleGrant(*rule) == ruleGrant(want)
	})
	if slices.ContainsFunc(inPlace, func(r *bindingRule) bool { return sameRule(r, want) && r.Selector == want.Selector }) {
		return
	}
	for _, r := range inPlace {
		value := editedRule{BindType: r.BindType, BindName: r.BindName, BindVars: r.BindVars, Selector: r.Selector}
		record.Add(grant{Kind: setuprecord.EditedRule, Name: want.AuthMethod, Value: asJSON(value)})
	}
}

// parseEditedRule returns nil for a grant of another kind.
func parseEditedRule(g grant) *bindingRule {
	var r editedRule
	if g.Kind != setuprecord.EditedRule || json.Unmarshal([]byte(g.Value), &r) != nil {
		return nil
	}
	return &bindingRule{AuthMethod: g.Name, BindType: r.BindType, BindName: r.BindName, BindVars: r.BindVars, Selector: r.Selector}
}

// editedRules returns the rules that were last in the place of a rule of setup, unless that one was unchanged.
func editedRules(record setuprecord.Record, place grant) (rules []*bindingRule) {
	for _, g := range record.Sorted() {
		if rule := parseEditedRule(g); rule != nil && ruleGrant(*rule) == place {
			rules = append(rules, rule)
		}
	}
	return rules
}

func limitsOf(record setuprecord.Record, method string) (limits methodLimits) {
	for _, g := range filter(record.Sorted(), isLimitsOf(method)) {
		_ = json.Unmarshal([]byte(g.Value), &limits) // A later release may have another form.
	}
	return limits
}

// restrict returns a new auth method with the limits of its deleted predecessor. The settings' strict = false has precedence.
func (l methodLimits) restrict(m api.ACLAuthMethod, logins *Logins) api.ACLAuthMethod {
	_, paths := configList(m.Config, boundARNs)
	m = withTrusted(m, narrowed(paths, l.Narrower))
	if len(l.NamespaceRules) > 0 {
		m.NamespaceRules = l.NamespaceRules
	}
	if _, tags := configList(m.Config, entityTags); len(l.Tags) > 0 {
		m = withSetting(m, entityTags, appendNew(tags, l.Tags...))
	}
	if logins != nil && equals(logins.Strict, false) {
		return m
	}

	if l.TTL > 0 {
		m.MaxTokenTTL = min(l.TTL, cmp.Or(m.MaxTokenTTL, l.TTL))
	}
	if l.SingleUse {
		m = withSetting(m, singleUseKey, true)
	}
	if l.ServerID != "" && strictnessOf(m).ServerIDHeaderValue == "" {
		m = withSetting(m, serverIDKey, l.ServerID)
		if len(l.OtherServerIDs) > 0 {
			m = withSetting(m, taskrole.OtherServerIDsKey, l.OtherServerIDs)
		}
	}
	return m
}

// within returns the entries of BoundIAMPrincipalARNs that admit a part of what a path admits. It returns none if they have the path.
func within(path string, entries []string) []string {
	prefix, isPattern := strings.CutSuffix(path, "*")
	if !isPattern || slices.Contains(entries, path) {
		return nil
	}
	return filter(entries, func(entry string) bool { return strings.HasPrefix(entry, prefix) })
}

// narrowed returns some paths, with the entries that are within one in its place.
func narrowed(paths, entries []string) (trusted []string) {
	for _, path := range paths {
		if narrower := within(path, entries); len(narrower) > 0 {
			trusted = appendNew(trusted, narrower...)
		} else {
			trusted = appendNew(trusted, path)
		}
	}
	return trusted
}

// narrowerEntries returns what an auth method trusts in the place of a path, without the paths of controllers.
func narrowerEntries(record setuprecord.Record, m api.ACLAuthMethod, path string) []string {
	_, trusted := configList(m.Config, boundARNs)
	return filter(within(path, trusted), func(entry string) bool {
		return !record.HasPath(m.Name, entry) && !isKeptByOthers(m, "", entry)
	})
}

// isKeptByOthers reports whether an owner of TaskRoles, apart from one, needs an entry of BoundIAMPrincipalARNs.
func isKeptByOthers(m api.ACLAuthMethod, except, entry string) bool {
	owners, _ := ownersOf(m.Config) // The servers have validated it.
	for owner, trust := range owners {
		if owner != except && slices.Contains(trust.KeepBound, entry) {
			return true
		}
	}
	return false
}

// withinRestrictions returns want with the narrower entries that an admin has given to have, in the place of its paths.
func (p *planner) withinRestrictions(have, want api.ACLAuthMethod) api.ACLAuthMethod {
	_, paths := configList(want.Config, boundARNs)
	var entries []string
	for _, path := range paths {
		entries = append(entries, narrowerEntries(p.want.record, have, path)...)
	}
	return withTrusted(want, narrowed(paths, filter(entries, func(entry string) bool {
		isFormerDefault := !p.want.ShareMethods && strings.HasSuffix(entry, ":role"+DefaultRolePath+"*")
		return !isFormerDefault && !slices.Contains(paths, entry)
	})))
}

func narrowerNote(method, path string, entries []string) string {
	return fmt.Sprintf("auth method %s trusts only %s, and not all of %s; to widen that, change its %s with consul acl auth-method update",
		method, strings.Join(entries, ", "), path, boundARNs)
}

// KeepRestrictions takes the grants out of removed that would undo an admin's restriction. It describes those restrictions, and the
// ones that return with the remaining grants.
func KeepRestrictions(ctx context.Context, client *api.Client, partition string, record, removed setuprecord.Record) ([]string, error) {
	var notes []string
	for _, g := range removed.Sorted() {
		for _, rule := range editedRules(record, g) {
			notes = append(notes, fmt.Sprintf("binding rule %q returns with the selector %s", ruleName(*rule), cmp.Or(rule.Selector, `""`)))
		}
		if g.Kind != setuprecord.Path && g.Kind != setuprecord.NotStrict {
			continue
		}
		m, err := ReadMethod(ctx, client, api.ACLAuthMethod{Name: g.Name, Partition: partition})
		if err != nil {
			return nil, err
		}

		entries := within(g.Value, limitsOf(record, g.Name).Narrower)
		if m != nil {
			entries = narrowerEntries(record, *m, g.Value)
		}
		if len(entries) > 0 {
			notes = appendNew(notes, narrowerNote(g.Name, g.Value, entries))
		}
		if m != nil && (len(entries) > 0 || g.Kind == setuprecord.NotStrict) {
			delete(removed, g)
		}
	}
	return notes, nil
}

// appendNew returns a list with those of more that it lacks.
func appendNew(list []string, more ...string) []string {
	list = slices.Clip(list)
	for _, text := range more {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}
