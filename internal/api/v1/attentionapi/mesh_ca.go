package attentionapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	signingNotice  = 12 * time.Hour // with less time left, a failing provider is a failure
	rotationNotice = time.Minute    // in one phase
)

// meshCAStatus returns nil unless there is a rotation or an external provider.
func (a *API) meshCAStatus() *meshca.Status {
	if a.MeshCA == nil {
		return nil
	}
	return a.MeshCA()
}

// meshCA reports a provider that fails, and a rotation that waits.
func (l *request) meshCA(c *Concern) {
	s := l.meshCAStatus()
	if s == nil {
		return
	}
	const command = "consul connect ca rotation"
	if i := slices.IndexFunc(s.Servers, func(s meshca.Server) bool { return s.Error != "" }); i >= 0 {
		item := Item{
			Severity: Failure, Headline: "The provider of the mesh CA fails", Command: command, Scope: tenancy.Default,
			Remedy: "repair the provider, or set other settings with consul connect ca set-config",
		}
		effect := "No server can sign certificates, so no task can start"
		if left := s.SignsUntil.Sub(l.now); left > 0 {
			effect = fmt.Sprintf("Tasks can start for another %d h %d min, until %s, and then all certificates expire",
				int(left.Hours()), int(left.Minutes())%60, s.SignsUntil.Format(time.RFC3339))
			item.Remedy += "; until then do not restart servers, whose intermediate certificates are only in memory"
			if left > signingNotice {
				item.Severity = Warning
			}
		}
		item.What = fmt.Sprintf("%s. Server %s cannot use the CA provider %s: %s", effect, s.Servers[i].Name, s.Provider, s.Servers[i].Error)
		c.add(item)
	}
	if s.NewRootID != "" && len(s.Behind) > 0 && l.now.Sub(s.Since) > rotationNotice {
		kinds := make([]string, len(s.Behind)) // the names need more permissions
		for i := range s.Behind {
			kinds[i] = s.Behind[i].Kind
		}
		c.add(Item{
			Severity: Warning, Headline: "A rotation of the mesh CA is waiting", Command: command, Scope: tenancy.Default,
			What: fmt.Sprintf("The rotation of the mesh CA is in the phase %s since %s, with %d behind (%s)",
				s.Phase, s.Since.Format(time.RFC3339), len(s.Behind), strings.Join(slices.Compact(kinds), ", ")),
			Remedy: "repair or stop what is behind, or use the command's -continue or -cancel",
		})
	}
}
