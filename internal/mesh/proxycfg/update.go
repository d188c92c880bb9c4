package proxycfg

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Update is a message of a configuration stream: a whole snapshot, or changes of the previous one's endpoints. Servers send
// changes only to a client that has requested differences.
type Update struct {
	*Snapshot
	Changes []EndpointsChange `json:",omitzero"`
}

// EndpointsChange changes one list of endpoints.
type EndpointsChange struct {
	Upstream int    // position in Upstreams, followed by Virtual
	Target   string `json:",omitempty"` // key in its Targets; "" for its own endpoints
	Index    uint64
	Edits    []Edit `json:",omitempty"` // endpoints after the last edit are kept
}

// Edit keeps the next endpoints of a list, drops the ones after them, and adds others in their place.
type Edit struct {
	Keep int        `json:",omitempty"`
	Drop int        `json:",omitempty"`
	Add  []Endpoint `json:",omitempty"`
}

// Changes returns the changes from one snapshot to the next, and nil if more than the endpoints of upstreams differs.
func Changes(last, next *Snapshot) []EndpointsChange {
	a, b := *last, *next
	a.Common, a.Names, b.Common, b.Names = nil, nil, nil, nil // not sent
	if !a.SameSettings(&b) {
		return nil
	}
	changes := []EndpointsChange{}
	add := func(upstream int, target string, from, to Endpoints) {
		if edits := edits(from.List, to.List); edits != nil || from.Index != to.Index {
			changes = append(changes, EndpointsChange{upstream, target, to.Index, edits})
		}
	}
	for i := range len(next.Upstreams) + len(next.Virtual) {
		from, to := last.upstreamAt(i), next.upstreamAt(i)
		add(i, "", Endpoints{from.Endpoints, from.Index, from.Hidden}, Endpoints{to.Endpoints, to.Index, to.Hidden})
		for target, endpoints := range to.Targets {
			if target == "" { // would stand for the upstream's own endpoints
				return nil
			}
			add(i, target, from.Targets[target], endpoints)
		}
	}
	return changes
}

// upstreamAt returns the upstream for EndpointsChange.Upstream, nil if there is none.
func (s *Snapshot) upstreamAt(i int) *Upstream {
	switch {
	case i < 0 || i >= len(s.Upstreams)+len(s.Virtual):
		return nil
	case i < len(s.Upstreams):
		return &s.Upstreams[i]
	}
	return &s.Virtual[i-len(s.Upstreams)]
}

// edits returns the edits from one list to another, nil if they are equal. They are few if both lists have the same order.
func edits(from, to []Endpoint) (all []Edit) {
	if EqualEndpoints(from, to) {
		return nil
	}
	type address struct {
		host string
		port int
	}
	positions := make(map[address]int, len(from))
	for i, e := range slices.Backward(from) {
		positions[address{e.Address, e.Port}] = i
	}
	var edit Edit
	next := 0 // the first endpoint of from that is neither kept nor dropped
	for _, e := range to {
		at, known := positions[address{e.Address, e.Port}]
		if !known || at < next || !from[at].equal(&e) {
			edit.Add = append(edit.Add, e)
			continue
		}
		if edit.Drop = at - next; edit.Drop > 0 || edit.Add != nil {
			all, edit = append(all, edit), Edit{}
		}
		edit.Keep++
		next = at + 1
	}
	if edit.Drop = len(from) - next; edit.Drop > 0 || edit.Add != nil {
		all = append(all, edit)
	}
	return all
}

// Apply returns the snapshot after an update. last is the previous result on the same stream, nil at first; it is not
// changed. After an error the client needs a new stream.
func (u *Update) Apply(last *Snapshot) (*Snapshot, error) {
	if u.Snapshot != nil {
		return u.Decoded(), nil
	}
	if last == nil {
		return nil, errors.New("received a partial proxy configuration update before the full configuration")
	}
	next := *last
	next.Upstreams, next.Virtual = slices.Clone(last.Upstreams), slices.Clone(last.Virtual)
	for _, c := range u.Changes {
		if !c.apply(next.upstreamAt(c.Upstream)) {
			return nil, fmt.Errorf("cannot apply the server's endpoint update for upstream %d, target %q: "+
				"it does not match the proxy's configuration", c.Upstream, c.Target)
		}
	}
	return &next, nil
}

// apply changes an upstream, and reports whether the change is valid for it.
func (c *EndpointsChange) apply(u *Upstream) (ok bool) {
	if u == nil {
		return false
	}
	if c.Target == "" {
		u.Index = c.Index
		u.Endpoints, ok = applyEdits(u.Endpoints, c.Edits)
		return ok
	}
	target, known := u.Targets[c.Target]
	if !known {
		return false
	}
	list, ok := applyEdits(target.List, c.Edits)
	u.Targets = maps.Clone(u.Targets)
	u.Targets[c.Target] = Endpoints{list, c.Index, target.Hidden}
	return ok
}

func applyEdits(from []Endpoint, edits []Edit) (to []Endpoint, ok bool) {
	var parts [][]Endpoint
	for _, e := range edits {
		if e.Keep < 0 || e.Drop < 0 || e.Keep > len(from) || e.Drop > len(from)-e.Keep {
			return nil, false
		}
		parts, from = append(parts, from[:e.Keep], e.Add), from[e.Keep+e.Drop:]
	}
	return slices.Concat(append(parts, from)...), true
}
