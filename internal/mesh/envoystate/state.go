// Package envoystate reads what an operator needs to know of a running Envoy. It copies names, addresses and numbers from fixed
// pages of the admin API, and no configuration, so that the result has no secrets.
package envoystate

import (
	"encoding/json"
	"time"
)

// A dataplane that sets Header on Envoy's xDS stream responds to a message with the system version TypeURL, which Envoy never
// gets. Its response has that type, and an encoded State as the nonce.
const (
	Header  = "x-lictor-envoy-state"
	TypeURL = "lictor.mesh.EnvoyState"
)

// Timeout limits Read.
const Timeout = 4 * time.Second

// maxEncoded is below the servers' limit for a message, which would end the xDS stream.
const maxEncoded = 768 << 10

// State is the state of an Envoy. Counters count from its start, and those that are 0 are left out.
type State struct {
	Error     string            `json:",omitempty"` // why the state could not be read
	Version   string            // of Envoy
	Uptime    uint64            // in seconds
	Connected bool              // Envoy has a configuration stream
	Rejected  []string          `json:",omitempty"` // Envoy's errors about the configuration that it runs without
	Listeners []string          `json:",omitempty"` // names of the active listeners
	Clusters  []Cluster         `json:",omitempty"` // sorted by name
	Counters  map[string]uint64 `json:",omitempty"` // of listeners, filters and configuration updates, by Envoy's names
	Truncated bool              `json:",omitempty"` // the lists are cut off, because they are too large
}

// Cluster is a destination of Envoy.
type Cluster struct {
	Name      string            // Envoy's name
	Endpoints []Endpoint        `json:",omitempty"` // sorted by address
	Counters  map[string]uint64 `json:",omitempty"` // by Envoy's names, without the cluster's prefix
}

// Endpoint is an instance in a cluster.
type Endpoint struct {
	Address  string            // host and port, or a path
	Health   string            // such as healthy, unhealthy or ejected
	Counters map[string]uint64 `json:",omitempty"` // by Envoy's names
}

// Encode returns JSON that fits into a message to a server.
func (s State) Encode() []byte {
	for {
		text, _ := json.Marshal(s) // cannot fail for these types
		if len(text) <= maxEncoded {
			return text
		}
		if len(s.Clusters) == 0 {
			s = State{Error: "the state is too large"}
		}
		s.Clusters, s.Truncated = s.Clusters[:len(s.Clusters)*3/4], true
	}
}
