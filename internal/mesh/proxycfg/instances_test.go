package proxycfg

import (
	"testing"
	"time"
)

func TestInstances_RebuiltServers(t *testing.T) {
	now := time.Now()
	known := RetainedInstances[int]{Now: func() time.Time { return now }}
	for _, answer := range []struct {
		name   string
		found  int
		index  uint64
		hidden bool
		later  time.Duration
		want   int
	}{
		{"before anybody has registered", 0, 5, false, 0, 0},
		{"two are registered", 2, 70, false, time.Hour, 2},
		{"servers were rebuilt", 0, 3, false, time.Hour, 2},
		{"another instance registers", 0, 4, false, time.Minute, 2},
		{"one registers again", 1, 6, false, time.Minute, 1},
		{"it leaves", 0, 7, false, 0, 0},
		{"it is back", 1, 80, false, 0, 1},
		{"it may not be read any more", 0, 7, true, 0, 0},
		{"it may be read", 1, 80, false, 0, 1},
		{"servers were rebuilt again", 0, 3, false, time.Hour, 1},
		{"no instance has registered yet", 0, 3, false, retentionTime, 1},
		{"no instance will register", 0, 3, false, time.Second, 0},
		{"an instance registers", 1, 9, false, time.Hour, 1},
		{"servers were rebuilt once more", 0, 3, false, time.Hour, 1},
	} {
		now = now.Add(answer.later)
		if got := len(known.Update(make([]int, answer.found), answer.index, answer.hidden)); got != answer.want {
			t.Errorf("%s: %d instances, want %d", answer.name, got, answer.want)
		}
	}
}
