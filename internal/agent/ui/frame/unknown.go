package frame

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Unknown is the data of the template "unknown-name": nothing of a name is known, so it may be a mistake.
type Unknown struct {
	What, Name string
	Near       []NamedLink
}

// NamedLink is the name of an object, with the address of its page.
type NamedLink struct{ Name, Link string }

// UnknownAmong returns the notice for a name that is not among names, else nil. Link returns the page of an existing name.
func UnknownAmong(what, name string, names []string, link func(name string) string) *Unknown {
	if slices.ContainsFunc(names, func(other string) bool { return tenancy.SameName(name, other) }) {
		return nil
	}
	u := &Unknown{What: what, Name: name}
	for _, near := range NearNames(name, names, func(name string) string { return name }) {
		u.Near = append(u.Near, NamedLink{Name: near, Link: link(near)})
	}
	return u
}

// maxNear is the maximum number of names that a notice offers.
const maxNear = 5

// NearNames returns the objects with the wanted name, and then those with a similar one.
func NearNames[T any](wanted string, all []T, name func(T) string) []T {
	wanted = tenancy.Fold(wanted)
	var same, similar, longer []T
	for _, one := range all {
		switch own := tenancy.Fold(name(one)); {
		case own == wanted:
			same = append(same, one)
		case strict.Nearest(wanted, own) != "":
			similar = append(similar, one)
		case strings.Contains(own, wanted) || strings.Contains(wanted, own):
			longer = append(longer, one)
		}
	}
	near := slices.Concat(same, similar, longer)
	return near[:min(len(near), maxNear)]
}
