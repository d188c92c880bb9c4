package importconsul

import (
	"slices"
	"strings"
)

// findReplacements deletes the nodes and auth methods that the old cluster has deleted and created again, and leaves their
// creation to findWrites. An update can neither change the ID of a node nor revoke the tokens of an auth method.
func (p *plan) findReplacements() {
	contents, deleted, replaced := map[ref][]*object{}, map[ref]bool{}, map[ref]bool{}
	for _, o := range p.existing {
		for child := o; child != nil && child.parent != nil; child = p.existing[*child.parent] {
			contents[*child.parent] = append(contents[*child.parent], o)
		}
	}
	for _, c := range p.changes {
		deleted[c.ref] = true
	}
	isLocal := func(o *object) bool {
		return p.record.rows[o.key()].Shared || p.wanted[o.ref] == nil && !deleted[o.ref]
	}
	for _, o := range p.wanted {
		existing := p.existing[o.ref]
		switch {
		case existing == nil && o.created > 0: // it was deleted in the new cluster, with its tokens
			if row, known := p.record.rows[o.key()]; known {
				row.Index = o.created
				p.record.set(row)
			}
		case existing == nil:
		case o.kind == kindNode && o.content.text("ID") == "": // a registration without an ID keeps the stored one
			o.keepNodeID(existing)
		case !p.isRecreated(o, existing):
		case !isLocal(existing) && !slices.ContainsFunc(contents[o.ref], isLocal):
			p.changes = append(p.changes, &change{sign: remove, object: existing, replaced: true})
			for _, content := range append(contents[o.ref], existing) {
				if replaced[content.ref] = true; p.wanted[content.ref] != nil {
					delete(p.existing, content.ref)
				}
			}
		case p.unsure: // contents that are held back look like the new cluster's own, so a note could be wrong
			if o.kind == kindNode {
				o.keepNodeID(existing)
			}
		case o.kind == kindNode:
			o.keepNodeID(existing)
			p.notes = append(p.notes, o.String()+": it keeps its ID, because the new cluster also uses it. Deregistering it there "+
				"would also remove the instances that the import cannot restore")
		default:
			p.notes = append(p.notes, o.String()+": deleted and created again in the old cluster, but its login tokens stay valid, "+
				"because the new cluster also uses it. Deleting it there would revoke them, and also those of the new cluster's tasks")
		}
	}
	p.changes = slices.DeleteFunc(p.changes, func(c *change) bool { return replaced[c.ref] && !c.replaced })
	p.dropUsedNodeIDs(deleted)
}

// dropUsedNodeIDs imports a node without its ID if a node that is kept has it. The registration would be a rename, which deletes
// that node with its services.
func (p *plan) dropUsedNodeIDs(deleted map[ref]bool) {
	idRef := func(o *object) ref { return ref{o.kind, o.scope, strings.ToLower(o.content.text("ID"))} }
	hasID := func(o *object) bool { return o != nil && o.kind == kindNode && o.content.text("ID") != "" }
	kept := map[ref]*object{}
	for _, o := range p.existing {
		if hasID(o) && !deleted[o.ref] {
			kept[idRef(o)] = o
		}
	}
	for _, o := range p.wanted {
		other := kept[idRef(o)]
		if other == nil || strings.EqualFold(other.id, o.id) || hasID(p.existing[o.ref]) {
			continue
		}
		if o.setContent(o.content.without("ID")); !p.unsure {
			p.notes = append(p.notes, o.String()+": imported without its ID, which "+other.String()+" has in the new cluster. "+
				"To get the ID, deregister that node in the new cluster, and import again")
		}
	}
}

// isRecreated reports whether o is a node or an auth method that has only its name in common with the existing one.
func (p *plan) isRecreated(o, existing *object) bool {
	switch id := existing.content.text("ID"); o.kind {
	case kindNode:
		return id != "" && !strings.EqualFold(id, o.content.text("ID")) && p.record.rows[o.key()].Synced != o.digest
	case kindAuthMethod:
		imported := p.record.rows[o.key()].Index
		return imported > 0 && (o.created > imported || p.record.restored && o.created != imported)
	}
	return false
}

func (o *object) keepNodeID(existing *object) {
	o.content["ID"] = existing.content["ID"]
	o.setContent(prune(o.content))
}
