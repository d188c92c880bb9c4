package callstats

import (
	"maps"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// OldPathInterval is the time between two OldPaths of a task.
const OldPathInterval = 5 * time.Second

const (
	oldPathTTL      = 6 * OldPathInterval
	maxOldPathBytes = 8 << 20 // of all reports at a server
	oldPathBytes    = 64      // of a report or one of its services, without names
)

// OldPaths is a task's report of its connections to the addresses that names have without the name table. It replaces the last one.
type OldPaths struct {
	ID, Node string // of the proxy's registration
	Table    string // identifies the name table that was checked
	// Connections are the open connections by called service. A service with 0 could not be checked; one without any is left out.
	Connections map[string]int `json:",omitempty"`
}

// KnownOldPaths is a report that a server has received.
type KnownOldPaths struct {
	Service configentry.Service // on which the token of the report had service:write
	OldPaths
	Age time.Duration // since the report
}

// oldPathReports keeps the latest report of each task, within a limit. The zero value is empty.
type oldPathReports struct {
	mu      sync.Mutex // guards the fields below
	latest  map[statusKey]storedOldPaths
	cleared time.Time // of the last removal of old reports
	size    int       // sum of storedOldPaths.size
}

type storedOldPaths struct {
	*OldPaths
	received time.Time
	size     int
}

// SetOldPaths replaces the report of a task of service. Above the limit the task has none.
func (b *History) SetOldPaths(service configentry.Service, report *OldPaths) {
	s, now := &b.oldPaths, b.now()
	size := oldPathBytes + Pair{Source: service}.size() + len(report.ID) + len(report.Node) + len(report.Table)
	for name := range report.Connections {
		size += oldPathBytes + len(name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.cleared).Abs() > oldPathTTL {
		s.expire(now)
	}
	if s.latest == nil {
		s.latest = map[statusKey]storedOldPaths{}
	}
	key := statusKey{tenancy.Fold(service.Name), service.Scope, report.Node, report.ID}
	s.size -= s.latest[key].size
	if delete(s.latest, key); s.size+size <= maxOldPathBytes {
		s.latest[key], s.size = storedOldPaths{report, now, size}, s.size+size
	}
}

// expire removes old reports. s.mu must be held.
func (s *oldPathReports) expire(now time.Time) {
	s.cleared = now
	maps.DeleteFunc(s.latest, func(_ statusKey, r storedOldPaths) bool {
		expired := now.Sub(r.received) > oldPathTTL
		if expired {
			s.size -= r.size
		}
		return expired
	})
}

func (s *oldPathReports) all(now time.Time) (all []KnownOldPaths) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(now)
	for key, r := range s.latest {
		all = append(all, KnownOldPaths{configentry.Service{Name: key.service, Scope: key.scope}, *r.OldPaths, now.Sub(r.received)})
	}
	return all
}
