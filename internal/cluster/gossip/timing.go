package gossip

import (
	"cmp"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
	metrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	reconnectTimeout  = 72 * time.Hour  // default of reconnect_timeout
	reclaimTime       = time.Nanosecond // time until the name of a failed node may move to another address: immediately, since an alive node does not fail
	queueDepth        = 4096            // minimum number of messages queued for a slow member
	userEventOverhead = 64              // overhead of a user event in bytes
)

// Timing has the intervals and timeouts of gossip (gossip_lan). Zero means the default for a LAN.
type Timing struct {
	GossipNodes    int           // members that receive new messages in each interval; 3
	GossipInterval time.Duration // between two rounds; 200 ms
	ProbeInterval  time.Duration // between two health checks of members; 1 s
	ProbeTimeout   time.Duration // for the response, before other members try; 500 ms
	RetransmitMult int           // number of retransmissions, times the logarithm of the number of members; 4
	SuspicionMult  int           // time until a suspect member is considered failed, times the logarithm of the number of members and ProbeInterval; 4
}

// set applies the values to memberlist's settings.
func (p Timing) set(m *memberlist.Config) {
	m.GossipNodes = cmp.Or(p.GossipNodes, m.GossipNodes)
	m.GossipInterval = cmp.Or(p.GossipInterval, m.GossipInterval)
	m.ProbeInterval = cmp.Or(p.ProbeInterval, max(m.ProbeInterval, p.ProbeTimeout)) // a longer timeout alone makes probes less frequent
	m.ProbeTimeout = cmp.Or(p.ProbeTimeout, m.ProbeTimeout)
	m.RetransmitMult = cmp.Or(p.RetransmitMult, m.RetransmitMult)
	m.SuspicionMult = cmp.Or(p.SuspicionMult, m.SuspicionMult)
}

// Validate returns an error for negative values, and for a ProbeTimeout longer than ProbeInterval. The error names the
// setting.
func (p Timing) Validate() error {
	for _, s := range []struct {
		name  string
		value int64
	}{
		{"gossip_nodes", int64(p.GossipNodes)}, {"gossip_interval", int64(p.GossipInterval)}, {"probe_interval", int64(p.ProbeInterval)},
		{"probe_timeout", int64(p.ProbeTimeout)}, {"retransmit_mult", int64(p.RetransmitMult)}, {"suspicion_mult", int64(p.SuspicionMult)},
	} {
		if s.value < 0 {
			return fmt.Errorf("%s cannot be negative", s.name)
		}
	}
	m := memberlist.DefaultLANConfig()
	if p.set(m); m.ProbeTimeout > m.ProbeInterval {
		return fmt.Errorf("probe_timeout (%s) cannot be greater than probe_interval (%s)", m.ProbeTimeout, m.ProbeInterval)
	}
	return nil
}

// timings returns serf's settings for a LAN, or for one machine.
func (g *Gossip) timings() *serf.Config {
	c := serf.DefaultConfig()
	c.ReconnectTimeout = g.cfg.ReconnectTimeout
	if c.ReconnectTimeout == 0 {
		c.ReconnectTimeout = reconnectTimeout
	}
	c.TombstoneTimeout = c.ReconnectTimeout
	c.MinQueueDepth = queueDepth
	// Of two agents with one name, the one that came second stays out. To let
	// both vote would stop an agent that works.
	c.EnableNameConflictResolution = false
	c.UserEventSizeLimit = MaxBroadcast + userEventOverhead
	m := memberlist.DefaultLANConfig()
	c.MetricLabels = []metrics.Label{{Name: "network", Value: "lan"}}
	m.MetricLabels = c.MetricLabels
	m.DeadNodeReclaimTime = reclaimTime
	m.EnableCompression = false // it costs 50 µs and 80 KB of garbage for each small packet; all members read both
	if g.cfg.Fast {
		c.ReapInterval = time.Second
		c.ReconnectInterval = time.Second
		c.BroadcastTimeout = time.Second
		c.LeavePropagateDelay = 200 * time.Millisecond
		m.GossipInterval = 20 * time.Millisecond
		c.QueryTimeoutMult = 150 // in gossip intervals: 3 s for all members to answer, as on a LAN
		m.ProbeInterval = 100 * time.Millisecond
		m.ProbeTimeout = 100 * time.Millisecond
		m.SuspicionMult = 8 // a busy machine stalls processes for longer than a probe
		m.PushPullInterval = 5 * time.Second
		m.TCPTimeout = 3 * time.Second
	}
	g.cfg.Timing.set(m)
	c.MemberlistConfig = m
	return c
}

// lineLogger gives serf and memberlist a logger whose lines become records of l.
func lineLogger(l *slog.Logger) *log.Logger {
	return logging.HCLog(l).StandardLogger(&hclog.StandardLoggerOptions{InferLevels: true})
}

// reconnect applies the ReconnectTimeout of client agents.
type reconnect struct{}

// ReconnectTimeout returns how long a failed member is kept. Servers always have the default.
func (reconnect) ReconnectTimeout(m *serf.Member, otherwise time.Duration) time.Duration {
	if t := parseTags(m.Tags); !t.Server && t.ReconnectTimeout > 0 {
		return t.ReconnectTimeout
	}
	return otherwise
}
