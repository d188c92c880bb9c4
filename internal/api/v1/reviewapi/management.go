package reviewapi

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

// identifyManagement returns the tokens of the servers' initial_management, or without one that of the bootstrap. Anybody with
// acl:write can copy their description: such a token is reported, or returned as unconfirmed if it may be the real one.
func (r *request) identifyManagement(tokens []*acl.Token) (confirmed, unconfirmed []*acl.Token) {
	var configured []string
	for _, s := range r.servers {
		if accessor := s.Settings.ManagementToken; accessor != "" {
			configured = append(configured, accessor)
		}
	}

	bootstrap, _ := r.tx.Bootstrap()
	var accessors []string
	var described []*acl.Token
	for _, t := range tokens {
		switch {
		case !hasPolicy(t, acl.GlobalManagementID) || t.AccessorID == acl.AnonymousAccessor:
		case slices.Contains(configured, t.AccessorID), len(configured) == 0 && t.CreateIndex == bootstrap:
			confirmed = append(confirmed, t)
			accessors = append(accessors, t.AccessorID)
		case t.ExpirationTime == nil && (t.Description == acl.ManagementDescription || t.Description == acl.BootstrapDescription):
			described = append(described, t)
		}
	}
	current := strings.Join(accessors, ", ")
	if len(confirmed) > 1 {
		r.Report(finding.ManagementTokensDiffer, "servers", finding.Values{"accessors": current}, review.EmergencyToken)
	}

	if !r.lacksServers && len(confirmed) > 0 {
		for _, t := range described {
			r.failToken(finding.OtherManagementToken, t, finding.Values{"current": current}, review.EmergencyToken)
		}
		return confirmed, nil
	}
	for _, t := range described {
		for _, id := range []review.ID{review.EmergencyToken, review.AdminTokens, review.StaticTokens} {
			r.failToken(finding.ManagementTokenUnconfirmed, t, nil, id)
		}
	}
	return confirmed, described
}
