package judge

import (
	"math/rand/v2"
	"testing"
	"time"
)

func sample(calls, failed uint64, ms float64) Sample {
	s := Sample{Calls: calls, Failed: failed}
	s.Latency.Add(ms, calls)
	return s
}

func TestCompare_Verdicts(t *testing.T) {
	for _, c := range []struct {
		name                string
		candidate, baseline Sample
		want                Verdict
	}{
		{"equal", sample(600, 3, 50), sample(600, 2, 50), NoWorse},
		{"better", sample(600, 0, 5), sample(600, 300, 2000), NoWorse},
		{"both fail", sample(600, 400, 50), sample(600, 300, 50), NoWorse},
		{"all calls fail", sample(5, 5, 50), sample(600, 0, 50), MoreErrors},
		{"3 percent fail", sample(600, 18, 50), sample(600, 0, 50), MoreErrors},
		{"may be chance", sample(60, 3, 50), sample(60, 0, 50), NotJudged},
		{"few calls", sample(9, 0, 50), sample(600, 0, 50), NotJudged},
		{"no baseline", sample(600, 600, 50), Sample{}, NotJudged},
		{"slow", sample(30, 0, 2000), sample(600, 0, 50), Slower},
		{"few slow calls", sample(4, 0, 2000), sample(600, 0, 50), NotJudged},
		{"slower but fast", sample(600, 0, 80), sample(600, 0, 2), NoWorse},
		{"long polls", sample(60, 0, 20000), sample(60, 0, 20000), NoWorse},
	} {
		if got := Compare(c.candidate, c.baseline); got != c.want {
			t.Errorf("%s: Compare() = %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCompare_EqualTasksAreRarelyWorse(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const comparisons = 5000
	worse := 0
	for range comparisons {
		failing, slow := random.Float64()*random.Float64()/4, random.Float64()/2
		draw := func() (s Sample) {
			for range 1 + random.IntN(200) {
				call := sample(1, 0, 20)
				if random.Float64() < slow {
					call = sample(1, 0, 3000)
				}
				if random.Float64() < failing {
					call.Failed = 1
				}
				s.Add(call)
			}
			return s
		}
		if Compare(draw(), draw()).Worse() {
			worse++
		}
	}
	if worse > comparisons/500 {
		t.Errorf("%d of %d comparisons of equal tasks are worse, want at most one in 500", worse, comparisons)
	}
}

func TestByRevision_Groups(t *testing.T) {
	good, bad := sample(100, 0, 50), sample(100, 100, 50)
	for _, c := range []struct {
		name  string
		tasks []Task
		want  string
	}{
		{"the new one", []Task{{"9", "", good}, {"10", "", bad}, {"10", "", bad}}, "10"},
		{"the old one", []Task{{"9", "", bad}, {"10", "", good}}, ""},
		{"one of its tasks", []Task{{"9", "", good}, {"10", "", bad}, {"10", "", good}}, ""},
		{"a task without calls", []Task{{"9", "", good}, {"10", "", bad}, {"10", "", Sample{}}}, "10"},
		{"two bad ones", []Task{{"8", "", good}, {"9", "", bad}, {"10", "", bad}}, "10"},
		{"unknown", []Task{{"", "", good}, {"10", "", bad}}, ""},
	} {
		if got := ByRevision(c.tasks, Baseline{}); got.Name != c.want {
			t.Errorf("%s: ByRevision() = %+v, want the revision %q", c.name, got, c.want)
		}
	}
}

func TestRevisions_Baseline(t *testing.T) {
	old, slow, fast := Task{"6", "", sample(600, 0, 50)}, Task{"7", "", sample(60, 0, 2000)}, Task{"7", "", sample(600, 0, 50)}
	draining, next := Task{"6", "", sample(2, 0, 50)}, Task{"8", "", slow.Sample}
	type step struct {
		minutes int
		tasks   []Task
	}
	for _, c := range []struct {
		name  string
		steps []step
		want  string // the revision of the last baseline
	}{
		{"task by task", []step{{2, []Task{old}}, {5, []Task{old, slow}}, {1, []Task{draining, slow}}, {55, []Task{slow}}}, "6"},
		{"all at once", []step{{2, []Task{old}}, {30, []Task{slow}}}, "6"},
		{"for hours", []step{{2, []Task{old}}, {600, []Task{slow}}}, "6"},
		{"after a day", []step{{2, []Task{old}}, {1442, []Task{slow}}}, ""},
		{"an hour after its recovery", []step{{2, []Task{old}}, {10, []Task{slow}}, {62, []Task{fast}}}, ""},
		{"trouble long after the rollout", []step{{2, []Task{old}}, {10, []Task{fast}}, {1, []Task{slow}}}, ""},
		{"a second slow revision", []step{{2, []Task{old}}, {10, []Task{slow}}, {10, []Task{next}}}, "6"},
		{"a rollback", []step{{2, []Task{old}}, {10, []Task{slow}}, {1, []Task{old}}}, ""},
	} {
		var h Revisions
		var got Baseline
		now := time.Unix(1e9, 0)
		for _, s := range c.steps {
			for range s.minutes {
				now = now.Add(time.Minute)
				h.Record(now, s.tasks)
				got = h.Baseline()
			}
		}
		if got.Revision != c.want || c.want != "" && got.Calls < old.Calls/2 {
			t.Errorf("%s: Record() = %+v, want a large sample of revision %q", c.name, got, c.want)
		}
	}
}
