package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/finding"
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

// catalogRuleDrift reports the rule of setup for cross-namespace-read if all rules for services have a selector.
func (m *method) catalogRuleDrift(catalog *authmethod.BindingRule) []finding.Finding {
	var selectors []string
	for _, r := range m.rules {
		if kind, _ := boundBy(r); kind != authmethod.BindService {
			continue
		}
		if r.Selector == "" {
			return nil
		}
		selectors = append(selectors, "("+r.Selector+")")
	}
	if len(selectors) == 0 {
		return nil
	}

	slices.Sort(selectors)
	admitted := strings.Join(selectors, " or ")
	values := finding.Values{
		"method": m, "id": catalog.ID, "admitted": admitted, "selector": fmt.Sprintf("%s and (%s)", catalog.Selector, admitted),
	}
	return []finding.Finding{newDrift(finding.DriftRuleWideReads, subject(catalog.Scope, "binding-rule/"+catalog.ID, admitted), values)}
}
