package xds

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"strconv"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// upstreamAt returns an upstream by its position in Upstreams, followed by Virtual.
func upstreamAt(s *proxycfg.Snapshot, i int) *proxycfg.Upstream {
	if i < len(s.Upstreams) {
		return &s.Upstreams[i]
	}
	return &s.Virtual[i-len(s.Upstreams)]
}

// clusterOwners returns the position of the first upstream with each cluster, which provides the endpoints: see Part.merge.
// It returns nil if endpoints are also part of clusters or listeners.
func (b *Part) clusterOwners() map[string]int {
	if len(b.DirectInstances()) > 0 {
		return nil
	}
	owners := map[string]int{}
	for i := range len(b.Upstreams) + len(b.Virtual) {
		for _, d := range b.destinations(upstreamAt(b.Snapshot, i)) {
			if d.allowHostnames && hasHostname(d.endpoints) {
				return nil
			}
			if owner, known := owners[d.name]; !known {
				owners[d.name] = i
			} else if owner == i {
				return nil // two targets with one name
			}
		}
	}
	return owners
}

// updateEndpoints is buildCommon for the most frequent change, that of endpoints alone: it replaces their resources and keeps
// all others. It returns nil for any other change.
func (m *Builder) updateEndpoints(common *proxycfg.Common, last *commonResources) *commonResources {
	if last == nil || last.owners == nil {
		return nil
	}
	s := common.Snapshot
	sameSettings := common.Settings == last.settings || s.SameSettings(last.snapshot)
	if !sameSettings || len(s.DirectInstances()) > 0 {
		return nil
	}
	c, b := *last, &Part{Snapshot: s, parent: m, Version: m.Version}
	c.snapshot, c.out = s, maps.Clone(last.out)
	c.out[Endpoint] = maps.Clone(last.out[Endpoint])
	for i := range len(s.Upstreams) + len(s.Virtual) {
		u := upstreamAt(s, i)
		if u.SameEndpoints(upstreamAt(last.snapshot, i)) {
			continue
		}
		if !b.differOnlyInEndpoints(u, upstreamAt(last.snapshot, i)) {
			return nil
		}
		for _, d := range b.destinations(u) {
			d.allowHostnames = false // a hostname changes the cluster: like an invalid address, it needs a full build
			part := b.shareAssignment(&d)
			if part.err != nil {
				return nil
			}
			if c.owners[d.name] == i {
				c.out[Endpoint][d.name] = part.out[Endpoint][d.name]
			}
		}
	}
	for _, part := range last.builder.current {
		m.keepPart(part.resourcePart)
	}
	return &c
}

// shareAssignment returns the endpoints of a destination as a resource, which is encoded once for all calling services.
func (b *Part) shareAssignment(d *destination) *resourcePart {
	work := func() *resourcePart {
		own := b.NewPart()
		endpoints, invalid := loadAssignment(d)
		err := errors.Join(invalid, own.Add(Endpoint, d.name, endpoints))
		return &resourcePart{out: own.out, err: err}
	}
	return b.parent.sharePart(assignmentKey(d), work)
}

// assignmentKey returns a hash of all that loadAssignment reads. JSON would cost more than the resource.
func assignmentKey(d *destination) partKey {
	sum, text := sha256.New(), make([]byte, 0, 256)
	add := func(all ...string) {
		for _, s := range all {
			text = append(binary.AppendUvarint(text, uint64(len(s))), s...)
		}
	}
	var proxy catalog.Location
	if d.locality != nil {
		proxy = *d.locality
	}
	add(string(Endpoint), d.name, proxy.Region, proxy.Zone, proxy.ZoneID)
	if d.fallsBack {
		add(d.fallbackSocket)
	}
	for i := range d.endpoints {
		e := &d.endpoints[i]
		sum.Write(text)
		text = text[:0]
		add(e.Address, strconv.FormatBool(e.Healthy), e.Locality.Region, e.Locality.Zone, e.Locality.ZoneID)
		for _, n := range [...]int{e.Port, e.Weight, e.Overflow, e.Standby} {
			text = binary.AppendVarint(text, int64(n))
		}
	}
	sum.Write(text)
	return partKey(sum.Sum(text[:0]))
}
