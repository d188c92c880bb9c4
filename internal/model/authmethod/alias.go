package authmethod

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Alias is one of the identities that a principal may have, such as each service of a shared IAM role. Its fields replace those
// of the Identity.
type Alias struct {
	Attributes map[string]any
	Variables  map[string]string
	Namespace  string
}

// InNamespace returns the identities whose links a token gets: id, or else its aliases in one namespace, since a token has only
// one. "" selects the only namespace of the aliases, or the default one. The result is empty if no alias is in the namespace.
func (id Identity) InNamespace(namespace string) []Identity {
	if len(id.Aliases) == 0 {
		return []Identity{id}
	}
	first := id.Aliases[0].Namespace
	if namespace == "" && !slices.ContainsFunc(id.Aliases, func(a Alias) bool { return a.Namespace != first }) {
		namespace = first
	}
	var selected []Identity
	for _, a := range id.Aliases {
		if cmp.Or(a.Namespace, tenancy.DefaultName) == cmp.Or(LowerASCII(namespace), tenancy.DefaultName) {
			alias := id
			alias.Attributes, alias.Variables, alias.Namespace, alias.Aliases = a.Attributes, a.Variables, a.Namespace, nil
			selected = append(selected, alias)
		}
	}
	return selected
}
