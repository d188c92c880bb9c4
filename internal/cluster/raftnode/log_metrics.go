package raftnode

import "github.com/hashicorp/go-metrics"

// logMetrics reports the metrics of raft-wal where raft reports its own. The collector of raft-wal writes to another module.
type logMetrics struct{}

func (logMetrics) IncrementCounter(name string, delta uint64) {
	metrics.IncrCounter([]string{"raft", "wal", name}, float32(delta))
}

func (logMetrics) SetGauge(name string, value uint64) {
	metrics.SetGauge([]string{"raft", "wal", name}, float32(value))
}
