package balancer

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// eachService runs a test for 1 to 50 callers and 1 to 10 tasks with each protocol. The service gets 2 to 40 calls a second, so that
// some callers make one in a minute.
func eachService(test func(name string, w *world, tasks int)) {
	seed := uint64(0)
	for _, callers := range []int{1, 2, 3, 6, 12, 25, 50} {
		for tasks := 1; tasks <= 10; tasks++ {
			for _, p := range protocols {
				seed++
				w := newWorld(seed, tasksOf("old", tasks, 0))
				rate := 2 * math.Pow(20, w.random.Float64())
				clients := []int{1, 1, 4}[w.random.IntN(3)]
				regular := w.random.IntN(2) == 0
				for range callers {
					own := rate / float64(callers) * (0.5 + w.random.Float64())
					w.addCaller(load{protocol: p, clients: clients, rate: own, regular: regular})
				}
				test(fmt.Sprintf("%d callers with %d clients, %d tasks, %s, %.1f calls/s", callers, clients, tasks, p, rate), w, tasks)
			}
		}
	}
}

func TestSimulation_SharesOfTasks(t *testing.T) {
	tier.In(t, "ci:long")
	worst := 0.0
	eachService(func(name string, w *world, tasks int) {
		w.run(5 * time.Minute)
		for _, instance := range tasksOf("old", tasks, 0) {
			times := w.share(instance) * float64(tasks)
			worst = max(worst, times)
			if times > 1.5 || times < 0.5 {
				t.Errorf("%s: %s gets %.2f times its share", name, instance.Address, times)
			}
		}
	})
	t.Logf("a task gets at most %.2f times its share", worst)
}

func TestSimulation_Probation(t *testing.T) {
	tier.In(t, "ci:long")
	least, most := 1.0, 0.0
	eachService(func(name string, w *world, tasks int) {
		w.run(time.Minute)
		canary := tasksOf("new", 1+w.random.IntN(tasks), 10)
		hangs := w.random.IntN(4) == 0
		w.setInstances(tasksOf("old", tasks, 90), canary)
		for _, instance := range canary {
			w.tasks[instance.Address].hangs = hangs
		}
		w.run(90 * time.Second)

		got := w.share(canary...)
		least = min(least, got)
		most = max(most, got)
		if got < 0.05 || got > 0.2 {
			t.Errorf("%s, hangs: %t: the canary gets %.1f %% of the calls", name, hangs, 100*got)
		}
	})
	t.Logf("the canary gets %.1f to %.1f %% of the calls", 100*least, 100*most)
}

// Four of the six callers are too many for one task.
func TestSimulation_TasksWithCapacity(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(100) {
		for _, p := range protocols {
			w := newWorld(seed, tasksOf("old", 3, 0))
			for _, task := range w.tasks {
				task.capacity = 20
			}
			for range 6 {
				w.addCaller(load{protocol: p, clients: 1, rate: 6, regular: true})
			}
			w.run(30 * time.Second)
			if w.timeouts > 0 {
				t.Errorf("seed %d, %s: %d calls time out", seed, p, w.timeouts)
			}
		}
	}
}

// At 40 requests a second, any 10 s have the shares, with few moves.
func TestSimulation_AnyWindow(t *testing.T) {
	tier.In(t, "ci:long")
	for _, p := range protocols {
		for _, clients := range []int{1, 2, 4, 50} {
			for _, percent := range []int{1, 10, 25, 50, 90} {
				canary := tasksOf("new", 1, percent)
				w := newWorld(1, tasksOf("old", 1, 100-percent), canary)
				w.addCaller(load{protocol: p, clients: clients, rate: 40, regular: true})
				w.run(10 * time.Second)
				for range 10 {
					w.run(10 * time.Second)
					if got := 100 * w.share(canary...); math.Abs(got-float64(percent)) > 3 || w.moves > 30 {
						t.Errorf("%d clients, %s: %.1f %% with %d moves, want %d %%", clients, p, got, w.moves, percent)
					}
				}
			}
		}
	}
}

// The connections of a busy pool spread once, and do not swing between the tasks.
func TestSimulation_ScaleOutUnderLoad(t *testing.T) {
	tier.In(t, "ci:long")
	for _, p := range []protocol{keepAlive, multiplexed} {
		w := newWorld(1, tasksOf("old", 1, 0))
		w.addBusyCaller(p, 32)
		w.run(10 * time.Second)
		w.setInstances(tasksOf("old", 3, 0))
		w.run(4 * time.Second)
		moves := w.moves
		for range 50 {
			w.run(200 * time.Millisecond)
			moves += w.moves
			for _, instance := range tasksOf("old", 3, 0) {
				if got := w.share(instance); got < 0.25 || got > 0.42 {
					t.Fatalf("%s: %s gets %.0f %% of the calls, want a third", p, instance.Address, 100*got)
				}
			}
		}
		if moves > 32 {
			t.Errorf("%s: %d moves of 32 connections", p, moves)
		}
	}
}

