package store

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/hashicorp/go-memdb"
	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// TestTxn_SameAsAMap makes many random changes in each transaction, which change pages of indexes in place, and compares this
// transaction and the views before it with maps. Watches have to fire if a result has changed.
func TestTxn_SameAsAMap(t *testing.T) {
	tier.In(t, "ci:long")
	rapid.Check(t, func(t *rapid.T) {
		db, model := Open(pets), map[string]pet{}
		for range rapid.IntRange(1, 12).Draw(t, "transactions") {
			before, beforeModel := db.Txn(false), maps.Clone(model)
			reads := petReads(drawPet(t))
			found, sets := make([]string, len(reads)), make([]memdb.WatchSet, len(reads))
			for i, read := range reads {
				sets[i] = memdb.NewWatchSet()
				found[i] = read(before, sets[i])
			}
			tx := db.Txn(true)
			for range rapid.IntRange(1, 150).Draw(t, "changes") {
				changePets(t, tx, model)
			}
			compare(t, tx, model)
			compare(t, db.Txn(false), beforeModel)
			if rapid.IntRange(0, 3).Draw(t, "abort") == 0 {
				tx.Abort()
				model = maps.Clone(beforeModel)
			} else {
				tx.Commit()
			}
			compare(t, before, beforeModel)
			compare(t, db.Txn(false), model)
			for i, read := range reads {
				if now := read(db.Txn(false), nil); now != found[i] && !fired(sets[i]) {
					t.Fatalf("read %d has changed from %s to %s, and no watch fired", i, found[i], now)
				}
			}
		}
	})
}

// petReads returns reads of the values that p has in the indexes.
func petReads(p pet) []func(tx *Txn, ws memdb.WatchSet) string {
	text := func(rows ...*pet) (all string) {
		for _, row := range rows {
			all += fmt.Sprintf("%p ", row)
		}
		return all
	}
	by := func(ix *Index[pet], s tenancy.Scope, value string) func(tx *Txn, ws memdb.WatchSet) string {
		return func(tx *Txn, ws memdb.WatchSet) string { return text(must(pets.By(tx, ws, ix, s, value))...) }
	}
	one := func(ix *Index[pet], s tenancy.Scope, value string) func(tx *Txn, ws memdb.WatchSet) string {
		return func(tx *Txn, ws memdb.WatchSet) string { return text(must(pets.One(tx, ws, ix, s, value))) }
	}
	return []func(tx *Txn, ws memdb.WatchSet) string{
		by(byFood, p.Scope, "1"), by(byRoot, p.PartitionRoot(), "all"), one(byName, p.Scope, p.name), one(byChip, Global, p.chip),
		func(tx *Txn, ws memdb.WatchSet) string { return text(must(pets.List(tx, ws, wildcard))...) },
		func(tx *Txn, ws memdb.WatchSet) string {
			var rows []*pet
			for _, row := range must(pets.ByFrom(tx, ws, byFood, p.Scope, "2", p.id)) {
				rows = append(rows, row)
			}
			return text(rows...)
		},
	}
}

// changePets puts or deletes a random row in tx and model.
func changePets(t *rapid.T, tx *Txn, model map[string]pet) {
	p := drawPet(t)
	at := p.String() + "/" + p.id
	switch {
	case rapid.IntRange(0, 3).Draw(t, "delete") == 0:
		must(0, pets.Delete(tx, p.Scope, p.id))
		delete(model, at)
	case taken(model, p):
		if err := pets.Put(tx, &p); !errors.Is(err, ErrDuplicateValue) {
			t.Fatalf("put %v: %v", p, err)
		}
	default:
		must(0, pets.Put(tx, &p))
		model[at] = p
	}
}
