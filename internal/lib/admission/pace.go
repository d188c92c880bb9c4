package admission

import "runtime"

// paceSlots is the number of goroutines that Pace lets continue while the ready goroutines get the CPU once.
const paceSlots = 128

var paced = make(chan struct{}, paceSlots)

// Pace is called by each of the goroutines that one change wakes. They continue in batches and in order, so raft's messages wait
// for one batch and not for thousands. It never sleeps: the change may be a withdrawal.
func Pace() { pace(paced, runtime.Gosched) }

func pace(slots chan struct{}, yield func()) {
	slots <- struct{}{}
	yield()
	<-slots
}
