package callstats

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// onlyService selects one service, or all for "".
func onlyService(name string) func(configentry.Service) bool {
	return func(s configentry.Service) bool { return name == "" || s.Name == name }
}

// filledTraffic returns a minute with a value in every counter of its JSON, also in those that Traffic gets later.
func filledTraffic(value func() uint64) Traffic {
	t := Traffic{Seconds: 60}
	for info, field := range reflect.ValueOf(&t).Elem().Fields() {
		if field.CanUint() && info.Tag.Get("json") != "-" {
			field.SetUint(value())
		} else if field.Kind() == reflect.Array {
			for _, element := range field.Seq2() {
				element.SetUint(value())
			}
		}
	}
	return t
}

// replacement returns the series of a server that has copied s.
func replacement(t *testing.T, s *Series, now time.Time) *Series {
	t.Helper()
	data, err := json.Marshal(s.Day())
	if err != nil {
		t.Fatal(err)
	}
	var day Day
	if err := json.Unmarshal(data, &day); err != nil {
		t.Fatal(err)
	}
	next := &Series{}
	for range 2 {
		next.FillDay(now, &day)
		next.Fill(now, s.Minutes())
	}
	return next
}

// Each period is the sum of the known minutes that the hour has shown, however often the server is replaced.
func TestSeries_DayEqualsMinutes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s, now := &Series{}, time.Unix(1_800_000_005, 0)
	want := map[string]map[int64]*Traffic{"": {}, "api": {}, "job": {}, "old": {}, "idle": {}}
	for minute := range 30 * 60 {
		now = now.Add(time.Minute)
		if minute%400 > 320 || minute%17 == 0 { // no server runs
			continue
		}
		counts := []Counts{measured("api", 0)}
		counts[0].Traffic = filledTraffic(func() uint64 { return random.Uint64N(3) * random.Uint64N(1e6) })
		if minute%200 < 5 {
			counts = append(counts, measured("job", 7))
		}
		if minute%100 < 25 {
			unmeasured := call("web", "old", 1, 0)
			unmeasured.Last = now
			counts = append(counts, unmeasured)
		}
		s.Add(now, counts, random.IntN(5) > 0)

		number := lastMinute(now) / PeriodMinutes
		for name, periods := range want {
			_, minutes := s.Sum(now, onlyService(name))
			latest := minutes[len(minutes)-1]
			if sum := periods[number]; sum == nil {
				periods[number] = latest
			} else if latest != nil {
				sum.Add(latest)
				sum.Seconds += latest.Seconds
			}
		}
		if minute%97 == 0 {
			s = replacement(t, s, now)
		}
	}

	for name, periods := range want {
		first, got := s.SumDay(now, onlyService(name))
		if age := now.Sub(first); len(got) != 144 || age < 23*time.Hour+50*time.Minute || age > 24*time.Hour+time.Minute {
			t.Fatalf("SumDay(%q) has %d periods since %v ago, want a day", name, len(got), age)
		}
		for i, period := range got {
			if sum := periods[first.Unix()/60/PeriodMinutes+int64(i)]; !reflect.DeepEqual(period, sum) {
				t.Fatalf("SumDay(%q)[%d] = %+v, want %+v", name, i, period, sum)
			}
		}
	}
	s.Add(now.Add(24*time.Hour), nil, true)
	if len(s.day.services) != 0 {
		t.Errorf("%d services are kept after a day without calls, want none", len(s.day.services))
	}
}

func TestSeries_DayFromMinutes(t *testing.T) {
	old, s, now := &Series{}, &Series{}, time.Unix(1_800_000_005, 0)
	for range 65 {
		now = now.Add(time.Minute)
		old.Add(now, []Counts{measured("api", 1)}, true)
	}
	s.Fill(now, old.Minutes())

	_, periods := s.SumDay(now, onlyService("api"))
	var got []uint64
	for _, p := range periods {
		if p != nil {
			got = append(got, p.Requests)
		}
	}
	if want := "[5 10 10 10 10 10 5]"; fmt.Sprint(got) != want {
		t.Errorf("requests of the known periods = %v, want %s", got, want)
	}
}

