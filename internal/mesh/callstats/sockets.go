package callstats

import (
	"net/netip"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

const (
	// MaxSockets limits each list of a Sockets.
	MaxSockets = 512
	// SocketsRetention is how long a server keeps a report and its links. The leader collects them every minute.
	SocketsRetention = 3 * time.Minute
)

// Sockets is a task's report of where it listens, and of its connections past the mesh. It replaces the last report.
type Sockets struct {
	ID, Node string // of the proxy's registration
	// Sampled is false if the task has not read its sockets, and only requests whether it should.
	Sampled   bool                  `json:",omitempty"`
	Listeners []netip.AddrPort      `json:",omitempty"` // TCP addresses at which the task has listened
	Calls     []observed.DirectCall `json:",omitempty"` // that the task has made since it started
	Callers   []observed.DirectCall `json:",omitempty"` // that the task has received since it started; Service is the caller
	Outbound  []netip.AddrPort      `json:",omitempty"` // addresses called since the last report, for the server to identify
	Inbound   []netip.AddrPort      `json:",omitempty"` // the same for clients, each with the port that it has called
	// RecentCalls and RecentCallers are what the server has identified in Outbound and in Inbound. Tasks do not send them.
	RecentCalls, RecentCallers []observed.DirectCall `json:",omitempty"`
	// Details is what the task has seen since its last report. Without it, no connection is known to have ended.
	Details *SocketDetails `json:",omitempty"`
}

// SocketDetails tells current connections from earlier ones.
type SocketDetails struct {
	Open           []netip.AddrPort      `json:",omitempty"` // the elements of Outbound and Inbound with an established connection
	Undirected     []netip.Addr          `json:",omitempty"` // peers that have closed a connection which no sample has shown
	Hosts          []observed.DirectCall `json:",omitempty"` // the calls with a Host since the last report
	ServiceConnect []int                 `json:",omitempty"` // the ports at which the user of Service Connect's proxy listens
}

// Longest returns the length of the longest list that a task has sent.
func (s *Sockets) Longest() int {
	n := max(len(s.Listeners), len(s.Calls), len(s.Callers), len(s.Outbound), len(s.Inbound))
	if d := s.Details; d != nil {
		n = max(n, len(d.Open), len(d.Undirected), len(d.Hosts), len(d.ServiceConnect))
	}
	return n
}

// SocketsResult is the response to a report with Sockets.
type SocketsResult struct {
	Observe        bool                  // a move is in progress, so the task reports every OldPathInterval
	Details        bool                  // always true. 0.7.0 requires it: its sidecars omit Sockets.Details otherwise
	Calls, Callers []observed.DirectCall // identified in Outbound and in Inbound
}

// KnownSockets is a report that a server has received.
type KnownSockets struct {
	Service configentry.Service // on which the token of the report had service:write
	Sockets
	Links          []observed.Link `json:",omitempty"` // of the task's reports within SocketsRetention
	ServiceConnect []int           `json:",omitempty"` // the ports at which its proxy listens
	Age            time.Duration   // since the report
}

// Current reports whether the task is still reporting.
func (k *KnownSockets) Current() bool { return k.Age <= taskReportTTL }

// SetSockets replaces the report of a task. Above the limit the task has none.
func (b *History) SetSockets(report KnownSockets) {
	report.Outbound, report.Inbound, report.Details = nil, nil, nil
	size := taskReportBytes*(1+len(report.Listeners)) + Pair{Source: report.Service}.size() + len(report.ID) + len(report.Node)
	for _, calls := range [][]observed.DirectCall{report.Calls, report.Callers, report.RecentCalls, report.RecentCallers} {
		for _, c := range calls {
			size += taskReportBytes + len(c.Host) + Pair{Source: c.Service}.size()
		}
	}
	for _, l := range report.Links {
		size += taskReportBytes + len(l.Host) + len(l.Address) + Pair{Source: l.Peer}.size()
	}
	b.sockets.set(taskKey(report.Service, report.Node, report.ID), storedReport[KnownSockets]{&report, b.now(), SocketsRetention, size})
}

// Links returns the links in the last report of a task. They must not be changed.
func (b *History) Links(service configentry.Service, node, id string) []observed.Link {
	if report := b.sockets.get(taskKey(service, node, id)); report != nil {
		return report.Links
	}
	return nil
}

func (b *History) knownSockets() (all []KnownSockets) {
	b.sockets.each(b.now(), func(_ configentry.Service, r *KnownSockets, age time.Duration) {
		known := *r
		known.Age = age
		all = append(all, known)
	})
	return all
}
