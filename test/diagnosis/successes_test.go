//go:build ci || release

package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/test/support/tier"
)

var (
	busyGateway = []flow{{from: gateway, to: "orders", calls: 3, interval: time.Second}}
	slowPublic  = []flow{{from: loadBalancer, to: "storefront", calls: 1, interval: 5 * time.Second}}
)

// respondWith lets the first flow's service respond with a status to everyone: on its running tasks, or with a new revision.
func (w *world) respondWith(status int, start string) *service {
	f := w.flows[0]
	s := w.service(f.to)
	w.run(20 * f.interval) // It takes that many successes to make them usual.
	w.plant(s.name, wrongStatus)
	s.status = status
	s.outage.unnoticed = time.Minute + 6*f.interval

	if overlap, deploys := map[string]time.Duration{"rolling": 3 * time.Minute, "blue-green": 0}[start]; deploys {
		w.deploy(s, overlap)
		s.statusFrom = s.revision
		s.outage.unnoticed += overlap
	}
	w.run(alarmTime + s.outage.unnoticed + f.interval)
	return s
}

// checkNotWell checks the figures of a service's page, and that an error has some words.
func (w *world) checkNotWell(s *service, words string) {
	w.t.Helper()
	page := read[struct{ Traffic callstats.Traffic }](w.admin(), pagePath(s.name))
	if calls := page.Traffic; 4*calls.Errors < calls.Requests || calls.Errors > calls.Requests {
		w.violate(neverCalledWell, "the page of %s has the calls %s", s.name, toJSON(calls))
	}
	if listed := w.admin().overview().errors().about(s.name); !strings.Contains(listed.String(), words) {
		w.violate(neverCalledWell, "no error has %q:%v", words, listed)
	}
}

func TestSuccesses_EveryCustomerGets401(t *testing.T) {
	tier.In(t, "ci:long")
	scenario(t, "load balancer", busyPublic, func(w *world) { w.checkNotWell(w.respondWith(401, "running"), "status 401") })
}

// No successes vanish in these outages: a quarter of them remain, or there have never been any.
func TestSuccesses_DenialsBehindGateway(t *testing.T) {
	tier.In(t, "ci:long")
	denied := flow{from: gateway, to: "orders", calls: 3, interval: time.Second, status: 401}
	scenario(t, "from the first call", []flow{denied}, func(w *world) {
		w.oracle = nil
		w.checkNotWell(w.service("orders"), "status 401")
	})

	scenario(t, "apart from a login page", busyGateway, func(w *world) {
		w.oracle = nil
		w.addBot(200, 1)
		s := w.service("orders")
		w.plant(s.name, wrongStatus)
		s.status = 401
		w.run(2 * time.Minute)
		w.checkNotWell(s, "status 401")
	})
}

func TestSuccesses_NoRollbackToRevisionWithout(t *testing.T) {
	tier.In(t, "ci:long")
	for name, c := range map[string]struct {
		flows    []flow
		overlap  time.Duration
		recovers bool
	}{
		"mesh":                 {flows: busyMesh},
		"load balancer":        {flows: busyPublic},
		"its tasks still run":  {flows: busyMesh, overlap: 5 * time.Minute},
		"unless it got better": {flows: busyMesh, recovers: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, tier.Seed(t), c.flows, func(w *world) {
				w.oracle = nil
				s := w.respondWith(302, "blue-green")
				if c.recovers {
					w.repair(s.name)
					w.run(2 * time.Minute)
				}
				w.deploy(s, c.overlap)
				for _, task := range s.tasks {
					task.broken = task.revision == s.revision
				}
				w.run(90 * time.Second)

				listed := w.admin().overview().errors().about(s.name).String()
				if !strings.Contains(listed, "status 500") || strings.Contains(listed, "to revision 2") != c.recovers {
					w.t.Errorf("want status 500, with a rollback to revision 2: %t, in the errors:%s", c.recovers, listed)
				}
				if strings.Contains(listed, "other tasks") {
					w.t.Errorf("the tasks that redirect everyone count as better:%s", listed)
				}
			})
		})
	}
}

