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

// notes returns a sentence for the values that the warnings of a plan call for, and one for each value that concerns none.
func (n newServices) notes(warnings []configentry.TxnMessage) (notes []string) {
	var undeployed []configentry.Service
	var missing []string
	for _, warning := range warnings {
		undeployed = append(undeployed, warning.Undeployed...)
	}
	for _, s := range undeployed {
		if !n.has(s) {
			missing = append(missing, "-new "+s.String())
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		notes = append(notes, "for a service that you are about to create, and whose host names nothing calls yet, pass "+
			strings.Join(slices.Compact(missing), " "))
	}
	for _, name := range n {
		if !slices.ContainsFunc(undeployed, newServices{name}.has) {
			notes = append(notes, "-new "+name+" has no effect: it applies only to an unused name that this change adds for a service without tasks")
		}
	}
	return notes
}
