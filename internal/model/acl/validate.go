package acl

import (
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// MaxPolicyName is the length limit of a policy's name.
const MaxPolicyName = 128

// Longest names, in bytes.
const (
	maxRoleName     = 256
	maxIdentityName = 256
)

const (
	lower  = "abcdefghijklmnopqrstuvwxyz0123456789"
	letter = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// onlyOf reports whether all of s is among chars.
func onlyOf(s, chars string) bool { return strings.Trim(s, chars) == "" }

// ValidateTokenID validates a requested ID of a new token; field is AccessorID or SecretID. It returns errs.Invalid if
// id is no UUID or is reserved.
func ValidateTokenID(field, id string) error {
	if !uuid.Valid(id) {
		return errs.Errorf(errs.Invalid, "Invalid Token: %s - not a valid UUID", field)
	}
	if strings.HasPrefix(id, ReservedUUIDPrefix) {
		return errs.Errorf(errs.Invalid, "Invalid Token: %s - UUIDs with the prefix %q are reserved", field, ReservedUUIDPrefix)
	}
	return nil
}

// ValidServiceName reports whether a service identity may have the name: up to
// 256 lower-case letters, digits, "-" and "_", with a letter or digit at both ends.
func ValidServiceName(name string) bool {
	return name != "" && len(name) <= maxIdentityName && onlyOf(name, lower+"-_") &&
		onlyOf(name[:1], lower) && onlyOf(name[len(name)-1:], lower)
}

// ValidNodeName reports whether a node identity may have the name, with the same rule as for services.
func ValidNodeName(name string) bool { return ValidServiceName(name) }

// ValidRoleName reports whether a role may have the name.
func ValidRoleName(name string) bool {
	return name != "" && len(name) <= maxRoleName && onlyOf(name, letter+"-_")
}

// reservedNames is how the names of built-in policies begin.
const reservedNames = "builtin/"

func checkPolicyName(name string) error {
	switch {
	case name == "":
		return errs.New(errs.Invalid, "Invalid Policy: no Name is set")
	case len(name) > MaxPolicyName:
		return errs.Errorf(errs.Invalid, "Invalid Policy: invalid Name. Length must be greater than 0 and less than %d", MaxPolicyName)
	case strings.HasPrefix(name, "/") || strings.HasPrefix(name, reservedNames):
		return errs.Errorf(errs.Invalid, "Invalid Policy: invalid Name. Names cannot be prefixed with '/' or '%s'", reservedNames)
	case !onlyOf(name, letter+"-_/") || strings.Count(name, "/") > 1:
		return errs.New(errs.Invalid, "Invalid Policy: invalid Name. Only alphanumeric characters, a single '/', '-' and '_' are allowed")
	}
	return nil
}

// Validate validates the content of a policy and returns its parsed rules. It returns errs.Invalid with Consul's text.
// The uniqueness of the name is not checked.
func (p *Policy) Validate() (*Rules, error) {
	builtin := p.ID == GlobalManagementID || p.ID == GlobalReadOnlyID
	if !builtin || p.Name != GlobalReadOnlyName {
		if err := checkPolicyName(p.Name); err != nil {
			return nil, err
		}
	}
	rules, err := ParseRules(p.Rules)
	if err != nil {
		return nil, err
	}
	return rules, rules.Check(p.Scope)
}

// Validate validates the content of a role and normalizes its identities, like CheckIdentities. Links are not looked
// up.
func (r *Role) Validate() error {
	switch {
	case r.Name == "":
		return errs.New(errs.Invalid, "Invalid Role: no Name is set")
	case !ValidRoleName(r.Name):
		return errs.New(errs.Invalid, "Invalid Role: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
	}
	return r.CheckIdentities()
}
