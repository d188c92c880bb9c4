package people

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/authmethod"
)

// nameSeparator is between the owner and the role in the key of a name's part.
const nameSeparator = "#"

// Stored is a Mapping in the Config of an auth method. Each name of call_as is a part of its own, whose ARNs have empty lists.
// A server of 0.7.0 fails all logins if a list has a role that it does not know, and grants nothing for an empty one.
type Stored map[string]Grants

// MappingOf returns the mapping in the Config of an auth method, nil if it has none.
func MappingOf(config map[string]any) (Mapping, error) {
	var decoded struct {
		People Stored
		Others map[string]any `mapstructure:",remain"`
	}
	err := authmethod.DecodeConfig(config, &decoded)
	return decoded.People.Mapping(), err
}

// Stored returns m for the Config of an auth method.
func (m Mapping) Stored() Stored {
	stored := Stored{}
	for owner, grants := range m {
		for arn, roles := range grants {
			for _, role := range roles {
				if _, isName := CallNameOf(role); isName {
					add(stored, owner+nameSeparator+role, arn)
				} else {
					add(stored, owner, arn, role)
				}
			}
		}
	}
	return stored
}

// Mapping is the inverse of Mapping.Stored. It is nil if s is.
func (s Stored) Mapping() Mapping {
	if s == nil {
		return nil
	}
	m := Mapping{}
	for key, grants := range s {
		owner, name := splitKey(key)
		for arn, roles := range grants {
			add(m, owner, arn, slices.Concat(roles, name)...)
		}
	}
	return m
}

// splitKey returns the owner of a part, and the role of its name if it is that of one.
func splitKey(key string) (owner string, name []string) {
	owner, role, _ := strings.Cut(key, nameSeparator)
	if _, isName := CallNameOf(role); isName {
		return owner, []string{role}
	}
	return key, nil
}

// add keeps the roles sorted, and never leaves them nil, which JSON would store as null.
func add(parts map[string]Grants, key, arn string, roles ...string) {
	if parts[key] == nil {
		parts[key] = Grants{}
	}
	all := append(append([]string{}, parts[key][arn]...), roles...)
	slices.Sort(all)
	parts[key][arn] = all
}

// Validate checks all ARNs and roles.
func (s Stored) Validate() error {
	for owner, grants := range s {
		for arn, roles := range grants {
			if _, err := ParseARN(arn); err != nil {
				return fmt.Errorf("%s[%q]: %w", ConfigKey, owner, err)
			}
			if i := slices.IndexFunc(roles, func(role string) bool { return Rank(role) == 0 }); i >= 0 {
				return fmt.Errorf("%s[%q][%q]: %q is not a built-in role, such as %s", ConfigKey, owner, arn, roles[i], Viewer)
			}
		}
	}
	return nil
}
