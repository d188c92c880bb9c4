package dataplane

import (
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/task/taskdns"
	"github.com/lictor/lictor/test/support/testkit"
)

// serveDNS runs a dataplane and returns a function to connect to the DNS port.
func serveDNS(t *testing.T) (dial func(network string) net.Conn) {
	t.Helper()
	c := newCluster(t)
	c.serve()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	c.run(c.start("127.0.0.1", 0), func(config *Config) { config.DNSServer.BindPort = ports[0] }).awaitReady()
	return func(network string) net.Conn {
		t.Helper()
		conn, err := net.Dial(network, net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		return conn
	}
}

// exchange sends a query and compares the response.
func exchange(t *testing.T, conn net.Conn, question string) {
	t.Helper()
	want := "answer to " + question + " over 2"
	if conn.LocalAddr().Network() == "tcp" {
		want = "answer to " + question + " over 1"
		question = string(binary.BigEndian.AppendUint16(nil, uint16(len(question)))) + question
		want = string(binary.BigEndian.AppendUint16(nil, uint16(len(want)))) + want
	}
	if _, err := io.WriteString(conn, question); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
		t.Errorf("%s: %q, %v", conn.LocalAddr().Network(), got, err)
	}
}

func TestDNS_ForwardsQueries(t *testing.T) {
	dial := serveDNS(t)
	for _, question := range []string{"who is this?", strings.Repeat("long", 300)} {
		exchange(t, dial("udp"), question)
		exchange(t, dial("tcp"), question)
	}
}

func TestDNS_IdleConnections(t *testing.T) {
	dial := serveDNS(t)
	first := dial("tcp")
	for range maxQueries - 1 {
		dial("tcp")
	}
	exchange(t, dial("udp"), "who is this?")
	exchange(t, first, "and this?...") // the connection is still open
}

// Two servers could otherwise answer each other in an endless loop.
func TestDNS_IgnoresResponses(t *testing.T) {
	conn := serveDNS(t)("udp")
	for _, packet := range []string{"", "short", "id\x80 an answer"} {
		if _, err := io.WriteString(conn, packet); err != nil {
			t.Fatal(err)
		}
	}
	exchange(t, conn, "who is this?")
}

// failing is a listener with an error in the first Accept only.
type failing struct {
	net.Listener
	next chan net.Conn
}

func (l failing) Accept() (net.Conn, error) {
	conn, more := <-l.next
	if !more {
		return nil, net.ErrClosed
	}
	if conn == nil {
		return nil, syscall.EMFILE
	}
	return conn, nil
}

func TestDNS_AcceptFails(t *testing.T) {
	l, own := failing{next: make(chan net.Conn, 2)}, make(chan struct{})
	conn, other := net.Pipe()
	l.next <- nil
	l.next <- conn
	close(l.next)
	go func() {
		defer close(own)
		(&dataplane{}).answerConns(t.Context(), l)
	}()
	<-own
	if _, err := other.Write([]byte{0}); err != nil { // the write ends when the other side reads
		t.Error(err)
	}
	_ = other.Close()
}

// The first query waits until a server could have been found, later ones fail at once.
func TestDNS_WithoutServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := &Config{}
		config.Consul.TLS.Disabled = true
		d, err := newStandalone(config, envWith(nil), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		question, err := new(dns.Msg).SetQuestion("example.com.", dns.TypeA).SetEdns0(1232, false).Pack()
		if err != nil {
			t.Fatal(err)
		}
		for _, wait := range []time.Duration{5 * time.Second, 0} {
			began, m := time.Now(), new(dns.Msg)
			if err := m.Unpack(d.query(t.Context(), question, overUDP)); err != nil || !m.Response || m.Rcode != dns.RcodeServerFailure || !m.RecursionDesired || m.Question[0].Name != "example.com." {
				t.Errorf("%v, %v", m, err)
			}
			if took := time.Since(began); took != wait {
				t.Errorf("it took %v, not %v", took, wait)
			}
		}
	})
}

// Resolvers would cache a name error for services that are not registered again yet.
func TestDNS_UnknownNameAfterRebuild(t *testing.T) {
	c := newCluster(t)
	c.serve()
	c.recoveryTime = time.Hour
	s := c.start("127.0.0.1", 0)
	r := c.run(s, func(*Config) {})
	r.awaitReady()
	question := "id\x01\x03 api.virtual.consul" // the fake server's response begins like a name error
	c.answerNames("id\x81\x03 no such name")
	if got := r.query(t.Context(), []byte(question), overUDP); string(got) != "id\x81\x03 no such name" {
		t.Errorf("the answer is %q", got)
	}
	c.rebuild(s)
	c.accept(loginMethod)
	testkit.Eventually(t, "a session with the rebuilt server", func() bool { return r.servers.UntilRecovered() > 0 && r.servers.Connected() })
	if got := r.query(t.Context(), []byte(question), overUDP); len(got) < taskdns.HeaderSize || got[3]&0x0f != dns.RcodeServerFailure {
		t.Errorf("the answer of rebuilt servers is %q", got)
	}
}
