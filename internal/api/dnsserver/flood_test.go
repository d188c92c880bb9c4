package dnsserver

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"
	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// many are tables with n instances of every service.
type many []catalog.ServiceHealth

func manyOf(n int) many {
	rows := make(many, n)
	for i := range rows {
		node := &catalog.Node{Node: fmt.Sprint("node-", i), Address: fmt.Sprintf("10.0.%d.%d", i/250, i%250)}
		rows[i] = catalog.ServiceHealth{Node: node, Service: &catalog.Service{Service: "web", Port: 80}}
	}
	return rows
}

func (m many) Answers(context.Context, logging.Secret) bool { return true }
func (m many) TooStale(time.Duration) bool                  { return false }

func (m many) Health(context.Context, memdb.WatchSet, logging.Secret, tenancy.Scope, string, catalog.GroupQuery, bool) ([]catalog.ServiceHealth, bool, error) {
	return m, false, nil
}

func (m many) Node(context.Context, memdb.WatchSet, logging.Secret, tenancy.Scope, string) (*catalog.Node, bool, error) {
	return m[0].Node, false, nil
}

func (m many) NodesAt(context.Context, memdb.WatchSet, logging.Secret, tenancy.Scope, string) ([]*catalog.Node, bool, error) {
	return nil, false, nil
}

func (m many) ServicesAt(context.Context, memdb.WatchSet, logging.Secret, tenancy.Scope, string) ([]configentry.Service, bool, error) {
	return nil, false, nil
}

func (m many) Virtual(context.Context, memdb.WatchSet, logging.Secret, tenancy.Scope, string) (string, bool, bool, error) {
	return "", false, false, nil
}

// The number of allocations is limited, since a single goroutine serves all UDP clients.
func TestAttack_ManyInstances(t *testing.T) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeSRV} {
		q := new(dns.Msg).SetQuestion("web.service.consul.", kind).SetEdns0(1232, false)
		var cost [2]float64
		for i, n := range []int{100, 5000} {
			s := New(&Server{
				Config: Config{Domain: "consul", Datacenter: "dc1", AllowStale: true, MaxStale: time.Hour, Truncate: true},
				Tables: manyOf(n), Log: slog.New(slog.DiscardHandler),
			})
			var m *dns.Msg
			cost[i] = testing.AllocsPerRun(5, func() { m = s.Answer(t.Context(), Client{Scope: tenancy.Default}, q, false) })
			if !m.Truncated || len(m.Answer) < 10 || m.Len() > 1232 {
				t.Errorf("%d instances: %d answers, %d bytes, truncated %v", n, len(m.Answer), m.Len(), m.Truncated)
			}
		}
		if cost[1] > 2*cost[0] {
			t.Errorf("%s: %v allocations for 100 and 5000 instances", dns.TypeToString[kind], cost)
		}
	}
}

// UDP queries up to the limit, possibly with a forged address, do not block other clients.
func TestAttack_UDPFlood(t *testing.T) {
	answer := make(chan struct{})
	l := listen(t, answer)
	l.udp.pending.Acquire(limit.SourceOf("127.0.0.1:1"), pendingPerAddr)
	at := fmt.Sprintf("127.0.0.1:%d", l.Addr().(*net.UDPAddr).Port)
	m := exchange(t, at, "slow.service.consul.")
	close(answer)
	if !m.Truncated || m.Rcode != dns.RcodeSuccess {
		t.Errorf("one more question that waits: %v", m)
	}
	if m, _, err := slowClient("tcp").Exchange(new(dns.Msg).SetQuestion("slow.service.consul.", dns.TypeA), at); err != nil || len(m.Answer) != 1 {
		t.Errorf("over TCP: %v, %v", m, err)
	}
}
