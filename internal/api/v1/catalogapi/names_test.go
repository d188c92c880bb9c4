package catalogapi_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// Random changes of the catalog and of permissions; a server with cached answers and a server without a cache have to
// return the same.
func TestNames_CacheEqualsNewServer(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		one := func(in int) bool { return random.IntN(in) == 0 }
		w := apitest.NewCatalogWorld(t)
		policy := w.Policy(tenancy.Default, "names", "")
		token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: policy.ID}}}).SecretID
		tables := &catalogapi.Names{Catalog: w.Catalog, MaxStale: time.Hour}
		settings := dnsserver.Config{
			Domain: "consul", Datacenter: "dc1", AllowStale: true, MaxStale: time.Hour, UDPAnswerLimit: random.IntN(4), Truncate: one(2),
			OnlyPassing: one(3), NodeMeta: one(3), NoCompression: one(6), ServiceTTL: map[string]time.Duration{"*": time.Second, "db": time.Minute},
		}
		if one(3) {
			settings.ARecordLimit = 1 + random.IntN(9)
		}
		start := func() *dnsserver.Server {
			return dnsserver.New(&dnsserver.Server{Config: settings, Tables: tables, Log: slog.New(slog.DiscardHandler), Resolve: w.Resolver.Resolve})
		}
		remembers := start()
		for range 500 {
			node := fmt.Sprint("n", random.IntN(1+random.IntN(40)))
			switch random.IntN(20) {
			case 0, 1, 2:
				at := catalog.Node{Node: node, Address: pick("10.0.0.", "10.0.0.", "2001:db8::") + node[1:], Meta: map[string]string{"a": pick("1", "2")}}
				if one(10) && !settings.NodeMeta { // with several nodes at an address, the node is chosen at random
					at.Address = pick("elsewhere.example.com", "n1.node.consul", "db.service.consul")
				}
				if one(5) {
					at.TaggedAddresses = map[string]string{"lan_ipv4": "10.1.0." + node[1:], "lan_ipv6": "2001:db8:1::" + node[1:]}
				}
				own := pick("", "", "10.2.0.1")
				if settings.NodeMeta {
					own = ""
				}
				w.Register(catalogapi.Registration{Node: at, Service: &catalog.Service{
					Service: pick("web", "web", "db"), Port: 80 + random.IntN(2), Tags: []string{pick("v1", "v2")}, Address: own,
				}})
			case 3:
				if err := w.Catalog.Deregister(t.Context(), w.Root, catalogapi.Deregistration{Scope: tenancy.Default, Node: node, ServiceID: pick("", "web", "db")}); err != nil {
					t.Fatal(err)
				}
			case 4:
				if n, err := w.State.Read().Node(nil, "default", node); err != nil || n == nil {
					continue
				}
				w.Register(catalogapi.Registration{Node: catalog.Node{Node: node}, SkipNodeUpdate: true, Checks: []catalog.Check{{CheckID: "c", Status: pick("passing", "warning", "critical")}}})
			case 5:
				policy.Rules = pick(`service "web" { policy = "read" }`, `service_prefix "" { policy = "read" }`, "") + pick(`node_prefix "" { policy = "read" }`, `node "n1" { policy = "read" }`, "")
				if _, err := w.Policies.Update(t.Context(), w.Root, policy.ID, *policy, nil); err != nil {
					t.Fatal(err)
				}
			case 6:
				if one(5) {
					w.Restore()
				}
			}
			name := pick("web.service.", "web.service.", "v1.web.service.", "db.service.", "_web._tcp.", "web.virtual.", "nobody.service.", node+".node.", "") + "consul."
			q := new(dns.Msg).SetQuestion(name, dns.StringToType[pick("A", "A", "AAAA", "SRV", "TXT", "ANY", "SOA", "MX")])
			if one(3) {
				q.Question[0].Name = strings.ToUpper(name)
			}
			if one(2) {
				q.SetEdns0(uint16(random.IntN(2000)), one(2))
			}
			caller := dnsserver.Client{Token: []logging.Secret{w.Root.Token.SecretID, token, ""}[random.IntN(3)], Scope: tenancy.Default}
			tcp := one(4)
			got, want, all := said(t, remembers, caller, q, tcp), said(t, start(), caller, q, tcp), said(t, start(), caller, q, true)
			if len(got.Answer) < len(all.Answer) || len(want.Answer) < len(all.Answer) || settings.ARecordLimit > 0 { // truncated answers may omit any record
				for _, rr := range got.Answer {
					if !slices.ContainsFunc(all.Answer, func(other dns.RR) bool { return dns.IsDuplicate(rr, other) }) && settings.ARecordLimit == 0 {
						t.Fatalf("seed %d: %v\nis none of %v", seed, rr, all)
					}
				}
				addresses := q.Question[0].Qtype == dns.TypeA || q.Question[0].Qtype == dns.TypeAAAA // other records differ in size
				if !addresses {
					got.Truncated, want.Truncated = false, false
				}
				if len(got.Answer) == len(want.Answer) || !addresses {
					got.Answer, want.Answer, got.Extra, want.Extra = nil, nil, nil, nil
				}
			}
			if plainly(got) != plainly(want) {
				t.Fatalf("seed %d: %s\nwant %s", seed, plainly(got), plainly(want))
			}
		}
	}
}

