package relays

import (
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// isolatedVariable is set in a test that runs in a network namespace of its own.
const isolatedVariable = "LICTOR_TEST_FEW_PORTS"

// A closed connection keeps its port for a minute, and between two addresses that are not loopback ones Linux does not reuse it.
func TestLoadBalancer_MoreConnectionsThanPorts(t *testing.T) {
	tier.In(t, "ci:long")
	if os.Getenv(isolatedVariable) == "" {
		runWithFewPorts(t)
		return
	}

	task := netip.MustParseAddr("192.0.2.5")
	from, to := netip.AddrPortFrom(task, 20080), netip.MustParseAddrPort("127.0.0.1:8080")
	app, err := net.Listen("tcp4", "0.0.0.0:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	go serveEach(func(conn net.Conn) { _, _ = io.Copy(conn, conn) })(app)
	config := Application{Relays: []Relay{{From: from, To: to, LoadBalancer: true}}, Meter: callmeter.NewLoadBalancerMeter(nil)}
	stop, err := config.Serve(t.Context(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	// call closes first. Each one has an address of its own, so that the caller does not lack ports.
	call := func(n int) bool {
		source := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)}), 1024)
		conn, err := new(net.Dialer).DialTCP(t.Context(), "tcp", source, from)
		if err != nil {
			return false
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "a") // the read fails too
		_ = conn.CloseWrite()
		echo, err := io.ReadAll(conn)
		return err == nil && string(echo) == "a"
	}
	testkit.Eventually(t, "the relay listens", func() bool { return call(0) })
	const calls = 6000 // also more than the relay's own ports
	for n := 1; n <= calls; n++ {
		if !call(n) {
			t.Fatalf("call %d of %d has failed", n, calls)
		}
	}
}

// runWithFewPorts runs a test again, in a network namespace with the address 192.0.2.5 and 100 ports for outgoing connections.
func runWithFewPorts(t *testing.T) {
	t.Helper()
	installed.Program(t, "ip")
	if os.Geteuid() != 0 {
		t.Skip("needs root for a network namespace")
	}
	const script = `ip link set lo up; ip address add 192.0.2.5/32 dev lo
echo 40000 40099 >/proc/sys/net/ipv4/ip_local_port_range; exec "$@"`
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script, "-", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), isolatedVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
