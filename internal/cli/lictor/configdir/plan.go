package configdir

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// step is what a plan does with an entry.
type step struct {
	verb           string // of a configentry.TxnOp; an entry without a difference is checked
	stored, wanted *entry // nil for a new entry, and for a deleted one
	modeSwitch     string // describes a switch between enforce and audit mode; "" without one
}

func (s step) entry() *entry {
	if s.wanted != nil {
		return s.wanted
	}
	return s.stored
}

// written returns the entry of the file with the owner that it gets.
func (s step) written(owner string) *configentry.Entry {
	switch {
	case !s.wanted.shared:
		return s.wanted.ownedBy(s.wanted.storedOwner(owner))
	case s.stored != nil && (s.stored.owner != "" || s.stored.disowned):
		return s.wanted.ownedBy(s.stored.storedOwner(s.stored.owner))
	}
	return s.wanted.Entry
}

// plan has the steps from the stored entries to those of the files, in the order of dependencies.
type plan struct {
	owner string
	steps []step
	notes []string
	drift []string // differences from the files that apply does not remove

	services *servicesfile.File // nil without one
	scope    tenancy.Scope      // of its services

	// overridden has a line for each new call of services.yaml that overrides a stored denial.
	overridden []string
	// opening has the files that open an explicitly enforced service only because they lack a Mode.
	opening []string
	// unenforced has the entries whose deletion opens an explicitly enforced service.
	unenforced []string
	// missingFiles is set if the deletions suggest a wrong directory or an incomplete checkout.
	missingFiles string
}

type planOptions struct {
	owner        string
	ownerInFile  bool // so -owner cannot name another
	adopt, prune bool
}

// newPlan compares files with stored entries. files are those of contents, and prunable selects the stored entries that the
// directory is responsible for.
func newPlan(contents *meshdir.Contents, files, stored []*entry, opts planOptions, prunable func(*entry) bool) (*plan, error) {
	p := &plan{owner: opts.owner, services: contents.Services, scope: contents.Scope, notes: contents.Overridden}
	left := make(map[entryID]*entry, len(stored))
	for _, e := range stored {
		left[e.id()] = e
	}
	var problems []error
	for _, wanted := range slices.SortedFunc(slices.Values(files), compareEntries) {
		s := step{verb: configentry.VerbSet, stored: left[wanted.id()], wanted: wanted}
		delete(left, wanted.id())
		switch {
		case s.stored == nil:
		case wanted.shared && p.equal(s.stored, wanted):
			s.verb = configentry.VerbCheck
		case wanted.shared:
			if s.stored.owner != "" {
				p.notes = append(p.notes, fmt.Sprintf("%s stays with the owner %q, whose next apply undoes this change unless its file has it too",
					wanted, s.stored.owner))
			}
		case p.services != nil && p.isAdoptable(s.stored):
			if s.stored.owner == p.owner && s.stored.marked == wanted.marked && p.equal(s.stored, wanted) {
				s.verb = configentry.VerbCheck
			}
		case wanted.marked && wanted.Kind == configentry.KindProxyDefaults && !opts.adopt:
			return nil, p.foreignTable(s.stored)
		case p.equal(s.stored, wanted) && !s.stored.lostOwner(wanted) && (!opts.adopt || s.stored.owner == opts.owner):
			s.verb = configentry.VerbCheck
		case s.stored.marked && s.stored.owner != opts.owner && !opts.adopt:
			problems = append(problems, fmt.Errorf("%s: %s comes from the %s of the owner %q: add to it in that directory",
				wanted.file.Position("Name"), wanted, servicesfile.Name, s.stored.owner))
		case s.stored.owner != "" && s.stored.owner != opts.owner && !opts.adopt:
			remedy := "pass the same -owner"
			if opts.ownerInFile {
				remedy = "leave it to that owner's directory"
			}
			problems = append(problems, fmt.Errorf("%s: %s was applied with -owner %q: %s, or take it over with -adopt",
				wanted.file.Position("Name"), wanted, s.stored.owner, remedy))
		}
		p.steps = append(p.steps, s)
	}
	p.deleteUncalled(contents.Uncalled, left)
	orphans := slices.DeleteFunc(slices.Clone(stored), func(e *entry) bool {
		return left[e.id()] == nil || e.owner != opts.owner || !prunable(e)
	})
	slices.SortFunc(orphans, func(a, b *entry) int { return compareEntries(b, a) })
	if opts.prune {
		p.missingFiles = p.describeMissing(files, orphans)
		for _, e := range orphans {
			p.steps = append(p.steps, step{verb: configentry.VerbDelete, stored: e})
			delete(left, e.id())
		}
	} else if len(orphans) > 0 && p.services != nil {
		p.notes = append(p.notes, "these entries have left the directory, and stay in effect until -prune deletes them: "+listEntries(orphans))
	} else if len(orphans) > 0 && opts.owner != sharedOwner {
		p.notes = append(p.notes, fmt.Sprintf("some entries of the owner %q have no file in this directory (%d, such as %s); "+
			"-prune deletes them",
			opts.owner, len(orphans), orphans[0]))
	}
	p.noteOwners(opts.ownerInFile)
	unfiled := slices.Collect(maps.Values(left))
	p.compareModes(stored, files, unfiled, prunable)
	p.noteGrants(files, unfiled, prunable)
	p.noteOverridden(unfiled)
	return p, errors.Join(problems...)
}

