package tenancy

import "strings"

// Fold returns a name in lower case, for lookups and permission checks of services, nodes and all other names without
// case. All of them must use Fold: if a permission check folded a name differently than a table, another spelling would
// bypass the rule.
func Fold(name string) string { return strings.ToLower(name) }

// SameName reports whether two names are equal without regard to case.
func SameName(a, b string) bool { return a == b || Fold(a) == Fold(b) }
