package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
)

// versionCallAs is the format of the setting call_as. An older server would store its objects, but then fail every request of a
// token with the rule caller, and the logins of all people.
const versionCallAs = 165

func (c PolicySet) minVersion() uint64 { return policyVersion(&c.Policy) }

func (c AuthMethodSet) minVersion() uint64 { return methodVersion(&c.Method) }

func policyVersion(p *acl.Policy) uint64 {
	rules, err := acl.ParseRules(p.Rules)
	if err != nil {
		return 0
	}
	if slices.ContainsFunc(acl.Grant{Rules: rules}.Targets(), func(t acl.Target) bool { return t.Resource == acl.CallerName }) {
		return versionCallAs
	}
	return 0
}

func methodVersion(m *authmethod.Method) uint64 {
	mapping, _ := people.MappingOf(m.Config) // an invalid one has no names
	for _, grants := range mapping {
		for _, roles := range grants {
			if slices.ContainsFunc(roles, people.IsOfCallAs) {
				return versionCallAs
			}
		}
	}
	return 0
}
