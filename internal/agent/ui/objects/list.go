package objects

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// pageSize is the number of rows on a page of a list.
const pageSize = 50

// list is one page of a list or of a search result.
type list[T any] struct {
	Rows  []T
	Find  string // search text
	All   int    // length of the list; 0 if unknown
	Found int
	From  int // number of the first row, from 1
	// Before and After are the addresses of the previous and the next page, "" for none. First is the address of the
	// first page; it is set if the address of the previous page is unknown.
	First, Before, After string
	Tabs                 []tab // the parts of a list that is divided
}

// tab is a link to a part of a list.
type tab struct {
	Name, Link string
	Count      int
	Current    bool
}

// compareNames orders names alphabetically, ignoring case.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(strings.ToLower(a), strings.ToLower(b)), cmp.Compare(a, b))
}

// To returns the number of the last row.
func (l *list[T]) To() int { return l.From + len(l.Rows) - 1 }

// EmptyText explains an empty page.
func (l *list[T]) EmptyText(what string) string {
	switch {
	case l.After != "":
		return "Only some of the " + what + " were searched, and none of them match. Select Next to search more."
	case l.First != "":
		return "There are no more " + what + " that you may view."
	case l.Find != "" && l.All > 0:
		return "No " + what + " match “" + l.Find + "”."
	case l.Tabs != nil:
		return "There are no " + what + " of this kind."
	}
	return "There are no " + what + " that you may view."
}

// paginate returns the requested page of the rows that contain the search text. Pairs are additional query parameters for
// the addresses of other pages.
func paginate[T any](r *frame.Request, all []T, text func(T) string, pairs ...any) *list[T] {
	l := &list[T]{Find: strings.TrimSpace(r.Get("find")), All: len(all)}
	found := all
	if l.Find != "" {
		found = nil
		for _, one := range all {
			if hasText(text(one), l.Find) {
				found = append(found, one)
			}
		}
	}
	l.Found = len(found)
	from, _ := strconv.Atoi(r.Get("from"))
	from = min(max(from, 1), max(l.Found, 1))
	l.From = from
	to := min(from-1+pageSize, l.Found)
	l.Rows = found[from-1 : to]
	part := func(from int) string {
		return r.Link(r.PagePath(), append([]any{"find", l.Find, "from", from}, pairs...)...)
	}
	if from > 1 {
		l.Before = part(max(from-pageSize, 1))
	}
	if to < l.Found {
		l.After = part(to + 1)
	}
	return l
}

// Limits of one search in a list that the API returns in parts. The user can continue the search.
const (
	searchStep  = 500
	searchSteps = 40
)

// paginateQuery is paginate for lists of any length: it reads only a part from the API, starting at the parameter "after". Row
// returns the row to show and its text for the search.
func paginateQuery[T, R any](r *frame.Request, path string, query url.Values, row func(T) (R, string), pairs ...any) (*list[R], error) {
	l := &list[R]{Find: strings.TrimSpace(r.Get("find")), From: 1}
	step, steps, seen, begin := pageSize, 1, 0, r.Get("after")
	if l.Find != "" {
		step, steps = searchStep, searchSteps
	}
	query.Set("limit", strconv.Itoa(step))
	for r.Next = begin; steps > 0 && len(l.Rows) < pageSize; steps-- {
		query.Set("after", r.Next)
		q := r.Follow()
		if r.Next != begin {
			q.WaitIndex = 0 // only the first read blocks
		}
		r.Next = ""
		var found []T
		if _, err := r.Client.Raw().Query(path, &found, frame.WithQuery(q, query)); err != nil && !frame.IsNotFound(err) {
			return nil, err
		}
		seen += len(found)
		for _, one := range found {
			if shown, text := row(one); hasText(text, l.Find) {
				l.Rows = append(l.Rows, shown)
			}
		}
		if r.Next == "" {
			break
		}
	}
	part := func(after string) string {
		return r.Link(r.PagePath(), append([]any{"find", l.Find, "after", after}, pairs...)...)
	}
	if r.Next != "" {
		l.After = part(r.Next)
	}
	if begin != "" {
		l.First = part("")
	} else if r.Next == "" {
		l.All, l.Found = seen, len(l.Rows)
	}
	return l, nil
}
