// Package requeststats records the exact statuses of a proxy's requests, and the paths of those that fail. Its counts are only shown:
// alarms and verdicts come from package callstats. See decision 141.
package requeststats

import (
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Report is what one proxy has recorded. It replaces the previous one, so it does not matter which server receives it.
type Report struct {
	ID           string     // of the proxy's registration
	Node         string     `json:",omitempty"` // of the registration; "" is the node of the agent that receives the report
	Inbound      Counts     `json:",omitempty"` // requests from the mesh in the last minute, by status
	LoadBalancer Counts     `json:",omitempty"` // the same for those of a load balancer
	Outbound     []Upstream `json:",omitempty"` // the same for those of the application
	Paths        bool       `json:",omitempty"` // the proxy records Failures
	Failures     []Failure  `json:",omitempty"` // inbound requests that have failed

	// Later is only in the last report of a proxy. It has what remains of the minute's statuses after each further 10 seconds.
	Later []Statuses `json:",omitempty"`
}

// Statuses has the fields of a Report that count by status.
type Statuses struct {
	Inbound, LoadBalancer Counts     `json:",omitempty"` // as in the report
	Outbound              []Upstream `json:",omitempty"` // as in the report
}

func (r *Report) setStatuses(s Statuses) {
	r.Inbound = s.Inbound
	r.LoadBalancer = s.LoadBalancer
	r.Outbound = s.Outbound
}

// Counts has numbers of requests by status.
type Counts map[Status]uint64

// Plus adds other counts to c, which may be nil, and returns the sum.
func (c Counts) Plus(other Counts) Counts {
	for status, n := range other {
		if c == nil {
			c = Counts{}
		}
		c[status] += n
	}
	return c
}

// IsExact reports whether there are requests, and the status of each is known.
func (c Counts) IsExact() bool { return len(c) > 0 && c[Unknown] == 0 }

// Upstream has the requests to one service.
type Upstream struct {
	Service configentry.Service // the called service
	Counts  Counts              // by status
}

// Caller is the origin of a request. The zero value is an unknown one, or several.
type Caller struct {
	Service      configentry.Service `json:",omitzero"`  // a caller in the mesh
	LoadBalancer bool                `json:",omitempty"` // the request came to the port for a load balancer
}

// Request is what failed requests have in common. One with only a Status stands for all that are not listed by their path.
type Request struct {
	Caller Caller `json:",omitzero"`  // who has sent them
	Method string `json:",omitempty"` // of HTTP
	Path   string `json:",omitempty"` // without the query, and with "{id}" for each segment that looks like an ID or a secret
	Status Status // such as "502", "gRPC Unavailable" or "abandoned"
}

// Failure counts failed requests.
type Failure struct {
	Request
	Count  uint64    // since the first of them
	Recent uint64    `json:",omitempty"` // in the last minute
	Last   time.Time // of the latest
}

// Add adds the counts of other requests.
func (f *Failure) Add(other *Failure) {
	f.Count += other.Count
	f.Recent += other.Recent
	if other.Last.After(f.Last) {
		f.Last = other.Last
	}
}

// Retention is how long a Failure is kept after its latest request.
const Retention = 24 * time.Hour
