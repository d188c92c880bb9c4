package importconsul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// generatedID reports whether o has a random ID, so that only an import can have put it into both clusters.
func (o *object) generatedID() bool {
	return slices.Contains([]kind{kindPolicy, kindRole, kindBindingRule, kindToken, kindQuery}, o.kind) &&
		o.id != acl.AnonymousAccessor && !o.isNamespaceManagement() && !o.adopted || o.intention != nil && o.intention.id != ""
}

// resume adds the objects of the state file that the record lacks, and completes the writes of an interrupted import.
func (p *plan) resume() {
	matches := false // otherwise the file is that of an import into another cluster
	for _, o := range p.existing {
		matches = matches || p.file.has(o)
	}
	for _, o := range p.existing {
		row, known := p.record.rows[o.key()]
		row.Key = o.key()
		switch wanted := p.wanted[o.ref]; {
		case known && row.Pending == o.digest:
			row.Synced, row.Pending = o.digest, digest{}
		case known:
		case p.file.has(o):
			row.Synced = o.digest
		case matches && wanted != nil && p.file.has(wanted):
			row.Synced = wanted.digest
		default:
			continue
		}
		p.record.set(row)
	}
}

// claim records the objects that both clusters have. What the new cluster had before is shared, and is never deleted; but an
// intention or an object with the old cluster's ID always follows the old cluster.
func (p *plan) claim() {
	earlierImport := false // whose record is lost
	for _, o := range p.wanted {
		earlierImport = earlierImport || len(p.record.rows) == 0 && o.generatedID() && p.existing[o.ref] != nil
	}
	for _, o := range p.wanted {
		existing := p.existing[o.ref]
		if existing == nil {
			continue
		}
		row, known := p.record.rows[o.key()]
		equal := existing.digest == o.digest
		if row.Key = o.key(); !known && !o.generatedID() && o.kind != kindIntention {
			row.Shared = o.adopted || o.kind == kindAuthMethod && isControllerMethod(o.id) || !earlierImport && (equal || o.kind == kindAuthMethod)
		}
		if equal {
			row.Synced, row.Pending = o.digest, digest{}
		}
		if row.Index = cmp.Or(row.Index, o.created); equal || known || row.Shared {
			p.record.set(row)
		}
	}
}

// forgetDeleted drops the rows of objects that neither cluster has.
func (p *plan) forgetDeleted() {
	current := map[digest]bool{}
	for _, objects := range []map[ref]*object{p.existing, p.wanted} {
		for _, o := range objects {
			current[o.key()] = true
		}
	}
	for key, row := range p.record.rows {
		if isList := row.Index > 0 && row.Synced == (digest{}) && !row.Shared; !isList && !current[key] {
			p.record.forget(key)
		}
	}
}

// findMissing returns the imported objects that the old cluster has deleted. That needs a complete and current list without the
// object, and a read of the object that does not find it either.
func (p *plan) findMissing(ctx context.Context, from *reader) (missing []*object, err error) {
	var candidates []*object
	for _, o := range p.existing {
		if _, known := p.record.rows[o.key()]; !known || p.wanted[o.ref] != nil {
			continue
		}
		if list, ok := p.listWithout(o); !ok {
			p.hold(o, "the old cluster has not returned its list")
		} else if o.list = list; p.isCurrent(o) {
			candidates = append(candidates, o)
		}
	}
	if p.from.acls {
		candidates = p.withCheckedRoutes(ctx, from, candidates)
	}
	var mu sync.Mutex
	err = forEach(ctx, candidates, func(ctx context.Context, o *object) error {
		found, err := from.finds(ctx, o)
		mu.Lock()
		defer mu.Unlock()
		if found {
			p.hold(o, "the old cluster has it, but left it out of its list")
		} else {
			missing = append(missing, o)
		}
		return err
	})
	return missing, err
}

// withCheckedRoutes holds back the objects whose list may have been read without the token, and returns the others.
func (p *plan) withCheckedRoutes(ctx context.Context, from *reader, objects []*object) []*object {
	results := map[string]error{}
	return slices.DeleteFunc(objects, func(o *object) bool {
		path := o.list.path
		if from.withoutEntries && path == "config/"+intentionsKind {
			path = "connect/intentions"
		}
		err, checked := results[path]
		if !checked {
			err = from.checkRoute(ctx, path)
			results[path] = err
		}
		if err != nil {
			p.hold(o, "its deletion is not confirmed: "+err.Error())
		}
		return err != nil
	})
}

// listWithout returns the list that shows that o is deleted: its own, or that of its deleted node, namespace or partition.
func (p *plan) listWithout(o *object) (location, bool) {
	root := o.scope.PartitionRoot()
	node, _, _ := strings.Cut(o.id, "\x00")
	for _, l := range []struct {
		location
		applies bool
	}{
		{o.list, true},
		{location{"catalog/nodes", root}, o.kind > kindNode && p.wanted[ref{kindNode, root, node}] == nil},
		{location{"namespaces", root}, o.scope != root && o.scope.Namespace != tenancy.Wildcard &&
			p.wanted[ref{kindNamespace, root, o.scope.Namespace}] == nil},
		{location{"partitions", tenancy.Default}, root != tenancy.Default &&
			p.wanted[ref{kindPartition, tenancy.Default, root.Partition}] == nil},
	} {
		if _, read := p.lists[l.location]; read && l.applies {
			return l.location, true
		}
	}
	return location{}, false
}

