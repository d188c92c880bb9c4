package xds

import (
	"errors"
	"maps"
	"net/netip"
	"reflect"

	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// commonKey identifies the common resources of a snapshot for a kind of Envoy.
type commonKey struct {
	revision proxycfg.Revision
	version  Version
	internal bool
	forPeers bool
	forAudit bool
	rtoMax   bool
	wasm     bool
	direct   netip.AddrPort

	unwritableLog string
	failureLog    bool
	directState   directState
}

// commonResources are the resources of all sidecars with the same proxycfg.Common: all except the leaf certificate and
// the public listener. It is immutable.
type commonResources struct {
	out      Resources          // nil if each sidecar has to build its own, because of warnings or custom configuration
	listener *proxycfg.Snapshot // see publicListenerInput; the same pointer as long as the value is equal
	template *instanceTemplate  // for listener; may be nil
	builder  *Builder           // the state after the last full build

	snapshot *proxycfg.Snapshot
	settings proxycfg.Revision // of snapshot, see proxycfg.Common
	owners   map[string]int    // see clusterOwners; nil if each change needs a full build
}

// instanceResources are the resources of an instance beside the common ones.
type instanceResources struct {
	inputs   instanceInputs
	out      Resources
	merged   Resources // out with the common resources of the same types
	parts    map[string]*cachedPart
	common   *commonResources
	snapshot *proxycfg.Snapshot
}

type instanceInputs struct {
	leaf     proxycfg.Leaf
	address  string
	port     int
	listener *proxycfg.Snapshot
}

// buildShared is Build for a sidecar whose resources other sidecars have too. It returns nil if they are not shared.
func (m *Builder) buildShared(s *proxycfg.Snapshot) Resources {
	common := m.shareCommon(s)
	if common == nil || common.out == nil {
		m.leaveShared()
		return nil
	}
	inputs := instanceInputs{s.Leaf, s.Proxy.Address, s.Proxy.Port, common.listener}
	if m.instance == nil || m.instance.inputs != inputs {
		m.leaveShared()
		ownstack.Run(func() {
			if common.template == nil || !m.fillTemplate(common.template, s, inputs) {
				m.buildInstance(s, inputs)
			}
		})
		if m.instance == nil {
			return nil
		}
	}
	for _, part := range m.instance.parts {
		m.keepPart(part.resourcePart)
	}
	out, last := maps.Clone(common.out), m.instance
	for t, own := range last.out {
		if last.common == nil || !EqualVersions(last.common.out[t], common.out[t]) {
			last.merged[t] = make(map[string]Resource, len(out[t])+len(own))
			maps.Copy(last.merged[t], out[t])
			maps.Copy(last.merged[t], own)
		}
		out[t] = last.merged[t]
	}
	last.common, last.snapshot, m.custom = common, s, nil
	return out
}

// buildInstance sets m.instance, unless there are errors or warnings.
func (m *Builder) buildInstance(s *proxycfg.Snapshot, from instanceInputs) {
	m.previous, m.current = m.current, map[string]*cachedPart{}
	b := m.newBuilder(s)
	if err := errors.Join(b.leafSecret(), b.instanceListener(s.Proxy)); err != nil || len(b.errs) > 0 {
		m.current = m.previous
		return
	}
	m.instance = &instanceResources{inputs: from, out: b.out, merged: Resources{}, parts: m.current}
	m.previous, m.local, m.exposed, m.upstreams = nil, nil, nil, nil // they keep earlier snapshots in memory
}

// EqualVersions reports whether two sets of resources have the same names and versions. It takes constant time for a type
// that a shared build has left unchanged.
func EqualVersions(a, b map[string]Resource) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer() ||
		maps.EqualFunc(a, b, func(a, b Resource) bool { return a.Version == b.Version })
}

// shareCommon returns the common resources of s, and holds them. It returns nil for a proxy without a common snapshot.
func (m *Builder) shareCommon(s *proxycfg.Snapshot) *commonResources {
	last := m.common
	m.common = nil
	if s.Common == nil || m.Cache == nil || len(s.Common.Proxy.Proxy.Expose.Paths) > 0 {
		return nil
	}
	key := commonKey{
		s.Common.Revision, m.Version, m.Internal, m.ForPeers, m.ForAudit, m.RTOMax, m.Wasm, m.Direct, m.UnwritableLog,
		m.FailureLog, m.directState,
	}
	m.common, _ = m.Cache.common.Get(m.refs, key, func(parts *refcache.Refs) (c *commonResources, _ error) {
		group := &Builder{
			Version: m.Version, Internal: m.Internal, ForPeers: m.ForPeers, ForAudit: m.ForAudit, Direct: m.Direct,
			RTOMax: m.RTOMax, Wasm: m.Wasm, UnwritableLog: m.UnwritableLog, FailureLog: m.FailureLog,
			Cache: m.Cache, refs: parts, commonOnly: true, directState: m.directState,
		}
		ownstack.Run(func() {
			if c = group.updateEndpoints(s.Common, last); c == nil {
				c = group.buildCommon(s.Common.Snapshot, last)
			}
		})
		c.settings = s.Common.Settings
		return c, nil
	})
	return m.common
}

// buildCommon returns the common resources of a snapshot, which keep the new Builder m. last are those of an earlier snapshot,
// or nil.
func (m *Builder) buildCommon(s *proxycfg.Snapshot, last *commonResources) *commonResources {
	if last != nil { // parts without a change are reused
		m.current = last.builder.current
	}
	out, err := m.build(s)
	m.previous, m.refs = nil, nil // the cache owns the references
	b := m.newBuilder(s)
	c := &commonResources{listener: b.publicListenerInput(&s.Proxy), builder: m, snapshot: s}
	if err == nil && !m.customText {
		c.out, c.owners = out, b.clusterOwners()
	}
	if last != nil && reflect.DeepEqual(last.listener, c.listener) {
		c.listener, c.template = last.listener, last.template
	} else if c.out != nil {
		c.template = b.newInstanceTemplate(c.listener)
	}
	if last == nil {
		return c
	}
	for t := range c.out { // for the fast path of EqualVersions
		if EqualVersions(last.out[t], c.out[t]) {
			c.out[t] = last.out[t]
		}
	}
	return c
}

// leaveShared restores the state of a Builder that has built all resources itself, which has the last valid settings.
func (m *Builder) leaveShared() {
	if m.instance == nil {
		return
	}
	last := m.instance
	m.current = maps.Clone(last.common.builder.current)
	maps.Copy(m.current, last.parts)
	m.local = map[string]catalog.Service{localServicePart: last.snapshot.Proxy}
	m.exposed, m.upstreams, m.custom, m.instance = nil, last.common.builder.upstreams, nil, nil
}