func TestSimulation_RateOfMoves(t *testing.T) {
	tier.In(t, "ci:long")
	for _, p := range []protocol{keepAlive, multiplexed} {
		for _, rate := range []float64{0.5, 5, 50, 500} {
			for _, tasks := range []int{1, 2, 10} {
				for _, clients := range []int{1, 3, 30} {
					w := newWorld(1, tasksOf("old", tasks, 0))
					w.addCaller(load{protocol: p, clients: clients, rate: rate})
					w.run(20 * time.Second)
					w.run(time.Minute)
					got := float64(w.moves) / 60
					if limit := min(rate/2, 2.5, 2*float64(tasks-1)); got > limit {
						t.Errorf("%d clients, %s, %v calls/s, %d tasks: %.2f moves a second, want at most %v", clients, p, rate, tasks, got, limit)
					}
				}
			}
		}
	}
}

// All calls of a burst are on the channel before its client has seen the GOAWAY.
func TestSimulation_Bursts(t *testing.T) {
	canary := tasksOf("new", 2, 10)
	w := newWorld(1, tasksOf("old", 3, 90), canary)
	w.addCaller(load{protocol: multiplexed, clients: 1, rate: 10, burst: 150, regular: true})
	w.run(20 * time.Minute)
	if got := w.share(canary...); got < 0.05 || got > 0.2 {
		t.Errorf("the canary gets %.1f %% of the calls, want a tenth", 100*got)
	}
}

func TestSimulation_LongStreams(t *testing.T) {
	tasks := tasksOf("old", 3, 0)
	w := newWorld(1, tasks)
	w.addCaller(load{protocol: multiplexed, clients: 1, rate: 10, stream: time.Hour})
	w.run(time.Hour)
	if got := w.callers[0].draining; got > 200 || w.share(tasks[0]) < 0.25 {
		t.Errorf("36,000 streams have %d connections, and a task has %.0f %% of them", got, 100*w.share(tasks[0]))
	}
}

// Round robin by request would fail a third of the calls.
func TestSimulation_TaskHangs(t *testing.T) {
	tier.In(t, "ci:long")
	for _, p := range []protocol{keepAlive, multiplexed} {
		for seed := range uint64(20) {
			tasks := tasksOf("old", 3, 0)
			w := newWorld(seed, tasks)
			w.addCaller(load{protocol: p, clients: 1 + int(seed%4), rate: 20})
			w.run(20 * time.Second)
			w.tasks["old0"].hangs = true
			w.run(2 * time.Minute)
			if got := w.share(tasks[0]); got > 0.05 {
				t.Errorf("seed %d, %s: the task that hangs gets %.1f %% of the calls", seed, p, 100*got)
			}

			w.tasks["old0"].hangs = false
			w.run(memory)
			w.run(20 * time.Second)
			if got := w.share(tasks[0]); got < 0.25 || got > 0.42 {
				t.Errorf("seed %d, %s: the task gets %.0f %% of the calls after its recovery, want a third", seed, p, 100*got)
			}
		}
	}
}

// Equal shares would take nearly all connections of a pool to the slow task. The oracle is a pool that leaves a third there.
func TestSimulation_SlowTask(t *testing.T) {
	tier.In(t, "ci:long")
	for _, p := range []protocol{keepAlive, multiplexed} {
		for _, delay := range []time.Duration{50 * time.Millisecond, 900 * time.Millisecond} {
			tasks := tasksOf("old", 3, 0)
			w := newWorld(1, tasks)
			w.addBusyCaller(p, 6)
			w.run(10 * time.Second)
			before := w.tasks["old1"].calls + w.tasks["old2"].calls
			w.tasks["old0"].delay = delay
			w.run(10 * time.Second)
			if got := w.tasks["old1"].calls + w.tasks["old2"].calls; got < before*9/10 {
				t.Errorf("%s, a delay of %v: the other tasks get %d calls, want %d as before", p, delay, got, before)
			}

			w.tasks["old0"].delay = 0
			w.run(10 * time.Second)
			if got := w.share(tasks[0]); got < 0.25 || got > 0.42 {
				t.Errorf("%s, a delay of %v: the task gets %.0f %% of the calls after its recovery, want a third", p, delay, 100*got)
			}
		}
	}
}

func TestSimulation_QuietAfterBusy(t *testing.T) {
	canary := tasksOf("new", 1, 10)
	for seed := range uint64(10) {
		w := newWorld(seed, tasksOf("old", 1, 90), canary)
		c := &client{world: w, balancer: w.newCaller(), load: load{protocol: multiplexed}}
		callFor := func(d, interval time.Duration) {
			for at := time.Duration(0); at < d; at += interval {
				w.after(at, func() { c.call(func() {}) })
			}
			w.run(d)
		}
		callFor(10*time.Second, time.Millisecond)
		callFor(30*time.Second, time.Second/2)
		callFor(90*time.Second, time.Second/2)
		if got := w.share(canary...); got < 0.05 || got > 0.2 {
			t.Errorf("seed %d: the canary gets %.1f %% of the calls, want a tenth", seed, 100*got)
		}
	}
}

func TestSimulation_NoDebtAfterSticky(t *testing.T) {
	tasks := tasksOf("old", 2, 0)
	w := newWorld(1, tasks)
	w.splits[0].Failover[0].Sticky = true
	w.addCaller(load{protocol: keepAlive, clients: 1, rate: 50, regular: true})
	w.run(time.Minute)
	w.setInstances(tasks)
	w.run(10 * time.Second)
	if got := w.share(tasks[0]); got < 0.4 || got > 0.6 {
		t.Errorf("a task gets %.0f %% of the calls, want half", 100*got)
	}
}
