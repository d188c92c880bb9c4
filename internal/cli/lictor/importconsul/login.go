package importconsul

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const typeIAM = "aws-iam"

// login is whom an auth method trusts in one cluster, and its binding rules. nil is a method that does not exist.
type login struct {
	principals []principal
	rules      []*object
}

func loginsOf(objects map[ref]*object) map[ref]*login {
	logins := map[ref]*login{}
	for _, o := range objects {
		if o.kind != kindBindingRule && (o.kind != kindAuthMethod || o.part == nil) {
			continue
		}
		l := cmp.Or(logins[*o.parent], &login{})
		logins[*o.parent] = l
		if o.kind == kindBindingRule {
			l.rules = append(l.rules, o)
		} else {
			l.principals = append(l.principals, o.part.principals()...)
		}
	}
	for _, l := range logins {
		slices.SortFunc(l.rules, byID)
	}
	return logins
}

func (l *login) bindingRules() []*object {
	if l == nil {
		return nil
	}
	return l.rules
}

// hasRule reports whether a rule of l gives the same to all who match rule.
func (l *login) hasRule(rule *object) bool {
	return slices.ContainsFunc(l.bindingRules(), func(other *object) bool {
		matchesAll := other.content.text("Selector") == "" || sameField(other, rule, "Selector")
		return matchesAll && binding(other) == binding(rule) && sameField(other, rule, "BindVars")
	})
}

// untrusted returns the principals of a method's part that l does not trust.
func (l *login) untrusted(o *object) []principal {
	if o.part == nil {
		return nil
	}
	return slices.DeleteFunc(o.part.principals(), func(p principal) bool {
		return l != nil && slices.ContainsFunc(l.principals, func(trusted principal) bool { return trusted.includes(p) })
	})
}

// principal is an IAM role or user that an auth method trusts, or several.
type principal struct {
	arn string // can end in a wildcard
	way string // how TaskRoles admits it; "" for BoundIAMPrincipalARNs
}

// principals returns whom a part of an auth method trusts.
func (p *part) principals() (all []principal) {
	if arn := cmp.Or(p.element, fmt.Sprint(p.value)); p.trusts() && arn != aclsetup.PlaceholderRole {
		return []principal{{arn: arn}}
	}
	if !strings.EqualFold(p.name, taskrole.ConfigKey) {
		return nil
	}
	var owners map[string]taskrole.Trust
	if json.Unmarshal(encode(p.value), &owners) != nil {
		return []principal{{arn: "*", way: "in " + string(encode(p.value))}}
	}
	for _, owner := range slices.Sorted(maps.Keys(owners)) {
		trust := owners[owner]
		for _, account := range trust.Accounts {
			all = append(all, principal{strings.TrimSuffix(account, "root") + "role/*", "tagged for the cluster " + trust.Cluster})
		}
		for _, arn := range slices.Sorted(maps.Keys(trust.Roles)) {
			account, _, _ := strings.Cut(arn, "/")
			for _, service := range trust.Roles[arn] {
				all = append(all, principal{account + arn[max(0, strings.LastIndex(arn, "/")):], "listed as " + service}) // with any path
			}
		}
	}
	return all
}

// decidesIdentity reports whether a setting of an auth method selects who a principal is, or its namespace.
func (p *part) decidesIdentity() bool {
	return slices.Contains([]string{"namespacerules", "stsendpoint", "iamendpoint"}, strings.ToLower(p.name))
}

func (p principal) String() string { return strings.TrimSpace(p.arn + " " + p.way) }

func (p principal) includes(other principal) bool {
	prefix, wildcard := strings.CutSuffix(p.arn, "*")
	return p.way == other.way && (p.arn == other.arn || wildcard && strings.HasPrefix(other.arn, prefix))
}

// iamAttributes are those of the selectors of aws-iam.
var iamAttributes = map[string]any{
	"account_id": "", "entity_id": "", "entity_name": "", "entity_path": "", "entity_tags": map[string]string{}, "session_name": "",
}

// mayMatch reports whether p can match a binding rule. It cannot if the selector requires another account, path or name.
func (p principal) mayMatch(rule *object) bool {
	selector, err := filter.ParseSelector(rule.content.text("Selector"), iamAttributes)
	arn := strings.SplitN(p.arn, ":", 6) // arn:aws:iam::ACCOUNT:role/PATH/NAME
	if err != nil || len(arn) != 6 || !strings.Contains(arn[5], "/") {
		return true
	}
	account, resource := arn[4], arn[5]
	end := strings.LastIndex(resource, "/") + 1
	path, name := resource[strings.Index(resource, "/"):end], resource[end:]

	return !slices.ContainsFunc(selector.Required(), func(required filter.Equality) bool {
		switch required.Path[0] {
		case "account_id":
			return required.Value != account
		case "entity_path":
			return required.Value != "" && !strings.HasPrefix(required.Value, path) // it is empty without EnableIAMEntityDetails
		case "entity_name":
			return !strings.HasSuffix(name, "*") && !strings.EqualFold(required.Value, name)
		}
		return false
	})
}

// mayBind reports whether a binding rule can give the name of a policy or role.
func (o *object) mayBind(grant *object) bool {
	if o.content.text("BindType") != kindNames[grant.kind] || o.scope.Partition != grant.scope.Partition {
		return false
	}
	template, name := strings.ToLower(o.content.text("BindName")), strings.ToLower(grant.name)
	prefix, _, hasVariable := strings.Cut(template, "${")
	if !hasVariable {
		return template == name
	}
	return strings.HasPrefix(name, prefix) && strings.HasSuffix(name, template[strings.LastIndex(template, "}")+1:])
}
