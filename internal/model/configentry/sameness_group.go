package configentry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// SamenessGroup lists partitions and peers in which services with the same name and namespace are the same service, as
// seen from the entry's partition.
type SamenessGroup struct {
	DefaultForFailover bool             `json:",omitempty"` // services without a failover of their own use the members
	IncludeLocal       bool             `json:",omitempty"` // the entry's partition is the first member
	Members            []SamenessMember // in the order of failover
}

// SamenessMember is a member of a sameness group: exactly one field is set.
type SamenessMember struct {
	Partition string `json:",omitempty"`
	Peer      string `json:",omitempty"` // a peering of the entry's partition
}

// maxMembers limits the failover targets of every service of a partition.
const maxMembers = 64

func (g *SamenessGroup) normalize(*Entry) {
	for i := range g.Members {
		m := &g.Members[i]
		m.Partition, m.Peer = strings.ToLower(m.Partition), strings.ToLower(m.Peer)
	}
}

func (g *SamenessGroup) check(e *Entry, wrong *problems) {
	switch e.Name {
	case "":
		wrong.add("Name is required")
	case tenancy.Wildcard:
		wrong.add("Name: a sameness group cannot be named %q", e.Name)
	}
	checkWildcards("Name", e.Name, wrong)
	if len(g.Members) == 0 || len(g.Members) > maxMembers {
		wrong.add("Members: a sameness group has 1 to %d", maxMembers)
		return
	}
	seen := map[SamenessMember]bool{}
	for i, m := range g.Members {
		at := fmt.Sprintf("Members[%d]", i)
		switch {
		case (m.Partition == "") == (m.Peer == ""):
			wrong.add("%s: must define exactly one of Partition or Peer", at)
		case m.Partition != "" && tenancy.ValidatePartition(m.Partition) != nil:
			wrong.add("%s.Partition: %v", at, tenancy.ValidatePartition(m.Partition))
		case m.Peer != "" && !isLabel(m.Peer):
			wrong.add("%s.Peer: %q is not the name of a peer", at, m.Peer)
		}
		checkOnce(seen, m, wrong, "%s: a member may be listed only once", at)
	}
	if own := (SamenessMember{Partition: e.Partition}); !g.IncludeLocal && !seen[own] {
		wrong.add("Members: the partition of the entry, %q, must be a member, or IncludeLocal be true", e.Partition)
	}
}

// InOrder returns the members of g, an entry of a partition, in the order in which they are tried.
func (g *SamenessGroup) InOrder(partition string) []SamenessMember {
	own := SamenessMember{Partition: partition}
	if !g.IncludeLocal {
		return g.Members
	}
	return append([]SamenessMember{own}, slices.DeleteFunc(slices.Clone(g.Members), func(m SamenessMember) bool { return m == own })...)
}
