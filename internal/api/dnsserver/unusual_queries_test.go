package dnsserver

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// odd returns a server with the service web, whose instance has the tag v1.2, and a node with an address.
func odd(t *testing.T) *Server {
	t.Helper()
	web := strings.Replace(entry("n", "10.0.0.1", ""), `"Port"`, `"Tags":["v1.2"],"Ports":[{"Name":"http","Port":80,"Default":true}],"Port"`, 1)
	return serverOf(t, map[string]string{
		"/v1/health/service/web": "[" + web + "]", "/v1/health/service/none": "[]", "/v1/query/_tcp/execute": "", "/v1/query/none/execute": "", "/v1/health/service/consul": "[]", "/v1/catalog/node/n": `{"Node":{"Node":"n","Address":"10.0.0.1"}}`,
		"/v1/catalog/nodes": `[{"Node":"n","Address":"::1"}]`, "/v1/catalog/node/" + strings.Repeat("n", 63): `{"Node":{"Node":"n","Address":"10.0.0.1"}}`,
	}, Config{})
}

// Resolvers with query name minimisation (RFC 9156) start with the last labels. After NXDOMAIN they assume that there
// are no longer names.
func TestNames_QueryNameMinimisation(t *testing.T) {
	s := odd(t)
	for name, code := range map[string]int{
		"service": dns.RcodeSuccess, "node": dns.RcodeSuccess, "query": dns.RcodeSuccess, "addr": dns.RcodeSuccess, "virtual": dns.RcodeSuccess, "connect": dns.RcodeSuccess,
		"dc1": dns.RcodeSuccess, "service.dc1": dns.RcodeSuccess, "dc": dns.RcodeSuccess, "dc1.dc": dns.RcodeSuccess, "node.dc1.dc": dns.RcodeSuccess,
		"ns": dns.RcodeSuccess, "team.ns": dns.RcodeSuccess, "ns.east.ap": dns.RcodeSuccess, "service.team.ns.east.ap.dc1.dc": dns.RcodeSuccess, "team.dc1": dns.RcodeSuccess,
		"_tcp": dns.RcodeSuccess, "_tcp.query": dns.RcodeSuccess, "2.web.service": dns.RcodeSuccess, "v1.2.web.service": dns.RcodeSuccess,
		"port": dns.RcodeSuccess, "http.port": dns.RcodeSuccess, "service.http.port": dns.RcodeSuccess, "port.web.service": dns.RcodeSuccess,
		"dc2": dns.RcodeNameError, "service.dc2": dns.RcodeNameError, "web": dns.RcodeNameError, "3.web.service": dns.RcodeNameError, "none.service": dns.RcodeNameError, "none.query": dns.RcodeNameError,
		"x.y.z.dc1": dns.RcodeNameError,
	} {
		if m := s.queryResponse(t, name+".consul.", dns.TypeA); m.Rcode != code || len(m.Answer)+len(m.Ns) != 1 {
			t.Errorf("%s: %v", name, m)
		}
	}
}

func TestNames_Unusual(t *testing.T) {
	s := odd(t)
	long := strings.Repeat("n", 63)
	for _, tc := range []struct {
		name    string
		kind    uint16
		code    int
		answers int
	}{
		{"WEB.Service.CONSUL.", dns.TypeA, dns.RcodeSuccess, 1},
		{`\119eb.service.consul.`, dns.TypeA, dns.RcodeSuccess, 1},
		{`web\.consul.`, dns.TypeA, dns.RcodeRefused, 0},         // a name with one label
		{`web.service\.consul.`, dns.TypeA, dns.RcodeRefused, 0}, // with two
		{`n\\.consul.`, dns.TypeA, dns.RcodeNameError, 0},        // the first label ends with a backslash
		{long + ".node.consul.", dns.TypeA, dns.RcodeSuccess, 1},
		{strings.Repeat(strings.Repeat("x", 61)+".", 3) + strings.Repeat("x", 48) + ".addr.consul.", dns.TypeA, dns.RcodeNameError, 0}, // 247 bytes
		{strings.Repeat("a.", 121) + "addr.consul.", dns.TypeA, dns.RcodeNameError, 0},                                                 // 255 bytes
		{".", dns.TypeA, dns.RcodeRefused, 0},
		{".", dns.TypeNS, dns.RcodeRefused, 0},
		{"1.0.0.127.in-addr.arpa.", dns.TypePTR, dns.RcodeSuccess, 1},
		{"::1.in-addr.arpa.", dns.TypePTR, dns.RcodeRefused, 0},
		{"1." + strings.Repeat("0.", 31) + "IP6.ARPA.", dns.TypePTR, dns.RcodeSuccess, 1},
		{"1" + strings.Repeat("-0", 31) + ".ip6.arpa.", dns.TypePTR, dns.RcodeRefused, 0},
		{"web.service.consul.", dns.TypeANY, dns.RcodeSuccess, 2},
		{"web.service.consul.", 65280, dns.RcodeSuccess, 0},
		{"web.service.consul.", dns.TypeHTTPS, dns.RcodeSuccess, 0},
		{"web.service.consul.", dns.TypeNone, dns.RcodeSuccess, 0},
		{"consul.", dns.TypeAXFR, dns.RcodeRefused, 0},
		{"web.service.consul.", dns.TypeIXFR, dns.RcodeRefused, 0},
	} {
		if m := s.queryResponse(t, tc.name, tc.kind); m.Rcode != tc.code || len(m.Answer) != tc.answers {
			t.Errorf("%s %s: %v", tc.name, dns.TypeToString[tc.kind], m)
		}
	}
}

