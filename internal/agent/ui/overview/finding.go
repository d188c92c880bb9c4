package overview

import (
	"slices"
	"strings"
	"unicode"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/finding"
)

// findingPage is the data of finding.html: the row of a code, as in docs/reference/findings.md.
type findingPage struct{ *finding.Definition }

// Parts returns a text of the row for the template "marked-text", nil if it has no words of its own.
func (findingPage) Parts(template string) []finding.Part {
	parts := finding.Parts(template)
	if !slices.ContainsFunc(parts, func(p finding.Part) bool { return strings.ContainsFunc(p.Text, unicode.IsLetter) }) {
		return nil
	}
	return parts
}

// Needs returns the permission without Markdown.
func (p findingPage) Needs() string { return strings.ReplaceAll(string(p.Permission), "`", "") }

func showFinding(r *frame.Request) (any, error) {
	d := finding.Code(r.Get("code")).Definition()
	if d.Group == "" { // or the servers run a later release
		return nil, frame.NotFound("finding with the code", r.Get("code"))
	}
	r.Title = string(d.Code)
	return findingPage{d}, nil
}

// showSecurityReview returns the codes of the review. The UI does not run it, since it needs the user's AWS credentials.
func showSecurityReview(*frame.Request) (any, error) {
	var rows []findingPage
	for _, d := range finding.Definitions() {
		if d.Code.IsOfReview() {
			rows = append(rows, findingPage{d})
		}
	}
	return rows, nil
}
