package aclsetup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
)

// Keys of an auth method's configuration: the trusted IAM roles, and the tags to read. The API ignores the case of
// keys.
const (
	boundARNs  = "BoundIAMPrincipalARNs"
	entityTags = "IAMEntityTags"

	// leaseMetaKey is the configuration key for the name of the login metadata with the task. The lease limits the
	// number of tokens of a task with restarting containers.
	leaseMetaKey = "LeaseMetaKey"
)

// PlaceholderRole is a role that does not exist. An auth method needs a trusted role, even before the binding rules are
// created.
const PlaceholderRole = "arn:aws:iam::000000000000:role/nobody"

func (p *planner) methods(ctx context.Context) error {
	rules := slices.Concat(p.want.Rules, p.want.MoreRules)
	for _, want := range p.want.Methods {
		have, err := p.readMethod(ctx, want)
		if err != nil {
			return err
		}
		if have == nil && (p.want.OnlyLogins || want.Name == p.want.OptionalMethod) {
			p.lacksOptional = true
			continue
		}
		rulesFirst := p.want.ShareMethods && slices.ContainsFunc(rules, func(r api.ACLBindingRule) bool { return r.AuthMethod == want.Name })
		if have == nil {
			if l := p.want.Logins; l != nil {
				want = l.remaining(want).NewMethod(want)
			}
			want = limitsOf(p.want.record, want.Name).restrict(want, p.want.Logins)
			first := want
			if rulesFirst {
				first = withTrusted(want, []string{PlaceholderRole})
				p.trust = append(p.trust, func() { p.addTrusted(want, &first, want) })
			}
			p.addCreate("auth method", want.Name, func(ctx context.Context) error {
				_, _, err := p.client.ACL().AuthMethodCreate(&first, writeOptions(apiclient.WithCAS(ctx, 0), want.Partition, want.Namespace))
				return err
			}, func(ctx context.Context) (bool, error) {
				have, _, err := p.client.ACL().AuthMethodRead(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
				if have != nil && !p.want.ShareMethods && len(methodDetails(have, new(p.merge(want)(*have)))) > 0 { // another process was first
					err = p.rewriteMethod(ctx, want, have, p.merge(want))
				}
				return have != nil, err
			})
			continue
		}
		if !p.want.ShareMethods {
			p.noteRestrictions(*have, want)
			p.updateMethod(want, have, p.merge(want))
			continue
		}
		share := p.share(want)
		next := share(*have)
		if rulesFirst {
			_, trusted := configList(have.Config, boundARNs)
			first := withTrusted(next, trusted)
			p.updateMethod(want, have, func(now api.ACLAuthMethod) api.ACLAuthMethod { return withTrustedOf(share(now), now) })
			p.trust = append(p.trust, func() { p.addTrusted(want, &first, next) })
		} else {
			p.updateMethod(want, have, share)
		}
	}
	return nil
}

// trustRoles adds the trusted roles to the auth methods after their binding rules were created.
func (p *planner) trustRoles(context.Context) error {
	for _, add := range p.trust {
		add()
	}
	return nil
}

// addTrusted adds the trusted roles of want to the auth method. Changes by others since first was written are kept.
func (p *planner) addTrusted(want api.ACLAuthMethod, first *api.ACLAuthMethod, next api.ACLAuthMethod) {
	if d := methodDetails(first, &next); len(d) > 0 {
		p.add(Update, "auth method", want.Name, d, func(ctx context.Context) error {
			return p.rewriteMethod(ctx, want, nil, p.share(want))
		})
	}
}

// methodEdit returns a changed copy of an auth method.
type methodEdit func(api.ACLAuthMethod) api.ACLAuthMethod

// share returns the edit that adds the settings of want to an auth method.
func (p *planner) share(want api.ACLAuthMethod) methodEdit {
	return func(have api.ACLAuthMethod) api.ACLAuthMethod {
		return shareMethod(have, p.withinRestrictions(have, want))
	}
}

// noteRestrictions describes the paths of want that merge does not add.
func (p *planner) noteRestrictions(have, want api.ACLAuthMethod) {
	_, paths := configList(want.Config, boundARNs)
	_, trusted := configList(p.withinRestrictions(have, want).Config, boundARNs)
	for _, path := range paths {
		if entries := within(path, trusted); len(entries) > 0 {
			p.notes = append(p.notes, narrowerNote(want.Name, path, entries))
		}
	}
}

// merge returns the edit that gives an auth method the settings of want.
func (p *planner) merge(want api.ACLAuthMethod) methodEdit {
	return func(have api.ACLAuthMethod) api.ACLAuthMethod {
		if p.want.OnlyLogins {
			return p.want.Logins.edit(strictnessOf(have), have)
		}
		next := mergeMethod(have, want)
		if l := p.want.Logins; l != nil {
			next = l.edit(strictnessOf(have), next)
		}
		if p.want.KeepTrusted {
			return withTrustedOf(next, have)
		}
		return withTrusted(next, keepTrusted(have, p.withinRestrictions(have, want)))
	}
}

// updateMethod plans an edit of the auth method have, if it changes anything.
func (p *planner) updateMethod(want api.ACLAuthMethod, have *api.ACLAuthMethod, edit methodEdit) {
	if d := methodDetails(have, new(edit(*have))); len(d) > 0 {
		p.add(Update, "auth method", want.Name, d, func(ctx context.Context) error { return p.rewriteMethod(ctx, want, have, edit) })
	}
}

const maxRewrites = 8

// rewriteMethod edits the stored auth method with check-and-set, so that it never restores trust that another owner has just
// removed. have is the method as last read, or nil.
func (p *planner) rewriteMethod(ctx context.Context, want api.ACLAuthMethod, have *api.ACLAuthMethod, edit methodEdit) error {
	return retryConflicts(func() (err error) {
		if have == nil {
			have, _, err = p.client.ACL().AuthMethodRead(want.Name, queryOptions(ctx, want.Partition, want.Namespace))
		}
		if err == nil {
			err = checkRecord(ctx, p.client)
		}
		if err != nil || have == nil {
			return cmp.Or(err, errors.New("the auth method was deleted during the update; run the command again"))
		}
		opts := writeOptions(apiclient.WithCAS(ctx, have.ModifyIndex), want.Partition, want.Namespace)
		_, _, err = p.client.ACL().AuthMethodUpdate(new(edit(*have)), opts)
		have = nil
		return err
	})
}

// withTrustedOf returns a copy of m that trusts the ARNs of other.
func withTrustedOf(m, other api.ACLAuthMethod) api.ACLAuthMethod {
	_, arns := configList(other.Config, boundARNs)
	return withTrusted(m, arns)
}

// withTrusted returns a copy of m that trusts arns.
func withTrusted(m api.ACLAuthMethod, arns []string) api.ACLAuthMethod {
	key, trusted := configList(m.Config, boundARNs)
	if !slices.Equal(trusted, arns) {
		m.Config = maps.Clone(m.Config)
		m.Config[key] = arns
	}
	return m
}

// mergeMethod returns have with the settings of want. Settings missing in want are kept, and so are the additions of
// consul-ecs controller: the tags for the controller's binding rules. Stored namespace rules stay too.
func mergeMethod(have, want api.ACLAuthMethod) api.ACLAuthMethod {
	have.Type, have.Description, have.MaxTokenTTL = want.Type, want.Description, want.MaxTokenTTL
	if len(have.NamespaceRules) == 0 {
		have.NamespaceRules = want.NamespaceRules
	}
	have.TokenLocality = cmp.Or(want.TokenLocality, have.TokenLocality)
	config := maps.Clone(want.Config)
	key, wanted := configList(want.Config, entityTags)
	if _, tags := configList(have.Config, entityTags); len(wanted) > 0 {
		config[key] = append(slices.Clone(tags), slices.DeleteFunc(slices.Clone(wanted), func(tag string) bool { return slices.Contains(tags, tag) })...)
	}
	for key, value := range have.Config {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(want.Config)), func(known string) bool { return strings.EqualFold(known, key) }) {
			config[key] = value
		}
	}
	have.Config = config
	return have
}

