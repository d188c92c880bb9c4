package authmethod

import (
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
)

// lifetimeFactor is the default of MaxTokenLifetime as a multiple of MaxTokenTTL.
const lifetimeFactor = 24

const maxLeaseMetaKey = 256 // bytes

// LoginPolicy are the login restrictions common to all types of auth methods. They are part of the method's Config.
type LoginPolicy struct {
	// SingleUseTokens allows each bearer token only one login, across all servers and methods.
	SingleUseTokens bool
	// LeaseMetaKey is the key in the login's Meta for the purpose of the token, such as a task. "" disables leases.
	LeaseMetaKey string
	// MaxTokenLifetime is the maximum lifetime of a token including renewals. It is 0 only for tokens without
	// expiration.
	MaxTokenLifetime time.Duration
}

// loginPolicyConfig is the encoding of LoginPolicy in a Config.
type loginPolicyConfig struct {
	SingleUseTokens  bool
	LeaseMetaKey     string
	MaxTokenLifetime string // a duration
}

var loginPolicyKeys = []string{"SingleUseTokens", "LeaseMetaKey", "MaxTokenLifetime"}

// LoginPolicy returns the login restrictions in the Config of m, or errs.Invalid.
func (m *Method) LoginPolicy() (LoginPolicy, error) {
	own, _ := m.splitConfig()
	var c loginPolicyConfig
	if len(own) > 0 {
		if err := DecodeConfig(own, &c); err != nil {
			return LoginPolicy{}, err
		}
	}
	t := LoginPolicy{SingleUseTokens: c.SingleUseTokens, LeaseMetaKey: c.LeaseMetaKey}
	if len(t.LeaseMetaKey) > maxLeaseMetaKey {
		return t, errs.Errorf(errs.Invalid, "LeaseMetaKey is longer than %d bytes", maxLeaseMetaKey)
	}
	if c.MaxTokenLifetime == "" {
		t.MaxTokenLifetime = m.MaxTokenTTL
		if m.Type != TypeOIDC { // a renewal does not ask the provider, so it would keep the access of a person who has left
			t.MaxTokenLifetime *= lifetimeFactor
		}
		return t, nil
	}
	var err error
	if t.MaxTokenLifetime, err = jsontype.ParseDuration(c.MaxTokenLifetime); err != nil {
		return t, errs.Errorf(errs.Invalid, "MaxTokenLifetime is invalid: %w", err)
	}
	switch {
	case m.MaxTokenTTL == 0:
		return t, errs.New(errs.Invalid, "Must set MaxTokenTTL to use MaxTokenLifetime")
	case t.MaxTokenLifetime < m.MaxTokenTTL:
		return t, errs.Errorf(errs.Invalid, "MaxTokenLifetime %s cannot be less than MaxTokenTTL %s", t.MaxTokenLifetime, m.MaxTokenTTL)
	}
	return t, nil
}

// HasConfigKey reports whether the Config of m contains a key, ignoring case.
func (m *Method) HasConfigKey(key string) bool {
	for k := range m.Config {
		if strings.EqualFold(k, key) {
			return true
		}
	}
	return false
}

// splitConfig separates the keys of LoginPolicy in m's Config from the keys of its type.
func (m *Method) splitConfig() (terms, rest map[string]any) {
	terms, rest = map[string]any{}, make(map[string]any, len(m.Config))
	for key, value := range m.Config {
		into := rest
		for _, term := range loginPolicyKeys {
			if strings.EqualFold(key, term) {
				into = terms
			}
		}
		into[key] = value
	}
	return terms, rest
}

// open returns the verifier of m, which is of type typ.
func open(m *Method, typ Type) (Verifier, error) {
	if _, err := m.LoginPolicy(); err != nil {
		return nil, err
	}
	_, rest := m.splitConfig()
	return typ.Open(rest)
}
