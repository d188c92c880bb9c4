//go:build ci || release

package controlplane

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// absent is the value of an object that does not exist.
const absent = ""

// period is the time from a request to its response. A zero end is the future.
type period struct{ start, end time.Time }

func (p period) endedBefore(moment time.Time) bool { return !p.end.IsZero() && p.end.Before(moment) }

func (p period) overlaps(other period) bool {
	return !p.endedBefore(other.start) && !other.endedBefore(p.start)
}

func (p period) String() string {
	const layout = "15:04:05.000"
	if p.end.IsZero() {
		return "since " + p.start.Format(layout)
	}
	return p.start.Format(layout) + " to " + p.end.Format(layout)
}

// outcome is what a client knows about its write.
type outcome string

const (
	uncertain    outcome = "uncertain" // it is under way, has got an error, or has overlapped a restore or its snapshot
	acknowledged outcome = "acknowledged"
	undone       outcome = "undone by a restore"
)

// change is a write that gives an object a value.
type change struct {
	period
	value   string
	outcome outcome
}

// ledger is the clients' own record of their writes, from which it computes the values that each object may have. The writes of an
// object follow one another, and none follows one that has failed, since that could still take effect.
type ledger struct {
	mu      sync.Mutex
	objects map[string][]*change // by a name that begins with the kind of object
}

// write sends a request that gives one value to some objects, and reports whether it was acknowledged.
func (l *ledger) write(value string, send func() error, objects ...string) bool {
	c := &change{period: period{start: time.Now()}, value: value, outcome: uncertain}
	l.mu.Lock()
	for _, name := range objects {
		l.objects[name] = append(l.objects[name], c)
	}
	l.mu.Unlock()

	err := send()

	l.mu.Lock()
	defer l.mu.Unlock()
	c.end = time.Now()
	if err == nil {
		c.outcome = acknowledged
	}
	return err == nil
}

// rewind follows a restore that has taken effect. Writes from between the snapshot and the restore must be gone. Those that have
// overlapped one of the two may be on either side of it.
func (l *ledger) rewind(snapshot, restore period) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, changes := range l.objects {
		for _, c := range changes {
			switch {
			case c.outcome != acknowledged:
			case c.overlaps(snapshot), c.overlaps(restore):
				c.outcome = uncertain
			case c.start.After(snapshot.end) && c.endedBefore(restore.start):
				c.outcome = undone
			}
		}
	}
}

// violations describes each object whose value is impossible in a read that began at a time.
func (l *ledger) violations(values map[string]string, readAt time.Time) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(l.objects)) {
		if slices.Contains(possibleValues(l.objects[name], readAt), values[name]) {
			continue
		}
		line := fmt.Sprintf("%s is %q", name, values[name])
		for _, c := range l.objects[name] {
			line += fmt.Sprintf("; the write of %q (%v) is %s", c.value, c.period, c.outcome)
		}
		lines = append(lines, line)
	}
	return lines
}

func possibleValues(changes []*change, readAt time.Time) []string {
	values := []string{absent}
	for _, c := range changes {
		switch {
		case c.outcome == undone:
		case c.outcome == acknowledged && c.endedBefore(readAt):
			values = []string{c.value}
		default:
			values = append(values, c.value)
		}
	}
	return values
}

// count returns the number of writes with an outcome, by kind of object. A transaction counts for each of its keys.
func (l *ledger) count(o outcome) map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[string]int{}
	for name, changes := range l.objects {
		kind, _, _ := strings.Cut(name, "/")
		for _, c := range changes {
			if c.outcome == o {
				counts[kind]++
			}
		}
	}
	return counts
}
