package configdir

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxLeft is how many entries that have left a note names.
const maxLeft = 50

// isAdoptable reports whether a directory with services.yaml takes a stored entry without -adopt.
func (p *plan) isAdoptable(stored *entry) bool {
	return stored.owner == p.owner || stored.owner == sharedOwner || stored.owner == ""
}

// foreignTable returns the error for a name table of another owner. It does not advise -adopt, which would remove that owner's names.
func (p *plan) foreignTable(stored *entry) error {
	at := fmt.Sprintf("%s:%d", p.services.Path, p.services.OwnerLine)
	if stored.marked {
		return fmt.Errorf("%s: the partition %s already has the %s of the owner %q, and can have only one: add your services to that file",
			at, stored.Partition, servicesfile.Name, stored.owner)
	}
	return fmt.Errorf("%s: the name table in %s has the owner %q, not %q: put %s into the directory that has that entry, and write its owner",
		at, stored, stored.owner, p.owner, servicesfile.Name)
}

// deleteUncalled deletes the intentions of the services that the directory leaves without callers, and takes them out of left. An entry
// cannot be empty, so that is how the last caller is removed, also without -prune.
func (p *plan) deleteUncalled(uncalled []*servicesfile.Service, left map[entryID]*entry) {
	for _, s := range uncalled {
		id := entryID{Scope: p.scope, Key: configentry.Key(configentry.KindServiceIntentions, s.Name)}
		switch stored := left[id]; {
		case stored == nil || !p.isAdoptable(stored):
		case stored.marked, stored.owner != "" && s.Protocol != "" && onlyListsCallers(stored):
			p.steps = append(p.steps, step{verb: configentry.VerbDelete, stored: stored})
			delete(left, id)
		case stored.owner != p.owner:
			p.notes = append(p.notes, fmt.Sprintf("%s stays in effect, although no service of the directory calls %s: "+
				"add its file with lictor export, or delete it", stored, s.Name))
		}
	}
}

// onlyListsCallers reports whether deleting intentions can open nothing.
func onlyListsCallers(e *entry) bool {
	x := e.ServiceIntentions
	restricts := func(s configentry.Source) bool { return s.Action != configentry.Allow }
	return x.Mode == "" && x.JWT == nil && !slices.ContainsFunc(x.Sources, restricts)
}

// noteOverridden finds the new calls that override a caller's denial at all services, in an entry without a file.
func (p *plan) noteOverridden(unfiled []*entry) {
	for _, e := range slices.SortedFunc(slices.Values(unfiled), compareEntries) {
		if e.ServiceIntentions == nil || e.Name != tenancy.Wildcard {
			continue
		}
		for _, s := range p.changes() {
			if s.wanted == nil || !s.wanted.marked || s.wanted.ServiceIntentions == nil || !e.Destination().Covers(s.wanted.Destination()) {
				continue
			}
			before := callersIn(s.stored)
			for _, source := range s.wanted.ServiceIntentions.Sources {
				from := source.Service()
				if wider := e.Source(from); wider != nil && wider.Action == configentry.Deny && source.AllowsSome() && !before[from] {
					p.overridden = append(p.overridden, fmt.Sprintf("%s%s => %s: it overrides the denial in %s, which has no file here",
						openedPrefix, from, s.wanted.Destination(), e))
				}
			}
		}
	}
}

func listEntries(entries []*entry) string {
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.String()
	}
	return plural.List(names, maxLeft)
}
