package importconsul

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// importer copies the objects of one cluster to another.
type importer struct {
	from, to *reader
	journal  *journal
}

// Signs of changes.
const (
	create = "+"
	update = "~"
	remove = "-"
)

type change struct {
	sign string
	*object
	cas      json.Number // of a key: its ModifyIndex in the new cluster, or "". A lock that is acquired after the plan changes it.
	err      error       // why the new cluster rejected it
	done     bool
	warnings []string // of the new cluster, about fields without effect

	urgent      bool // of an intention: it only takes access away
	beforeAudit bool // of a mode: the plan also switches a destination to audit mode
	replaced    bool // of a deletion: the plan creates the node or auth method again
	implied     bool // of a part: the plan also creates the object that has it
}

// plan is the difference between the clusters.
type plan struct {
	from, to settings
	changes  []*change
	notes    []string // objects that are left out or left alone
	local    []string // what the new cluster has besides the old one's objects
	locks    []string
	refused  []refusal // objects that are not imported until the operator acts
	held     []refusal // objects that are left alone because of a doubtful response
	waiting  []refusal // objects whose changes depend on those
	unsure   bool      // a list of the old cluster is missing or doubtful
	resumed  bool      // there was an earlier import

	names            map[acl.Resource][]string // in the old cluster
	lists            map[location]uint64       // of the old cluster, with their indexes
	existing, wanted map[ref]*object           // in the new cluster, and in the old one
	secrets          map[string]knownToken     // of the new cluster, by secret
	record           *record
	*journal
}

type knownToken struct {
	accessor   string
	management bool
}

// plan compares the clusters. If an import could grant more than the old cluster does, or a response is doubtful, it returns both
// a plan and an error. Such a plan lacks the objects concerned, and the changes that depend on them.
func (i *importer) plan(ctx context.Context) (*plan, error) {
	p := &plan{existing: map[ref]*object{}, wanted: map[ref]*object{}, secrets: map[string]knownToken{}, journal: i.journal}
	if err := i.readSettings(ctx, p); err != nil {
		return nil, err
	}
	if err := i.readObjects(ctx, p); err != nil {
		return nil, err
	}
	p.adopt()
	p.resume()
	p.resumed = len(p.record.rows) > 0
	missing, err := p.findMissing(ctx, i.from)
	if err == nil && p.from.acls {
		err = i.from.checkToken(ctx) // not every release marks the lists that it has filtered
	}
	if err == nil {
		err = i.checkRouting(ctx)
	}
	if err != nil {
		return nil, err
	}
	p.findDeletions(missing)
	p.findReplacements()
	p.matchIDs()
	p.claim()
	p.releaseSecrets()
	stops := p.findWrites()
	p.findLocal(i.to.token.Reveal())
	p.noteCase()
	doubts := p.doubts(i.from.problems)
	if doubts == nil {
		p.forgetDeleted()
	}
	p.noteIndexes()
	p.order()
	p.holdBack(p.obstacles())
	return p, errors.Join(doubts, stops)
}

func (p *plan) obstacles() (all []*object) {
	for _, r := range slices.Concat(p.refused, p.held) {
		if r.stop != "" {
			all = append(all, r.object)
		}
	}
	for _, r := range p.waiting {
		all = append(all, r.object)
	}
	return all
}

// releaseSecrets forgets the secrets of the tokens that the plan deletes, which it does before it creates any.
func (p *plan) releaseSecrets() {
	for _, c := range p.changes {
		if c.kind == kindToken {
			delete(p.secrets, c.content.text("SecretID"))
		}
	}
	for _, o := range p.wanted {
		if p.replacesToken(o) {
			delete(p.secrets, p.existing[o.ref].content.text("SecretID"))
		}
	}
}

// replacesToken reports whether o is a token that has the accessor ID of another one in the new cluster.
func (p *plan) replacesToken(o *object) bool {
	existing := p.existing[o.ref]
	if o.kind != kindToken || existing == nil || !uuid.Valid(o.content.text("SecretID")) { // such as a hidden one
		return false
	}
	return slices.ContainsFunc([]string{"SecretID", "ExpirationTime", "Local"}, func(fixed string) bool {
		return cmp.Or(o.content[fixed], any(false)) != cmp.Or(existing.content[fixed], any(false))
	})
}

