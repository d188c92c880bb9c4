package clusterdiag

import (
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// GatewayCondition is a condition of an API gateway or route that is false.
type GatewayCondition struct {
	configentry.Condition
	Entry        *configentry.Entry
	Running      bool                  // one of the affected gateways has an instance
	Unregistered []configentry.Service // of a route; a misspelled name explains the default protocol
}

// GatewayCertificate is an inline-certificate that a listener uses.
type GatewayCertificate struct {
	Entry         *configentry.Entry
	Required, All gateway.Period // see gateway.Validity
	Running       bool           // one of its gateways has an instance
}

// gatewayConditions reports listeners and routes that do not work. A conflict is reported for the route that is not bound.
func gatewayConditions(facts *Facts) (found []finding.Finding) {
	for _, c := range facts.GatewayConditions {
		var f finding.Finding
		switch {
		case c.Type == "ResolvedRefs":
			f = entryFinding(finding.ListenerWithoutCertificate, c.Entry,
				finding.Values{"listener": c.Resource.SectionName, "reason": c.Message})
			f.Key = c.Resource.SectionName
		case c.Entry.APIGateway != nil:
			continue
		case c.Type == "Bound":
			f = entryFinding(finding.RouteNotBound, c.Entry, finding.Values{"gateway": c.Resource.Of(c.Entry.Scope), "reason": c.Message})
			f.Key = fmt.Sprint(*c.Resource)
		default:
			reason := ""
			for _, s := range c.Unregistered {
				reason += fmt.Sprintf("no service is registered as %s; ", s)
			}
			f = entryFinding(finding.RouteNotAccepted, c.Entry, finding.Values{"reason": reason + c.Message})
		}
		if !c.Running {
			f.Severity = finding.Warning
		}
		found = append(found, f)
	}
	return found
}

func gatewayCertificates(facts *Facts) (found []finding.Finding) {
	for _, c := range facts.GatewayCertificates {
		code, period := finding.GatewayCertificateDates, c.Required
		if dateProblem(period, facts.Now) == "" {
			code, period = finding.GatewayCADates, c.All
		}
		problem := dateProblem(period, facts.Now)
		if problem == "" {
			continue
		}
		f := entryFinding(code, c.Entry, finding.Values{"problem": problem, "start": timestamp(period.From), "end": timestamp(period.Until)})
		if !c.Running || c.Required.Problem(facts.Now) == "" {
			f.Severity = finding.Warning
		}
		found = append(found, f)
	}
	return found
}

// dateProblem is Period.Problem with an advance notice.
func dateProblem(p gateway.Period, now time.Time) string {
	problem := p.Problem(now)
	if problem == "" && p.Until.Sub(now) < certificateNotice {
		return "expires soon"
	}
	return problem
}
