// Package autopilot contains the decisions of the leader about the servers of its cluster: the creation of a new
// cluster, the addition, promotion and removal of servers, and their health. All rules are pure functions of the state;
// the callers are responsible for I/O and time.
package autopilot

import (
	"encoding/json"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/strict"
)

// Config is the autopilot configuration. The JSON is the API's, in /v1/operator/autopilot/configuration.
type Config struct {
	// CleanupDeadServers removes servers from raft that have been dead for ServerStabilizationTime. Servers that left
	// are always removed at once.
	CleanupDeadServers bool
	// LastContactThreshold is the maximum time since the last contact of a healthy server with the leader.
	LastContactThreshold time.Duration
	// MaxTrailingLogs is the maximum number of log entries that a healthy server may lack.
	MaxTrailingLogs uint64
	// MinQuorum is the minimum number of voters to keep when removing dead ones; 0 for none.
	MinQuorum uint64
	// ServerStabilizationTime is the time for which a new server must be healthy before it becomes a voter.
	ServerStabilizationTime time.Duration

	// The following fields are stored for compatibility with tools, and have no effect.
	RedundancyZoneTag       string
	DisableUpgradeMigration bool
	UpgradeVersionTag       string

	CreateIndex uint64
	ModifyIndex uint64
}

// Default returns the default configuration.
func Default() Config {
	return Config{
		CleanupDeadServers:      true,
		LastContactThreshold:    200 * time.Millisecond,
		MaxTrailingLogs:         250,
		ServerStabilizationTime: 10 * time.Second,
	}
}

// EffectiveConfig returns the effective configuration: stored, else from the configuration file, else the default.
func EffectiveConfig(stored *Config, file Config) Config {
	switch {
	case stored != nil:
		return *stored
	case file != (Config{}):
		return file
	}
	return Default()
}

// Validate returns errs.Invalid for invalid values.
func (c *Config) Validate() error {
	if c.LastContactThreshold <= 0 {
		return errs.Errorf(errs.Invalid, "Invalid autopilot configuration: LastContactThreshold must be greater than 0, not %s", c.LastContactThreshold)
	}
	if c.ServerStabilizationTime < 0 {
		return errs.Errorf(errs.Invalid, "Invalid autopilot configuration: ServerStabilizationTime cannot be negative: %s", c.ServerStabilizationTime)
	}
	return nil
}

// plainConfig is Config without its methods.
type plainConfig Config

// MarshalJSON writes durations as strings.
func (c Config) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		CleanupDeadServers      bool
		LastContactThreshold    string
		MaxTrailingLogs         uint64
		MinQuorum               uint64
		ServerStabilizationTime string
		RedundancyZoneTag       string
		DisableUpgradeMigration bool
		UpgradeVersionTag       string
		CreateIndex             uint64
		ModifyIndex             uint64
	}{
		c.CleanupDeadServers, c.LastContactThreshold.String(), c.MaxTrailingLogs, c.MinQuorum,
		c.ServerStabilizationTime.String(), c.RedundancyZoneTag, c.DisableUpgradeMigration, c.UpgradeVersionTag,
		c.CreateIndex, c.ModifyIndex,
	})
}

// UnmarshalJSON accepts durations as strings or in nanoseconds. Unknown keys are errors, and missing ones leave the
// fields of c unchanged.
func (c *Config) UnmarshalJSON(data []byte) error {
	in := struct {
		LastContactThreshold    *jsontype.Duration
		ServerStabilizationTime *jsontype.Duration
		*plainConfig
	}{(*jsontype.Duration)(&c.LastContactThreshold), (*jsontype.Duration)(&c.ServerStabilizationTime), (*plainConfig)(c)}
	return strict.Decode(data, &in)
}
