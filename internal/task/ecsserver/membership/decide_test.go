package membership

import (
	"testing"
	"time"
)

// Cases that the model reaches too rarely.
func TestDecide_WithoutLeader(t *testing.T) {
	log := func(index uint64, voters ...string) *Log { return &Log{Term: 2, Index: index, Voters: voters} }
	for _, tc := range []struct {
		name       string
		own, other *Log // of a and b; c and d have ended
		external   bool
		want       Action
	}{
		{name: "two of three", own: log(9, "a", "b", "c"), other: log(8, "a", "b", "c"), want: None},
		{name: "a survivor and a new task", own: log(9, "a", "c", "d"), other: &Log{}, want: Halt},
		{name: "the other task has not reported", own: log(9, "a", "c", "d"), want: None},
		{name: "external servers may run", own: log(9, "a", "c", "d"), other: &Log{}, external: true, want: None},
		{name: "only the shorter log has a majority", own: log(9, "a", "c"), other: log(8, "a", "b", "c"), want: Halt},
		{name: "the other voter does not know the candidate", own: log(9, "a", "b", "c"), other: log(5, "b", "c", "d"), want: Halt},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := Record{Epoch: 1, External: tc.external, Members: []Member{{Task: "b", ID: "b", Leaderless: tc.other}, {Task: "c"}, {Task: "d"}}}
			self := Self{Task: "a", ID: "a", Epoch: 1, Phase: Running, Log: tc.own}
			if _, got := Decide(r, self, []string{"c", "d"}, time.Time{}); got != tc.want {
				t.Errorf("Decide() = action %d, want %d", got, tc.want)
			}
		})
	}
}

// Only a leader without external servers clears the mark, which a move from the module servers has left in the record.
func TestDecide_External(t *testing.T) {
	self := Self{Task: "a", ID: "a", Epoch: 1, Phase: Running, HasLeader: true, Log: &Log{}}
	r := Record{Epoch: 1, External: true}
	for _, step := range []struct{ leads, hasExternal, want bool }{{true, true, true}, {false, false, true}, {true, false, false}} {
		self.IsLeader, self.HasExternalServers = step.leads, step.hasExternal
		if r, _ = Decide(r, self, nil, time.Time{}); r.External != step.want {
			t.Errorf("External = %t after %+v", r.External, step)
		}
	}
}
