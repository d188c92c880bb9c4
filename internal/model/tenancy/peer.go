package tenancy

import "strings"

// peerMark separates the partition and the peer in the scope of imported objects. No partition name has it.
const peerMark = '@'

// Imported returns the scope with everything that a peer of s's partition exports to it. Only the catalog has objects in
// such scopes: their partition is none that a client can name or that exists as an object.
func (s Scope) Imported(peer string) Scope {
	return Scope{Partition: s.Partition + string(peerMark) + Fold(peer), Namespace: s.Namespace}
}

// IsImported reports whether s is one of Imported. Permission checks call it for every row.
func (s Scope) IsImported() bool {
	return s.Partition != DefaultName && strings.IndexByte(s.Partition, peerMark) >= 0
}

// Peer returns the peer from which the objects of s are imported, and "" for a scope of this cluster.
func (s Scope) Peer() string {
	if !s.IsImported() {
		return ""
	}
	return s.Partition[strings.IndexByte(s.Partition, peerMark)+1:]
}

// Importing returns the scope of this cluster that imports s: the same without the peer.
func (s Scope) Importing() Scope {
	if s.IsImported() {
		s.Partition = s.Partition[:strings.IndexByte(s.Partition, peerMark)]
	}
	return s
}
