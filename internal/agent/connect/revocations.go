package connect

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
)

// renewRevoked makes the renewal of a leaf due if its service is revoked. l.mu must be held.
func (l *Leafs) renewRevoked(e *leafEntry) {
	if e.leaf != nil && len(l.generations) > 0 && ca.ParseMark(e.leaf.SerialNumber).Generation < l.generations[ca.ServiceKey(e.id.ServiceID)] {
		l.scheduleRenewal(e)
	}
}

// awaitRenewal changes a snapshot with a revoked leaf, so that the proxy does not acknowledge it, and keeps its connections
// until it has the new leaf. f.mu must be held.
func (f *proxyWatch) awaitRenewal(s *proxycfg.Snapshot) {
	outdated := func(l proxycfg.LinkedService) bool {
		leaf := f.linked[l.Service()]
		return leaf != nil && !leaf.denied && leaf.generation < s.GenerationOf(l.Service())
	}
	if f.generation < s.Generation || slices.ContainsFunc(s.Linked, outdated) {
		s.ConfigIndex, s.Generation, s.Common = 0, 0, nil
	}
}
