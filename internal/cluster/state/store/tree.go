package store

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-memdb"
)

// node is a node of a radix tree: a leaf with a row, or an inner node with a branch. Trees are persistent: a transaction
// copies the nodes on the way to each change once, and readers keep the old ones.
//
// The way to a node is in its parent, so that a leaf needs only 24 bytes.
type node struct {
	// watch is the transaction that made the node until somebody watches the node.
	watch atomic.Pointer[watch]
	value any // a row, or a *branch
}

// branch has the children of an inner node, sorted by label. Except for the root there are at least two.
type branch struct{ edges []edge }

type edge struct {
	label  uint16 // first byte of prefix plus 1; 0 for the end of a key
	prefix string // part of the key between parent and node
	node   *node
}

// watch has the channels of a node. Without them it only identifies a transaction. Channels are made on demand, because few of
// many thousand nodes are ever watched.
type watch struct {
	row   chan struct{} // closed when the node is replaced; only of leaves, for readers of the row
	below chan struct{} // closed when the node is replaced, or another key leaves the way to a leaf
}

// replaced is the watch of all nodes that have been replaced.
var replaced = func() *watch {
	ch := make(chan struct{})
	close(ch)
	return &watch{ch, ch}
}()

// watchRow returns a channel that is closed after a change of the row in the leaf n.
func (n *node) watchRow() <-chan struct{} {
	return n.channel(func(w *watch) *chan struct{} { return &w.row })
}

// watchBelow returns a channel that is closed after a change of any row below n, or of the way from its parent to it.
func (n *node) watchBelow(parent *node) <-chan struct{} {
	ch := n.channel(func(w *watch) *chan struct{} { return &w.below })
	if parent.watch.Load() == replaced { // the way may have changed before there was a channel
		return replaced.below
	}
	return ch
}

// channel returns a channel of n, and makes it if necessary.
func (n *node) channel(of func(*watch) *chan struct{}) <-chan struct{} {
	for {
		w := n.watch.Load()
		if ch := *of(w); ch != nil {
			return ch
		}
		next := *w
		*of(&next) = make(chan struct{})
		if n.watch.CompareAndSwap(w, &next) {
			return *of(&next)
		}
	}
}

// setReplaced wakes everybody who watches n.
func (n *node) setReplaced() {
	w := n.watch.Swap(replaced)
	if w == replaced {
		return
	}
	if w.row != nil {
		close(w.row)
	}
	if w.below != nil {
		close(w.below)
	}
}

// setMoved wakes those who watch the way to the leaf n, which stays in the tree.
func (n *node) setMoved() {
	for {
		w := n.watch.Load()
		if w == replaced || w.below == nil {
			return
		}
		if n.watch.CompareAndSwap(w, &watch{row: w.row}) {
			close(w.below)
			return
		}
	}
}

func label(key []byte) uint16 {
	if len(key) == 0 {
		return 0
	}
	return uint16(key[0]) + 1
}

