package statecheck

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
)

func TestDecide(t *testing.T) {
	// A server is a letter for its state or - for no response, then n for a nonvoter and i for an inherited state. The first leads.
	for _, tc := range []struct{ name, servers, want, source string }{
		{"a single server", "a", "equal", "0"},
		{"all are equal", "a a a", "equal equal equal", "0"},
		{"a follower differs", "a b a", "equal different equal", "0"},
		{"the leader differs", "b a a", "different equal equal", "1"},
		{"two of five differ", "a b a c a", "equal different equal different equal", "0"},
		{"three states", "a b c", "conflict conflict conflict", ""},
		{"two servers", "a b", "conflict conflict", ""},
		{"two against two", "a a b b", "conflict conflict conflict conflict", ""},
		{"a server is down", "a - a", "equal unknown equal", "0"},
		{"a server is down and two differ", "a - b", "conflict unknown conflict", ""},
		{"most responses are no majority", "a a b - -", "conflict conflict conflict unknown unknown", ""},
		{"only the leader responds", "a - -", "equal unknown unknown", "0"},
		{"a nonvoter differs", "a bn", "equal different", "0"},
		{"nonvoters outvote nobody", "a bn bn", "equal different different", "0"},
		{"a nonvoter breaks no tie", "a b an", "conflict conflict conflict", ""},
		{"an upgrade without differences", "ai ai ai", "equal equal equal", "0"},
		{"an upgrade with a minority", "bi ai ai", "inherited equal equal", "1"},
		{"an upgrade with three states", "ai bi ci", "equal inherited inherited", "0"},
		{"an upgrade of two servers", "ai bi", "equal inherited", "0"},
		{"a new server has applied the old log", "a a bi", "equal equal inherited", "0"},
		{"a confirmed state has precedence", "bi a", "inherited equal", "1"},
		{"an upgrade waits for the voter that can outvote the leader", "bi ai -", "unknown unknown unknown", ""},
		{"a restart has replayed the end of an upgrade", "b ai -", "unknown unknown unknown", ""},
		{"an upgrade with a majority waits for nobody", "ai ai ai bi -", "equal equal equal inherited unknown", "0"},
		{"an upgrade hides no conflict", "ai b c", "conflict conflict conflict", ""},
	} {
		var r Report
		for i, word := range strings.Fields(tc.servers) {
			s := Server{ID: string(rune('0' + i)), Leader: i == 0, Voter: !strings.Contains(word, "n"), Status: Unknown}
			if word != "-" {
				s.hashes, s.inherited = state.Hashes{"kv": word[:1], "nodes": "same"}, strings.Contains(word, "i")
				s.Hash = s.hashes.Sum()
			}
			r.Servers = append(r.Servers, s)
		}
		r.decide()
		var got []string
		for _, s := range r.Servers {
			got = append(got, string(s.Status))
			if tables := strings.Join(s.Tables, " "); s.Status == Different && tables != "kv" {
				t.Errorf("%s: server %s differs in %q, want kv", tc.name, s.ID, tables)
			}
		}
		source := ""
		if sources := r.sources(); len(sources) > 0 {
			source = sources[0].ID
		}
		equal := strings.Count(tc.want, "equal") == len(got)
		if strings.Join(got, " ") != tc.want || source != tc.source || r.Equal != equal {
			t.Errorf("%s: %q, source %q, equal %t; want %q, source %q, equal %t", tc.name, got, source, r.Equal, tc.want, tc.source, equal)
		}
	}
}
