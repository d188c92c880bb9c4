package objects

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/finding"
)

// reviewWords lead to the security review, also from their first minReviewPrefix letters on.
var reviewWords = []string{"security", "review", "doctor", "hardening"}

const minReviewPrefix = 5

// searchFindings finds the security review, and the codes of findings. A part of a code has to contain a hyphen, or a service such
// as api would be buried under codes.
func searchFindings(r *frame.Request, text string) (found []searchResult, _ error) {
	text = strings.ToLower(text)
	if slices.ContainsFunc(strings.Fields(text), leadsToReview) {
		found = append(found, searchResult{Name: "Security review", Note: "lictor doctor -security", Link: r.Link("security")})
	}
	isPart := strings.Contains(strings.Trim(text, "-"), "-")
	for _, d := range finding.Definitions() {
		if code := string(d.Code); code == text || isPart && strings.Contains(code, text) {
			found = append(found, searchResult{Name: code, Note: "the code of a finding", Link: r.Link("finding", "code", code)})
		}
	}
	return found, nil
}

func leadsToReview(word string) bool {
	word = strings.TrimLeft(word, "-")
	return len(word) >= minReviewPrefix && slices.ContainsFunc(reviewWords, func(known string) bool { return strings.HasPrefix(known, word) })
}
