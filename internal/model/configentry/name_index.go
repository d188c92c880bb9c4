package configentry

import "slices"

// NameIndex finds entries in the name table of one namespace, for code that would otherwise scan the table for each service.
type NameIndex struct {
	Table []Name // read-only

	positions map[string][]int // in Table, by host name
	hosts     map[Service][]string
}

// IndexNames returns the index of a table of NamesFor, for callers in a partition.
func IndexNames(table []Name, partition string) *NameIndex {
	x := &NameIndex{Table: table, positions: map[string][]int{}, hosts: map[Service][]string{}}
	for i, n := range x.Table {
		to := n.Destination(partition)
		x.positions[n.Name] = append(x.positions[n.Name], i)
		x.hosts[to] = append(x.hosts[to], n.Name)
	}
	return x
}

// Hosts returns the host names with an entry for a service. The result is read-only, and has a name once for each entry.
func (x *NameIndex) Hosts(to Service) []string { return slices.Clip(x.hosts[to.Folded()]) }

// Entries returns all entries of some host names, in the order of the table.
func (x *NameIndex) Entries(hosts ...string) (entries []Name) {
	var positions []int
	for _, host := range hosts {
		positions = append(positions, x.positions[host]...)
	}
	slices.Sort(positions)
	for _, i := range slices.Compact(positions) {
		entries = append(entries, x.Table[i])
	}
	return entries
}
