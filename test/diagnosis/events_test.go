//go:build ci || release

package diagnosis

import "time"

// fault makes all calls to a service fail.
type fault string

const (
	noFault        fault = ""
	serverErrors   fault = "5xx"
	notListening   fault = "not listening"
	hanging        fault = "hanging"
	noCapacity     fault = "no capacity"
	badRevision    fault = "bad revision"
	scaledToZero   fault = "scaled to zero"
	lostIntentions fault = "lost intentions"
	notFound       fault = "404"
	wrongStatus    fault = "client errors or redirects" // see service.status
)

// The faults that have to fire the alarm. No intention applies to a load balancer, and nothing sees its calls to a service that is meant
// to have no task. The proxies do not see the errors of a TCP service.
var (
	meshFaults   = []fault{serverErrors, notListening, hanging, noCapacity, badRevision, scaledToZero, lostIntentions}
	publicFaults = []fault{serverErrors, notListening, hanging, noCapacity, badRevision}
	tcpFaults    = []fault{notListening, hanging, noCapacity, scaledToZero, lostIntentions}
)

// outage is the time from a planted fault until its repair. Its cause may change.
type outage struct {
	planted  time.Time
	alarmDue time.Time // zero until a call that began after it has failed
	repaired time.Time

	lackedCapacity bool
	unnoticed      time.Duration // for how long its responses may pass for harmless ones
}

func (s *service) isDown() bool { return s.outage != nil && s.outage.repaired.IsZero() }

// record notes the result of a call to the service.
func (s *service) record(began time.Time, failed bool) {
	now := time.Now()
	if !failed {
		s.lastSuccess = now
		return
	}
	if now.Sub(s.lastFailure) > 30*time.Second {
		s.firstFailure = now
	}
	s.lastFailure = now
	if s.isDown() && s.outage.alarmDue.IsZero() && began.After(s.outage.planted) {
		s.outage.alarmDue = now.Add(alarmTime + s.outage.unnoticed)
	}
}

// plant begins an outage, or changes its cause.
func (w *world) plant(name string, f fault) {
	w.note("%s fails: %s", name, f)
	s := w.service(name)
	if !s.isDown() {
		s.outage = &outage{planted: time.Now()}
	}
	w.removeFault(s)

	s.fault = f
	switch f {
	case noCapacity:
		s.outage.lackedCapacity = true
		w.setTasks(s, 0)
	case scaledToZero:
		w.scale(s, 0)
	case badRevision:
		w.deploy(s, 20*time.Second)
	case lostIntentions:
		w.state.Must("DELETE", "/v1/config/service-intentions/"+name, "", nil)
	default:
	}
}

func (w *world) repair(name string) {
	w.note("%s is repaired", name)
	s := w.service(name)
	s.outage.repaired = time.Now()
	w.removeFault(s)
}

func (w *world) removeFault(s *service) {
	removed := s.fault
	s.fault = noFault
	switch removed {
	case noCapacity, scaledToZero:
		w.scale(s, usualTasks[s.name])
	case badRevision:
		w.deploy(s, 0)
	case lostIntentions:
		w.allowCallers(s)
	default:
	}
}

// harmlessEvent begins something that may wake nobody. It is over within ten minutes.
func (w *world) harmlessEvent() {
	s := pick(w.random, w.services)
	switch w.random.IntN(8) {
	case 0:
		w.scale(s, 1+w.random.IntN(3))
	case 1:
		pause := w.between(20*time.Second, time.Minute)
		w.note("a task of %s stops, and is replaced after %v", s.name, pause)
		w.stopTask(s)
		w.after(pause, func() { w.startTask(s) })
	case 2:
		w.burst(s, pick(w.random, []fault{serverErrors, notListening, hanging}), w.between(time.Second, time.Minute))
	case 3:
		w.burst(s, pick(w.random, []fault{serverErrors, notFound}), 100*time.Second)
	case 4:
		scanner := &flow{from: loadBalancer, to: pick(w.random, []string{"storefront", "portal", "landing"}), kind: scan, calls: 10}
		length := w.between(time.Minute, 10*time.Minute)
		w.note("a scanner calls %s for %v", scanner.to, length)
		for delay := time.Second; delay < length; delay += time.Second {
			w.after(delay, func() { w.send(scanner) })
		}
	default:
		w.deploy(s, w.between(20*time.Second, 5*time.Minute))
	}
}

// burst lets the calls to a service fail for too short a time for an alarm.
func (w *world) burst(s *service, f fault, length time.Duration) {
	w.note("%s has a burst of %v: %s", s.name, length, f)
	s.fault = f
	w.after(length, func() { s.fault = noFault })
}
