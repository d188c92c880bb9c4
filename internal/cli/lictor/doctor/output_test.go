package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

func TestOutput_EachCauseHasItsStart(t *testing.T) {
	minute := func(n int) time.Time { return time.Date(2030, 1, 2, 11, n, 0, 0, time.UTC) }
	var text strings.Builder
	current := result{Check: "calls", What: "api hangs", Since: minute(40), CauseSince: minute(57)}
	current.write(&text, "ERROR", false)
	o := output{Resolved: []finding.Finding{
		{What: "api fails", Since: minute(40), Resolved: minute(45)},
		{What: "api is closed", Since: minute(40), CauseSince: minute(48), Resolved: minute(55)},
	}}
	o.writeResolved(&text, true)

	for _, want := range []string{
		"api hangs, since Jan 2 11:57:00 UTC (outage since Jan 2 11:40:00 UTC)\n",
		"Jan 2 11:48:00 UTC, for 7m0s (outage since Jan 2 11:40:00 UTC): api is closed\nJan 2 11:40:00 UTC, for 5m0s: api fails\n",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the output is %q, want it to contain %q", text.String(), want)
		}
	}
}
