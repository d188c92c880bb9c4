package store

import (
	"slices"
	"strings"
)

// pageSize is the maximum number of entries in a page. Every change copies the page.
const pageSize = 32

// page is a sorted part of an index. Only the transaction that made it changes it. Its ID consists of the group and the
// lowest possible order, which is empty for the first page of a group.
type page struct {
	id      string
	made    *watch // writer.id of this transaction
	entries []entry
}

type entry struct {
	order string
	row   any
}

// newEntries returns an empty list with space for n entries, and for those that fit into the same block of memory.
func newEntries(n int) []entry { return slices.Grow([]entry(nil), n) }

func (p *page) search(order string) (int, bool) {
	return slices.BinarySearchFunc(p.entries, order, func(e entry, order string) int {
		return strings.Compare(e.order, order)
	})
}

// put adds or replaces e in a page that has a place for it.
func (p *page) put(e entry) {
	i, found := p.search(e.order)
	if found {
		p.entries[i] = e
		return
	}
	if len(p.entries) == cap(p.entries) { // grow by a few entries: most pages do not change again soon
		p.entries = append(newEntries(len(p.entries)+4), p.entries...)
	}
	p.entries = slices.Insert(p.entries, i, e)
}

// with returns p with e added or replaced. A full page is split into two; the ID of the second one begins with group.
func (p *page) with(made *watch, group []byte, e entry) (*page, *page) {
	i, found := p.search(e.order)
	entries := newEntries(len(p.entries) + 1)
	entries = append(append(entries, p.entries[:i]...), e)
	rest := p.entries[i:]
	if found {
		rest = rest[1:]
	}
	entries = append(entries, rest...)
	if len(entries) <= pageSize {
		return &page{p.id, made, entries}, nil
	}
	half := len(entries) / 2
	if i == len(p.entries) {
		half = i // with ascending values all earlier pages stay full
	}
	right := slices.Clone(entries[half:])
	return &page{p.id, made, slices.Clone(entries[:half])}, &page{string(group) + right[0].order, made, right}
}
