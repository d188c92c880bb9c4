package store

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"
)

// TestTxn_ConcurrentReaders reads while transactions replace all rows in place, add neighbours of rows and remove them. Each view has to
// show one transaction, and each reader is woken until it has seen the last one.
func TestTxn_ConcurrentReaders(t *testing.T) {
	const rows, transactions = 100, 300
	db := open(t)
	write := func(version int) {
		tx := db.Txn(true)
		defer tx.Commit()
		for i := range rows {
			must(0, pets.Put(tx, &pet{Scope: home, id: fmt.Sprint(i), name: fmt.Sprintf("%d of %d", i, version), foods: []string{fmt.Sprint(version)}}))
		}
		if neighbour := "50x"; version%2 == 0 { // changes the way to a row
			must(0, pets.Put(tx, &pet{Scope: home, id: neighbour, name: neighbour, foods: []string{fmt.Sprint(version)}}))
		} else {
			must(0, pets.Delete(tx, home, neighbour))
		}
	}
	write(0)
	reads := map[string]func(tx *Txn, ws memdb.WatchSet) []*pet{
		"row":   func(tx *Txn, ws memdb.WatchSet) []*pet { return []*pet{must(pets.Get(tx, ws, home, "50"))} },
		"list":  func(tx *Txn, ws memdb.WatchSet) []*pet { return must(pets.List(tx, ws, home)) },
		"index": func(tx *Txn, ws memdb.WatchSet) []*pet { return must(pets.By(tx, ws, byRoot, home, "all"))[:rows] },
		"missing value": func(tx *Txn, ws memdb.WatchSet) []*pet {
			last := must(pets.One(tx, ws, byName, home, fmt.Sprintf("7 of %d", transactions)))
			if last == nil {
				return nil
			}
			return []*pet{last}
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var readers sync.WaitGroup
	for name, read := range reads {
		readers.Go(func() {
			for {
				tx, ws := db.Txn(false), memdb.NewWatchSet()
				found := read(tx, ws)
				for _, p := range found {
					if p.foods[0] != found[0].foods[0] {
						t.Errorf("%s: a view shows the transactions %s and %s", name, found[0].foods[0], p.foods[0])
						return
					}
				}
				if len(found) > 0 && found[0].foods[0] == fmt.Sprint(transactions) {
					return
				}
				if err := ws.WatchCtx(ctx); err != nil {
					t.Errorf("%s: not woken: %v", name, err)
					return
				}
			}
		})
	}
	for version := range transactions {
		write(version + 1)
	}
	readers.Wait()
}
