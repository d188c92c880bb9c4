package requeststats

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

func failingTask(service, id string) Known {
	failure := Failure{Request: Request{Method: "GET", Path: "/cart/7?secret\x1b", Status: 500}, Count: 1, Last: start.Add(time.Hour)}
	return Known{Service: configentry.Service{Name: service}, Report: Report{ID: id, Failures: []Failure{failure}}}
}

func TestStore_KeepsFailuresForADay(t *testing.T) {
	var s Store
	s.Set(start, failingTask("web", "bad"))
	s.Set(start, Known{Report: Report{ID: "good"}})
	all := s.All(start.Add(Retention))
	if len(all) != 1 || all[0].Current() || all[0].Failures[0].Path != "/cart/{id}" || !all[0].Failures[0].Last.Equal(start) {
		t.Errorf("after a day: %+v, want the past failure with a folded path, and no time after its report", all)
	}
	if all := s.All(start.Add(Retention + time.Second)); len(all) > 0 || s.size != 0 {
		t.Errorf("later: %+v with %d bytes, want nothing", all, s.size)
	}
}

// A client agent sends the last report of a stopped proxy again and again.
func TestStore_DeletedFailuresStayDeleted(t *testing.T) {
	var s Store
	report := failingTask("web", "stopped")
	s.Set(start, report)
	now := start.Add(time.Minute)
	s.DeleteFailures(now, func(configentry.Service) bool { return true })

	for range 2 {
		now = now.Add(time.Minute)
		report.Age = now.Sub(start)
		s.Set(now, report)
		if got := s.All(now)[0].Failures; len(got) > 0 {
			t.Errorf("a report from before the deletion has restored %+v", got)
		}
	}
	s.Set(now, failingTask("web", "stopped"))
	if got := s.All(now)[0].Failures; len(got) != 1 {
		t.Errorf("after a new report the store has %+v, want its failure", got)
	}
}

// The oracle is the same proxy if it keeps running without requests.
func TestStore_StoppedTaskCountsForItsMinute(t *testing.T) {
	var running Recorder
	now := start
	for n := range uint64(8) {
		running.report(now)
		now = now.Add(interval)
		running.CountLoadBalancer(200, 1<<n)
	}
	var s Store
	s.Set(now, Known{Report: *running.lastReport(now)})
	for range 7 {
		var got uint64
		if k := s.All(now)[0]; k.Current() {
			got = k.LoadBalancer[200]
		}
		if want := running.report(now).LoadBalancer[200]; got != want {
			t.Errorf("at %v the stopped task has %d requests, want %d", now.Sub(start), got, want)
		}
		now = now.Add(interval)
	}
}

func TestStore_FloodDisplacesOnlyItsOwn(t *testing.T) {
	var s Store
	s.Set(start, failingTask("web", "real"))
	const flood = 20000
	for n := 1; n <= flood; n++ {
		s.Set(start.Add(time.Duration(n)), failingTask("noisy", strconv.Itoa(n)))
	}
	all := s.All(start.Add(time.Second))
	for id, want := range map[string]bool{"real": true, "1": false, strconv.Itoa(flood): true} {
		if got := slices.ContainsFunc(all, func(k Known) bool { return k.ID == id }); got != want {
			t.Errorf("the report %s is kept: %t, want %t", id, got, want)
		}
	}
	if s.size > maxStoredBytes {
		t.Errorf("the store has %d bytes", s.size)
	}
}
