package awslocal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Condition is that of a policy's statement: values by operator and key. It holds if each key has one of its values.
type Condition map[string]map[string]oneOrMany[string]

// conditionKeys has the values of a request by condition key, in lower case.
type conditionKeys map[string]string

const (
	principalTag = "aws:principaltag/"
	resourceTag  = "iam:resourcetag/"
)

var (
	// supportedKey matches the keys that the local AWS sets wherever AWS does. It has no request with an encryption context.
	supportedKey = newPattern(`(?i)^(aws:Principal(Account|Arn|Tag/.+)|aws:SecureTransport|ecs:cluster|iam:ResourceTag/.+|` +
		`kms:EncryptionContext:.+|s3:x-amz-server-side-encryption(-aws-kms-key-id)?)$`)
	supportedOperator = newPattern(`^((String|Arn)(Not)?(Equals|Like)|Bool|Null)$`)
	policyVariable    = newPattern(`\$\{([^}]*)\}`)
)

// validate returns an error for what the local AWS cannot evaluate.
func (c Condition) validate() error {
	if c != nil && len(c) == 0 {
		return errors.New("the local AWS does not support an empty Condition")
	}
	for _, operator := range sortedKeys(c) {
		if !supportedOperator.MatchString(operator) || len(c[operator]) == 0 {
			return fmt.Errorf("the local AWS does not support the condition operator %s, or one without keys", operator)
		}
		for _, key := range sortedKeys(c[operator]) {
			used := []string{key}
			for _, variable := range policyVariable().FindAllStringSubmatch(strings.Join(c[operator][key], " "), -1) {
				used = append(used, variable[1])
			}
			if i := slices.IndexFunc(used, func(key string) bool { return !supportedKey.MatchString(key) }); i >= 0 {
				return fmt.Errorf("the local AWS does not support the condition key %s", used[i])
			}
		}
	}
	return nil
}

func (c Condition) holds(keys conditionKeys) bool {
	for operator, tests := range c {
		for key, values := range tests {
			matches := slices.ContainsFunc(values, func(value string) bool { return keys.match(operator, key, value) })
			if negated := strings.Contains(operator, "Not"); matches == negated {
				return false
			}
		}
	}
	return true
}

// match compares a key with a value of a policy, regardless of the operator's negation. A missing key or variable matches nothing.
func (k conditionKeys) match(operator, key, value string) bool {
	actual, present := k[strings.ToLower(key)]
	if operator == "Null" {
		return value == strconv.FormatBool(!present)
	}
	value = policyVariable().ReplaceAllStringFunc(value, func(variable string) string {
		replacement, known := k[strings.ToLower(variable[2:len(variable)-1])]
		present = present && known
		return replacement
	})
	if strings.HasPrefix(operator, "Arn") || strings.HasSuffix(operator, "Like") { // ArnEquals has wildcards too
		return present && wildcardMatch(value, actual)
	}
	return present && value == actual
}

func (k conditionKeys) addTags(prefix string, tags map[string]string) {
	for name, value := range tags {
		k[prefix+strings.ToLower(name)] = value
	}
}

// withPrincipal returns the keys of a request, with those of its sender. The local endpoint stands for AWS's, which have TLS.
func (k conditionKeys) withPrincipal(i *identity) conditionKeys {
	all := conditionKeys{"aws:principalaccount": i.account, "aws:principalarn": i.arn, "aws:securetransport": "true"}
	all.addTags(principalTag, i.currentTags())
	maps.Copy(all, k)
	return all
}

// tagKeys returns the keys of a request about a role or user, which may be nil.
func tagKeys(resource *identity) conditionKeys {
	keys := conditionKeys{}
	if resource != nil {
		keys.addTags(resourceTag, resource.currentTags())
	}
	return keys
}