// shareMethod returns have with the trusted ARNs and the tags of want added. A lease key is set unless have has one.
func shareMethod(have, want api.ACLAuthMethod) api.ACLAuthMethod {
	have.Config = maps.Clone(have.Config)
	for _, name := range []string{boundARNs, entityTags} {
		key, there := configList(have.Config, name)
		_, more := configList(want.Config, name)
		union := slices.Compact(slices.Sorted(slices.Values(slices.Concat(there, more))))
		union = slices.DeleteFunc(union, func(text string) bool { return text == PlaceholderRole })
		if len(union) > 0 && !slices.Equal(union, slices.Sorted(slices.Values(there))) {
			have.Config[key] = union
		}
	}
	isLease := func(key string) bool { return strings.EqualFold(key, leaseMetaKey) }
	if value, ok := want.Config[leaseMetaKey]; ok && !slices.ContainsFunc(slices.Collect(maps.Keys(have.Config)), isLease) {
		have.Config[leaseMetaKey] = value
	}
	return have
}

// configList returns a list of the configuration and its key, which may differ from name in case.
func configList(config map[string]any, name string) (key string, texts []string) {
	for key, value := range config {
		if !strings.EqualFold(key, name) {
			continue
		}
		switch list := value.(type) {
		case string: // the servers accept it as a list
			return key, []string{list}
		case []string:
			return key, list
		case []any:
			for _, v := range list {
				texts = append(texts, fmt.Sprint(v))
			}
			return key, texts
		}
	}
	return name, nil
}

func methodDetails(have, want *api.ACLAuthMethod) []string {
	var d details
	d.text("description", have.Description, want.Description)
	d.text("type", have.Type, want.Type)
	d.text("max token TTL", have.MaxTokenTTL.String(), want.MaxTokenTTL.String())
	d.text("token locality", have.TokenLocality, want.TokenLocality)
	d.value("namespace rules", have.NamespaceRules, want.NamespaceRules)
	before, after := normalizeConfig(have.Config), normalizeConfig(want.Config)
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if !reflect.DeepEqual(before[key], after[key]) && !(isZero(before[key]) && isZero(after[key])) {
			d.value("config "+key, before[key], after[key])
		}
	}
	return d
}

// normalizeConfig returns the configuration after a JSON round trip, with keys in lower case.
func normalizeConfig(config map[string]any) map[string]any {
	var plain map[string]any
	text, err := json.Marshal(config)
	if err != nil || json.Unmarshal(text, &plain) != nil {
		return nil
	}
	out := make(map[string]any, len(plain))
	for key, value := range plain {
		out[strings.ToLower(key)] = value
	}
	return out
}

func isZero(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == "" || v == "0s"
	case bool:
		return !v
	case float64:
		return v == 0
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

func asJSON(v any) string {
	if value := reflect.ValueOf(v); !value.IsValid() || value.Kind() == reflect.Slice && value.Len() == 0 {
		return "null"
	}
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}
	return string(text)
}