func TestSuccesses_Vanish(t *testing.T) {
	tier.In(t, "release:simulation")
	for _, c := range []struct {
		name   string
		flows  []flow
		status int
		want   string
	}{
		{name: "load balancer", flows: busyPublic, status: 404, want: "status 404"},
		{name: "load balancer", flows: busyPublic, status: 301, want: "redirect"},
		{name: "12 calls a minute", flows: slowPublic, status: 429, want: "status 429"},
		{name: "2 calls a minute", flows: quietPublic, status: 403, want: "status 403"},
		{name: "gateway", flows: busyGateway, status: 401, want: "status 401"},
		{name: "gateway", flows: busyGateway, status: 302, want: "redirect"},
		{name: "gateway and mesh", flows: slices.Concat(busyGateway, busyMesh), status: 400, want: "status 400"},
		{name: "mesh", flows: busyMesh, status: 404, want: "status 404"},
		{name: "mesh", flows: busyMesh, status: 302, want: "redirect"},
		{name: "quiet mesh", flows: quietMesh, status: 400, want: "status 400"},
		{name: "gRPC", flows: grpcMesh, status: 401, want: "gRPC Unauthenticated"},
		{name: "gRPC", flows: grpcMesh, status: 404, want: "gRPC NotFound"},
	} {
		for _, start := range []string{"running", "rolling", "blue-green"} {
			t.Run(fmt.Sprint(c.name, " ", c.status, " ", start), func(t *testing.T) {
				simulate(t, tier.Seed(t), c.flows, func(w *world) {
					s := w.respondWith(c.status, start)
					w.checkNotWell(s, c.want)
					if c.name == "mesh" && c.status == 404 && start != "running" {
						w.checkNotWell(s, "roll back orders to revision 1")
					}
					w.replaceAllTasks()
					w.checkNotWell(s, c.want)
					w.repair(s.name)
					w.run(recoveryTime)
				})
			})
		}
	}
}

// replaceAllTasks leaves no proxy and no leader that has seen the earlier calls.
func (w *world) replaceAllTasks() {
	for _, s := range w.services {
		w.setTasks(s, 2*s.desired)
		w.setTasks(s, s.desired)
	}
	w.after(time.Minute, w.elect)
	w.run(4 * time.Minute)
}

func TestSuccesses_VanishForLong(t *testing.T) {
	tier.In(t, "release:simulation")
	scenario(t, "a night", slowPublic, func(w *world) {
		s := w.respondWith(401, "running")
		w.oracle = nil
		w.night = true
		w.run(8 * time.Hour)
		w.night = false
		w.replaceAllTasks()
		w.checkNotWell(s, "status 401")
	})

	working := flow{from: "storefront", to: "orders", calls: 3, interval: time.Second, status: 200}
	scenario(t, "only behind the gateway", append(slices.Clone(busyGateway), working), func(w *world) {
		s := w.respondWith(404, "running")
		w.replaceAllTasks()
		w.checkNotWell(s, "404")
	})
}

// addBot adds calls that get a status, on the way of the first flow.
func (w *world) addBot(status, callsPerSecond int) {
	w.note("a bot gets %d", status)
	bot := &flow{from: w.flows[0].from, to: w.flows[0].to, calls: callsPerSecond, status: status}
	w.every(time.Second, func() { w.send(bot) })
}

func TestSuccesses_Harmless(t *testing.T) {
	tier.In(t, "release:simulation")
	stories := map[string]func(w *world, status int){
		"a scanner beside customers": func(w *world, status int) { w.addBot(status, 300/int(w.flows[0].interval.Seconds())) },
		"a bot at night": func(w *world, status int) {
			w.night = true
			w.run(5 * time.Minute)
			w.addBot(status, 1)
		},
		"customers leave and a bot stays": func(w *world, status int) {
			w.addBot(status, 1)
			w.run(5 * time.Minute)
			w.night = true
		},
	}
	for way, flows := range map[string][]flow{"load balancer": busyPublic, "12 calls a minute": slowPublic, "gateway": busyGateway} {
		for _, status := range []int{302, 401, 404} {
			if way == "gateway" && status == 401 { // See TestSuccesses_DenialsBehindGateway.
				continue
			}
			for name, story := range stories {
				t.Run(fmt.Sprint(way, " ", status, " ", name), func(t *testing.T) {
					simulate(t, tier.Seed(t), flows, func(w *world) {
						story(w, status)
						w.run(7 * time.Minute)
					})
				})
			}
			t.Run(fmt.Sprint(way, " always ", status), func(t *testing.T) {
				always := flows[0]
				always.status = status
				simulate(t, tier.Seed(t), []flow{always}, func(w *world) {
					w.deploy(w.service(always.to), time.Minute)
					w.run(7 * time.Minute)
				})
			})
		}
	}

	scenario(t, "a task starts during a scan", busyGateway, func(w *world) {
		w.addBot(404, 60)
		w.run(time.Minute)
		w.scale(w.service("orders"), 3)
		w.run(7 * time.Minute)
	})

	invalid := flow{from: "mailer", to: "orders", calls: 1, interval: time.Second, status: 400}
	scenario(t, "a job ends beside a caller with invalid requests", append(slices.Clone(busyMesh), invalid), func(w *world) {
		w.scale(w.service("storefront"), 0)
		w.run(7 * time.Minute)
	})
}