// search returns the position of the edge with a label, or where it belongs.
func (b *branch) search(label uint16) (int, bool) {
	low, high := 0, len(b.edges)
	for low < high {
		middle := int(uint(low+high) / 2)
		if b.edges[middle].label < label {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, low < len(b.edges) && b.edges[low].label == label
}

// common returns the length of the common beginning of a and b.
func common(a string, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// get returns the row at key, or nil. ws, which may be nil, gets a channel that is closed when this changes.
func (n *node) get(key []byte, ws memdb.WatchSet) any {
	parent := n
	for {
		b, inner := n.value.(*branch)
		if !inner {
			if len(key) > 0 {
				break
			}
			if ws != nil {
				ws.Add(n.watchRow())
			}
			return n.value
		}
		i, found := b.search(label(key))
		if !found {
			break
		}
		e := &b.edges[i]
		parent, n = n, e.node
		if len(key) < len(e.prefix) || string(key[:len(e.prefix)]) != e.prefix {
			break
		}
		key = key[len(e.prefix):]
	}
	if ws != nil {
		ws.Add(n.watchBelow(parent))
	}
	return nil
}

// below returns the node with all rows whose keys begin with prefix, or nil. ws, which may be nil, gets a channel that is closed
// when one of them changes.
func (n *node) below(prefix []byte, ws memdb.WatchSet) (top *node) {
	parent := n
	for top = n; len(prefix) > 0; top = n {
		b, inner := n.value.(*branch)
		if !inner {
			top = nil
			break
		}
		i, found := b.search(label(prefix))
		if !found {
			top = nil
			break
		}
		e := &b.edges[i]
		parent, n = n, e.node
		same := common(e.prefix, prefix)
		if same < len(e.prefix) && same < len(prefix) {
			top = nil
			break
		}
		prefix = prefix[same:]
	}
	if ws != nil {
		ws.Add(n.watchBelow(parent))
	}
	return top
}

// each yields all rows below n by rising key, until yield returns false.
func (n *node) each(yield func(row any) bool) bool {
	b, inner := n.value.(*branch)
	if !inner {
		return yield(n.value)
	}
	for i := range b.edges {
		if !b.edges[i].node.each(yield) {
			return false
		}
	}
	return true
}

// from is each for the rows with a key of at least key.
func (n *node) from(key []byte, yield func(row any) bool) bool {
	if len(key) == 0 {
		return n.each(yield)
	}
	b, inner := n.value.(*branch)
	if !inner {
		return true
	}
	i, _ := b.search(label(key))
	if i == len(b.edges) {
		return true
	}
	e := &b.edges[i]
	same := common(e.prefix, key)
	switch {
	case same == len(e.prefix):
		if !e.node.from(key[same:], yield) {
			return false
		}
	case same == len(key) || e.prefix[same] > key[same]:
		if !e.node.each(yield) {
			return false
		}
	}
	for i++; i < len(b.edges); i++ {
		if !b.edges[i].node.each(yield) {
			return false
		}
	}
	return true
}

// floor returns the row with the greatest key up to key, or nil.
func (n *node) floor(key []byte) any {
	b, inner := n.value.(*branch)
	if !inner {
		return n.value
	}
	i, found := b.search(label(key))
	if found {
		e := &b.edges[i]
		same := common(e.prefix, key)
		switch {
		case same == len(e.prefix):
			if row := e.node.floor(key[same:]); row != nil {
				return row
			}
		case same < len(key) && e.prefix[same] < key[same]:
			return e.node.last()
		}
	}
	if i == 0 {
		return nil
	}
	return b.edges[i-1].node.last()
}

// last returns the row with the greatest key below n.
func (n *node) last() any {
	for {
		b, inner := n.value.(*branch)
		if !inner {
			return n.value
		}
		n = b.edges[len(b.edges)-1].node
	}
}

// longest returns the row whose key is the longest prefix of key, or nil.
func (n *node) longest(key []byte) (row any) {
	for {
		b, inner := n.value.(*branch)
		if !inner {
			return n.value
		}
		if len(b.edges) > 0 && b.edges[0].label == 0 {
			row = b.edges[0].node.value
		}
		i, found := b.search(label(key))
		if !found {
			return row
		}
		e := &b.edges[i]
		if len(key) < len(e.prefix) || string(key[:len(e.prefix)]) != e.prefix {
			return row
		}
		n, key = e.node, key[len(e.prefix):]
	}
}

// writer changes trees for one transaction.
type writer struct {
	id       *watch  // watch of new nodes, which only this transaction can see and may therefore change
	replaced []*node // nodes of earlier transactions
	moved    []*node // leaves of earlier transactions with a new way to them

	// Memory of one reindex after the other.
	positions positions
	moves     []move
}

func (w *writer) newNode(value any) *node {
	n := &node{value: value}
	n.watch.Store(w.id)
	return n
}

// own returns a node with the content of n that w may change, which is n itself if w made it.
func (w *writer) own(n *node) *node {
	if n.watch.Load() == w.id {
		return n
	}
	w.replaced = append(w.replaced, n)
	value := n.value
	if b, inner := value.(*branch); inner {
		value = &branch{slices.Clone(b.edges)}
	}
	return w.newNode(value)
}

// move returns a node with the content of n for another place in the tree. A leaf stays the same, so that those who watch its row
// do not wake.
func (w *writer) move(n *node) *node {
	if _, inner := n.value.(*branch); inner {
		return w.own(n)
	}
	if n.watch.Load() != w.id {
		w.moved = append(w.moved, n)
	}
	return n
}

// put returns the tree n with row at key. tail is a string that ends like key, of which the tree can use a part.
func (w *writer) put(n *node, key []byte, tail string, row any) *node {
	if _, inner := n.value.(*branch); !inner && len(key) > 0 { // the key of n is the beginning of key
		return w.newNode(&branch{[]edge{{node: w.move(n)}, w.leaf(key, tail, row)}})
	}
	n = w.own(n)
	b, inner := n.value.(*branch)
	if !inner {
		n.value = row
		return n
	}
	i, found := b.search(label(key))
	if !found {
		b.edges = slices.Insert(b.edges, i, w.leaf(key, tail, row))
		return n
	}
	e := &b.edges[i]
	same := common(e.prefix, key)
	if same == len(e.prefix) {
		e.node = w.put(e.node, key[same:], tail, row)
		return n
	}
	edges := []edge{{label: uint16(e.prefix[same]) + 1, prefix: e.prefix[same:], node: w.move(e.node)}, w.leaf(key[same:], tail, row)}
	if edges[0].label > edges[1].label {
		edges[0], edges[1] = edges[1], edges[0]
	}
	e.prefix, e.node = e.prefix[:same], w.newNode(&branch{edges})
	return n
}

// leaf returns the edge to a new leaf at the end of key.
func (w *writer) leaf(key []byte, tail string, row any) edge {
	e := edge{label: label(key), node: w.newNode(row)}
	if len(key) <= len(tail) {
		e.prefix = tail[len(tail)-len(key):]
	} else {
		e.prefix = string(key)
	}
	return e
}

// remove returns the tree n without the row at key, which has to exist; nil for an empty tree.
func (w *writer) remove(n *node, key []byte) *node {
	n = w.own(n)
	b, inner := n.value.(*branch)
	if !inner {
		return nil
	}
	i, _ := b.search(label(key))
	e := &b.edges[i]
	if e.node = w.remove(e.node, key[len(e.prefix):]); e.node == nil {
		b.edges = slices.Delete(b.edges, i, i+1)
	} else if rest := e.node.value.(*branch).edges; len(rest) == 1 {
		*e = edge{label: e.label, prefix: e.prefix + rest[0].prefix, node: rest[0].node}
	}
	return n
}
