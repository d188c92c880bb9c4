package importconsul

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/configentry"
)

// freeNames gives a temporary name to each object whose present name another rejected change needs, as after a swap.
func (c *cluster) freeNames(ctx context.Context, failed []*change, existing map[ref]*object) error {
	needed := map[ref]ref{}
	for _, f := range failed {
		if f.sign != remove && f.hasUniqueName() {
			needed[f.nameRef()] = f.ref
		}
	}
	return forEachLimit(ctx, parallelWrites, failed, func(ctx context.Context, f *change) error {
		if f.sign != update || !f.hasUniqueName() {
			return nil
		}
		if other, ok := needed[existing[f.ref].nameRef()]; !ok || other == f.ref {
			return nil
		}
		renamed, content := *f.object, f.fields()
		content["Name"] = recordName + "-" + uuid.New()
		renamed.body = encode(content)
		if err := c.writeObject(ctx, &change{sign: update, object: &renamed}); !rejected(err) {
			return err
		}
		return nil
	})
}

// writeTogether writes rejected config entries in one transaction, since some are valid only together, such as a resolver and a
// splitter with a new subset. It leaves out those that the transaction rejects too.
func (c *cluster) writeTogether(ctx context.Context, failed []*change) error {
	byEntry := map[ref][]*change{}
	for _, f := range failed {
		if f.entry != nil && !f.needsID() {
			byEntry[f.holder()] = append(byEntry[f.holder()], f)
		}
	}
	batches := slices.SortedFunc(maps.Values(byEntry), func(a, b []*change) int { return strings.Compare(a[0].id, b[0].id) })
	var ops []configentry.TxnOp
	for _, batch := range batches {
		stored, err := c.storedEntry(ctx, batch[0].object)
		if err != nil {
			return err
		}
		verb, entry := configentry.VerbSet, edited(stored, batch)
		if entry == nil {
			verb, entry = configentry.VerbDelete, fields{"Kind": batch[0].entry["Kind"], "Name": batch[0].entry["Name"]}
		}
		ops = append(ops, configentry.TxnOp{Verb: verb, Index: new(uint64(stored.modifyIndex())), Entry: scoped(batch[0].object, entry)})
	}
	for len(ops) > 1 {
		err := c.do(ctx, request{method: http.MethodPut, path: "config-txn", body: encode(ops)}, nil)
		if err == nil {
			for _, f := range slices.Concat(batches...) {
				f.err, f.done = nil, true
			}
		}
		if !rejected(err) {
			return err
		}
		n := firstRejected(err)
		if n < 0 || n >= len(ops) {
			break // the changes keep their own errors
		}
		ops, batches = slices.Delete(ops, n, n+1), slices.Delete(batches, n, n+1)
	}
	return nil
}

// firstRejected returns the operation of a transaction's first error, or -1. The text of the response may be truncated.
func firstRejected(err error) int {
	var status *statusError
	if !errors.As(err, &status) || status.code != http.StatusConflict {
		return -1
	}
	_, list, _ := strings.Cut(status.text, "[")
	first := configentry.TxnMessage{OpIndex: -1}
	_ = json.NewDecoder(strings.NewReader(list)).Decode(&first)
	return first.OpIndex
}
