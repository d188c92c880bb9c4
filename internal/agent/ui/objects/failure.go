package objects

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

// failureReasons gives the data of a page the method Reason.
type failureReasons struct{}

// maxReason is the maximum length of a reason in characters.
const maxReason = 240

// Reason returns the name of the check with the worst status and the first line of its output, "" if all checks pass.
func (failureReasons) Reason(checks api.HealthChecks) string {
	var worst *api.HealthCheck
	rank := slices.Index(statuses, api.HealthPassing)
	for _, c := range checks {
		if own := statusRank(api.HealthChecks{c}); own < rank {
			worst, rank = c, own
		}
	}
	if worst == nil {
		return ""
	}
	name := cmp.Or(worst.Name, worst.CheckID)
	text := cmp.Or(firstLine(worst.Output), firstLine(worst.Notes)) // the notes of maintenance mode have its reason
	if text == "" {
		return name
	}
	if all := []rune(text); len(all) > maxReason {
		text = string(all[:maxReason]) + "…"
	}
	return name + ": " + text
}

// firstLine returns the first line with text.
func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return strings.TrimSpace(line)
}
