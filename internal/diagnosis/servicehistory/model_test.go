package servicehistory

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const round = 10 * time.Second

func named(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

var root = &Reader{Caller: acl.Caller{Authorizer: acl.AllowAll()}, ReadsEntry: func(acl.Caller, *configentry.Entry) bool { return true }}

// world simulates web, which calls api at random times, and records it as a leader would.
type world struct {
	t       *testing.T
	random  *rand.Rand
	history *History
	now     time.Time
	writes  []Write
	index   uint64

	tasks     []int // the revision of each task of api
	others    []Task
	perMinute float64
	medianMs  float64
	notFound  map[int]float64              // the share of 404 by revision
	rounds    []map[int]*callstats.Traffic // of the last minute, by revision
	lost      int                          // rounds that the servers have lost in a restart
}

func newWorld(t *testing.T, seed uint64, perMinute float64) *world {
	w := &world{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), history: &History{}, now: time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC),
		tasks: []int{1, 1, 1, 1}, perMinute: perMinute, medianMs: 15, notFound: map[int]float64{},
	}
	w.run(20 * time.Minute)
	return w
}

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(round)
		w.rounds = append(w.rounds[max(0, len(w.rounds)-5):], w.call())
		w.lost = max(0, w.lost-1)
		w.history.Record(w.observe())
		w.writes = nil
	}
}

// call returns the calls of a round.
func (w *world) call() map[int]*callstats.Traffic {
	calls := map[int]*callstats.Traffic{}
	for at := w.random.ExpFloat64(); at < w.perMinute/6 && len(w.tasks) > 0; at += w.random.ExpFloat64() {
		revision := w.tasks[w.random.IntN(len(w.tasks))]
		if calls[revision] == nil {
			calls[revision] = &callstats.Traffic{}
		}
		calls[revision].Requests++
		calls[revision].Latency.Add(w.medianMs*math.Exp(w.random.NormFloat64()/4), 1)
		if w.random.Float64() < w.notFound[revision] {
			calls[revision].AddHTTPStatus(404, 1)
		}
	}
	return calls
}

func (w *world) observe() *Observation {
	pair := callstats.Counts{Pair: callstats.Pair{Source: named("web"), Destination: named("api")}}
	inbound := map[int]judge.Sample{}
	for i, calls := range w.rounds {
		for revision, traffic := range calls {
			sum := inbound[revision]
			sum.Add(judge.SampleOf(traffic))
			inbound[revision] = sum
			if i >= w.lost {
				pair.Traffic.Add(traffic)
			}
		}
	}
	tasks := slices.Clone(w.others)
	for _, revision := range w.tasks {
		tasks = append(tasks, Task{Family: "api", Revision: strconv.Itoa(revision), Inbound: inbound[revision]})
		delete(inbound, revision)
	}
	return &Observation{
		Now: w.now, Calls: []callstats.Counts{pair}, Writes: w.writes,
		Tasks: map[configentry.Service][]Task{named("api"): tasks, named("web"): {{Family: "web", Revision: "1"}}},
	}
}

// changeLeader continues with the copy of another server, and loses the figures of the last minute.
func (w *world) changeLeader() {
	data, err := json.Marshal(w.history)
	w.history = &History{}
	if err != nil || json.Unmarshal(data, w.history) != nil {
		w.t.Fatalf("cannot copy the history %s: %v", data, err)
	}
	w.lost = 7
}

func (w *world) write(kind configentry.Kind, to configentry.Service, what string) {
	w.index++
	w.writes = append(w.writes, Write{
		Index: w.index, Time: w.now, What: what, Entry: finding.Need{Scope: to.Scope, Entry: kind, Name: to.Name},
		Services: []configentry.Service{to},
	})
}

func (w *world) pause() { w.run(time.Duration(1+w.random.IntN(8)) * round) }

// replace replaces the tasks of other revisions as ECS may, between half and twice their number.
func (w *world) replace(revision, count int) {
	isOld := func(r int) bool { return r != revision }
	for {
		old := slices.IndexFunc(w.tasks, isOld)
		missing := count - len(slices.DeleteFunc(slices.Clone(w.tasks), isOld))
		stops := old >= 0 && len(w.tasks) > (count+1)/2
		switch {
		case stops && (missing == 0 || w.random.IntN(2) == 0):
			w.tasks = slices.Delete(w.tasks, old, old+1)
		case missing > 0:
			w.tasks = append(w.tasks, revision)
		default:
			return
		}
		w.pause()
	}
}