// describeMissing describes the deletion of all entries, or of all intentions if they have several destinations. Otherwise it
// returns "". p has the steps for the files.
func (p *plan) describeMissing(files, deleted []*entry) string {
	keepsAny := slices.ContainsFunc(p.steps, func(s step) bool {
		if s.wanted == nil {
			return false
		}
		replaces := slices.ContainsFunc(deleted, func(e *entry) bool { return e.Name == s.wanted.Name }) // such as a resolver by a splitter
		return replaces || s.stored != nil && s.stored.owner == p.owner
	})
	intentions := func(all []*entry) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(e *entry) bool { return e.ServiceIntentions == nil }))
	}
	switch {
	case len(files) == 0 && len(deleted) > 0:
		return "the directory has no .hcl or .json files, so -prune deletes all its entries"
	case intentions(files) == 0 && p.services == nil && intentions(deleted) > 1:
		return "the directory has no service-intentions, so -prune deletes all its intentions"
	case !keepsAny && len(deleted) > 1:
		return fmt.Sprintf("none of the entries of the owner %q has a file here, as if that were another directory's owner, "+
			"so -prune deletes them all", p.owner)
	}
	return ""
}

// equal compares a stored entry with that of a file.
func (p *plan) equal(stored, wanted *entry) bool {
	compared := wanted.Entry
	if stored.lacksSecret() {
		compared = compared.Redacted()
		p.notes = append(p.notes, fmt.Sprintf("cannot tell whether the secret key of %s has changed: the token lacks mesh:write", stored))
	}
	return reflect.DeepEqual(lictor.EntryObject(stored.Entry), lictor.EntryObject(compared))
}

func (p *plan) changes() []step {
	return slices.DeleteFunc(slices.Clone(p.steps), func(s step) bool { return s.verb == configentry.VerbCheck })
}

// operations returns the transaction for steps. Each operation fails if its entry has changed since it was read.
func (p *plan) operations(steps []step) []configentry.TxnOp {
	ops := make([]configentry.TxnOp, len(steps))
	for i, s := range steps {
		e, index := s.entry(), uint64(0)
		if s.stored != nil {
			index = s.stored.index
		}
		fields := map[string]any{"Kind": e.Kind, "Name": e.Name}
		if s.verb == configentry.VerbSet {
			fields = plain(lictor.EntryObject(s.written(p.owner))).(map[string]any)
		}
		fields["Partition"], fields["Namespace"] = e.Partition, e.Namespace
		ops[i] = configentry.TxnOp{Verb: s.verb, Index: &index, Entry: fields}
	}
	return ops
}

// plain converts the result of lictor.EntryObject for encoding/json. Unlike strict.Plain it keeps secrets.
func plain(v any) any {
	switch v := v.(type) {
	case *strict.Object:
		object := make(map[string]any, len(v.Keys))
		for key, value := range v.At {
			object[key] = plain(value)
		}
		return object
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = plain(v[i])
		}
		return list
	}
	return v
}

// explain returns the messages of the servers about steps, with file and line.
func explain(steps []step, messages []configentry.TxnMessage) (all []error) {
	for _, m := range messages {
		if m.OpIndex < 0 || m.OpIndex >= len(steps) {
			all = append(all, errors.New(m.What))
			continue
		}
		switch s := steps[m.OpIndex]; {
		case m.Changed:
			all = append(all, fmt.Errorf("%s has changed since the plan: run lictor apply again", s.entry()))
		case s.wanted == nil:
			all = append(all, fmt.Errorf("deleting %s: %s", s.stored, m.What))
		default:
			all = append(all, s.wanted.file.ErrorAt(m.What))
		}
	}
	return all
}
