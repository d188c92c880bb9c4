package gossip

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// rootsTag acknowledges the roots of the mesh CA, for staged rotations. A client agent has it only while there are several.
const rootsTag = "ca_roots"

func rootsDigest(active string, all []string) string {
	if len(all) < 2 {
		return ""
	}
	sum := sha256.Sum256([]byte(active + strings.Join(slices.Sorted(slices.Values(all)), "")))
	return hex.EncodeToString(sum[:8])
}

// AckRoots announces that this agent has the roots with these IDs. active is "" while its own certificate is from another root.
func (g *Gossip) AckRoots(active string, all []string) error {
	tags, digest := maps.Clone(g.serf.LocalMember().Tags), rootsDigest(active, all)
	if tags[rootsTag] == digest {
		return nil
	}
	if tags[rootsTag] = digest; digest == "" {
		delete(tags, rootsTag)
	}
	return g.serf.SetTags(tags)
}

// HasRoots reports whether the member has these roots, whichever of them has signed its certificate.
func (m Member) HasRoots(all []string) bool {
	return m.HasRenewed("", all) || slices.ContainsFunc(all, func(id string) bool { return m.HasRenewed(id, all) })
}

// HasRenewed reports whether the member has these roots, and no certificate of its own from an inactive one.
func (m Member) HasRenewed(active string, all []string) bool {
	return m.Tags[rootsTag] == rootsDigest(active, all)
}
