package names

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/task/sockets"
)

type fixedSample struct {
	all    []sockets.Socket
	unseen []sockets.Peer
}

func (s *fixedSample) Sample() ([]sockets.Socket, []sockets.Peer, error) { return s.all, s.unseen, nil }

func socket(local, remote string, state sockets.State) sockets.Socket {
	return sockets.Socket{Local: netip.MustParseAddrPort(local), Remote: netip.MustParseAddrPort(remote), State: state}
}

func TestSockets_Reports(t *testing.T) {
	current := &fixedSample{all: []sockets.Socket{
		socket("[::]:4317", "[::]:0", sockets.Listening),
		socket("127.77.0.1:80", "0.0.0.0:0", sockets.Listening),
		socket("127.0.0.1:40000", "127.255.0.1:80", sockets.TimeWait),
		socket("127.0.0.1:40001", "127.255.0.2:80", sockets.Established),
		socket("192.0.2.1:40002", "192.0.2.2:6222", sockets.Established),
		socket("192.0.2.1:4317", "192.0.2.3:40003", sockets.TimeWait),
		socket("192.0.2.1:40004", "192.0.2.1:4317", sockets.Established),
		socket("127.0.0.1:40005", "127.77.0.2:80", sockets.Established),
		socket("127.0.0.1:4317", "192.0.2.1:40006", sockets.Established), // of the sidecar
		socket("192.0.2.1:40006", "127.0.0.1:4317", sockets.Established),
		socket("[2001:db8::1]:40007", "[::1]:4317", sockets.TimeWait),
	}}
	var sent *callstats.Sockets
	identified := observed.DirectCall{Service: configentry.Service{Name: "nats"}, Port: 6222}
	r := &socketReporter{
		hostsFile: filepath.Join(t.TempDir(), "hosts"),
		sampler:   current,
		send: func(_ context.Context, s *callstats.Sockets) (callstats.SocketsResult, error) {
			sent = s
			return callstats.SocketsResult{Observe: true, Calls: slices.Repeat([]observed.DirectCall{identified}, len(s.Outbound))}, nil
		},
	}
	const hosts = "127.255.0.1 api\n127.255.0.2 -idden\n192.0.2.1 task\n127.77.0.2 hidden\n127.0.0.1 app\n::1 app6\n"
	if err := os.WriteFile(r.hostsFile, []byte(hosts), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		"false [] [] [] []",
		"true [[::]:4317] [api:80] [192.0.2.2:6222] [192.0.2.3:4317]",
		"true [[::]:4317] [api:80 nats:6222] [] []", // all sockets have gone
	} {
		if err := r.report(t.Context()); err != nil {
			t.Fatal(err)
		}
		var calls []string
		for _, c := range sent.Calls {
			calls = append(calls, fmt.Sprint(c.Host, c.Service.Name, ":", c.Port))
		}
		slices.Sort(calls)
		if got := fmt.Sprint(sent.Sampled, sent.Listeners, calls, sent.Outbound, sent.Inbound); got != want {
			t.Errorf("report %d = %s, want %s", i, got, want)
		}
		if sent.Sampled {
			current.all = nil
		}
	}
}

func TestSockets_Details(t *testing.T) {
	proxy := socket("0.0.0.0:31002", "0.0.0.0:0", sockets.Listening)
	proxy.UID = serviceConnectUID
	peer := func(local, remote string) sockets.Peer {
		return sockets.Peer{Local: netip.MustParseAddr(local), Remote: netip.MustParseAddr(remote)}
	}
	current := &fixedSample{
		all: []sockets.Socket{
			proxy,
			socket("192.0.2.1:31002", "192.0.2.2:40000", sockets.Established),
			socket("192.0.2.1:40001", "192.0.2.3:5432", sockets.TimeWait),
			socket("192.0.2.1:40002", "192.0.2.9:8502", sockets.Established),
			socket("192.0.2.1:40003", "192.0.2.9:8501", sockets.TimeWait),
			socket("192.0.2.1:40004", "169.254.170.2:80", sockets.TimeWait),
			socket("[2001:db8::1]:40005", "[fd00:ec2::254]:80", sockets.TimeWait),
		},
		unseen: []sockets.Peer{
			peer("192.0.2.1", "192.0.2.4"), peer("192.0.2.1", "192.0.2.9"), peer("192.0.2.1", "192.0.2.1"),
			peer("127.0.0.1", "192.0.2.1"), peer("192.0.2.1", "169.254.170.2"), peer("127.0.0.1", "127.255.0.1"),
		},
	}
	var sent *callstats.Sockets
	var outage error
	r := &socketReporter{
		hostsFile: filepath.Join(t.TempDir(), "hosts"), serverPort: 8502, sampler: current, observing: true,
		send: func(_ context.Context, s *callstats.Sockets) (callstats.SocketsResult, error) {
			sent = s
			return callstats.SocketsResult{Observe: true}, outage
		},
	}
	if err := os.WriteFile(r.hostsFile, []byte("127.255.0.1 payments\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	const connections = "[192.0.2.2:31002] [192.0.2.3:5432] "
	hosts := []observed.DirectCall{{Host: "payments"}}
	for _, step := range []struct {
		name, want string
		outage     error
	}{
		{name: "without servers", outage: io.EOF, want: fmt.Sprint(connections, "&{[192.0.2.2:31002] [192.0.2.4] ", hosts, " [31002]}")},
		{name: "after the sockets have gone", want: fmt.Sprint(connections, "&{[] [192.0.2.4] ", hosts, " [31002]}")},
		{name: "after it was accepted", want: "[] [] &{[] [] [] [31002]}"},
	} {
		outage = step.outage
		if err := r.report(t.Context()); !errors.Is(err, outage) {
			t.Fatal(err)
		}
		if got := fmt.Sprint(sent.Inbound, sent.Outbound, sent.Details); got != step.want {
			t.Errorf("the report %s = %s, want %s", step.name, got, step.want)
		}
		*current = fixedSample{}
	}
}

// Linux lists a closed connection for a minute, so it outlasts the listener of an application that stops or restarts.
func TestSockets_InboundAfterListenerCloses(t *testing.T) {
	current := &fixedSample{all: []sockets.Socket{socket("0.0.0.0:8080", "0.0.0.0:0", sockets.Listening)}}
	r := &socketReporter{hostsFile: os.DevNull, sampler: current}
	if _, err := r.sample(); err != nil {
		t.Fatal(err)
	}
	current.all = []sockets.Socket{socket("192.0.2.1:8080", "192.0.2.3:40514", sockets.TimeWait)}
	report, err := r.sample()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(report.Inbound, report.Outbound), "[192.0.2.3:8080] []"; got != want {
		t.Errorf("the inbound and outbound connections are %s, want %s", got, want)
	}
}
