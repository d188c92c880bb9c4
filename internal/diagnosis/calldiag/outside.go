package calldiag

import (
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// failedOutside returns the number of a problem's failed calls if all have come from outside the mesh, and otherwise 0.
func (p *problem) failedOutside() uint64 {
	c := p.calls
	switch {
	case c == nil: // It is about a zone.
		return 0
	case p.Source.Name != "" && c.isEntrance(p.Source):
		return p.callerFailures().failed()
	case p.LoadBalancer, p.Source.Name == "" && c.failsOnlyEntrances():
		return p.failures.failed()
	}
	return 0
}

// failsOnlyEntrances reports whether some callers have failed calls, and all of them are entrances.
func (c *calls) failsOnlyEntrances() (found bool) {
	for source, failed := range c.callers {
		if len(failed) > 0 && !c.isEntrance(source) {
			return false
		}
		found = found || c.isEntrance(source)
	}
	return found
}

// isEntrance reports whether a service is a gateway that passes on the calls of anybody.
func (f *Facts) isEntrance(s configentry.Service) bool {
	kind := f.Service(s).kind()
	return kind == catalog.KindIngressGateway || kind == catalog.KindAPIGateway
}
