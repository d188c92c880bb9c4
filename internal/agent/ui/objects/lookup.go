package objects

import (
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// unknownNames returns the names in an object of which nothing is known. The elements of its result may be nil.
type unknownNames func(*lookup) []*frame.Unknown

// lookup finds the unknown names of a page. It repeats no read, since the rows of a list have the same names.
type lookup struct {
	r          *frame.Request
	registered func() []*ServiceSummary
	results    map[any]any
	searches   int
}

// maxSearches is the number of services without instances that a page looks for. Each takes several reads.
const maxSearches = 10

func newLookup(r *frame.Request) *lookup {
	return &lookup{r: r, results: map[any]any{}, registered: sync.OnceValue(func() []*ServiceSummary {
		all, _, _ := ReadServices(r, tenancy.Wildcard, r.Once()) // they only save reads
		return all
	})}
}

// once returns the result of the first read with a key.
func once[T any](l *lookup, key any, read func() T) T {
	if _, done := l.results[key]; !done {
		l.results[key] = read()
	}
	result, _ := l.results[key].(T)
	return result
}

// service is UnknownService.
func (l *lookup) service(s configentry.Service) *frame.Unknown {
	return once(l, s.Folded(), func() *frame.Unknown {
		isIt := func(other *ServiceSummary) bool { return other.Service().Folded() == s.Folded() }
		if s.Name == tenancy.Wildcard || l.searches == maxSearches || slices.ContainsFunc(l.registered(), isIt) {
			return nil
		}
		l.searches++
		return l.search(s)
	})
}

// all returns the notices for an object, whose names may be nil.
func (l *lookup) all(names unknownNames) []*frame.Unknown {
	if names == nil {
		return nil
	}
	return slices.DeleteFunc(names(l), func(u *frame.Unknown) bool { return u == nil })
}
