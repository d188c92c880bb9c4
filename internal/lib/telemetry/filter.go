package telemetry

import "strings"

// Filter selects metrics by the prefix of their full names. The longest matching rule applies; of equal ones the
// exclusion. The zero value keeps all metrics.
type Filter struct {
	Rules      []string // "+prefix" keeps, "-prefix" drops
	DropOthers bool     // drop metrics without a matching rule
}

func (f Filter) keeps(name string) bool {
	keep, longest := !f.DropOthers, 0
	for _, rule := range f.Rules {
		prefix := rule[1:]
		if len(prefix) < longest || !strings.HasPrefix(name, prefix) {
			continue
		}
		added := rule[0] == '+'
		if len(prefix) == longest {
			added = added && keep
		}
		keep, longest = added, len(prefix)
	}
	return keep
}
