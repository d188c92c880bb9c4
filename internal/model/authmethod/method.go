// Package authmethod contains the rules of logins: auth methods, binding rules, their selection by identity, and the
// resulting links. It does no I/O; each type of auth method is a Type in another package.
package authmethod

import (
	"encoding/json"
	"fmt"
	"sort"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Values of TokenLocality; "" is local.
const (
	LocalTokens  = "local"
	GlobalTokens = "global"
)

// MinTokenTTL is the minimum MaxTokenTTL.
const MinTokenTTL = time.Minute

// Method is an auth method. Its JSON is the API's, in the same key order. Config is returned unchanged.
type Method struct {
	MaxTokenTTL    time.Duration // 0: tokens live until logout
	Name           string
	Type           string
	DisplayName    string `json:",omitempty"`
	Description    string `json:",omitempty"`
	TokenLocality  string `json:",omitempty"`
	Config         map[string]any
	NamespaceRules []NamespaceRule `json:",omitempty"`
	tenancy.Scope
	CreateIndex     uint64
	ModifyIndex     uint64
	TokenNameFormat string `json:",omitempty" codec:",omitempty"` // a template, see TokenName
}

// TokenName returns the name for the tokens of logins, "" without a TokenNameFormat. That can have the variables
// auth_method_type and auth_method_name; others are errors.
func (m *Method) TokenName() (string, error) {
	t, err := ParseTemplate(m.TokenNameFormat)
	if err != nil {
		return "", err
	}
	return t.Execute(map[string]string{"auth_method_type": m.Type, "auth_method_name": m.Name})
}

// NamespaceRule selects the namespace of a login's token. The first rule with a matching Selector applies.
type NamespaceRule struct {
	Selector      string
	BindNamespace string // a template
}

// Local reports whether the method's tokens stay in the datacenter of the login.
func (m *Method) Local() bool { return m.TokenLocality != GlobalTokens }

// plainMethod is Method without its methods.
type plainMethod Method

// MarshalJSON writes MaxTokenTTL as a duration such as "1h30m0s", and omits 0.
func (m Method) MarshalJSON() ([]byte, error) {
	out := struct {
		MaxTokenTTL string `json:",omitempty"`
		*plainMethod
	}{plainMethod: (*plainMethod)(&m)}
	if m.MaxTokenTTL != 0 {
		out.MaxTokenTTL = m.MaxTokenTTL.String()
	}
	return json.Marshal(out)
}

// UnmarshalJSON accepts MaxTokenTTL as a duration string or in nanoseconds. Unknown keys are errors.
func (m *Method) UnmarshalJSON(data []byte) error {
	in := struct {
		MaxTokenTTL jsontype.OptionalDuration
		*plainMethod
	}{plainMethod: (*plainMethod)(m)}
	if err := strict.Decode(data, &in); err != nil {
		return err
	}
	m.MaxTokenTTL = time.Duration(in.MaxTokenTTL)
	return nil
}

// ValidateMethod validates m and the Config. The error is errs.Invalid with texts matched by clients, or the error of
// Open.
func ValidateMethod(m *Method, types []Type) (Verifier, error) {
	if m.Name == "" {
		return nil, errs.New(errs.Invalid, "Invalid Auth Method: no Name is set")
	}
	if !isName(m.Name, 128) {
		return nil, errs.New(errs.Invalid, "Invalid Auth Method: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
	}
	typ, err := findType(m.Type, types)
	if err != nil {
		return nil, err
	}
	if m.TokenLocality != "" && m.TokenLocality != LocalTokens && m.TokenLocality != GlobalTokens {
		return nil, errs.New(errs.Invalid, "Invalid Auth Method: TokenLocality should be one of 'local' or 'global'")
	}
	if m.MaxTokenTTL != 0 && m.MaxTokenTTL < MinTokenTTL {
		return nil, errs.Errorf(errs.Invalid, "MaxTokenTTL %s cannot be less than %s", m.MaxTokenTTL, MinTokenTTL)
	}
	if m.MaxTokenTTL == 0 && m.Type == TypeOIDC {
		return nil, errs.New(errs.Invalid, `Invalid Auth Method: MaxTokenTTL must be set for type "oidc"`)
	}
	if err := checkPEM("Config", m.Config); err != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid Auth Method: %w", err)
	}
	v, err := open(m, typ)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid Auth Method: %w", err)
	}
	if err := validateNamespaceRules(m, v.Example()); err != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid Auth Method: %w", err)
	}
	return v, nil
}

// Open returns the verifier of a stored method.
func Open(m *Method, types []Type) (Verifier, error) {
	typ, err := findType(m.Type, types)
	if err != nil {
		return nil, err
	}
	return open(m, typ)
}

func findType(name string, types []Type) (Type, error) {
	names := make([]string, 0, len(types))
	for _, t := range types {
		if t.Name() == name {
			return t, nil
		}
		names = append(names, t.Name())
	}
	sort.Strings(names)
	return nil, errs.Errorf(errs.Invalid, "Invalid Auth Method: Type should be one of: %v", names)
}

func validateNamespaceRules(m *Method, example Identity) error {
	if m.Namespace != "" && m.Namespace != tenancy.DefaultName {
		if len(m.NamespaceRules) > 0 {
			return fmt.Errorf("NamespaceRules may only be set in the %s namespace", tenancy.DefaultName)
		}
		if example.Namespace != "" && m.HasConfigKey("TaskRoles") {
			return fmt.Errorf("TaskRoles may only name namespaces if the auth method is in the %s namespace", tenancy.DefaultName)
		}
		if example.Namespace != "" {
			return fmt.Errorf("MapNamespaces may only be set in the %s namespace", tenancy.DefaultName)
		}
	}
	for i, r := range m.NamespaceRules {
		if _, err := ParseSelector(r.Selector, example); err != nil {
			return fmt.Errorf("invalid NamespaceRules[%d].Selector: %w", i, err)
		}
		if r.BindNamespace == "" {
			return fmt.Errorf("invalid NamespaceRules[%d].BindNamespace: no BindNamespace is set", i)
		}
		if _, err := bindNamespace(r.BindNamespace, example); err != nil {
			return fmt.Errorf("invalid NamespaceRules[%d].BindNamespace: %w", i, err)
		}
	}
	return nil
}

func bindNamespace(template string, id Identity) (string, error) {
	name, err := interpolate(template, id)
	if err != nil {
		return "", err
	}
	if name = LowerASCII(name); tenancy.ValidateNamespace(name) != nil {
		return "", errs.Errorf(errs.Invalid, "invalid bind namespace: %q", name)
	}
	return name, nil
}
