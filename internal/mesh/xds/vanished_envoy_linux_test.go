package xds

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Other connections advance the round robin while one waits, so only an ejection keeps its next attempt from the same instance.
// The connections here are sequential, since Envoy's random backoff can end before its worker has learned of the ejection.
func TestEnvoyUpstreams_OneFailureEjectsVanishedInstance(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	u := caller{t, shop()}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	vanished := instanceAt(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(testkit.Unresponsive(t))))
	address := u.add("db", proxycfg.TCP, map[string]any{}, map[string][]proxycfg.Endpoint{"db": {vanished, tcpInstance(t, "db")}})
	resources, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	envoy := startStatic(t, resources, nil)
	count := func(name string) int { return envoy.number(t, `^cluster\.db\..*`+name+`$`) }

	testkit.Eventually(t, "a connection tries the vanished instance", func() bool {
		if got := read(address); got != "db" {
			t.Fatalf("read(%s) = %q, want %q", address, got, "db")
		}
		return count("upstream_cx_connect_fail") > 0
	})
	if n := count("upstream_cx_connect_fail"); n != 1 {
		t.Fatalf("a connection made %d attempts at the vanished instance, want 1", n)
	}
	testkit.Eventually(t, "that failure ejects it", func() bool { return count("ejections_enforced_total") == 1 })
}

// Each service has a vanished instance and gets two calls at once. An attempt there takes up to 3 s, so a deadline of 5 s allows one.
// A call counts as late by its attempts, since its seconds depend on the machine's load.
func TestEnvoyUpstreams_ConcurrentCallsLeaveVanishedInstance(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	// Envoy's TCP proxy cannot exclude the previous host, and its backoff is random from zero, so a retry can precede the ejection.
	// On a busy machine that made 6 of 600 calls late. The bound is ten times that rate.
	// Without the ejection after one failure, the round robin leads back to the vanished instance in half of the services.
	const services, maxLate = 60, 6
	u := caller{t, shop()}
	u.snapshot.Proxy.Port = takePorts(t, 1)[0]
	vanished := instanceAt(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(testkit.Unresponsive(t))))
	instances := []proxycfg.Endpoint{vanished, tcpInstance(t, "db")}
	addresses := map[string]string{}
	for i := range services {
		name := fmt.Sprint("db-", i)
		addresses[name] = u.add(name, proxycfg.TCP, map[string]any{}, map[string][]proxycfg.Endpoint{name: instances})
	}
	resources, err := build(u.snapshot, Version{})
	if err != nil {
		t.Fatal(err)
	}
	envoy := startStatic(t, resources, nil)

	var anyInTime atomic.Bool
	var calls sync.WaitGroup
	pace := time.Tick(50 * time.Millisecond) // so that one stall of Envoy affects few services
	for name, address := range addresses {
		<-pace
		calls.Go(func() {
			began := time.Now()
			if got := results(2, 2, func(int) string { return read(address) }); got["db"] != 2 {
				t.Errorf("the results of %s are %v, want %q twice", name, got, "db")
			}
			if time.Since(began) < 5*time.Second {
				anyInTime.Store(true)
			}
		})
	}
	calls.Wait()
	if !anyInTime.Load() {
		t.Error("no service's calls end within 5 s: even one attempt takes too long")
	}

	var late []error
	for name := range addresses {
		switch n := envoy.number(t, `^cluster\.`+name+`\..*upstream_cx_connect_fail$`); {
		case n == 0:
			t.Errorf("no call to %s has tried the vanished instance", name)
		case n > 1:
			late = append(late, fmt.Errorf("a call to %s has waited %d times for the vanished instance", name, n))
		}
	}
	t.Logf("REPORT: known limit: a call misses its deadline in %d of %d services", len(late), services)
	if len(late) > maxLate {
		t.Errorf("%d services have a late call, want at most %d:\n%v", len(late), maxLate, errors.Join(late...))
	}
}
