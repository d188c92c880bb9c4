package callstats

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHistory_TrafficOfTheLastMinute(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	b := &History{Now: func() time.Time { return now }}
	report := func(seconds float64, requests, errors uint64) {
		f := call("web", "api", 0, 0)
		f.Traffic = Traffic{Seconds: seconds, Requests: requests, Errors: errors}
		f.Traffic.Latency.Add(20, requests)
		b.Add(f)
	}
	if b.Add(call("jobs", "api", 1, 0)); find(b, "jobs").Traffic != (Traffic{}) {
		t.Error("calls that no proxy measures have traffic")
	}
	for range 12 { // reports at irregular times, of 5 requests a second
		for _, seconds := range []int{1, 7, 10, 3, 9} {
			now = now.Add(time.Duration(seconds) * time.Second)
			report(float64(seconds), uint64(5*seconds), uint64(seconds))
			if got := find(b, "web").Traffic; got.Requests > 302 || got.Errors > 62 {
				t.Fatalf("more than was sent: %+v", got)
			}
		}
		got := find(b, "web").Traffic
		if now.Sub(time.Unix(1_800_000_000, 0)) < 90*time.Second {
			continue
		}
		if got.Requests < 298 || got.Errors < 58 || got.Seconds != 60 || got.Latency[3] < 298 { // each report may be rounded once
			t.Fatalf("got %+v", got)
		}
	}
	now = now.Add(2 * time.Minute)
	if got := find(b, "web").Traffic; got != (Traffic{Seconds: 60}) {
		t.Errorf("two minutes later: %+v", got)
	}
	report(2, 7, 0)
	now = now.Add(2 * slot)
	if got := find(b, "web").Traffic; got.Requests != 7 {
		t.Errorf("got %+v", got)
	}
}

// After an outage of the agent, the proxy reports all calls since the start of the outage, not only of the last minute.
func TestCounter_TrafficAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		counter, history := NewCounter(), &History{}
		var away atomic.Bool
		away.Store(true)
		go counter.Run(ctx, func(_ context.Context, f []Counts) error {
			if away.Load() {
				return errors.New("the agent is away")
			}
			history.Add(f...)
			return nil
		})
		for i := range 1200 {
			counter.AddTraffic(call("web", "api", 0, 0).Pair, time.Now(), Traffic{Requests: 5})
			if time.Sleep(time.Second); i == 600 {
				away.Store(false)
			}
			for _, f := range history.Counts() {
				if f.Traffic.Requests > 330 { // 5 each second
					t.Fatalf("%d requests in a minute after %d s", f.Traffic.Requests, i)
				}
			}
		}
		if got := find(history, "web").Traffic; got.Requests < 280 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestLatencies_Quantile(t *testing.T) {
	var l Latencies
	if _, ok := l.Quantile(.5); ok {
		t.Error("there is a latency without requests")
	}
	l.Add(3, 90)
	l.Add(80, 10)
	for q, want := range map[float64]float64{.45: 3, .9: 5, .95: 75} {
		if got, ok := l.Quantile(q); !ok || got != want {
			t.Errorf("%v: %v, not %v", q, got, want)
		}
	}
	l.Add(60_000, 900)
	if got, _ := l.Quantile(.5); got != 10_000 {
		t.Errorf("slower than the last bound: %v", got)
	}
}
