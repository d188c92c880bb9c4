// Package workload has what tests and their applications exchange: the load that a client makes, and its record of each call. The
// program in the directory app is a server and a client for HTTP and gRPC.
package workload

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// FailFile makes a server fail all calls while it exists in its container. The health check still passes.
const FailFile = "/run/workload-fail"

// EndStreamsFile makes a gRPC server finish its streams, which last until it exists in its container.
const EndStreamsFile = "/run/workload-end-streams"

// RateFile returns a file in a client's container. A number in it replaces the Rate of the calls to a service.
func RateFile(service string) string { return "/run/workload-rate-" + service }

// Timeout is the deadline of each call.
const Timeout = 3 * time.Second

// Load is the calls of one client to one service. They begin at their rate, however long earlier ones take.
type Load struct {
	To             string  // the service
	Addr           string  // host and port
	Protocol       string  // "http" or "grpc"
	Rate           float64 // calls a second
	NewConnections bool    // for HTTP, each call has its own connection; otherwise all share one
	Pool           bool    `json:",omitempty"` // for HTTP, a call opens another connection if none is idle
	Stream         bool    `json:",omitempty"` // for gRPC, the client also opens one stream when it starts

	Timeout time.Duration `json:",omitempty"` // replaces the constant, for a test that runs on a busy machine
}

// Call is a client's record of a call that has ended. A client prints one line of JSON for each.
type Call struct {
	From     string `json:"-"` // the calling service or host
	FromAddr string `json:"-"` // the address of its task
	To       string
	Began    time.Time
	Took     time.Duration `json:",omitempty"` // only the clients in Go measure it
	Stream   bool          `json:",omitempty"`
	Error    string        `json:",omitempty"`
	Peer     string        `json:",omitempty"` // the address and port to which the client was connected

	// The server names itself, also in a response with an error.
	Hostname string `json:",omitempty"`
	Revision string `json:",omitempty"`
}

// Failed reports whether the call has failed.
func (c Call) Failed() bool { return c.Error != "" }

// InMesh reports whether the name that was called led to the sidecar.
func (c Call) InMesh() bool { return strings.HasPrefix(c.Peer, "127.77.") }

// Pair returns the caller and the called service.
func (c Call) Pair() Pair { return Pair{From: c.From, To: c.To} }

// Pair is a caller and a service.
type Pair struct{ From, To string }

func (p Pair) String() string { return p.From + " -> " + p.To }

// Calls is a list of calls.
type Calls []Call

// Parse returns the calls in a client's output, which may have other lines too.
func Parse(output string) (calls Calls) {
	for line := range strings.Lines(output) {
		var c Call
		if json.Unmarshal([]byte(line), &c) == nil && c.To != "" {
			calls = append(calls, c)
		}
	}
	return calls
}

// Where returns the calls that match.
func (calls Calls) Where(match func(Call) bool) Calls {
	return slices.DeleteFunc(slices.Clone(calls), func(c Call) bool { return !match(c) })
}

// Between returns the calls that began at from or later, and before until.
func (calls Calls) Between(from, until time.Time) Calls {
	return calls.Where(func(c Call) bool { return !c.Began.Before(from) && c.Began.Before(until) })
}

// Of returns the calls of a pair.
func (calls Calls) Of(p Pair) Calls {
	return calls.Where(func(c Call) bool { return c.Pair() == p })
}

// Count counts the calls.
func (calls Calls) Count() Count {
	return Count{Failed: len(calls.Where(Call.Failed)), Calls: len(calls)}
}
