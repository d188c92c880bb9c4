package telemetry

import (
	"container/list"
	"slices"
	"strings"
	"time"
)

const (
	idleTime      = time.Hour // until a series of a Group is removed; longer than any blocking query
	maxGroupedKey = 640       // bytes of the name and labels; longer series are ignored
)

// Group limits series about things that come and go, such as services. A series is removed after an hour without a
// value, or when it is the least recently changed of a full group. A series that is used with several groups belongs to
// the largest.
type Group struct{ Max int }

// membership is the place of a series in its group.
type membership struct {
	group   *Group
	element *list.Element
	key     string
}

// CountIn is Count for a series of a group.
func (m *Metrics) CountIn(g *Group, name string, n float64, labels ...Label) {
	m.observeIn(g, counter, name, n, labels)
}

func (m *Metrics) observeIn(g *Group, k kind, name string, v float64, labels []Label) {
	if m == nil {
		return
	}
	key := appendKey(make([]byte, 0, maxKey), k, name, labels)
	if len(key) > maxGroupedKey {
		return
	}
	at := m.cfg.Now()
	interval := at.UnixNano() / int64(Interval)
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[string(key)]
	switch {
	case s == nil:
		m.removeIdle(at)
		labels := slices.Clone(labels)
		for i := range labels {
			labels[i].Value = strings.Clone(labels[i].Value) // it may be a part of a request's text
		}
		own := string(key)
		s = m.newSeries(k, own, strings.Clone(name), labels, interval)
		m.join(s, g, own)
	case s.member == nil:
	case s.member.group.Max < g.Max:
		m.groups[s.member.group].Remove(s.member.element)
		m.join(s, g, s.member.key)
	default:
		m.groups[s.member.group].MoveToBack(s.member.element)
	}
	s.changed = at // also if the filter drops it
	m.record(s, k, v, at, interval)
}

// join adds a series to a group. The caller holds m.mu.
func (m *Metrics) join(s *series, g *Group, key string) {
	members := m.groups[g]
	if members == nil {
		members = list.New()
		m.groups[g] = members
	}
	s.member = &membership{g, members.PushBack(s), key}
	if members.Len() > g.Max {
		m.removeOldest(members)
	}
}

// removeIdle removes the series of groups without a value for idleTime. The caller holds m.mu.
func (m *Metrics) removeIdle(now time.Time) {
	for _, members := range m.groups {
		for members.Len() > 0 && now.Sub(members.Front().Value.(*series).changed) > idleTime {
			m.removeOldest(members)
		}
	}
}

func (m *Metrics) removeOldest(members *list.List) {
	delete(m.series, members.Remove(members.Front()).(*series).member.key)
}

// grouped returns the number of series in groups. The caller holds m.mu.
func (m *Metrics) grouped() (n int) {
	for _, members := range m.groups {
		n += members.Len()
	}
	return n
}
