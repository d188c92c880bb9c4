package dnsserver

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// listening returns the port of listen.
func listening(t *testing.T, answer <-chan struct{}) int {
	t.Helper()
	return listen(t, answer).Addr().(*net.UDPAddr).Port
}

// listen serves all addresses. The catalog has each service at 10.0.0.1, and delays the response for "slow" until the
// channel is closed.
func listen(t *testing.T, answer <-chan struct{}) *Listener {
	t.Helper()
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/health/service/slow" {
			<-answer
		}
		fmt.Fprintf(w, "[%s]", entry("n", "10.0.0.1", ""))
	}))
	t.Cleanup(h.Close)
	client, err := api.NewClient(&api.Config{Address: h.URL})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&Server{
		Config: Config{Domain: "consul", Datacenter: "dc1", Home: tenancy.Default, AllowStale: true, MaxStale: time.Hour},
		Client: client, Token: func() logging.Secret { return "" }, Log: slog.New(slog.DiscardHandler),
	})
	l := newListener(t, s, "0.0.0.0:0")
	ended := make(chan error, 1)
	go func() { ended <- l.Serve() }()
	t.Cleanup(func() {
		s.cancel()
		l.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

func newListener(t *testing.T, s *Server, address string) *Listener {
	t.Helper()
	for attempt := 1; ; attempt++ {
		l, err := s.Listen(address)
		if err == nil {
			return l
		}
		if attempt == 10 { // the free UDP port may be in use for TCP
			t.Fatal(err)
		}
	}
}

// slowClient returns a client with a timeout for busy machines.
func slowClient(network string) *dns.Client { return &dns.Client{Net: network, Timeout: time.Minute} }

func exchange(t *testing.T, at, name string) *dns.Msg {
	t.Helper()
	reply, _, err := slowClient("udp").Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), at)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return reply
}

// Connected sockets receive only responses from the queried address.
func TestUDP_ResponseAddress(t *testing.T) {
	port := listening(t, nil)
	for _, ip := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"} {
		for range 2 { // the first response waits for the catalog, the second is cached
			if m := exchange(t, fmt.Sprintf("%s:%d", ip, port), "web.service.consul."); len(m.Answer) != 1 {
				t.Errorf("%s: %v", ip, m)
			}
		}
	}
}

func TestListener_ClosedBeforeServe(t *testing.T) {
	for _, address := range []string{"0.0.0.0:0", "127.0.0.1:0"} {
		l := newListener(t, New(&Server{Log: slog.New(slog.DiscardHandler)}), address)
		l.Close()
		if err := l.Serve(); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestUDP_SlowLookup(t *testing.T) {
	answer := make(chan struct{})
	at := fmt.Sprintf("127.0.0.1:%d", listening(t, answer))
	slow := make(chan *dns.Msg, 1)
	go func() {
		m, _, _ := slowClient("udp").Exchange(new(dns.Msg).SetQuestion("slow.service.consul.", dns.TypeA), at)
		slow <- m
	}()
	for i := range 3 * batch {
		if m := exchange(t, at, fmt.Sprintf("web%d.service.consul.", i%3)); len(m.Answer) != 1 {
			t.Fatal(m)
		}
	}
	close(answer)
	if m := <-slow; m == nil || len(m.Answer) != 1 {
		t.Errorf("the slow one: %v", m)
	}
}

func TestUDP_ResponsesAreIgnored(t *testing.T) {
	at := fmt.Sprintf("127.0.0.1:%d", listening(t, nil))
	conn, err := net.Dial("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answerItself, err := new(dns.Msg).SetReply(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA)).Pack()
	if err != nil {
		t.Fatal(err)
	}
	broken := append([]byte{7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0}, 0xc0)
	for _, data := range [][]byte{{}, {1}, answerItself, broken} {
		if _, err := conn.Write(data); err != nil {
			t.Fatal(err)
		}
	}
	answer := make([]byte, 512)
	if n, err := conn.Read(answer); err != nil || n < 12 || answer[0] != 7 || answer[3]&0xf != dns.RcodeFormatError {
		t.Errorf("the first answer is % x, %v", answer[:n], err)
	}
}

// A forged address receives no long responses, and its owner can still use TCP.
func TestAttack_RateLimitTruncates(t *testing.T) {
	now := time.Now()
	s := New(&Server{Token: func() logging.Secret { return "" }})
	p := &udpServer{handler: &handler{Server: s, rate: limit.Rate{PerSecond: 1, Now: func() time.Time { return now }}}}
	question, err := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA).SetEdns0(1232, true).Pack()
	if err != nil {
		t.Fatal(err)
	}
	from := &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 53}
	if err := p.rate.Allow(limit.SourceOf(from.String()), ""); err != nil {
		t.Fatal(err)
	}
	reply := p.answer(&ipv4.Message{Buffers: [][]byte{question}, N: len(question), Addr: from}, nil)
	m := new(dns.Msg)
	if err := m.Unpack(reply); err != nil || !m.Truncated || len(reply) > len(question) || m.IsEdns0() == nil || !m.IsEdns0().Do() {
		t.Errorf("%v, %d bytes for %d: %v", err, len(reply), len(question), m)
	}
}
