package fsm

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestMetrics_Commands(t *testing.T) {
	m := newMachine()
	m.Metrics = metricsOfOneInterval()
	m.apply(t, KVOp{Verb: kv.Set, Pair: kv.Pair{Scope: tenancy.Default, Key: "a"}}, KVOp{Verb: kv.Delete, Pair: kv.Pair{Scope: tenancy.Default, Key: "a"}})
	m.apply(t, KVOp{Verb: kv.Set, Pair: kv.Pair{Scope: tenancy.Default, Key: "b"}}, Deregister{Scope: tenancy.Default, Node: "n"}, ACLInit{})
	m.snapshot(t)
	got := map[string]int{}
	for _, s := range m.Metrics.Summary().Samples {
		got[s.Name+" "+s.Labels["op"]] = s.Count
	}
	for name, n := range map[string]int{"consul.fsm.kvs set": 2, "consul.fsm.kvs delete": 1, "consul.fsm.deregister ": 1, "consul.fsm.persist ": 1} {
		if got[name] != n {
			t.Errorf("%s has %d values, not %d: %v", name, got[name], n, got)
		}
	}
}

// Commands before a failed one run again, but are counted once.
func TestMetrics_FailedCommand(t *testing.T) {
	m := newMachine()
	m.Metrics = metricsOfOneInterval()
	m.apply(t, KVOp{Verb: kv.Set, Pair: kv.Pair{Scope: tenancy.Default, Key: "a"}}, failingCommand{})
	for _, s := range m.Metrics.Summary().Samples {
		if s.Name == "consul.fsm.kvs" && s.Count == 1 && s.Sum > 0 {
			return
		}
	}
	t.Errorf("got %v", m.Metrics.Summary().Samples)
}

// metricsOfOneInterval returns metrics whose clock is at the start of an interval, since a summary shows only one.
func metricsOfOneInterval() *telemetry.Metrics {
	ahead := time.Until(time.Now().Truncate(telemetry.Interval).Add(telemetry.Interval))
	return telemetry.New(telemetry.Config{Now: func() time.Time { return time.Now().Add(ahead) }})
}
