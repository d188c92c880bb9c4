package fsm

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return []Command{oldQuery}, []sample{
			{113, QuerySet{Query: fullQuery}, true},
			{114, QueryDelete{ID: "q-old", IfIndex: 48}, true},
		}
	})
	recordedLogs["format-1-queries"] = func() [][]Command {
		return [][]Command{
			{oldQuery}, {QuerySet{Query: fullQuery}}, {QuerySet{Query: state.Query{ID: "q-gone", Name: "gone"}}}, {QueryDelete{ID: "q-gone", IfIndex: 13}},
		}
	}
	generators[113] = func(r *random) Command {
		q := state.Query{ID: r.id("q"), Name: pick(r, "", r.name()), Template: state.QueryTemplate{Type: pick(r, "", "name_prefix_match")}}
		if s := one[kv.Session](r, state.TableSessions); s != nil && r.maybe() {
			q.Session = s.ID
		}
		c := QuerySet{Query: q}
		if old := one[state.Query](r, state.TableQueries); old != nil && r.maybe() {
			c.Query.ID, c.IfIndex = old.ID, old.ModifyIndex
		}
		return c
	}
	generators[114] = func(r *random) Command {
		if old := one[state.Query](r, state.TableQueries); old != nil {
			return QueryDelete{ID: old.ID, IfIndex: old.ModifyIndex}
		}
		return QueryDelete{ID: r.id("q")}
	}
}

var (
	oldQuery  = QuerySet{Query: state.Query{ID: "q-old", Name: "Old", Service: state.QueryService{Service: "web"}}}
	fullQuery = state.Query{
		ID: "q-new", Name: "geo-", Token: "s0", DNS: state.QueryDNS{TTL: "10s"},
		Template: state.QueryTemplate{Type: "name_prefix_match", Regexp: "^geo-(.*)$", RemoveEmptyTags: true},
		Service: state.QueryService{
			Service: "${match(1)}", SamenessGroup: "g", Namespace: "team", Partition: "east", OnlyPassing: true, IgnoreCheckIDs: []string{"c"},
			Near: "_agent", Tags: []string{"v1", "!old"}, NodeMeta: map[string]string{"a": "b"}, ServiceMeta: map[string]string{"c": "d"}, Connect: true,
			Failover: state.QueryFailover{NearestN: 1, Datacenters: []string{"dc2"}, Targets: []state.QueryTarget{{Peer: "p", Datacenter: "dc3", Partition: "x", Namespace: "y"}}},
		},
	}
)

func TestQuerySet_UniqueName(t *testing.T) {
	m := newMachine()
	m.apply(t, oldQuery)
	set := func(q state.Query, index uint64) error { return m.apply(t, QuerySet{Query: q, IfIndex: index})[0] }
	template := state.QueryTemplate{Type: "name_prefix_match"}
	for _, tc := range []struct {
		name  string
		query state.Query
		index uint64
		text  string // "" for no error
	}{
		{"in another case", state.Query{ID: "q1", Name: "OLD"}, 0, "name 'OLD' aliases an existing query name"},
		{"the same one", state.Query{ID: "q-old", Name: "old"}, 11, ""},
		{"the same one, changed meanwhile", state.Query{ID: "q-old", Name: "old"}, 11, ErrChanged.Error()},
		{"a new one that is there", state.Query{ID: "q-old", Name: "x"}, 0, ErrChanged.Error()},
		{"no name", state.Query{ID: "q2"}, 0, ""},
		{"no name again", state.Query{ID: "q3"}, 0, ""},
		{"a template for all names", state.Query{ID: "q4", Template: template}, 0, ""},
		{"another template for all names", state.Query{ID: "q5", Template: template}, 0, "name '' aliases an existing query name"},
		{"a session that is not there", state.Query{ID: "q6", Session: firstSession}, 0, `invalid session "` + firstSession + `"`},
	} {
		if err := set(tc.query, tc.index); tc.text == "" && err != nil || tc.text != "" && (err == nil || err.Error() != tc.text || errs.KindOf(err) == errs.Internal) {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

func TestQuery_SessionEnds(t *testing.T) {
	m := setUp(t)
	for i, session := range []string{firstSession, secondSession, ""} {
		q := state.Query{ID: fmt.Sprint("q", i), Name: fmt.Sprint("n", i), Session: session}
		if err := m.apply(t, QuerySet{Query: q})[0]; err != nil {
			t.Fatal(err)
		}
	}
	m.apply(t, SessionDestroy{Scope: tenancy.Default, ID: firstSession})
	for i, left := range []bool{false, true, true} {
		if q, err := m.store.Read().Query(nil, fmt.Sprint("q", i)); err != nil || (q != nil) != left {
			t.Errorf("query %d is there: %v, %v", i, q != nil, err)
		}
	}
	if got := m.store.Read().LastIndex(state.TableQueries); got != m.index {
		t.Errorf("changed at %d, not %d", got, m.index)
	}
}
