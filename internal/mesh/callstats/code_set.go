package callstats

import "strings"

// CodeSet is a set of codes.
type CodeSet uint64

// ServerErrors has the statuses that are failures by default.
const ServerErrors CodeSet = 1<<(grpcDataLoss+1) - 1<<http500

// CodesOf returns the codes for an element of configentry.AlarmStatuses.
func CodesOf(status string) (set CodeSet) {
	for code, name := range codeNames {
		number := strings.TrimPrefix(name, "other ")
		inClass := strings.HasSuffix(status, "xx") && len(status) == 3 && len(number) == 3 && number[0] == status[0]
		if name == status || inClass {
			set |= 1 << code
		}
	}
	return set
}

// Has reports whether a code is in the set.
func (s CodeSet) Has(code Code) bool { return s&(1<<code) != 0 }

// Only returns the counts of a set of codes.
func (c Codes) Only(set CodeSet) Codes {
	for code := range c {
		if !set.Has(Code(code)) {
			c[code] = 0
		}
	}
	return c
}

// Sum returns the number of calls with any code.
func (c Codes) Sum() (n uint64) {
	for _, count := range c {
		n += uint64(count)
	}
	return n
}

// Declared has the statuses that a service-alarm entry names.
type Declared struct{ Expected, Failed CodeSet }

// Undeclared returns the codes of some traffic without those on which its service-alarm has decided.
func (t *Traffic) Undeclared() Codes { return t.Codes.Only(^(t.Declared.Expected | t.Declared.Failed)) }

// ClientErrorsIn returns the number of client errors and redirects in a set, also those that the called proxy may have made.
func (c Codes) ClientErrorsIn(set CodeSet) uint64 { return c.Only(set &^ ServerErrors).Sum() }
