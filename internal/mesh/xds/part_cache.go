package xds

import (
	"crypto/sha256"
	"encoding/json"
	"net/netip"
	"reflect"

	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// Cache has the resources that the Builders of several proxies share, as long as one of them uses them. The zero value is
// empty, and safe for concurrent use.
type Cache struct {
	parts  refcache.Cache[partKey, *resourcePart]
	common refcache.Cache[commonKey, *commonResources]
}

// Len returns the number of cached results.
func (c *Cache) Len() int { return c.parts.Len() + c.common.Len() }

// resourcePart is a group of resources, possibly shared by several proxies. It is immutable.
type resourcePart struct {
	key  partKey // zero if it is not shared
	out  Resources
	errs []error // warnings: the resources are valid
	err  error   // reason for missing resources
}

// partKey is a hash of a part's inputs.
type partKey [sha256.Size]byte

// inputs are all values that affect a part.
type inputs struct {
	Name     string
	Version  Version
	Plain    bool
	Internal bool             // see Builder.Internal
	ForPeers bool             // see Builder.ForPeers
	ForAudit bool             // see Builder.ForAudit
	RTOMax   bool             // see Builder.RTOMax
	Wasm     bool             // see Builder.Wasm
	Direct   netip.AddrPort   // see Builder.Direct
	Common   *catalog.Service // for the settings in builder
	Input    proxycfg.Snapshot

	UnwritableLog string      // see Builder.UnwritableLog
	FailureLog    bool        // see Builder.FailureLog
	DirectState   directState // see Builder.noteSource
}

// cachedPart is a part with its inputs.
type cachedPart struct {
	inputs
	*resourcePart
}

// cached adds the resources returned by make. make gets only the snapshot in input, and is called only after a change
// of input, once for all proxies with equal inputs. name identifies the part within a proxy.
func (b *Part) cached(name string, input proxycfg.Snapshot, make func(*Part) error) error {
	m := b.parent
	now := &cachedPart{inputs: inputs{
		name, b.Version, b.withoutCustom, m.Internal, m.ForPeers, m.ForAudit, m.RTOMax, m.Wasm, m.Direct, b.common, input,
		m.UnwritableLog, m.FailureLog, m.directState,
	}}
	if last := b.parent.previous[name]; last != nil && reflect.DeepEqual(&last.inputs, &now.inputs) {
		now = last
		m.keepPart(last.resourcePart)
	} else {
		now.resourcePart = b.parent.shareOrBuild(&now.inputs, func() *resourcePart {
			own := b.NewPart()
			own.Snapshot = &now.Input
			err := make(own)
			return &resourcePart{out: own.out, errs: own.errs, err: err}
		})
	}
	b.parent.current[name] = now
	if now.err == nil {
		b.merge(now.out, now.errs)
	}
	return now.err
}

// shareOrBuild returns the shared part for equal inputs, or the result of work.
func (m *Builder) shareOrBuild(from *inputs, work func() *resourcePart) *resourcePart {
	if m.Cache == nil {
		return work()
	}
	text, err := json.Marshal(from)
	if err != nil {
		return work()
	}
	return m.sharePart(sha256.Sum256(text), work)
}

// sharePart returns the cached part with a key, or the result of work, and holds it.
func (m *Builder) sharePart(key partKey, work func() *resourcePart) *resourcePart {
	if m.Cache == nil {
		return work()
	}
	part, _ := m.Cache.parts.Get(m.refs, key, func(*refcache.Refs) (*resourcePart, error) {
		built := *work()
		built.key = key
		return &built, nil
	})
	return part
}

// keepPart holds a part of an earlier build that is still in use, so that new proxies find it.
func (m *Builder) keepPart(p *resourcePart) {
	if p.key != (partKey{}) {
		m.sharePart(p.key, func() *resourcePart { return p })
	}
}

// anyInstance returns the settings common to all instances of a proxy.
func anyInstance(p *catalog.Service) *catalog.Service {
	out := &catalog.Service{Kind: p.Kind, Scope: p.Scope, Proxy: p.Proxy}
	if p.Kind != catalog.KindConnectProxy {
		out.Service = p.Service // the name in spans
	}
	out.Proxy.DestinationServiceID, out.Proxy.Upstreams, out.Proxy.Expose = "", nil, catalog.Expose{}
	return out
}
