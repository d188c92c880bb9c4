package lifecycle

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

// plantedFaults change the input of Decide, so that it acts as it would with a mistake.
var plantedFaults = []struct {
	name  string
	want  invariant
	plant func(*State, *Event)
}{
	{name: "no handover", want: someInstanceServes, plant: func(s *State, _ *Event) { s.Plan.HandsOver = false }},
	{name: "a successor polls slowly", want: someInstanceServes, plant: func(s *State, _ *Event) { s.Plan.Polls.First = 5 * time.Second }},
	{name: "no check after an outage", want: someInstanceServes, plant: func(_ *State, e *Event) {
		if e.Kind == RegistrationInDoubt {
			e.Kind = TimePassed
		}
	}},
	{name: "each phase has a budget of its own", want: stopFits, plant: func(s *State, e *Event) {
		if s.Phase == Deregistering || s.Phase == LoggingOut {
			s.budgetStart = e.Now
		}
	}},
	{name: "no limit for other containers", want: stopFits, plant: func(s *State, _ *Event) { s.Plan.OutlastsContainers = true }},
	{name: "no deregistration after a failed start", want: nothingLeft, plant: func(s *State, _ *Event) { s.registered = false }},
	{name: "an exit during the login", want: nothingLeft, plant: func(s *State, e *Event) {
		if s.Phase == LoggingIn && e.Kind == Terminated {
			s.Phase = Done
		}
	}},
	{name: "the cleanup overtakes the registration", want: nothingLeft, plant: func(s *State, e *Event) {
		if s.Phase == Registering && e.Kind == Terminated {
			*e = Event{Kind: Finished, Action: Register, Err: context.Canceled, Now: e.Now}
		}
	}},
	{name: "a failed report ends the drain", want: callersLeaveFirst, plant: func(_ *State, e *Event) {
		if e.Action == ReportStop {
			e.Err = nil
		}
	}},
	{name: "a failed report is not retried", want: callersLeaveFirst, plant: func(s *State, _ *Event) {
		if s.Phase == MovingCallers {
			s.dueAt = time.Time{}
		}
	}},
	{name: "a drain counts as SIGTERM", want: proxyOutlivesApp, plant: func(_ *State, e *Event) {
		if e.Kind == DrainRequested {
			e.Kind = Terminated
		}
	}},
	{name: "the metadata's stop is ignored", want: noticesStop, plant: func(s *State, _ *Event) { s.Plan.StopsWithECS = false }},
	{name: "a denial counts as an outage", want: denialEndsWaits, plant: func(_ *State, e *Event) {
		if errors.Is(e.Err, errRevoked) {
			e.Err = errUnavailable
		}
	}},
	{name: "no backoff", want: fewMetadataReads, plant: func(s *State, _ *Event) { s.pause = 0 }},
}

// plantedSeeds does not shrink under the race detector. One seed in 150 finds the rarest fault, and only with some orders of goroutines.
// The search ends at the first, so the others cost nothing.
const plantedSeeds uint64 = 2000

func TestSimulation_FindsPlantedFaults(t *testing.T) {
	useOneThread(t)
	for _, planted := range plantedFaults {
		t.Run(planted.name, func(t *testing.T) {
			faulty := func(state State, event Event) (State, []Action) {
				planted.plant(&state, &event)
				return Decide(state, event)
			}
			for seed := range plantedSeeds {
				if slices.Contains(simulate(t, seed, faulty).violated, planted.want) {
					t.Logf("found with seed %d", seed)
					return
				}
			}
			t.Errorf("none of %d runs violates %q", plantedSeeds, planted.want)
		})
	}
}
