package awslocal

import (
	"fmt"
	"slices"
	"strings"
)

// resourcePolicy is the policy of a secret, a key or a bucket. It is immutable, and its zero value stands for none.
type resourcePolicy struct {
	document   string
	statements []statement
}

func parseResourcePolicy(document string) (resourcePolicy, error) {
	statements, err := parsePolicy(document, "Allow", "Deny")
	if err != nil {
		return resourcePolicy{}, err
	}
	for i, s := range statements {
		if len(s.Resource) == 0 || len(s.Principal.AWS)+len(s.Principal.Service) == 0 {
			return resourcePolicy{}, fmt.Errorf("Statement[%d]: a resource policy must have a Principal and a Resource", i)
		}
	}
	return resourcePolicy{document, statements}, nil
}

// policyEffect is what a resource policy decides. A greater one wins.
type policyEffect int

const (
	noEffect     policyEffect = iota
	allowAccount              // leaves the decision to the caller's own policies
	allowCaller
	denyCaller
)

func (p resourcePolicy) effect(who *identity, keys conditionKeys, action, resource string) (effect policyEffect) {
	keys = keys.withPrincipal(who)
	for _, s := range p.statements {
		if !matchesAny(s.Action, action, true) || !matchesAny(s.Resource, resource, false) || !s.Condition.holds(keys) {
			continue
		}
		names := func(principals ...string) bool {
			return slices.ContainsFunc(principals, func(name string) bool { return slices.Contains(s.Principal.AWS, name) })
		}
		namesCaller, namesAccount := names("*", who.arn), names(who.account, "arn:aws:iam::"+who.account+":root")
		switch {
		case s.Effect == "Deny" && (namesCaller || namesAccount):
			return denyCaller
		case namesCaller:
			effect = allowCaller
		case namesAccount:
			effect = max(effect, allowAccount)
		}
	}
	return effect
}

// requireOn returns an error unless the caller may perform action on a resource with a policy.
func (p principal) requireOn(policy resourcePolicy, keys conditionKeys, action, resource string) *apiError {
	effect := policy.effect(p.identity, keys, action, resource)
	if effect == denyCaller {
		return accessDenied(p, action, resource+" with an explicit deny in a resource-based policy")
	}
	// Only a key's policy has to admit the account before the policies of IAM count.
	if effect == noEffect && policy.document != "" && strings.HasPrefix(action, "kms:") {
		return accessDenied(p, action, resource+" because no resource-based policy allows the "+action+" action")
	}
	// Across accounts both policies have to allow a request. The ARN of a bucket has no account, and runS3 admits only its own.
	parts := strings.SplitN(resource, ":", 6)
	ownAccount := len(parts) == 6 && (parts[4] == "" || parts[4] == p.account)
	if _, permitted := p.permission(keys, action, resource); effect == allowCaller && ownAccount && !permitted {
		return nil
	}
	if !p.allowsWith(keys, action, resource) {
		return accessDenied(p, action, resource+" because no identity-based policy allows the "+action+" action")
	}
	return nil
}
