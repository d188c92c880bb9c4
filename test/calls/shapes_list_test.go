//go:build linux && (ci || release)

package calls

import (
	"math/rand/v2"
	"time"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	envoyBuffer = mib // with the protocol http, Envoy forwards a request up to this size only once it is complete
)

// shape is a kind of load. Both callers send it to a task at the same time.
type shape struct {
	name  string
	calls int
	plan  func(i int, r *rand.Rand) plan

	quarterCalls int // replaces calls if the called task has a quarter of a core; docs/mesh/envoy.md states that bound

	grpc       bool
	maxStreams uint32        // of a gRPC connection; 0 is no limit
	busy       time.Duration // for which the application accepts no connection, with a small backlog
	drains     bool          // ECS stops the task once the held calls have arrived
	oneTarget  bool          // at a time, since the load of all would add up in the callers
}

func (s shape) generate(r *rand.Rand, quarterCore bool) []plan {
	if quarterCore && s.quarterCalls > 0 {
		s.calls = s.quarterCalls
	}
	plans := make([]plan, s.calls)
	for i := range plans {
		plans[i] = s.plan(i, r)
		plans[i].Opaque = !s.grpc && r.IntN(4) == 0
	}
	return plans
}

func between(r *rand.Rand, low, high int) int { return low + r.IntN(high-low+1) }

func eachFraming(i int) framing { return []framing{withLength, chunked, untilClose}[i%3] }

// largeSize spreads three downloads, so that the end of one is in a proxy while the reader is slow, whatever the kernels buffer.
func largeSize(i int, r *rand.Rand) int { return i*6*mib + between(r, 8*mib, 12*mib) }

// stages run in order, and the shapes of one stage together. A stage has at most one shape with gRPC, which gets a new server.
var stages = [][]shape{
	{
		{name: "ordinary", calls: 12, plan: func(i int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(100 * kib), Download: r.IntN(100 * kib), Framing: eachFraming(i), KeepAlive: i%6 < 2}
		}},
		{name: "half-close", calls: 6, plan: func(i int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(100 * kib), Download: r.IntN(300 * kib), Framing: eachFraming(i), HalfClose: true, Work: workTime}
		}},
		{name: "early-then-read", calls: 20, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: between(r, 100*kib, 300*kib), Download: r.IntN(kib), Early: thenRead, KeepAlive: true}
		}},
		{name: "early-then-discard", calls: 3, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: between(r, 6*mib, 10*mib), Download: r.IntN(kib), Early: thenDiscard}
		}},
		{name: "early-then-reset", calls: 20, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: between(r, 10*kib, 24*kib), Download: r.IntN(kib), Early: thenReset}
		}},
		{name: "reset-in-response", calls: 12, plan: func(i int, r *rand.Rand) plan {
			return plan{Download: between(r, 1, 300*kib), Framing: eachFraming(i), Abort: resetInResponse}
		}},
		{name: "reset-after-write", calls: 12, plan: func(i int, r *rand.Rand) plan {
			return plan{Download: between(r, 1, 8*kib), Framing: eachFraming(i), Abort: resetAfterWrite}
		}},
		{name: "close-in-response", calls: 6, plan: func(i int, r *rand.Rand) plan {
			return plan{Download: between(r, 1, 300*kib), Framing: eachFraming(i % 2), Abort: closeInResponse}
		}},
		{name: "reset-in-request", calls: 3, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: envoyBuffer + r.IntN(300*kib), Abort: resetInRequest}
		}},
		{name: "no-response", calls: 4, plan: func(i int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(kib), Reused: i < 2, Abort: []abort{resetBeforeResponse, closeBeforeResponse}[i%2]}
		}},
		{name: "stream-limit", grpc: true, maxStreams: 100, calls: 300, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(kib), Download: r.IntN(kib), Work: 300 * time.Millisecond}
		}},
	},
	{
		{name: "slow-download", calls: 3, plan: func(i int, r *rand.Rand) plan {
			return plan{Download: largeSize(i, r), Framing: eachFraming(r.IntN(3)), SlowReader: true}
		}},
		{name: "slow-upload", calls: 1, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: between(r, 12*mib, 16*mib), Download: r.IntN(kib), SlowReader: true}
		}},
		{name: "slow-writers", calls: 6, plan: func(i int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(100 * kib), Download: r.IntN(100 * kib), Framing: eachFraming(i), SlowWriter: true, KeepAlive: i < 2}
		}},
		{name: "unread-streams", grpc: true, calls: 30, plan: func(i int, r *rand.Rand) plan {
			if i < 20 {
				return plan{Download: between(r, mib/2, 3*mib/2), Held: byCaller}
			}
			return plan{Download: r.IntN(100 * kib), Work: 200 * time.Millisecond, Wave: i - 20}
		}},
	},
	{
		// Envoy has one guard against floods of resets after 500 streams, and one after 1,000.
		{name: "deadlines", grpc: true, oneTarget: true, calls: 10 + 4*400, plan: func(i int, r *rand.Rand) plan {
			if i < 10 {
				return plan{Download: r.IntN(kib), Held: byApplication}
			}
			return plan{Deadline: time.Duration(between(r, 250, 350)) * time.Millisecond, Wave: i % 4}
		}},
	},
	{
		{name: "burst", oneTarget: true, calls: 1000, quarterCalls: 500, plan: func(_ int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(kib), Download: r.IntN(kib), Work: workTime, Burst: true}
		}},
	},
	{
		// Some calls come together, and the others one by one, so that each has its own connect timeout.
		{name: "full-backlog", busy: 6500 * time.Millisecond, calls: 6 * smallBacklog, plan: func(i int, r *rand.Rand) plan {
			return plan{Upload: r.IntN(kib), Download: r.IntN(kib), After: time.Duration(max(0, i-2*smallBacklog)) * 25 * time.Millisecond}
		}},
	},
	{
		{name: "drain", drains: true, calls: 5, plan: func(i int, r *rand.Rand) plan {
			switch i {
			case 3:
				return plan{Upload: between(r, 4*mib, 6*mib), Download: r.IntN(kib), SlowReader: true, Held: byApplication}
			case 4:
				return plan{Upload: r.IntN(100 * kib), Download: r.IntN(100 * kib), SlowWriter: true, Held: byApplication}
			}
			return plan{Download: largeSize(i, r), Framing: eachFraming(r.IntN(3)), SlowReader: true, Held: byApplication}
		}},
		{name: "drain-grpc", grpc: true, drains: true, calls: 2, plan: func(i int, r *rand.Rand) plan {
			return plan{Download: between(r, 6*mib, 10*mib), SlowReader: true, Held: []holder{byApplication, byCaller}[i]}
		}},
	},
}
