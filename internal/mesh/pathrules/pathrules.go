// Package pathrules finds the order of rules in which a request could avoid one: a restriction, and then a wider allow. It returns the
// further rules with which proxies reject such requests, and findings about the settings that weaken all rules about paths.
package pathrules

import (
	"fmt"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Check returns the findings about a stored entry of the kind mesh.
func Check(e *configentry.Entry) (found []finding.Finding) {
	report := func(setting, path string) {
		subject := finding.Subject{Name: fmt.Sprintf("%s %s", e.Kind, e.Destination())}
		found = append(found, finding.New(finding.NormalizationWeakened, subject, finding.Values{"setting": setting, "path": path}))
	}
	settings := e.Mesh.Normalization()
	if settings.InsecureDisablePathNormalization {
		report("InsecureDisablePathNormalization", "/public/../admin")
	}
	if settings.PathWithEscapedSlashesAction == "KEEP_UNCHANGED" {
		report("PathWithEscapedSlashesAction = KEEP_UNCHANGED", "/public/..%2fadmin")
	}
	return found
}
