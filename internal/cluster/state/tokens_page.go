package state

import (
	"iter"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// TokensAfter returns at most limit of the tokens of s that f and keep select, after a position in the list; "" is the
// start. next is the position for the following page, "" after the last token. Within a namespace tokens are sorted by
// accessor. A position stays valid while tokens are created and deleted, and identifies a returned token, so it reveals
// no token that keep rejects.
func (tx *Tx) TokensAfter(ws memdb.WatchSet, s tenancy.Scope, f TokenFilter, after string, limit int, keep func(*acl.Token) bool) (rows []*acl.Token, next string, err error) {
	all, err := tx.tokensFrom(ws, s, f, after)
	if err != nil {
		return nil, "", err
	}
	last := ""
	for place, t := range all {
		if !keep(t) {
			continue
		}
		if len(rows) == limit {
			return rows, last, nil
		}
		rows, last = append(rows, t), place
	}
	return rows, "", nil
}

// tokensFrom yields tokens with their positions.
func (tx *Tx) tokensFrom(ws memdb.WatchSet, s tenancy.Scope, f TokenFilter, after string) (iter.Seq2[string, *acl.Token], error) {
	ix, value := f.index()
	if ix == nil {
		return tokens.rows.ListFrom(tx.db, ws, s, after)
	}
	scopes, err := tx.indexScopes(ws, s, f)
	if err != nil {
		return nil, err
	}
	namespace, order, _ := strings.Cut(after, "/")
	var parts []iter.Seq2[string, *acl.Token]
	for _, at := range scopes {
		from := ""
		switch {
		case at.Namespace < namespace:
			continue
		case at.Namespace == namespace:
			from = order
		}
		part, err := tokens.rows.ByFrom(tx.db, ws, ix, at, value, from)
		if err != nil {
			return nil, err
		}
		parts = append(parts, func(yield func(string, *acl.Token) bool) {
			for order, t := range part {
				if (s.Namespace == tenancy.Wildcard || t.Scope == s) && !yield(at.Namespace+"/"+order, t) {
					return
				}
			}
		})
	}
	return chain(parts), nil
}

// chain yields the elements of all parts in order.
func chain[R any](parts []iter.Seq2[string, R]) iter.Seq2[string, R] {
	return func(yield func(string, R) bool) {
		for _, part := range parts {
			for place, row := range part {
				if !yield(place, row) {
					return
				}
			}
		}
	}
}
