package serverlink

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

var (
	sidecars   = topology{name: "sidecars"}
	httpOnly   = topology{name: "only HTTP", httpOnly: true}
	topologies = []topology{
		sidecars,
		httpOnly,
		{name: "old servers", oldServers: true},
		{name: "load balancer", loadBalancer: true},
		{name: "load balancer and only HTTP", loadBalancer: true, httpOnly: true},
		{name: "load balancer and old servers", loadBalancer: true, oldServers: true},
	}
)

func TestLink_OneBadServer(t *testing.T) {
	tier.In(t, "ci:long")
	for _, topology := range topologies {
		silence := 13 * time.Second
		if topology.oldServers {
			silence = 28 * time.Second
		}
		limits := map[condition]time.Duration{exited: time.Second, leaderless: 3 * time.Second, frozen: silence, partitioned: silence}
		for fault, limit := range limits {
			for _, writeTimeout := range []time.Duration{updateTimeout, RequestTimeout} {
				simulate(t, fmt.Sprint(fault, " ", writeTimeout), topology, func(t *testing.T, c *cluster, tasks fleet) {
					bad := c.serverOf(tasks[0])
					bad.set(fault)
					if topology.loadBalancer { // its health check protects only new connections
						c.change(func() { c.registered = slices.DeleteFunc(c.registered, func(s *server) bool { return s == bad }) })
					}
					tasks.checkWorkingWithin(t, limit, writeTimeout)
				})
			}
		}
	}
}

// A frozen server stays in DNS for a while, and accepts connections.
func TestLink_StartBesideBadServer(t *testing.T) {
	for fault, limit := range map[condition]time.Duration{frozen: 13 * time.Second, partitioned: time.Second, exited: 0} {
		simulate(t, string(fault), sidecars, func(t *testing.T, c *cluster, _ fleet) {
			c.servers[0].set(fault)
			var tasks fleet
			for range 24 {
				tasks = append(tasks, c.startTask())
			}
			tasks.checkWorkingWithin(t, limit, RequestTimeout)
		})
	}
}

// HTTP does not have to detect again what the heartbeats have shown.
func TestLink_RequestsFollowSession(t *testing.T) {
	simulate(t, "frozen", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		checkSameServer(t, c, tasks)
		c.serverOf(tasks[0]).set(frozen)
		time.Sleep(11 * time.Second)
		tasks.checkWorkingWithin(t, 2*time.Second, RequestTimeout)
		checkSameServer(t, c, tasks)

		time.Sleep(2 * time.Second)
		checkEvents(t, tasks[:1], Lost, Reconnected)
	})
}

func checkSameServer(t *testing.T, c *cluster, tasks fleet) {
	t.Helper()
	for i, k := range tasks {
		if got, want := c.serverOf(k).host, read(c, &k.configuredBy); got != want {
			t.Errorf("task %d sends requests to %s, and has its session with %s", i, got, want)
		}
	}
}

// checkEvents ignores the order, since Rebuilt may come before or after Reconnected.
func checkEvents(t *testing.T, tasks fleet, want ...Event) {
	t.Helper()
	slices.Sort(want)
	for i, k := range tasks {
		if got := read(k.cluster, &k.events); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Errorf("task %d has the events %q, want %q", i, got, want)
		}
	}
}

func TestLink_FreezeDuringQueuedLogin(t *testing.T) {
	simulate(t, "frozen", httpOnly, func(t *testing.T, c *cluster, tasks fleet) {
		const queued = 8 * time.Second // just after the response to the first probe
		bad := c.serverOf(tasks[0])
		bad.set(overloaded)
		time.AfterFunc(queued, func() { bad.set(frozen) })
		tasks.checkWorkingWithin(t, queued+18*time.Second, RequestTimeout)
	})
}

func TestLink_WithoutDNS(t *testing.T) {
	simulate(t, "exited", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		c.change(func() { c.registered = nil })
		c.serverOf(tasks[0]).set(exited)
		tasks.checkWorkingWithin(t, time.Second, updateTimeout)

		const want = "failed to resolve the server addresses: no such host"
		if _, err := c.startTask().write(updateTimeout); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("write() of a new task = %v, want %q", err, want)
		}
	})
}

