package configdir

import (
	"fmt"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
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
		// The file says nothing about the callers of a service without a protocol.
		if stored := left[id]; stored != nil && p.isAdoptable(stored) && (s.Protocol != "" || stored.marked) {
			p.steps = append(p.steps, step{verb: configentry.VerbDelete, stored: stored})
			delete(left, id)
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