// isCurrent reports whether the list of o is at least as recent as each one before. Otherwise it holds o back.
func (p *plan) isCurrent(o *object) bool {
	key := o.list.key()
	index, highest := p.lists[o.list], max(p.indexes[key], p.record.rows[key].Index)
	if index < highest && !p.record.restored {
		p.hold(o, "its list has a lower index than before, so the response is stale or the old cluster was restored; "+
			"to follow a restore, import once with -restored")
		return false
	}
	return true
}

// hold leaves an object as it is, with the changes that depend on it.
func (p *plan) hold(o *object, reason string) {
	p.held = append(p.held, refusal{o, verdict{stop: reason}})
	p.unsure = true
}

// finds reports whether a read of its own finds an object that no list had.
func (r *reader) finds(ctx context.Context, o *object) (found bool, err error) {
	at := o.at
	if r.withoutEntries && o.intention != nil && o.intention.id != "" {
		at = intentionAt(o.intention.id)
	}
	if at.path == "" || r.listed[at] {
		return false, nil
	}
	err = r.once(ctx, request{method: http.MethodGet, path: at.path, scope: at.scope}, func(resp *http.Response) error {
		var content any
		found = decoder(resp.Body).Decode(&content) == nil && content != nil
		if object, _ := content.(map[string]any); object["DeletedAt"] != nil {
			found = false
		}
		return nil
	})
	var status *statusError
	if errors.As(err, &status) && status.code <= http.StatusInternalServerError && status.code != http.StatusTooManyRequests {
		return false, nil // the status for a missing object differs by kind and release
	}
	if err != nil {
		return false, fmt.Errorf("cannot confirm that the old cluster has deleted %s: %w", o, err)
	}
	return found, nil
}

// findDeletions deletes the missing objects, or notes why they are kept.
func (p *plan) findDeletions(missing []*object) {
	obsolete := map[ref]bool{}
	for _, o := range missing {
		row := p.record.rows[o.key()]
		edited := row.Synced != o.digest && (o.intention == nil || row.Synced != o.intention.withoutID().digest(o.ref))
		switch {
		case o.kind == kindKey && o.name == heldLock: // the digest leaves the session out
		case row.Shared:
			p.keep(o, "it was there before the import")
		case edited && !o.grants():
			p.keep(o, "it was changed there")
		default:
			obsolete[o.ref] = true
		}
	}
	needed := map[ref]bool{}
	for _, o := range p.existing {
		for child := o; !obsolete[o.ref] && child != nil && child.parent != nil; child = p.existing[*child.parent] {
			needed[*child.parent] = true
		}
	}
	for _, o := range missing {
		switch {
		case !obsolete[o.ref]:
		case needed[o.ref] || o.kind <= kindNamespace:
			p.keep(o, "it may contain other objects")
		case o.kind == kindCheck && p.wanted[*o.parent] == nil && (!obsolete[*o.parent] || needed[*o.parent]):
			p.keep(o, "its service or node is kept, and would be healthy without it")
		case o.kind == kindAuthMethod && o.part != nil && p.wanted[*o.parent] == nil &&
			(obsolete[*o.parent] && !needed[*o.parent] || !o.part.trusts()): // an auth method that is kept needs its settings
		default:
			p.changes = append(p.changes, &change{sign: remove, object: o, cas: o.index})
		}
	}
}

// grants reports whether deleting o is a revocation, which no edit in the new cluster may prevent.
func (o *object) grants() bool {
	return o.kind >= kindPolicy && o.kind <= kindToken || o.kind == kindQuery || o.allows()
}

func (p *plan) keep(o *object, reason string) {
	if o.kind == kindAuthMethod && o.part == nil {
		reason += ", so its login tokens stay valid"
	}
	p.notes = append(p.notes,
		o.String()+": deleted in the old cluster, but kept in the new one because "+reason+". The import cannot tell whether it is in use")
}

// findLocal lists what makes the new cluster decide differently without having been imported. Without a record, that includes
// what the old cluster has deleted since an earlier import. secret is that of the import's own token.
func (p *plan) findLocal(secret string) {
	audits, changed := false, map[ref]bool{}
	for _, o := range p.wanted {
		audits = audits || o.mode() == configentry.Audit
	}
	for _, c := range p.changes {
		changed[c.ref] = true
	}
	for _, o := range p.existing {
		wanted := p.wanted[o.ref]
		_, known := p.record.rows[o.key()]
		switch {
		case changed[o.ref] || wanted != nil && wanted.digest == o.digest:
		case o.mode() == configentry.Audit:
			p.local = append(p.local, o.String()+": audit mode lets calls through that the old cluster denies")
		case known || wanted != nil:
		case o.mode() != "" && audits:
			p.local = append(p.local, o.String()+": it denies calls that audit mode may let through in the old cluster")
		case o.kind == kindToken && o.content.text("SecretID") == secret, o.isNamespaceManagement():
		case o.part != nil && (o.kind == kindEntry || p.wanted[*o.parent] == nil):
		case o.kind == kindEntry && len(o.content.without("Kind", "Name")) == 0: // holds nothing but parts
		case o.kind >= kindPolicy && o.kind <= kindQuery:
			p.local = append(p.local, o.String()+": not in the old cluster")
		}
	}
}
