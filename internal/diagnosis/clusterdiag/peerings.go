package clusterdiag

import (
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/peering"
)

// Peering is a peering with the status of its stream.
type Peering struct {
	*peering.Peering
	Stream peering.Status
}

// brokenPeerings reports connections to other clusters that do not work.
func brokenPeerings(facts *Facts) (found []finding.Finding) {
	for _, p := range facts.Peerings {
		subject := finding.Subject{About: finding.AboutPeering, Name: p.Name, Scope: p.Scope}
		values := finding.Values{"partition": p.Partition}
		active := p.State == peering.Active
		switch {
		case facts.PeeringOff:
			found = append(found, finding.New(finding.PeeringDisabled, subject, values))
		case p.State == peering.Failing:
			found = append(found, finding.New(p.disconnection(), subject, values))
		case p.State == peering.Establishing && p.Stream.Silent:
			f := finding.New(finding.PeerNeverConnected, subject, values)
			f.Remedy = finding.New(p.disconnection(), subject, values).Remedy
			found = append(found, f)
		case p.State == peering.Terminated:
			found = append(found, finding.New(finding.PeeringTerminated, subject, values))
		case active && p.Stream.SharedIdentity:
			found = append(found, finding.New(finding.PeerSharesTrustDomain, subject, values))
		case active && len(p.Stream.ImportErrors) > 0:
			values["error"] = p.Stream.ImportErrors[0]
			found = append(found, finding.New(finding.PeerServiceNotImported, subject, values))
		case active && p.Stream.Copy:
			found = append(found, finding.New(finding.PeerHasCopy, subject, values))
		}
	}
	return found
}

// disconnection returns the code for a peering without a connection.
func (p *Peering) disconnection() finding.Code {
	switch {
	case p.Dialer == nil:
		return finding.PeerDoesNotDial
	case p.Stream.Failure.Cause == peering.Refused:
		return finding.PeerDeniesCredentials
	case p.Stream.Failure.Cause == peering.SecondDialer:
		return finding.PeeringInUse
	}
	return finding.PeerUnreachable
}