// The bytes are those that servers exchange, here from a release with other codes and another field.
func TestSeries_DayOfOtherRelease(t *testing.T) {
	s, now := &Series{}, time.Unix(1_800_000_005, 0)
	rows := []byte{9, 20, 0, 3, 2, 50, 3, 1, 4, 7, 5, 2, 6, 6, 20, 1, 33, 50, 64, 3, 65, 4}
	s.FillDay(now, &Day{
		Codes: []string{"new", "502"}, Services: map[uint64]configentry.Service{9: {Name: "api"}},
		Periods: []Period{{Number: lastMinute(now) / PeriodMinutes, Recorded: 3, Rows: rows}},
	})
	want := &Traffic{
		Seconds: 120, Requests: 50, Connections: 1, Errors: 7, Waiting: 2, Slow: 6, Latency: Latencies{1: 50}, Codes: Codes{http502: 4},
	}
	if _, got := s.SumDay(now, onlyService("api")); !reflect.DeepEqual(got[dayPeriods-1], want) {
		t.Errorf("last period = %+v, want %+v", got[dayPeriods-1], want)
	}
}

func manyServices(prefix string, n int, traffic Traffic) []Counts {
	all := make([]Counts, n)
	for i := range all {
		all[i] = measured(fmt.Sprint(prefix, i), 0)
		all[i].Traffic = traffic
	}
	return all
}

func TestSeries_DayLimits(t *testing.T) {
	for name, traffic := range map[string]Traffic{
		"services": {Seconds: 60, Requests: 1},
		"bytes":    filledTraffic(func() uint64 { return math.MaxUint32 }),
	} {
		s, now := &Series{}, time.Unix(1_800_000_005, 0)
		s.Add(now.Add(-2*time.Hour), manyServices("earlier", maxSeries-10, traffic), true)
		s.Add(now, manyServices("later", 1000, traffic), true)
		if size := len(s.day.period(lastMinute(now) / PeriodMinutes).Rows); size > maxPeriodBytes+1024 || len(s.day.services) > maxSeries {
			t.Errorf("%s: a period has %d bytes, and the day %d services", name, size, len(s.day.services))
		}
		if _, got := s.SumDay(now, onlyService("omitted")); got[dayPeriods-1] != nil {
			t.Errorf("%s: a service without a row has %+v, want an unknown period", name, got[dayPeriods-1])
		}
	}
}

func FuzzSeries_FillDay(f *testing.F) {
	now := time.Unix(1_800_000_005, 0)
	f.Add(lastMinute(now)/PeriodMinutes, appendRow(nil, 1, &periodRow{measured: 1, Traffic: filledTraffic(func() uint64 { return 300 })}))
	f.Add(lastMinute(now)/PeriodMinutes, []byte{1, 2, 64, 200, 1, 200})
	f.Add(int64(math.MinInt64), []byte{})
	f.Fuzz(func(_ *testing.T, number int64, rows []byte) {
		var s Series
		s.FillDay(now, &Day{
			Codes: []string{"new", "502"}, Services: map[uint64]configentry.Service{1: {Name: "api"}},
			Periods: []Period{{Number: number, Recorded: 1, Rows: rows}},
		})
		s.SumDay(now, onlyService(""))
	})
}

// BenchmarkSeries_Day reports the memory of a full day and the size of its copy. The time is that for the sum of all services.
func BenchmarkSeries_Day(b *testing.B) {
	busy := Traffic{Seconds: 60, Requests: 6000, Latency: Latencies{100, 3000, 2000, 800, 90, 9, 1}}
	busy.AddHTTPStatus(404, 50)
	busy.AddHTTPStatus(500, 3)
	for name, counts := range map[string][]Counts{
		"50":         manyServices("service-", 50, busy),
		"1000":       manyServices("service-", 1000, busy),
		"4096":       manyServices("service-", maxSeries, busy),
		"4096-worst": manyServices("service-", maxSeries, filledTraffic(func() uint64 { return 1e8 })),
	} {
		b.Run(name, func(b *testing.B) {
			heapMiB := func() float64 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.GC() // the second one empties the pools
				runtime.ReadMemStats(&stats)
				return float64(stats.HeapAlloc) / (1 << 20)
			}
			s, now := &Series{}, time.Unix(1_800_000_005, 0)
			for range 24 * 60 {
				now = now.Add(time.Minute)
				s.Add(now, counts, true)
			}
			for b.Loop() {
				s.SumDay(now, onlyService(""))
			}

			data, err := json.Marshal(s.Day())
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(len(data))/(1<<20), "copy-MiB")
			both := heapMiB()
			s.day = daySeries{}
			hour := heapMiB()
			runtime.KeepAlive(s)
			b.ReportMetric(both-hour, "day-MiB")
			b.ReportMetric(hour-heapMiB(), "hour-MiB")
		})
	}
}
