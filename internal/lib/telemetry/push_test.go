package telemetry

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestPush_Lines(t *testing.T) {
	m, _ := newMetrics("h1")
	statsd, datadog := &pusher{}, &pusher{Target: Target{Tagged: true, Tags: []string{"env:test"}}}
	m.pushers.Store(&[]*pusher{statsd, datadog})
	m.SetFilter(Filter{Rules: []string{"-consul.dropped"}})
	m.Gauge("members", 3, Label{"datacenter", "dc1"})
	m.Gauge("expiry", -5)
	m.Count("api.http", 2, Label{"path", "v1:a|b,c"})
	m.CountTo("audit.lost", 4)
	m.CountTo("audit.lost", 4)
	m.CountTo("audit.lost", 6)
	m.Sample("raft.commit", 0.25)
	m.Count("dropped", 1)
	for _, c := range []struct {
		name string
		p    *pusher
		want string
	}{
		{"StatsD", statsd, `consul.h1.members.dc1:3|g
consul.h1.expiry:0|g
consul.h1.expiry:-5|g
consul.api.http.v1_a_b,c:2|c
consul.audit.lost:4|c
consul.audit.lost:2|c
consul.raft.commit:0.25|ms
`},
		{"DogStatsD", datadog, `consul.members:3|g|#env:test,datacenter:dc1
consul.expiry:-5|g|#env:test
consul.api.http:2|c|#env:test,path:v1:a_b_c
consul.audit.lost:4|c|#env:test
consul.audit.lost:2|c|#env:test
consul.raft.commit:0.25|ms|#env:test
`},
	} {
		if got := string(c.p.pending); got != c.want {
			t.Errorf("%s:\n%swant\n%s", c.name, got, c.want)
		}
	}
}

// More lines than fit into a packet arrive complete.
func TestPush_OverUDP(t *testing.T) {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	m := New(Config{})
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Push(ctx, slog.New(slog.DiscardHandler), Target{Network: "udp", Address: server.LocalAddr().String()})
	}()
	testkit.Eventually(t, "the targets are there", func() bool { return m.pushers.Load() != nil })
	const all = 200
	for range all {
		m.Count("requests", 1, Label{"path", "a"})
	}
	packet := make([]byte, 64<<10)
	for got := 0; got < all; {
		n, _, err := server.ReadFrom(packet)
		if err != nil {
			t.Fatal(err)
		}
		if n > packetSize {
			t.Fatalf("a packet of %d bytes", n)
		}
		lines := slices.Collect(strings.Lines(string(packet[:n])))
		for _, line := range lines {
			if line != "consul.requests.a:1|c\n" {
				t.Fatalf("got %q", line)
			}
		}
		got += len(lines)
	}
	stop()
	<-done
}
