package state

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/model/catalog"
)

func TestServiceNames_DeleteInstancesWithOwnTags(t *testing.T) {
	for name, remove := range map[string]func(*Tx) error{
		"node": func(tx *Tx) error { return tx.DeleteNode(otherNS.Partition, "n1") },
		"namespace": func(tx *Tx) error {
			_, err := tx.removeInstances(otherNS, 1<<20)
			return err
		},
	} {
		allocated := func(count int) uint64 {
			s := newStore(t)
			write(t, s, 10, func(tx *Tx) error {
				must(0, tx.PutNode(catalog.Node{Node: "n1", Scope: home}))
				for i := range count {
					must(0, tx.PutInstance(instance(otherNS, "n1", fmt.Sprint(i), "web", fmt.Sprint("task-", i))))
				}
				return nil
			})
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			write(t, s, 11, remove)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if few, many := allocated(500), allocated(2000); many > 6*few {
			t.Errorf("deleting a %s allocates %d bytes for 500 instances and %d for 2,000, want linear growth", name, few, many)
		}
	}
}

// Servers of earlier releases delete one instance after the other, and must reach the same state.
func TestDeleteTogether_SameState(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var rows []catalog.Instance
		for id := range rapid.IntRange(1, 8).Draw(rt, "instances") {
			service := rapid.SampledFrom([]string{"web", "Web", "api"}).Draw(rt, "service")
			tags := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 0, 3).Draw(rt, "tags")
			rows = append(rows, instance(home, "n1", fmt.Sprint(id), service, tags...))
		}
		deleted := rows[:rapid.IntRange(0, len(rows)).Draw(rt, "deleted")]
		content := func(together bool) []any {
			s := newStore(t)
			write(t, s, 10, func(tx *Tx) error {
				must(0, tx.PutNode(catalog.Node{Node: "n1", Scope: home}))
				for _, i := range rows {
					must(0, tx.PutInstance(i))
				}
				return nil
			})
			write(t, s, 11, func(tx *Tx) error {
				deletions := func() error {
					for _, i := range deleted {
						must(0, tx.DeleteInstance(i.Scope, i.Node, i.ID))
					}
					return nil
				}
				if together {
					return tx.DeleteTogether(deletions)
				}
				return deletions()
			})
			all := []any{s.Read().Meta()}
			for _, table := range tables {
				all = slices.AppendSeq(all, must(s.Read().Rows(table)))
			}
			return all
		}
		if got, want := content(true), content(false); !reflect.DeepEqual(got, want) {
			rt.Errorf("state = %+v, want %+v", got, want)
		}
	})
}