// act changes something, and returns the starts of the texts that the history should get for it, the oldest first.
func (w *world) act(next int) []string {
	current, count := w.tasks[0], len(w.tasks)
	switch w.random.IntN(9) {
	case 0, 1:
		w.replace(next, count)
		return []string{fmt.Sprintf("api: revision %d replaced revision %d", next, current)}
	case 2: // a crash loop, then a rollback
		for range 3 {
			w.tasks = append(w.tasks, next)
			w.pause()
			w.tasks = w.tasks[:count]
			w.pause()
		}
		return []string{fmt.Sprintf("api: revision %d ran beside revision %d, and its tasks have stopped", next, current)}
	case 3:
		to := 2 + (count+w.random.IntN(5))%7
		for len(w.tasks) != to {
			w.tasks = slices.Repeat([]int{current}, len(w.tasks)+min(1, max(-1, to-len(w.tasks))))
			w.pause()
		}
		if to != count {
			return []string{fmt.Sprintf("api: %d tasks became %d", count, to)}
		}
	case 4:
		w.others = []Task{{Family: "copy", Revision: "1"}}
		w.pause()
		w.others = nil
		return []string{
			fmt.Sprintf("api: %d tasks became %d, and %d again", count, count+1, count),
			`api: tasks of the family "copy" registered beside those of the family "api"`,
			`api: the last task of the family "copy" stopped`,
		}
	case 5:
		what := fmt.Sprint("entry ", next)
		all := configentry.Service{Name: "*", Scope: tenancy.Scope{Partition: "default", Namespace: "*"}}
		w.write(configentry.KindServiceDefaults, []configentry.Service{named("API"), named("*"), all}[w.random.IntN(3)], what)
		namesake := configentry.Service{Name: "api", Scope: tenancy.Scope{Partition: "default", Namespace: "b"}}
		w.write(configentry.KindServiceDefaults, namesake, "of another namespace")
		return []string{"api: " + what}
	case 6:
		if w.perMinute > 300 {
			w.perMinute /= 8
			return []string{"web: calls to api fell from "}
		}
		w.perMinute *= 8
		return []string{"web: calls to api rose from "}
	case 7:
		w.medianMs *= 100
		w.run(5 * time.Minute)
		w.medianMs /= 100
		return []string{"api: the P95 latency of calls from web rose from "}
	case 8:
		w.changeLeader()
	}
	return nil
}

// The history has exactly what was done, whatever the order of a rollout's steps, the noise of the calls, and the leader.
func TestHistory_Model(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(12) {
		w := newWorld(t, seed, 100)
		for step := range 25 {
			begin := w.now
			want := w.act(2 + step)
			end := w.now
			w.run(11 * time.Minute)

			all, since := w.history.Changes(w.now, root, named("api"))
			var got []string
			for _, c := range slices.Backward(all) {
				if !c.Time.Before(begin) {
					got = append(got, c.Service.String()+": "+c.What)
				}
			}
			slices.Sort(got)
			slices.Sort(want)
			if !slices.EqualFunc(got, want, strings.HasPrefix) || since.After(begin) {
				t.Fatalf("seed %d, step %d: Changes() = %q since %v, want %q", seed, step, got, since, want)
			}

			f := finding.New(finding.AppErrors, finding.OfService(named("api")), nil)
			w.history.Attach(w.now, root, &f, end)
			if len(want) > 0 && !strings.Contains(want[0], "fell") && !strings.Contains(want[0], "latency") && !isScaleUp(want[0]) {
				if first := f.Changes[0]; first.Time.Before(begin) {
					t.Fatalf("seed %d, step %d: the first of %v is not one of %q", seed, step, f.Changes, want)
				}
			}
		}
	}
}

func isScaleUp(text string) bool {
	var from, to int
	_, err := fmt.Sscanf(text, "api: %d tasks became %d", &from, &to)
	return err == nil && to > from
}
