package clusterdiag

import (
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	certificateNotice = 30 * 24 * time.Hour // the remaining validity at which a certificate is reported
	signingNotice     = 12 * time.Hour      // with less time left, a failing provider is an error
	rotationNotice    = time.Minute         // in one phase
)

// Certificate is a certificate of a server, with its purpose.
type Certificate struct {
	What string
	Ends time.Time
}

func expiringRoot(facts *Facts) []finding.Finding {
	return expiry(Certificate{Ends: facts.RootExpiry}, facts.Now, finding.RootExpires, finding.RootExpired)
}

func expiringServerCertificates(facts *Facts) (found []finding.Finding) {
	for _, c := range facts.Certificates {
		found = append(found, expiry(c, facts.Now, finding.ServerCertificateExpires, finding.ServerCertificateExpired)...)
	}
	return found
}

func expiry(c Certificate, now time.Time, soon, past finding.Code) []finding.Finding {
	if c.Ends.IsZero() || c.Ends.Sub(now) >= certificateNotice {
		return nil
	}
	code := past
	if now.Before(c.Ends) {
		code = soon
	}
	f := finding.New(code, ofCluster, finding.Values{"purpose": c.What, "time": timestamp(c.Ends)})
	f.Last = c.Ends.UTC()
	f.Key = c.What
	return []finding.Finding{f}
}

// failingProvider reports the first server that cannot use the provider of the mesh CA.
func failingProvider(facts *Facts) []finding.Finding {
	s := facts.MeshCA
	if s == nil {
		return nil
	}
	i := slices.IndexFunc(s.Servers, func(s meshca.Server) bool { return s.Error != "" })
	if i < 0 {
		return nil
	}
	left := s.SignsUntil.Sub(facts.Now)
	code := finding.CACannotSign
	if left > 0 {
		code = finding.CAProviderFails
	}
	f := finding.New(code, ofCluster, finding.Values{
		"server": s.Servers[i].Name, "provider": s.Provider, "error": s.Servers[i].Error,
		"hours": int(left.Hours()), "minutes": int(left.Minutes()) % 60, "time": timestamp(s.SignsUntil),
	})
	if left > signingNotice {
		f.Severity = finding.Warning
	}
	return []finding.Finding{f}
}

func waitingRotation(facts *Facts) []finding.Finding {
	s := facts.MeshCA
	if s == nil || s.NewRootID == "" || len(s.Behind) == 0 || facts.Now.Sub(s.Since) <= rotationNotice {
		return nil
	}
	kinds := make([]string, len(s.Behind)) // the names need more permissions
	for i := range s.Behind {
		kinds[i] = s.Behind[i].Kind
	}
	return []finding.Finding{finding.New(finding.CARotationWaits, ofCluster, finding.Values{
		"phase": s.Phase, "time": timestamp(s.Since), "count": len(s.Behind), "kinds": strings.Join(slices.Compact(kinds), ", "),
	})}
}