func TestQuery_Unusual(t *testing.T) {
	s := odd(t)
	for name, tc := range map[string]struct {
		change func(*dns.Msg)
		code   int
		edns   bool
	}{
		"class CH":      {func(q *dns.Msg) { q.Question[0].Qclass = dns.ClassCHAOS }, dns.RcodeRefused, false},
		"class ANY":     {func(q *dns.Msg) { q.Question[0].Qclass = dns.ClassANY }, dns.RcodeSuccess, false},
		"NOTIFY":        {func(q *dns.Msg) { q.Opcode = dns.OpcodeNotify }, dns.RcodeNotImplemented, false},
		"UPDATE":        {func(q *dns.Msg) { q.Opcode = dns.OpcodeUpdate }, dns.RcodeNotImplemented, false},
		"STATUS":        {func(q *dns.Msg) { q.Opcode = dns.OpcodeStatus }, dns.RcodeNotImplemented, false},
		"two questions": {func(q *dns.Msg) { q.Question = append(q.Question, q.Question[0]) }, dns.RcodeFormatError, false},
		"no question":   {func(q *dns.Msg) { q.Question = nil }, dns.RcodeFormatError, false},
		"EDNS 1":        {func(q *dns.Msg) { q.SetEdns0(1232, false).IsEdns0().SetVersion(1) }, dns.RcodeBadVers, true},
		"EDNS twice":    {func(q *dns.Msg) { q.SetEdns0(1232, false).SetEdns0(1232, false) }, dns.RcodeFormatError, true},
		"EDNS of 0":     {func(q *dns.Msg) { q.SetEdns0(0, false) }, dns.RcodeSuccess, true},
		"options": {func(q *dns.Msg) {
			q.SetEdns0(1232, true).IsEdns0().Option = []dns.EDNS0{
				&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0102030405060708"}, &dns.EDNS0_NSID{Code: dns.EDNS0NSID}, &dns.EDNS0_PADDING{Padding: make([]byte, 99)},
				&dns.EDNS0_LOCAL{Code: 65001, Data: []byte{1}}, &dns.EDNS0_TCP_KEEPALIVE{Code: dns.EDNS0TCPKEEPALIVE},
			}
		}, dns.RcodeSuccess, true},
	} {
		for range 2 { // the second response may be cached
			q := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA)
			tc.change(q)
			m := s.send(t, q)
			if m.Rcode != tc.code || m.Id != q.Id || m.Opcode != q.Opcode || !m.Response || (m.IsEdns0() != nil) != tc.edns {
				t.Errorf("%s: %v", name, m)
			}
			if edns := m.IsEdns0(); edns != nil && (edns.Version() != 0 || len(edns.Option) > 0 || edns.Do() != q.IsEdns0().Do()) {
				t.Errorf("%s: %v", name, edns)
			}
		}
	}
}

// Resolvers with persistent connections send several queries before reading responses.
func TestListener_PipelinedQueries(t *testing.T) {
	at := fmt.Sprintf("127.0.0.1:%d", listening(t, nil))
	conn, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const questions = 300
	go func() {
		for i := range questions {
			q := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA)
			q.Id = uint16(i)
			if (&dns.Conn{Conn: conn}).WriteMsg(q) != nil {
				return
			}
		}
	}()
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	for i := range questions {
		if m, err := (&dns.Conn{Conn: conn}).ReadMsg(); err != nil || m.Id != uint16(i) || len(m.Answer) != 1 {
			t.Fatalf("answer %d: %v, %v", i, m, err)
		}
	}
}

// The server responds to truncated queries and random bytes.
func TestListener_InvalidPackets(t *testing.T) {
	s := odd(t)
	whole, err := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA).SetEdns0(1232, true).Pack()
	if err != nil {
		t.Fatal(err)
	}
	ask := func(question []byte) {
		for range 2 {
			reply, err := s.Query(t.Context(), Client{Scope: tenancy.Default}, question, false)
			m := new(dns.Msg)
			if err == nil {
				err = m.Unpack(reply)
			}
			if err != nil || !m.Response || len(question) > 1 && (reply[0] != question[0] || reply[1] != question[1]) {
				t.Fatalf("% x: % x, %v", question, reply, errors.Join(err, io.EOF))
			}
		}
	}
	for n := range whole {
		ask(whole[:n])
		for _, b := range []byte{0, 1, 0x3f, 0x40, 0xc0, 0xff} {
			changed := append([]byte(nil), whole...)
			changed[n] = b
			ask(changed)
		}
	}
}
