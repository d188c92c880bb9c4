package judge

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

// Calls arrive at random, ten times as many by day as by night. A fifth of the long polls are abandoned.
func TestPolls_StayUsual(t *testing.T) {
	const rounds = int(48 * time.Hour / ReportTime)
	for _, perMinute := range []float64{2, 10, 90} {
		for _, quickShare := range []float64{0, 0.7} {
			random := rand.New(rand.NewPCG(1, 2))
			var polls Polls
			var periods [3][6]Sample // by task
			counted := 0
			for round := range rounds {
				since := time.Duration(round) * ReportTime
				mean := perMinute / 18 * (1.1 + 0.9*math.Cos(since.Hours()*math.Pi/12))
				tasks := map[string]Sample{}
				for n := range periods {
					periods[n][round%6] = drawPolls(random, mean, quickShare)
					var minute Sample
					for _, period := range periods[n] {
						minute.Add(period)
					}
					tasks[strconv.Itoa(n)] = minute
				}

				now := time.Unix(1e9, 0).Add(since)
				polls.UpdateTasks(now, ReportTime, tasks)
				if since > time.Hour && !polls.AsUsual(now) {
					counted++
				}
			}
			if counted > rounds/500 {
				t.Errorf("%v calls a minute, %v of them quick: abandoned polls count in %d of %d rounds", perMinute, quickShare, counted, rounds)
			}
		}
	}
}

func drawPolls(random *rand.Rand, mean, quickShare float64) (s Sample) {
	for left := mean - random.ExpFloat64(); left > 0; left -= random.ExpFloat64() {
		switch {
		case random.Float64() < quickShare:
			s.Add(sample(1, 0, 20))
		case random.Float64() < 0.2:
			s.Add(Sample{Calls: 1, Failed: 1, Abandoned: 1})
		default:
			s.Add(sample(1, 0, 25000))
		}
	}
	return s
}
