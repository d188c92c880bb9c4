package configdir

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// newServices are the values of -new. Outside a move the servers cannot see whether a host name already leads somewhere, so only the
// team can say that adding it early takes no call from its path.
type newServices []string

// excuse reports whether a warning is only about the names of these services.
func (n newServices) excuse(warning configentry.TxnMessage) bool {
	isOther := func(s configentry.Service) bool { return !n.has(s) }
	return len(warning.Undeployed) > 0 && !slices.ContainsFunc(warning.Undeployed, isOther)
}

func (n newServices) has(s configentry.Service) bool {
	return slices.ContainsFunc(n, func(name string) bool { return strings.EqualFold(name, s.Name) || strings.EqualFold(name, s.String()) })
}

// suggestNew returns a sentence with the flags that would excuse some of the warnings, or "".
func suggestNew(warnings []configentry.TxnMessage) string {
	var flags []string
	for _, warning := range warnings {
		for _, s := range warning.Undeployed {
			flags = append(flags, "-new "+s.String())
		}
	}
	if len(flags) == 0 {
		return ""
	}
	slices.Sort(flags)
	return "for a service that you are about to create, and whose host names nothing calls yet, pass " +
		strings.Join(slices.Compact(flags), " ")
}
