package proxycfg

import (
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Rules decide which sources may call a service.
type Rules struct {
	Intentions   []intention.Intention // in order of precedence, as returned by intention.Enforced
	DefaultAllow bool                  // applies without a matching intention
	// Audit lets through what the other fields deny.
	Audit bool `json:",omitempty"`
	// JWTProviders are the providers required by intentions, by name.
	JWTProviders map[string]*configentry.JWTProvider `json:",omitempty"`
}