func TestLink_OutageOfAllServers(t *testing.T) {
	tier.In(t, "ci:long")
	restart := func(c *cluster) { c.setAll(working) }
	for _, tc := range []struct {
		name    string
		fault   condition
		end     func(*cluster)
		rebuilt bool
	}{
		{name: "restarted", fault: exited, end: restart},
		{name: "thawed", fault: frozen, end: restart},
		{name: "replaced", fault: partitioned, end: (*cluster).startThree},
		{name: "rebuilt", fault: exited, end: (*cluster).startThree, rebuilt: true},
	} {
		for _, topology := range topologies {
			simulate(t, tc.name, topology, func(t *testing.T, c *cluster, tasks fleet) {
				c.setAll(tc.fault)
				time.Sleep(2 * time.Minute)
				checkEvents(t, tasks, Lost)

				if tc.rebuilt {
					c.change(func() { c.origin = "second" })
				}
				tc.end(c)
				tasks.checkWorkingWithin(t, 15*time.Second, updateTimeout)

				time.Sleep(10 * time.Second)
				want := []Event{Lost, Reconnected}
				wantRecovery := tc.rebuilt && !topology.httpOnly
				if wantRecovery {
					want = append(want, Rebuilt)
				}
				checkEvents(t, tasks, want...)
				if wait := tasks[0].grpc.UntilRecovered(); (wait > 0) != wantRecovery {
					t.Errorf("UntilRecovered() = %v, want a wait: %t", wait, wantRecovery)
				}
			})
		}
	}
}

func TestLink_RestoredSnapshot(t *testing.T) {
	simulate(t, "restore", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		c.change(func() { c.index++ })
		time.Sleep(2 * time.Second)
		checkEvents(t, tasks, Reconnected)
	})
}

// checkCost fails if the average task has sent more than the limits, or anything else.
func checkCost(t *testing.T, c *cluster, tasks fleet, limits map[string]int) {
	t.Helper()
	for what, count := range c.takeCounts() {
		if limit := limits[what] * len(tasks); count > limit {
			t.Errorf("%d tasks have sent %d of %s, want at most %d", len(tasks), count, what, limit)
		}
	}
}

// No session may move in these cases: it would need a new certificate and a complete configuration.
func TestLink_NoStampede(t *testing.T) {
	simulate(t, "idle", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		time.Sleep(10 * time.Minute)
		checkCost(t, c, tasks, map[string]int{rootsPath: 1})
		checkEvents(t, tasks)
	})
	simulate(t, "a stall", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		c.setAll(frozen)
		time.AfterFunc(7900*time.Millisecond, func() { c.setAll(working) })
		tasks.checkWorkingWithin(t, 8*time.Second, updateTimeout)
		time.Sleep(time.Minute)
		checkCost(t, c, tasks, map[string]int{writePath: 2, probePath: 1})
	})
	simulate(t, "queued logins", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		c.setAll(overloaded)
		tasks.each(func(k *task) {
			if _, err := k.write(RequestTimeout); err != nil {
				t.Errorf("write() = %v, want the late response", err)
			}
		})
		checkCost(t, c, tasks, map[string]int{writePath: 1, probePath: 4})
	})
	for _, load := range []condition{overloaded, throttling} {
		simulate(t, string(load), sidecars, func(t *testing.T, c *cluster, tasks fleet) {
			busy := c.serverOf(tasks[0])
			busy.set(load)
			if _, err := tasks[0].write(updateTimeout); err == nil || c.serverOf(tasks[0]) == busy {
				t.Errorf("write() = %v, want an error, and then another server", err)
			}

			busy.set(working)
			time.Sleep(avoidTime)
			checkCost(t, c, tasks[:1], map[string]int{writePath: 3, probePath: 1})
			checkSameServer(t, c, tasks)
		})
	}
}

func TestLink_NoLeaderAtAll(t *testing.T) {
	simulate(t, "leaderless", sidecars, func(t *testing.T, c *cluster, tasks fleet) {
		c.setAll(leaderless)
		time.Sleep(time.Minute)
		checkCost(t, c, tasks, map[string]int{featuresMethod: 7, serverListMethod: 7, configMethod: 23})
		c.setAll(working)
		tasks.checkWorkingWithin(t, maxSessionDelay, updateTimeout)
	})
}
