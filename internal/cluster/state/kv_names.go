package state

import (
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// KVNames selects names of keys that begin with Prefix, after a given name; "" starts at the beginning. If Separator is
// not empty, all keys with the same text up to the next Separator are returned as one name, which ends with Separator.
type KVNames struct {
	Prefix, Separator string
	After             string
	Limit             int
}

// afterPrefix sorts after every key with the same prefix, since keys are UTF-8.
const afterPrefix = "\xff"

// KVNamesBelow returns names in s that reader may read, by rising name, whether there are more, and the index of the
// response. The cost depends on the limit, not on the number of keys, except for keys that reader may not read. The index
// is as in KVBelow.
func (tx *Tx) KVNamesBelow(ws memdb.WatchSet, s tenancy.Scope, q KVNames, reader KeyFilter) (names []string, more bool, index uint64, err error) {
	if !reader.reads(s, q.Prefix, true) {
		return nil, false, 1, nil
	}
	if _, err := pairs.Below(tx.db, ws, s, q.Prefix); err != nil {
		return nil, false, 0, err
	}
	deleted, err := tx.deletionIndexBelow(s, q.Prefix, reader)
	if err != nil {
		return nil, false, 0, err
	}
	if index, err = tx.firstIndex(s); err != nil {
		return nil, false, 0, err
	}
	index = max(index, deleted)
	from := q.Prefix
	if q.After != "" {
		_, from = q.name(q.After)
	}
	for {
		p, err := pairs.From(tx.db, s, max(from, q.Prefix))
		if err != nil || p == nil || !strings.HasPrefix(p.Key, q.Prefix) {
			return names, false, index, err
		}
		name, next := q.name(p.Key)
		switch {
		case !reader.reads(s, p.Key, false):
			if from = p.Key + "\x00"; !reader.reads(s, name, true) {
				from = next
			}
			continue
		case len(names) == q.Limit:
			return names, true, max(index, p.ModifyIndex), nil
		}
		names, index, from = append(names, name), max(index, p.ModifyIndex), next
	}
}

// name returns the name for a key, and the key at which the next name begins.
func (q *KVNames) name(key string) (name, next string) {
	if q.Separator != "" && strings.HasPrefix(key, q.Prefix) {
		if i := strings.Index(key[len(q.Prefix):], q.Separator); i >= 0 {
			name = key[:len(q.Prefix)+i+len(q.Separator)]
			return name, name + afterPrefix
		}
	}
	return key, key + "\x00"
}
