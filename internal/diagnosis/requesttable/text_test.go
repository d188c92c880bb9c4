package requesttable

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

func TestText_Layout(t *testing.T) {
	now := time.Unix(1e9, 0)
	tables := Tables{
		Statuses: []StatusRow{
			{Name: "from web", Requests: 300, Counts: []StatusCount{{Status: "200", Count: 288}, {Status: "502", Count: 12}}},
			{Name: "to revision 7", Requests: 40, Counts: slices.Repeat([]StatusCount{{Status: "gRPC Unavailable", Count: 10}}, 4)},
		},
		StatusesNotes: []string{"A note."},
		Failing: []FailingRequest{
			{Method: "POST", Path: "/upload", Status: "502", Recent: 12, Count: 340, From: "web", At: "3 tasks", Last: now.Add(time.Second)},
			{Method: "POST", Path: "/hipstershop.CheckoutService/PlaceOrder", Status: "500", Count: 2, Last: now.Add(-10 * time.Minute)},
			{Status: "404", Count: 1000, From: "load balancer", Last: now.Add(-7 * time.Hour)},
		},
	}
	const want = `Statuses in the last minute, for all callers:
                  Requests  By status
   from web       300       200: 288   502: 12
   to revision 7  40        gRPC Unavailable: 10   gRPC Unavailable: 10   gRPC Unavailable: 10
                            gRPC Unavailable: 10
   A note.
Failing requests:
   Request       Status  Last minute  Total  Caller         Task     Last
   POST /upload  502     12           340    web            3 tasks  0s ago
   POST /hipstershop.CheckoutService/PlaceOrder
                 500     0            2      -              -        10m ago
   other paths   404     0            1000   load balancer  -        7h0m ago
`
	if got := tables.StatusesText() + tables.FailingText(now, false); got != want {
		t.Errorf("the tables are\n%s\nwant\n%s", got, want)
	}
}

func TestText_FirstScreen(t *testing.T) {
	tables := Tables{Failing: slices.Repeat([]FailingRequest{{Method: "GET", Path: "/a"}}, FirstScreen+2)}
	for all, want := range map[bool]int{false: FirstScreen, true: FirstScreen + 2} {
		got := tables.FailingText(time.Time{}, all)
		if strings.Count(got, "GET /a") != want || strings.Contains(got, "and 2 more rows (see -all)") == all {
			t.Errorf("FailingText(%v) =\n%s\nwant %d rows, and the number of any others", all, got, want)
		}
	}
}

func TestText_Escapes(t *testing.T) {
	for _, control := range []string{"\x1b[2J", "\n", "\r", "\t", "\f", "\xff", "\u009b", "\u202e", "\u2066", "\u2028"} {
		text := "a" + control + "b"
		tables := Tables{
			Statuses: []StatusRow{{Name: text, Counts: []StatusCount{{Status: text}}}}, StatusesNotes: []string{text},
			Failing:      []FailingRequest{{Method: text, Path: text, Status: text, From: text, At: text}, {Path: strings.Repeat(text, 20)}},
			FailingNotes: []string{text},
		}
		got := tables.StatusesText() + tables.FailingText(time.Time{}, true)
		isControl := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
		if !utf8.ValidString(got) || strings.ContainsFunc(got, isControl) || strings.Count(got, "\n") != 10 {
			t.Errorf("with %q the tables are %q, want 10 printable lines", control, got)
		}
	}
}
