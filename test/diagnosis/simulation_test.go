//go:build ci || release

package diagnosis

import (
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// recoveryTime is long enough after a repair for the oracle to find an alarm that has not ended.
const recoveryTime = alarmTime + time.Minute

// place is a service that can fail, with the calls that it needs.
type place struct {
	service string
	flows   []flow
	faults  []fault
}

var (
	quietPlaces = []place{{"mailer", quietMesh, meshFaults}, {"portal", quietPublic, publicFaults}}
	busyPlaces  = []place{
		{"storefront", chain, publicFaults}, {"orders", chain, meshFaults}, {"stock", chain, meshFaults},
		{"payments", grpcMesh, meshFaults}, {"inbox", pollsPublic, publicFaults}, {"cart", tcpMesh, tcpFaults},
	}
)

func TestFaults_TwoCallsAMinute(t *testing.T) {
	tier.In(t, "ci:long", "release:simulation")
	testEachFault(t, quietPlaces, 5)
}

func TestFaults_BusyServices(t *testing.T) {
	tier.In(t, "release:simulation")
	testEachFault(t, busyPlaces, 2)
}

func testEachFault(t *testing.T, places []place, seeds uint64) {
	for _, p := range places {
		for _, f := range p.faults[:tier.Rounds(4, len(p.faults))] {
			story := func(w *world) {
				if p.service == "inbox" { // New long polls are an error for a minute, which the fault would continue.
					w.run(2 * time.Minute)
				}
				w.plant(p.service, f)
				w.run(alarmTime + time.Minute)
				w.repair(p.service)
				w.run(recoveryTime)
			}
			t.Run(p.service+" "+string(f), func(t *testing.T) {
				eachSeed(t, seeds, func(t *testing.T, seed uint64) { simulate(t, seed, p.flows, story) })
			})
		}
	}
}

func TestFaults_Random(t *testing.T) {
	tier.In(t, "ci:long", "release:simulation")
	eachSeed(t, 15, func(t *testing.T, seed uint64) {
		simulate(t, seed, wholeSystem, func(w *world) {
			for range tier.Rounds(1, 2) {
				w.randomOutage()
			}
		})
	})
}

// randomOutage plays a fault with two elections. Its cause may change, and an unrelated service may fail too.
func (w *world) randomOutage() {
	name := pick(w.random, []string{"storefront", "orders", "stock", "payments", "mailer"})
	faults := meshFaults
	if w.isPublic(w.service(name)) {
		faults = publicFaults
	}

	length := w.between(6*time.Minute, 9*time.Minute)
	w.plant(name, pick(w.random, faults))
	w.after(length, func() { w.repair(name) })
	w.after(w.between(0, 4*time.Minute), w.elect)
	w.after(w.between(6*time.Minute, length+3*time.Minute), w.elect)

	if w.random.IntN(2) == 0 {
		w.after(w.between(time.Minute, length-time.Minute), func() { w.plant(name, pick(w.random, faults)) })
	}
	if w.random.IntN(2) == 0 {
		w.after(w.between(0, 3*time.Minute), func() { w.plant("portal", pick(w.random, publicFaults)) })
		length += 3 * time.Minute
		w.after(length, func() { w.repair("portal") })
	}
	w.run(length + recoveryTime)
}

// Nobody reads more than the alarm, as in a real week.
func TestHarmless_Week(t *testing.T) {
	tier.In(t, "release:simulation")
	simulate(t, tier.Seed(t), wholeSystem, func(w *world) {
		w.oracle = nil
		w.every(roundInterval, func() {
			if w.leader != nil && w.admin().alarm().Count > 0 {
				w.violate(noFalseAlarm, "somebody is woken%v", &reading{overview: w.admin().overview(), alarm: w.admin().alarm()})
				w.t.FailNow()
			}
		})
		for hour := range 7 * 24 {
			w.night = hour%24 >= 16
			for range 4 {
				w.harmlessQuarter()
			}
		}
	})
}

func TestHarmless_WithReaders(t *testing.T) {
	tier.In(t, "ci:long", "release:simulation")
	eachSeed(t, 5, func(t *testing.T, seed uint64) {
		simulate(t, seed, wholeSystem, func(w *world) {
			for range tier.Rounds(1, 6) {
				w.harmlessQuarter()
			}
		})
	})
}

// harmlessQuarter plays a quarter of an hour with one harmless event, unless it is night, and sometimes an election.
func (w *world) harmlessQuarter() {
	w.skipCopies = true
	if !w.night {
		w.harmlessEvent()
	}
	if w.random.IntN(4) == 0 {
		election := w.between(callsInterval, 4*time.Minute)
		w.after(election-callsInterval, func() { w.skipCopies = false })
		w.after(election, w.elect)
		w.after(election+time.Minute, func() { w.skipCopies = true })
	}
	w.run(15 * time.Minute)
}
