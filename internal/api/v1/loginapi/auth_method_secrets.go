package loginapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// secretKeys are the keys of an auth method's Config that hold a credential.
var secretKeys = []string{"OIDCClientSecret", "OIDCClientAssertion", "ServiceAccountJWT"}

// redactedMethod returns a copy of m without credentials. Keys match in any case, as they do when the Config is decoded.
func redactedMethod(m *authmethod.Method) *authmethod.Method {
	shown := *m
	shown.Config = maps.Clone(m.Config)
	for key := range shown.Config {
		if slices.ContainsFunc(secretKeys, func(secret string) bool { return strings.EqualFold(key, secret) }) {
			shown.Config[key] = logging.Hidden
		}
	}
	return &shown
}
