package aclsetup

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// WeaknessKind is a protection that an auth method lacks.
type WeaknessKind string

// Kinds of weaknesses.
const (
	Unbound     WeaknessKind = "unbound"
	Replayable  WeaknessKind = "replayable"
	NoExpiry    WeaknessKind = "no-expiry"
	WeakerRoles WeaknessKind = "weaker-roles"
)

// Weakness is something that is not strict about an auth method.
type Weakness struct {
	Kind WeaknessKind
	Text string
}

// Weaknesses returns what is not strict about an auth method of type aws-iam.
func Weaknesses(m *api.ACLAuthMethod) (all []Weakness) {
	s := strictnessOf(*m)
	if s.ServerIDHeaderValue == "" {
		all = append(all, Weakness{Unbound, "accepts logins for other clusters"})
	} else if s.hasFormerIDs() {
		all = append(all, Weakness{Unbound, "accepts logins for several server IDs: " + strings.Join(s.serverIDs(), ", ")})
	}
	if !s.SingleUseTokens {
		all = append(all, Weakness{Replayable, "accepts a login request more than once"})
	}
	if s.ttl == 0 {
		all = append(all, Weakness{NoExpiry, "issues tokens that never expire"})
	}
	if roles := s.WeakerRoles.All(); len(roles) > 0 {
		all = append(all, Weakness{WeakerRoles, "has the weaker logins of published_consul_ecs for " + strings.Join(roles, ", ")})
	}
	return all
}

// strictness has the settings of an auth method that Logins controls.
type strictness struct {
	ServerIDHeaderValue string
	OtherServerIDs      []string
	SingleUseTokens     bool
	WeakerRoles         taskrole.WeakerRoles
	Others              map[string]any `mapstructure:",remain"`

	ttl time.Duration
}

func strictnessOf(m api.ACLAuthMethod) (s strictness) {
	_ = authmethod.DecodeConfig(m.Config, &s) // the servers have decoded it; an invalid setting counts as absent
	s.ttl = m.MaxTokenTTL
	return s
}

func (s strictness) isStrict() bool {
	return s.ServerIDHeaderValue != "" && s.SingleUseTokens && s.ttl > 0
}

func (s strictness) serverIDs() []string {
	return slices.Concat([]string{s.ServerIDHeaderValue}, s.OtherServerIDs)
}
