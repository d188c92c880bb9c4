package proxyfeed

import (
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/refcache"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// upstreamReads has what was read for the instances of each upstream of a sidecar, in the order of its snapshot.
type upstreamReads struct{ explicit, virtual []instanceRead }

// instanceRead is replaced on its own after a change of the upstream's instances.
type instanceRead struct {
	rows memdb.WatchSet
	refs *refcache.Refs
}

// sidecarUpstream returns the next upstream of a sidecar: of Snapshot.Virtual with a virtual IP, otherwise of Snapshot.Upstreams.
func (v *View) sidecarUpstream(u *catalog.Upstream, virtualIP string) (proxycfg.Upstream, error) {
	if v.upstreams == nil {
		return v.usedUpstream(u, virtualIP)
	}
	reads := &v.upstreams.explicit
	if virtualIP != "" {
		reads = &v.upstreams.virtual
	}
	*reads = append(*reads, instanceRead{})
	return v.readUpstream(&(*reads)[len(*reads)-1], u, virtualIP)
}

// readUpstream is usedUpstream with a watch set and references of its own, which replace those in read.
func (v *View) readUpstream(read *instanceRead, u *catalog.Upstream, virtualIP string) (proxycfg.Upstream, error) {
	defer read.refs.Release()
	*read = instanceRead{memdb.NewWatchSet(), &refcache.Refs{}}
	defer func(refs *refcache.Refs) { v.instanceRows, v.refs = nil, refs }(v.refs)
	v.instanceRows, v.refs = read.rows, read.refs
	return v.usedUpstream(u, virtualIP)
}

// usedUpstream returns an upstream with the endpoints that a sidecar uses.
func (v *View) usedUpstream(u *catalog.Upstream, virtualIP string) (proxycfg.Upstream, error) {
	out, err := v.Upstream(u, v.Source.Scope)
	if err == nil && virtualIP != "" {
		out.VirtualIP = virtualIP
		out.Endpoints, err = v.directEndpoints(&out)
	}
	out.DropUnusedEndpoints(v.usedEndpoints)
	return out, err
}

// listKey identifies an immutable list of endpoints by its memory, which the key keeps from being reused.
type listKey struct {
	first  *proxycfg.Endpoint
	length int
}

// usedEndpoints is proxycfg.UsedEndpoints, computed once for all groups that a change wakes.
func (v *View) usedEndpoints(list []proxycfg.Endpoint) []proxycfg.Endpoint {
	if len(list) == 0 {
		return list
	}
	used, _ := v.sharedUsed.Get(v.refs, listKey{&list[0], len(list)}, func(*refcache.Refs) ([]proxycfg.Endpoint, error) {
		return proxycfg.UsedEndpoints(list), nil
	})
	return used
}

// release drops all references of a group's view, which may be nil.
func (v *View) release() {
	if v == nil {
		return
	}
	v.refs.Release()
	for _, read := range slices.Concat(v.upstreams.explicit, v.upstreams.virtual) {
		read.refs.Release()
	}
}

// allRows returns a new set with all rows that the snapshot of a group depends on.
func (v *View) allRows() memdb.WatchSet {
	all := maps.Clone(v.ws)
	for _, reads := range [][]instanceRead{v.upstreams.explicit, v.upstreams.virtual} {
		for _, read := range reads {
			maps.Copy(all, read.rows)
		}
	}
	return all
}

// updateEndpoints computes those upstreams of the view's snapshot again whose instances have changed. It returns s itself if their
// endpoints are the same, and nil if all has to be computed: after a change of anything else, or a permission check that is not
// in uses.
func (v *View) updateEndpoints(s *proxycfg.Snapshot, uses *acl.Uses) *proxycfg.Snapshot {
	now := *v
	now.tx, now.caller.Uses = v.Store.Latest(), &acl.Uses{}
	if !unchanged(v.ws) {
		return nil
	}
	explicit, okExplicit := now.updateUpstreams(s.Upstreams, v.upstreams.explicit)
	virtual, okVirtual := now.updateUpstreams(s.Virtual, v.upstreams.virtual)
	if lacks, _ := uses.Lacks(now.caller.Uses); lacks || !okExplicit || !okVirtual {
		return nil
	}
	if explicit == nil && virtual == nil {
		return s
	}
	out := *s
	if explicit != nil {
		out.Upstreams = explicit
	}
	if virtual != nil {
		out.Virtual = virtual
	}
	return &out
}

// updateUpstreams returns a copy of all with the current endpoints, nil if they are the same, and updates reads. ok is false if
// more than endpoints has changed.
func (v *View) updateUpstreams(all []proxycfg.Upstream, reads []instanceRead) (changed []proxycfg.Upstream, ok bool) {
	for i := range all {
		if unchanged(reads[i].rows) {
			continue
		}
		old := &all[i]
		u, err := v.readUpstream(&reads[i], &old.Upstream, old.VirtualIP)
		u.Withdrawn, u.Fallback, u.NameAddress = old.Withdrawn, old.Fallback, old.NameAddress
		if err != nil || !u.SameSettings(old) {
			return nil, false
		}
		if u.ReuseEndpoints(old) && u.SameIndexes(old) {
			continue
		}
		if changed == nil {
			changed = slices.Clone(all)
		}
		changed[i] = u
	}
	return changed, true
}