func (i *importer) readSettings(ctx context.Context, p *plan) (err error) {
	if p.from, err = i.from.settings(ctx); err != nil {
		return err
	}
	if cmp.Or(p.from.roots.TrustDomain, i.from.base) != i.journal.source { // all that it lacks would be deleted
		return errors.New("-from now points to a different cluster than when the import started: the trust domain has changed")
	}
	if p.to, err = i.to.settings(ctx); err != nil {
		return err
	}
	if !p.to.lictor {
		return errors.New("the new cluster does not run Lictor: check -http-addr and CONSUL_HTTP_ADDR")
	}
	if err := compareSettings(p.from, p.to); err != nil {
		return err
	}
	i.from.acls, i.to.acls = p.from.acls, p.to.acls
	return checkDistinct(ctx, i.from.cluster, i.to.cluster)
}

// readObjects reads the record after the new cluster, since another importer records an object before it writes it, and before
// the old cluster, whose lists are then at least as recent as the record's.
func (i *importer) readObjects(ctx context.Context, p *plan) error {
	err := i.to.readComplete(ctx, func(o *object) {
		if p.existing[o.ref] = o; o.kind == kindToken {
			p.secrets[o.content.text("SecretID")] = knownToken{o.id, isManagement(o.content)}
		}
		if o.kind == kindKey {
			o.content = nil
		}
	})
	if err != nil {
		return err
	}
	if p.record, err = i.journal.load(ctx, i.to.cluster); err != nil {
		return err
	}
	p.record.restored = i.journal.restored
	err = i.from.read(ctx, func(o *object) {
		if p.wanted[o.ref] = o; o.kind != kindKey {
			return
		}
		if other := p.existing[o.ref]; other == nil || other.digest != o.digest { // values are most of the memory
			o.body = encode(o.content)
		}
		o.content = nil
	})
	if err != nil {
		return err
	}
	for _, o := range p.existing {
		p.assumeSecret(o)
	}
	p.names, err = i.from.catalogNames(ctx)
	err = i.from.tolerate(err)
	p.lists, p.unsure = i.from.lists, len(i.from.problems) > 0
	return err
}

// assumeSecret gives a token of the new cluster the secret that it has in the old one, if the new cluster hides it. A login cannot read
// an imported management token, which would otherwise be replaced in each run.
func (p *plan) assumeSecret(o *object) {
	wanted := p.wanted[o.ref]
	if o.kind != kindToken || wanted == nil || o.content.text("SecretID") != logging.Hidden {
		return
	}
	content := o.content.without("SecretID")
	content["SecretID"] = wanted.content["SecretID"]
	o.setContent(content)
}

var errDoubtful = errors.New("the import is paused, because the old cluster's responses may be incomplete or out of date")

// shownDoubts limits the error for doubtful responses: one list can hold back many thousands of objects.
const shownDoubts = 20

func joinDoubts(items []string, separator string) string {
	slices.Sort(items)
	if more := len(items) - shownDoubts; more > 0 {
		items = append(items[:shownDoubts:shownDoubts], plural.More(more))
	}
	return strings.Join(items, separator)
}

func (p *plan) doubts(problems []error) error {
	if len(problems) == 0 && len(p.held) == 0 {
		return nil
	}
	var lines []string
	for _, problem := range problems {
		lines = append(lines, problem.Error())
	}
	if len(lines) == 0 { // otherwise they are the objects of those lists
		byReason := map[string][]string{}
		for _, r := range p.held {
			byReason[r.stop] = append(byReason[r.stop], r.String())
		}
		for reason, names := range byReason {
			lines = append(lines, joinDoubts(names, ", ")+": "+reason)
		}
		p.refused = append(p.refused, p.held...)
	}
	return fmt.Errorf("%w:\n  %s", errDoubtful, joinDoubts(lines, "\n  "))
}

// noteIndexes remembers how recent the lists are. The record gets only those with a change, since logins raise an index too.
func (p *plan) noteIndexes() {
	changed := map[location]bool{}
	for _, c := range p.changes {
		changed[c.list] = true
	}
	for _, o := range p.wanted {
		changed[o.list] = changed[o.list] || p.record.edited[o.key()]
	}
	for list, index := range p.lists {
		key := list.key()
		stored := p.record.rows[key].Index
		if index > p.indexes[key] || p.record.restored {
			p.indexes[key] = index
		}
		if changed[list] && index > stored || p.record.restored && index < stored {
			p.record.set(row{Key: key, Index: index})
		}
	}
}

