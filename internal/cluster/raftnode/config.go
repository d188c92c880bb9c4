// Package raftnode replicates commands with hashicorp/raft, a write-ahead log on disk, and group commit. It does not
// depend on the meaning of commands; the state machine is a parameter.
package raftnode

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Config configures a server. ID is required; the zero value of every other field works.
type Config struct {
	ID        string       // permanent ID of this server
	Addr      string       // address for other servers; "" for the address of Transport
	DataDir   string       // the log is in its raft directory; "" keeps everything in memory
	Owned     bool         // DataDir is known to belong to this server: if the stored cluster does not contain this server, it has left the cluster
	Logger    *slog.Logger // nil disables logging
	Bootstrap bool         // a new server creates a cluster with itself as the only member

	// Transport connects the servers; nil is a transport in memory for a single server. Close closes Transport if
	// possible.
	Transport raft.Transport

	// CheckStored is called with the latest configuration and the highest format version in use of the data on disk, before
	// the log is opened or repaired. Open returns its error. It may be nil.
	CheckStored func(servers []Server, format uint64) error

	// HeartbeatTimeout is the time without a message of the leader before a server starts an election, which takes at
	// most about as long again. 0 is DefaultHeartbeat. Use a lower value only if all servers of the cluster have the
	// same.
	HeartbeatTimeout time.Duration

	SnapshotThreshold uint64        // commands between snapshots, see snapshotTrigger; 0 is 16384
	SnapshotInterval  time.Duration // minimum time between snapshots; 0 is 30 s
	TrailingLogs      uint64        // entries kept in the log after a snapshot; 0 is 10240

	segmentSize int                              // size of log segments; 0 is 64 MiB
	free        func(dir string) (uint64, error) // returns the free bytes; nil calls the system
	touch       func()                           // called by each write to the log; may be nil
}

const (
	defaultSnapshotThreshold = 16384
	defaultSnapshotInterval  = 30 * time.Second
	retainedSnapshots        = 2

	// commitTimeout is the maximum delay before followers learn of a new commit index if the leader has no other
	// message for them. See also announceCommit.
	commitTimeout = 10 * time.Millisecond

	// maxIdleInterval keeps the time since the last contact of a healthy follower far below autopilot's
	// last_contact_threshold, 200 ms by default, however long the heartbeat timeout is.
	maxIdleInterval = 50 * time.Millisecond

	// maxRelaxedInterval is the limit with a long last_contact_threshold: a follower that returns waits so long for a message.
	maxRelaxedInterval = 500 * time.Millisecond

	// DefaultHeartbeat is a HeartbeatTimeout for a local network.
	DefaultHeartbeat = 700 * time.Millisecond
	// FastHeartbeat is a HeartbeatTimeout for servers on one machine.
	FastHeartbeat = 200 * time.Millisecond
)

func (c *Config) logger() *slog.Logger {
	if c.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return c.Logger
}

// bridge returns the logger for the raft libraries.
func (c *Config) bridge() hclog.Logger { return logging.HCLog(logging.Named(c.logger(), "raft")) }

func (c *Config) heartbeat() time.Duration { return cmp.Or(c.HeartbeatTimeout, DefaultHeartbeat) }

// lease is the time for which the confirmation of a majority allows the leader to answer reads alone: half the shortest
// election timeout of any server in the cluster, even if this server has a longer one.
func (c *Config) lease() time.Duration {
	return min(c.heartbeat(), DefaultHeartbeat) / 2
}

// idleInterval is the maximum time between requests to a follower without anything new, see also SetContactThreshold.
func (c *Config) idleInterval() time.Duration {
	return min(c.heartbeat()/20, maxIdleInterval)
}

// raft returns the configuration for the raft library. A single server skips the timeouts, see campaign.
func (c *Config) raft() *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.ID)
	r.Logger = c.bridge()
	r.NoLegacyTelemetry = true
	r.HeartbeatTimeout = c.heartbeat()
	r.ElectionTimeout = r.HeartbeatTimeout
	r.CommitTimeout = commitTimeout
	r.BatchApplyCh = true // entries submitted together are written together
	// A leader that steps down before its followers would start an election only causes one. Reads depend on lease instead.
	r.LeaderLeaseTimeout = r.HeartbeatTimeout
	r.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, defaultSnapshotThreshold)
	r.SnapshotInterval = cmp.Or(c.SnapshotInterval, defaultSnapshotInterval)
	r.TrailingLogs = cmp.Or(c.TrailingLogs, r.TrailingLogs)
	// A removed leader becomes a follower instead: on shutdown raft drops the responses to pending requests, including
	// the removal, and the server could never be added again.
	r.ShutdownOnRemove = false
	return r
}
