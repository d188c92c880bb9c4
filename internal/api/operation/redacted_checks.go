package operation

import (
	"slices"

	"github.com/lictor/lictor/internal/model/catalog"
)

// RedactedCheck returns c without the headers and the body of its request, which may have credentials.
func RedactedCheck(c *catalog.Check) *catalog.Check {
	if !hasRequest(c) {
		return c
	}
	shown := *c
	shown.Definition.Header, shown.Definition.Body = nil, ""
	return &shown
}

// RedactedChecks is RedactedCheck for a list, which it does not change.
func RedactedChecks(checks []*catalog.Check) []*catalog.Check {
	if !slices.ContainsFunc(checks, hasRequest) {
		return checks
	}
	shown := make([]*catalog.Check, len(checks))
	for i, c := range checks {
		shown[i] = RedactedCheck(c)
	}
	return shown
}

func hasRequest(c *catalog.Check) bool {
	return len(c.Definition.Header) > 0 || c.Definition.Body != ""
}
