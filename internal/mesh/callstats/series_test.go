package callstats

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// requests returns the requests of each minute, "-" for an unknown one.
func requests(s *Series, now time.Time, service string) string {
	_, minutes := s.Sum(now, func(one configentry.Service) bool { return service == "" || one.Name == service })
	var all []string
	for _, m := range minutes {
		if m == nil {
			all = append(all, "-")
		} else {
			all = append(all, fmt.Sprint(m.Requests))
		}
	}
	return strings.Join(all[len(all)-6:], " ")
}

func measured(to string, n uint64) Counts {
	f := call("web", to, 0, 0)
	f.Traffic = Traffic{Seconds: 60, Requests: n}
	return f
}

func TestSeries_UnknownMinutes(t *testing.T) {
	s, now := &Series{}, time.Unix(1_800_000_005, 0)
	want := func(service, minutes string) {
		t.Helper()
		if got := requests(s, now, service); got != minutes {
			t.Errorf("%s: got %s, want %s", service, got, minutes)
		}
	}
	want("", "- - - - - -")
	s.Add(now, []Counts{measured("API", 7), measured("db", 1)}, true)
	want("", "- - - - - 8")
	now = now.Add(2 * time.Minute) // another server led
	old := call("web", "db", 1, 0)
	old.Last = now.Add(-2 * time.Minute) // the source has stopped since
	s.Add(now, []Counts{measured("api", 5), old}, true)
	want("api", "- - - 7 - 5")
	want("db", "- - - 1 - 0")
	now = now.Add(time.Minute)
	s.Add(now, []Counts{measured("db", 2)}, false) // the agent with the calls of api did not respond
	want("api", "- - 7 - 5 -")
	want("", "- - 8 - 5 2")
	now = now.Add(50 * time.Second) // the minute is over, but not yet recorded
	want("db", "- - 1 - 0 2")
	now = now.Add(time.Hour)
	s.Add(now, nil, true)
	want("db", "- - - - - 0")
	if len(s.services) != 0 {
		t.Errorf("%d services are still kept after an hour without traffic", len(s.services))
	}
}

// Calls can be reported without traffic. A minute with such calls is unknown, not without calls.
func TestSeries_UnmeasuredCalls(t *testing.T) {
	s, now := &Series{}, time.Unix(1_800_000_005, 0)
	unmeasured := call("web", "db", 1, 0)
	unmeasured.Last = now.Add(-10 * time.Second)
	s.Add(now, []Counts{measured("api", 5), unmeasured}, true)
	now = now.Add(time.Minute)
	s.Add(now, []Counts{unmeasured}, true)
	for service, want := range map[string]string{"db": "- - - - - 0", "api": "- - - - 5 0", "": "- - - - 5 0", "cache": "- - - - 0 0"} {
		if got := requests(s, now, service); got != want {
			t.Errorf("%q: got %s, want %s", service, got, want)
		}
	}
	unmeasured.Last = now.Add(time.Hour)
	now = now.Add(time.Hour)
	s.Add(now, []Counts{unmeasured}, true)
	if got := requests(s, now, "db"); got != "- - - - - -" {
		t.Errorf("after an hour: got %s", got)
	}
}

func TestSeries_ClockSetBack(t *testing.T) {
	s, now := &Series{}, time.Unix(1_800_000_005, 0)
	s.Add(now.AddDate(1, 0, 0), []Counts{measured("db", 1)}, true)
	for range seriesMinutes {
		s.Add(now, []Counts{measured("api", 5)}, true)
		now = now.Add(time.Minute)
	}
	if got := requests(s, now.Add(-time.Minute), ""); got != "5 5 5 5 5 5" {
		t.Errorf("got %s", got)
	}
	if s.Add(now, nil, true); len(s.services) != 1 {
		t.Errorf("%d services are kept after an hour with traffic only to one", len(s.services))
	}
}

func TestSeries_Limit(t *testing.T) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	s, now, all := &Series{}, time.Unix(1_800_000_005, 0), []Counts{}
	for i := range maxSeries + 1 {
		all = append(all, measured(fmt.Sprint("s", i), 1))
	}
	for range 3 {
		s.Add(now, all, true)
		now = now.Add(time.Minute)
	}
	now = now.Add(-time.Minute)
	if got := requests(s, now, ""); !strings.HasSuffix(got, fmt.Sprint(" ", maxSeries)) {
		t.Errorf("got %s", got)
	}
	if got := requests(s, now, fmt.Sprint("s", maxSeries)); !strings.HasSuffix(got, "-") {
		t.Errorf("a service above the limit has no calls: %s", got)
	}
	all = nil
	runtime.GC()
	runtime.ReadMemStats(&after)
	t.Logf("%d bytes a service", (after.HeapAlloc-before.HeapAlloc)/maxSeries)
	runtime.KeepAlive(s)
}
