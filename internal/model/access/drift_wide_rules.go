package access

import (
	"strings"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/setuprecord"
)

// This file finds the rules of setup that defeat an admin's narrower rule. A login succeeds if any rule matches.

// narrowerRule returns an admin's rule that may be meant to replace a rule of setup for tasks, or nil. It binds the same, or another name
// that is made of the same values, such as a service's name with a prefix.
func (m *method) narrowerRule(wide *authmethod.BindingRule) *authmethod.BindingRule {
	use := purposeOf(m.Method)
	if _, isStandard := m.standardRule(wide); !isStandard || use != forServices && use != forClients {
		return nil
	}
	hasVariables := len(authmethod.Variables(wide.BindName)) > 0
	for _, r := range m.rules {
		kind, name := boundBy(r)
		sameName := name == wide.BindName || hasVariables && strings.Contains(name, wide.BindName)
		// Without a selector, a rule for the same name is the wider one.
		isWider := r.Selector == "" && name == wide.BindName
		if _, isStandard := m.standardRule(r); !isStandard && kind == wide.BindType && sameName && !isWider {
			return r
		}
	}
	return nil
}

// boundBy returns the bind type and the bind name of a rule. The templated policy of a service counts as that service.
func boundBy(r *authmethod.BindingRule) (kind, name string) {
	if r.BindType == authmethod.BindTemplatedPolicy && r.BindName == "builtin/service" && r.BindVars != nil {
		return authmethod.BindService, r.BindVars.Name
	}
	return r.BindType, r.BindName
}

// wideRuleDrift reports a rule of setup beside a narrower one. The controller of 0.6.0 added it while an admin replaced it.
func (m *method) wideRuleDrift(wide, narrow *authmethod.BindingRule) finding.Finding {
	values := finding.Values{
		"method": m, "bound": link{kind: wide.BindType, name: wide.BindName}, "id": wide.ID, "other": narrow.ID,
		"selection": "", "restriction": narrow.BindName,
	}
	if wide.Selector != "" {
		values["selection"] = " with " + wide.Selector
	}
	if narrow.Selector != "" {
		values["restriction"] = narrow.Selector
	}
	return newDrift(finding.DriftRuleWide, subject(wide.Scope, "binding-rule/"+wide.ID, narrow.BindName, narrow.Selector), values)
}

// admitted returns the selector for the logins that get a service, "" for all.
func (m *method) admitted() string {
	var selectors []string
	for _, r := range m.rules {
		if kind, _ := boundBy(r); kind == authmethod.BindService {
			selectors = append(selectors, r.Selector)
		}
	}
	return setuprecord.AnyOf(selectors)
}

// withoutLimit returns a rule without the selectors for services, which setup adds to its further rules.
func (m *method) withoutLimit(rule *authmethod.BindingRule) *authmethod.BindingRule {
	plain := *rule
	plain.Selector = strings.TrimSuffix(rule.Selector, " and ("+m.admitted()+")")
	return &plain
}

// furtherRuleDrift reports a rule of setup for gateways or for cross-namespace-read that admits logins which get no service.
func (m *method) furtherRuleDrift(rule *authmethod.BindingRule) []finding.Finding {
	admitted := m.admitted()
	limited := setuprecord.Limit(rule.Selector, admitted)
	if purposeOf(m.Method) != forServices || rule.BindType == authmethod.BindService || limited == rule.Selector {
		return nil
	}
	code := finding.DriftRuleWideGateway
	values := finding.Values{"method": m, "id": rule.ID, "admitted": admitted, "selector": limited}
	if rule.BindName == ecsstatus.CrossNamespacePolicy {
		code = finding.DriftRuleWideReads
	} else {
		values["role"] = rule.BindName
	}
	return []finding.Finding{newDrift(code, subject(rule.Scope, "binding-rule/"+rule.ID, admitted), values)}
}
