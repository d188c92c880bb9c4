package pacing

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacer_NewestAndOldestInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pacer{slots: 1, stall: time.Hour, oldestEvery: 2}
		leave, _ := p.Enter(t.Context())
		var order []int
		for n := range 6 {
			go func() {
				leave, _ := p.Enter(t.Context())
				order = append(order, n)
				leave()
			}()
			synctest.Wait()
		}
		leave()
		synctest.Wait()
		if want := []int{0, 5, 1, 4, 2, 3}; !slices.Equal(order, want) {
			t.Errorf("the order is %v, want %v", order, want)
		}
	})
}

// Twice as many clients arrive as the CPU can serve. In the order of arrival, none would succeed after the first two seconds.
func TestPacer_Overload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, cost = 8000, 5 * time.Millisecond
		p := &Pacer{slots: 8, stall: 2 * cost, oldestEvery: 8}
		cpu := make(chan struct{}, 1)
		var work sync.WaitGroup
		inTime := 0
		for range clients {
			time.Sleep(cost / 2)
			work.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				leave, _ := p.Enter(ctx)
				defer leave()
				if ctx.Err() != nil {
					return
				}
				cpu <- struct{}{}
				time.Sleep(cost)
				if ctx.Err() == nil {
					inTime++
				}
				<-cpu
			})
		}
		work.Wait()
		if inTime < clients*3/8 {
			t.Errorf("%d clients were served in time, want at least three quarters of the capacity of %d", inTime, clients/2)
		}
	})
}

func TestPacer_OvertakenHolderLosesSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pacer{slots: 2, stall: time.Hour, oldestEvery: 2}
		p.Enter(t.Context())
		for range maxOvertaken*p.slots + 1 {
			leave, _ := p.Enter(t.Context())
			leave()
		}
		p.Enter(t.Context())
		if _, waited := p.Enter(t.Context()); waited {
			t.Error("a connection has waited for one that hangs")
		}
	})
}
