package configdir

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// exportHint ends a line about drift. Removing the entry at once could deny calls, which only the plan of its file shows.
const exportHint = "; add the file with lictor export, and change it there"

// modes has the service-intentions that set a Mode, by their destination in lower case.
type modes map[configentry.Service]*entry

func destinationOf(e *entry) configentry.Service {
	return configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}
}

func modesOf(entries []*entry) modes {
	m := modes{}
	for _, e := range entries {
		if e.ServiceIntentions != nil && e.ServiceIntentions.Mode != "" {
			m[destinationOf(e)] = e
		}
	}
	return m
}

// auditedBy returns the entry that puts a destination into audit mode, nil if its intentions are enforced.
func (m modes) auditedBy(d configentry.Service) *entry {
	for ok := true; ok; d, ok = d.Wider() {
		if e := m[d]; e != nil && e.ServiceIntentions.Mode == configentry.Audit {
			return e
		} else if e != nil {
			break
		}
	}
	return nil
}

// describeDestination returns the services whose mode is that of a destination.
func describeDestination(d configentry.Service) string {
	switch {
	case d.Namespace == tenancy.Wildcard:
		return fmt.Sprintf("each service of the partition %s without a Mode of its own or of its namespace", d.Partition)
	case d.Name == tenancy.Wildcard:
		return fmt.Sprintf("each service of the namespace %s without a Mode of its own", d.Namespace)
	}
	return d.String()
}

const onlyExactDenials = "every caller without an exact denial will get through"

// compareModes notes the steps that switch a mode, and finds audit mode that no file sets. files are the entries of all files,
// and unfiled the stored ones that neither have a file nor are deleted.
func (p *plan) compareModes(stored, files, unfiled []*entry, selected func(*entry) bool) {
	before, after := modesOf(stored), modesOf(slices.Concat(files, unfiled))
	filed, affects := map[configentry.Service]bool{}, map[*entry][]string{}
	for i := range p.steps {
		s := &p.steps[i]
		if s.entry().Kind != configentry.KindServiceIntentions {
			continue
		}
		d := destinationOf(s.entry())
		switch was, now := before.auditedBy(d), after.auditedBy(d); {
		case was == nil && now != nil && now != s.wanted:
			s.modeSwitch = fmt.Sprintf("%s switches from enforce to audit mode, inherited from %s: "+onlyExactDenials,
				describeDestination(d), now)
			if before[d] != nil && s.wanted != nil {
				p.opening = append(p.opening, s.wanted.file.Path)
			} else if before[d] != nil {
				p.unenforced = append(p.unenforced, s.stored.String())
			}
		case was == nil && now != nil:
			s.modeSwitch = describeDestination(d) + " switches from enforce to audit mode: " + onlyExactDenials
		case was != nil && now == nil:
			s.modeSwitch = describeDestination(d) + " switches from audit to enforce mode: its intentions will apply to mesh calls"
		}
		if by := after.auditedBy(d); s.wanted != nil {
			if filed[d] = true; !s.wanted.marked || !slices.Contains(affects[by], s.wanted.file.Path) { // services.yaml stands for many entries
				affects[by] = append(affects[by], s.wanted.file.Path)
			}
		}
	}
	fileModes := modesOf(files)
	for _, e := range slices.SortedFunc(maps.Values(modesOf(unfiled)), compareEntries) {
		d := destinationOf(e)
		for wider, ok := d.Wider(); ok && fileModes.auditedBy(d) == nil; wider, ok = wider.Wider() {
			if filed[wider] {
				affects[e] = append(affects[e], "the file for "+wider.String())
			}
		}
		if e.ServiceIntentions.Mode == configentry.Audit {
			p.noteAudit(e, affects[e], selected(e) && (e.owner == "" || e.owner == p.owner))
		}
	}
}

// noteAudit reports the entry e, which sets audit mode and has no file. files are those whose denials it suspends. It is drift only if
// there are any, and e is the directory's to decide: lictor export would have written it.
func (p *plan) noteAudit(e *entry, files []string, ours bool) {
	text := fmt.Sprintf("%s sets audit mode, and has no file in this directory", e)
	if len(files) > 0 {
		text += ": the denials of " + plural.List(files, maxNamed) + " are not enforced, except for exact ones"
	}
	switch {
	case ours && len(files) > 0:
		p.drift = append(p.drift, text+exportHint)
	case ours || len(files) > 0:
		p.notes = append(p.notes, text)
	}
}

// noteOwners reports the entries that equal their files, but that -prune would leave.
func (p *plan) noteOwners(ownerInFile bool) {
	names := map[string][]string{} // by their owner
	for _, s := range p.steps {
		if s.verb == configentry.VerbCheck && s.stored.owner != p.owner && !s.wanted.shared {
			names[s.stored.owner] = append(names[s.stored.owner], s.stored.String())
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(names)) {
		remedy := "-adopt records it"
		switch {
		case owner == "" && p.owner == sharedOwner:
			continue // adopting them would not let -prune delete them
		case owner != "" && ownerInFile:
			remedy = fmt.Sprintf("-adopt takes them over from %q", owner)
		case owner != "":
			remedy = fmt.Sprintf("pass -owner %q, which they have, or take them over with -adopt", owner)
		}
		p.notes = append(p.notes, fmt.Sprintf("these entries do not have the owner %q, so -prune will not delete them; %s: %s",
			p.owner, remedy, plural.List(names[owner], maxNamed)))
	}
}