func (p *plan) findWrites() error {
	names := map[ref]*object{} // of the objects that only the new cluster has, and that stay
	for _, o := range p.existing {
		if !o.hasUniqueName() || p.wanted[o.ref] != nil {
			continue
		}
		if row, known := p.record.rows[o.key()]; !known || row.Shared {
			names[o.nameRef()] = o
		}
	}
	var stops []string
	merge := newMerge(p)
	for _, o := range p.wanted {
		if o.kind == kindKey && o.name == heldLock {
			p.locks = append(p.locks, o.String())
		}
		existing := p.existing[o.ref]
		if existing != nil && existing.digest == o.digest || !p.isCurrent(o) {
			continue
		}
		var v verdict
		if o.kind != kindKey {
			o.body = encode(o.content)
		}
		if o.kind != kindKey && o.part == nil {
			v = p.check(o, o.content)
		}
		if other := names[o.nameRef()]; other != nil && v == (verdict{}) {
			v.stop = fmt.Sprintf("the name conflicts with %s in the new cluster: rename or delete one of them", other)
		}
		if v == (verdict{}) {
			v.stop = merge.check(o)
		}
		if _, known := p.record.rows[o.key()]; known && v != (verdict{}) && p.replacesToken(o) {
			p.changes = append(p.changes, &change{sign: remove, object: existing})
		}
		switch {
		case v.stop != "":
			stops, p.refused = append(stops, o.String()+": "+v.stop), append(p.refused, refusal{o, v})
		case v.skip != "":
			p.notes, p.refused = append(p.notes, o.String()+": "+v.skip), append(p.refused, refusal{o, v})
		default:
			p.addWrite(o, existing)
		}
	}
	if len(stops) == 0 {
		return nil
	}
	slices.Sort(stops)
	return fmt.Errorf("%w:\n  %s", errConflict, strings.Join(stops, "\n  "))
}

var errConflict = errors.New("these objects would behave differently in the new cluster")

// addWrite plans the write of an object that is missing or different in the new cluster, unless the difference was made there.
func (p *plan) addWrite(o, existing *object) {
	switch {
	case existing == nil:
		holder := o.holder()
		implied := o.part != nil && p.wanted[holder] != nil && p.existing[holder] == nil && o.mode() == ""
		p.changes = append(p.changes, &change{sign: create, object: o, implied: implied})
	case o.isNamespaceManagement(): // after an interruption, it has the full rules of a new namespace
		p.changes = append(p.changes, &change{sign: update, object: o})
	case p.keepsLocalEdit(o):
		p.notes = append(p.notes, o.String()+": changed in the new cluster, so that version is kept; "+
			"a later change in the old cluster will overwrite it")
	case existing.kind == kindKey && existing.name == heldLock:
		p.notes = append(p.notes, o.String()+": it is locked in the new cluster, and keeps its value until the lock is released")
	case p.replacesToken(o):
		p.changes = append(p.changes, &change{sign: remove, object: existing}, &change{sign: create, object: o})
	default:
		p.changes = append(p.changes, &change{sign: update, object: o, cas: existing.index})
	}
}

// keepsLocalEdit reports whether o differs between the clusters only because it was changed in the new one.
func (p *plan) keepsLocalEdit(o *object) bool {
	row := p.record.rows[o.key()]
	return p.existing[o.ref] != nil && row.Synced == o.digest && row.Pending == digest{}
}

// order sorts the changes and the report. Writes come before deletions, except those of tokens: a deleted deny rule must not be
// missing before its replacement exists.
func (p *plan) order() {
	audits := slices.ContainsFunc(p.changes, func(c *change) bool { return c.sign != remove && c.mode() == configentry.Audit })
	stages := map[*change]int{}
	for _, c := range p.changes {
		c.beforeAudit = audits
		stages[c] = c.stage()
	}
	slices.SortFunc(p.changes, func(a, b *change) int {
		return cmp.Or(cmp.Compare(stages[a], stages[b]), cmp.Compare(a.scope.Partition, b.scope.Partition),
			cmp.Compare(a.scope.Namespace, b.scope.Namespace), cmp.Compare(a.id, b.id))
	})
	for _, lines := range [][]string{p.notes, p.local, p.locks} {
		slices.Sort(lines)
	}
}

// stage orders changes. Those of one stage may be made concurrently.
func (c *change) stage() int {
	if c.kind == kindToken && c.sign == remove {
		return 0 // no rejected write may hold it back
	}
	stage := 10_000 * (int(c.kind) + 1)
	if c.entry != nil {
		stage = 10_000*(int(kindEntry)+1) + 200*slices.Index(entryKinds, c.entryKind())
	}
	switch {
	case c.replaced:
		return stage - 1
	case c.needsID(): // apart from those that share a request
		stage += 2*c.intentionStage() + 1
	case c.entryKind() == intentionsKind:
		stage += 2 * c.intentionStage()
	case c.part != nil:
		stage++
	}
	if c.sign == remove {
		return 1_000_000 - stage
	}
	return stage
}

// denies reports whether the object restricts calls that a wildcard would allow.
func (c *change) denies() bool {
	return c.intention != nil && !c.allows() || c.entryKind() == intentionsKind && c.content["JWT"] != nil
}
