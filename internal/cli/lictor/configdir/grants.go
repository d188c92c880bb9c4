package configdir

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// noteGrants reports the intentions without a file that allow calls by a wildcard, or to a service of the files. One that does both
// and has no owner is drift.
func (p *plan) noteGrants(files, unfiled []*entry, selected func(*entry) bool) {
	for _, e := range slices.SortedFunc(slices.Values(unfiled), compareEntries) {
		grants, wildcard := grantsOf(e)
		if len(grants) == 0 {
			continue
		}
		text := fmt.Sprintf("%s allows %s, and has no file in this directory", e, plural.List(grants, maxNamed))
		affected := filesAbout(files, destinationOf(e))
		if len(affected) > 0 {
			text += ": it also applies to the services of " + plural.List(affected, maxNamed)
		}

		byHand := e.owner == "" && selected(e)
		switch {
		case byHand && wildcard && len(affected) > 0:
			p.drift = append(p.drift, text+exportHint)
		case byHand && wildcard, len(affected) > 0 && (byHand || wildcard):
			p.notes = append(p.notes, text)
		}
	}
}

// grantsOf returns the intentions of e that allow any request, and whether one of them has a wildcard. Those come first.
func grantsOf(e *entry) (grants []string, wildcard bool) {
	if e.ServiceIntentions == nil {
		return nil, false
	}
	var wide, exact []string
	for _, s := range e.ServiceIntentions.Sources {
		text := fmt.Sprintf("%s => %s", s.Service(), e.Destination())
		switch {
		case !s.AllowsSome():
		case s.Name == tenancy.Wildcard || e.Name == tenancy.Wildcard:
			wide = append(wide, text)
		default:
			exact = append(exact, text)
		}
	}
	return append(wide, exact...), len(wide) > 0
}

// filesAbout returns the files with intentions for a service that the destination d stands for.
func filesAbout(files []*entry, d configentry.Service) (paths []string) {
	for _, f := range files {
		if f.ServiceIntentions != nil && (d.Covers(destinationOf(f)) || destinationOf(f).Covers(d)) {
			paths = append(paths, f.file.Path)
		}
	}
	return slices.Compact(paths) // services.yaml stands for many entries
}
