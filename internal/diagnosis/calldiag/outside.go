package calldiag

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// failedOutside returns the number of a problem's failed calls if all have come from outside the mesh, and otherwise 0.
func (p *problem) failedOutside() uint64 {
	c := p.calls
	switch {
	case p.counted.Failed > 0 && (p.LoadBalancer || c.isEntrance(p.Source)):
		return p.counted.Failed
	case p.Source.Name != "" && c.isEntrance(p.Source):
		return p.callerFailures().failed()
	case p.LoadBalancer, p.Source.Name == "" && c.failsOnlyEntrances():
		return p.failures.failed()
	}
	return 0
}

// denialStatuses stay errors behind a gateway, although a bot can cause them. Customers are also locked out if no successes vanish: when
// a credential expires at night, or while the pages without a login still work.
var denialStatuses = []string{"401", "403", "429", "gRPC PermissionDenied", "gRPC Unauthenticated"}

// rateClientErrors makes client errors a warning if they have not replaced the usual successes, and may be harmless. Proxies report
// them by their share, which also rises when a scanner calls a gateway, or when a caller with successes ends.
func (p *problem) rateClientErrors() {
	c := p.calls
	// A new task does not report a scanner's 404, since it has seen nothing else. So its counts decide whether the tasks differ.
	othersHaveThem := len(p.failures) > 0 && 4*p.failures.failed() < 3*c.total.Rejected()
	tasksDiffer := p.differs && !othersHaveThem
	if !p.is(callstats.ClientErrors) || !c.service.WatchesSuccesses || tasksDiffer {
		return
	}
	mayBeScanner := p.failedOutside() > 0 && !slices.Contains(denialStatuses, p.mainClientError())
	if !mayBeScanner && !p.isUsualForCallers() {
		return
	}

	replaced := c.total.Replaced
	for _, pair := range c.recent {
		replaced += pair.Traffic.Replaced
	}
	if replaced == 0 {
		p.warn()
	}
}

// isUsualForCallers reports whether the running callers count the client errors of an inbound problem too, and none reports a change.
func (p *problem) isUsualForCallers() bool {
	c := p.calls
	var counted uint64
	for source, pair := range c.recent {
		if len(c.callers[source][callstats.ClientErrors]) > 0 {
			return false
		}
		if len(c.Service(source).healthyProxies()) > 0 {
			counted += pair.Traffic.Rejected()
		}
	}
	return p.Code == finding.AppClientErrors && 2*counted > p.failures.failed()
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