// said returns the answer to a question.
func said(t *testing.T, s *dnsserver.Server, caller dnsserver.Client, q *dns.Msg, tcp bool) *dns.Msg {
	t.Helper()
	wire, err := q.Pack()
	if err != nil {
		t.Fatal(err)
	}
	text, err := s.Query(t.Context(), caller, wire, tcp)
	if err != nil {
		t.Fatal(err)
	}
	out := new(dns.Msg)
	if err := out.Unpack(text); err != nil {
		t.Fatalf("%v: %v", q, err)
	}
	if out.Id != q.Id || len(out.Question) != 1 || out.Question[0] != q.Question[0] {
		t.Errorf("%v\nis answered with %v", q, out)
	}
	if edns := q.IsEdns0(); !tcp && len(text) > dns.MinMsgSize && (edns == nil || len(text) > int(edns.UDPSize())) {
		t.Errorf("%v: %d bytes", q, len(text))
	}
	return out
}

// plainly returns an answer as text: records in the order of the alphabet, names in lower case.
func plainly(m *dns.Msg) string {
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			if soa, ok := rr.(*dns.SOA); ok {
				soa.Serial = 0 // time of the response
			}
		}
		slices.SortFunc(section, func(a, b dns.RR) int { return strings.Compare(a.String(), b.String()) })
	}
	return strings.ToLower(m.String())
}

// Queries from another partition for a service without a virtual IP, after it is no longer exported.
func TestNames_NoLongerExported(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	entries := apitest.WithEntries(w.World)
	east := w.In("east", "default")
	w.Register(catalogapi.Registration{Scope: east, Node: catalog.Node{Node: "n", Address: "10.0.0.1"}, Service: &catalog.Service{Service: "web"}})
	policy := w.Policy(tenancy.Default, "importer", `service "mine" { policy = "write" }`)
	caller := dnsserver.Client{Token: w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: policy.ID}}}).SecretID, Scope: tenancy.Default}
	s := dnsserver.New(&dnsserver.Server{
		Config: dnsserver.Config{Domain: "consul", Datacenter: "dc1", AllowStale: true}, Tables: &catalogapi.Names{Catalog: w.Catalog, MaxStale: time.Hour}, Log: slog.New(slog.DiscardHandler),
	})
	for _, c := range []struct {
		consumer string
		code     int
	}{{"default", dns.RcodeSuccess}, {"west", dns.RcodeNameError}, {"default", dns.RcodeSuccess}} {
		entries.Set(east, fmt.Sprintf(`{"Kind":"exported-services","Name":"east","Services":[{"Name":"web","Consumers":[{"Partition":%q}]}]}`, c.consumer))
		if m := said(t, s, caller, new(dns.Msg).SetQuestion("web.virtual.east.ap.consul.", dns.TypeA), false); m.Rcode != c.code {
			t.Errorf("exported to %s: %v", c.consumer, m)
		}
	}
}

// TestNames_AfterWrite asks all the time, while an address changes.
func TestNames_AfterWrite(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	s := dnsserver.New(&dnsserver.Server{
		Config: dnsserver.Config{Domain: "consul", Datacenter: "dc1", AllowStale: true}, Tables: &catalogapi.Names{Catalog: w.Catalog, MaxStale: time.Hour}, Log: slog.New(slog.DiscardHandler),
	})
	caller := dnsserver.Client{Token: w.Root.Token.SecretID, Scope: tenancy.Default}
	var written atomic.Int64
	write := func(i int) {
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "n", Address: fmt.Sprint("10.0.0.", i)}, Service: &catalog.Service{Service: "web", Port: 80}})
		written.Store(int64(i))
	}
	write(0)
	var askers sync.WaitGroup
	for range 4 {
		askers.Go(func() {
			for least := int64(0); least < 200; least = written.Load() {
				m := said(t, s, caller, new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA), false)
				if len(m.Answer) != 1 || int64(m.Answer[0].(*dns.A).A.To4()[3]) < least {
					t.Errorf("after %d: %v", least, m)
					return
				}
			}
		})
	}
	for i := range 200 {
		write(i + 1)
	}
	askers.Wait()
}

func TestNames_NodeByAddress(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	tables := &catalogapi.Names{Catalog: w.Catalog, MaxStale: time.Hour}
	for address, canonical := range map[string]string{"2001:DB8:0:0::6": "2001:db8::6", "::ffff:10.0.0.1": "10.0.0.1", "db.example.com": "db.example.com"} {
		w.Register(catalogapi.Registration{Node: catalog.Node{Node: "n", Address: address}})
		list, _, err := tables.NodesAt(t.Context(), nil, w.Root.Token.SecretID, tenancy.Default, canonical)
		if err != nil || len(list) != 1 || list[0].Address != address {
			t.Errorf("%s: %v, %v", canonical, list, err)
		}
	}
}
