package callstats

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
)

// maxStaying is the length of Status.Staying. All its names together may have maxNames bytes.
const maxStaying = 32

// Staying is a called service to which a built-in proxy has a lasting connection that it does not move between working instances.
type Staying struct {
	Upstream configentry.Service // the called service
	HTTP2    bool                `json:",omitempty"` // otherwise the proxy cannot read the protocol
}

// SetStaying replaces Status.Staying. A change is reported even if the proxy is idle.
func (m *Monitor) SetStaying(all []Staying) {
	if m == nil {
		return
	}
	all = limitStaying(distinctStaying(all))

	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(all, m.staying) {
		m.staying = all
		m.idle = false
	}
}

// distinctStaying returns each entry once, in order. Many connections share few entries.
func distinctStaying(all []Staying) (distinct []Staying) {
	rank := map[bool]int{true: 0, false: 1}
	compare := func(a, b Staying) int { return cmp.Or(a.Upstream.Compare(b.Upstream), rank[a.HTTP2]-rank[b.HTTP2]) }
	for _, s := range all {
		if i, found := slices.BinarySearchFunc(distinct, s, compare); !found {
			distinct = slices.Insert(distinct, i, s)
		}
	}
	return distinct
}

// limitStaying returns a copy of the first entries that a status may have.
func limitStaying(all []Staying) (limited []Staying) {
	size := 0
	for _, s := range all[:min(len(all), maxStaying)] {
		size += (Pair{Destination: s.Upstream}).size()
		if size > maxNames {
			break
		}
		limited = append(limited, s)
	}
	return limited
}
