package calldiag

import (
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/finding"
)

// denials finds the recent callers that the intentions still deny. Envoy counts denials without their source.
func denials(c *calls) (found []*problem) {
	for _, source := range sources(c.recent) {
		pair := c.recent[source]
		if c.inbound[callstats.Denied] == nil && c.Now.Sub(pair.LastDenied) > time.Minute {
			continue
		}
		decision := intention.Evaluate(pair.Source, c.to, c.service.Intentions, c.DefaultAllow).InMode(c.service.Audit)
		if !decision.Allowed {
			p := c.denial(pair, decision.By)
			p.Blocks = p.Code != finding.CallsDeniedByJWT && p.Code != finding.CallsDeniedByPermissions
			found = append(found, p)
		}
	}
	return found
}

// denial returns the problem of a pair that an intention denies, or the default if by is nil.
func (c *calls) denial(pair *callstats.Counts, by *intention.Intention) *problem {
	switch {
	case pair.Reason == callstats.DeniedAtSource && c.isUnknown(): // an intention would not help
		return c.absenceProblem(pair.Source, c.absent(c.to), finding.Figures{Text: "before they leave the caller's task"})
	case by == nil:
		p := c.callerProblem(pair.Source, finding.CallsDeniedByDefault, nil)
		if pair.Source.Peer == "" { // the command has no flag for a peer
			words := shellquote.Positional(pair.Source.String(), c.to.String())
			p.Command = shellquote.Command(append([]string{"consul", "intention", "create", "-allow"}, words...)...)
		}
		return p
	case by.ByRequest() && len(by.Permissions) == 0:
		return c.callerProblem(pair.Source, finding.CallsDeniedByJWT, nil)
	case by.ByRequest():
		return c.callerProblem(pair.Source, finding.CallsDeniedByPermissions, nil)
	}
	values := finding.Values{"intention": fmt.Sprintf("%s => %s", by.Source(), by.Destination())}
	return c.callerProblem(pair.Source, finding.CallsDeniedByIntention, values)
}
