package authmethod

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Values of BindType.
const (
	BindService         = "service"
	BindNode            = "node"
	BindRole            = "role"
	BindPolicy          = "policy"
	BindTemplatedPolicy = "templated-policy"
)

// BindingRule links the tokens of logins matched by Selector to a policy, role or identity. Its JSON is the API's.
type BindingRule struct {
	ID          string
	Description string
	AuthMethod  string
	Selector    string // empty matches every login
	BindType    string
	BindName    string    // a template
	BindVars    *BindVars `json:",omitempty"` // for templated-policy only
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// BindVars fills the variables of a templated policy. Name is a template.
type BindVars struct {
	Name string `json:"name"`
}

// Bindings are the names linked to a login, each valid and unique. The caller ignores missing roles and policies.
type Bindings struct {
	Services          []string
	Nodes             []string
	Roles             []string
	Policies          []string
	TemplatedPolicies []TemplatedBinding
}

// TemplatedBinding is one use of a policy template.
type TemplatedBinding struct {
	Template string
	Name     string // its variable; may be empty
}

// ValidateRule validates r against the example identity of the method. The error is errs.Invalid with texts matched by
// clients. For a templated policy the caller must also check the template and its variable, as returned by
// r.Links(example).
func ValidateRule(r BindingRule, example Identity) error {
	_, err := ParseSelector(r.Selector, example)
	return r.validate(example, err)
}

// validate is ValidateRule with the error from parsing the selector, nil if valid.
func (r *BindingRule) validate(example Identity, selectorErr error) error {
	switch {
	case r.AuthMethod == "":
		return errs.New(errs.Invalid, "Invalid Binding Rule: no AuthMethod is set")
	case r.BindType == "":
		return errs.New(errs.Invalid, "Invalid Binding Rule: no BindType is set")
	case r.BindName == "":
		return errs.New(errs.Invalid, "Invalid Binding Rule: no BindName is set")
	case r.BindVars != nil && r.BindType != BindTemplatedPolicy:
		return errs.New(errs.Invalid, "invalid Binding Rule: BindVars cannot be set when bind type is not templated-policy.")
	}
	if selectorErr != nil {
		return errs.Errorf(errs.Invalid, "invalid Binding Rule: Selector is invalid: %w", selectorErr)
	}
	if !slices.Contains([]string{BindService, BindNode, BindRole, BindPolicy, BindTemplatedPolicy}, r.BindType) {
		return errs.Errorf(errs.Invalid, "Invalid Binding Rule: invalid BindName or BindVars: invalid Binding Rule: unknown BindType %q", r.BindType)
	}
	if _, err := r.links(example, asIs); err != nil {
		return errs.Errorf(errs.Invalid, "Invalid Binding Rule: invalid BindName or BindVars: failed to validate bindType %q: %w", r.BindType, err)
	}
	return nil
}

// Links returns the links of r for id, without evaluating the Selector. Service and node names are lower-cased. It
// returns errs.Invalid for invalid names.
func (r BindingRule) Links(id Identity) (Bindings, error) {
	return r.links(id, LowerASCII)
}

func asIs(name string) string { return name }

// links is Links with a function to lower-case service and node names: upper case in a rule itself is rejected by
// validation, but accepted in the values of an identity.
func (r BindingRule) links(id Identity, lower func(string) string) (Bindings, error) {
	name, err := interpolate(r.BindName, id)
	if err != nil {
		return Bindings{}, fmt.Errorf("error interpreting template: %w", err)
	}
	var b Bindings
	valid := true
	switch r.BindType {
	case BindService:
		name = lower(name)
		b.Services, valid = []string{name}, isIdentityName(name)
	case BindNode:
		name = lower(name)
		b.Nodes, valid = []string{name}, isIdentityName(name)
	case BindRole:
		b.Roles, valid = []string{name}, isName(name, 256)
	case BindPolicy:
		b.Policies, valid = []string{name}, isPathName(name, 128) && strings.Count(name, "/") == strings.Count(r.BindName, "/") // a slash in a value is rejected
	case BindTemplatedPolicy:
		var variable string
		if r.BindVars != nil {
			if variable, err = interpolate(r.BindVars.Name, id); err != nil {
				return Bindings{}, fmt.Errorf("error interpreting template: %w", err)
			}
		}
		b.TemplatedPolicies, valid = []TemplatedBinding{{name, variable}}, isPathName(name, 256)
	default:
		return Bindings{}, errs.Errorf(errs.Invalid, "invalid Binding Rule: unknown BindType %q", r.BindType)
	}
	if !valid {
		return Bindings{}, errs.Errorf(errs.Invalid, "invalid bind name: %q", name)
	}
	return b, nil
}

// Add adds the elements of more without duplicates.
func (b *Bindings) Add(more Bindings) {
	b.Services = union(b.Services, more.Services)
	b.Nodes = union(b.Nodes, more.Nodes)
	b.Roles = union(b.Roles, more.Roles)
	b.Policies = union(b.Policies, more.Policies)
	b.TemplatedPolicies = union(b.TemplatedPolicies, more.TemplatedPolicies)
}

func union[T comparable](list, more []T) []T {
	for _, x := range more {
		if !slices.Contains(list, x) {
			list = append(list, x)
		}
	}
	return list
}

// isName reports whether name has 1 to limit letters, digits, hyphens and underscores.
func isName(name string, limit int) bool {
	if name == "" || len(name) > limit {
		return false
	}
	for i := range len(name) {
		if !isWord(name[i]) && name[i] != '-' {
			return false
		}
	}
	return true
}

// isIdentityName reports whether name is valid for a service or node identity: lower case, at most 256 bytes, with a
// letter or digit at both ends.
func isIdentityName(name string) bool {
	if !isName(name, 256) || name != LowerASCII(name) {
		return false
	}
	return !strings.ContainsAny(name[:1]+name[len(name)-1:], "-_")
}

// isPathName is isName with at most one slash, as in the policy template builtin/service.
func isPathName(name string, limit int) bool {
	return isName(strings.Replace(name, "/", "-", 1), limit) && !strings.HasPrefix(name, "/")
}

func isWord(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// LowerASCII converts only A to Z. strings.ToLower would convert the Kelvin sign to k, so that two different tags could
// name the same service.
func LowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}
