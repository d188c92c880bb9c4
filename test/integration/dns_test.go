//go:build ci || release

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	mdns "github.com/miekg/dns"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// startNames starts a server with DNS. The returned function sends a query and returns the answers, sorted and without
// TTLs.
func startNames(t *testing.T, change func(*config.Config)) (config.Config, func(question string, edns uint16) (*mdns.Msg, string)) {
	t.Helper()
	cfg := testConfig(t)
	cfg.Ports.DNS = freePort(t)
	cfg.ACL.Tokens.DNS = management
	cfg.DNS.Config = dnsserver.Config{
		AllowStale: true, MaxStale: time.Hour, UDPAnswerLimit: 3, AltDomain: "alt.example", RecursorTimeout: time.Second,
		ServiceTTL: map[string]time.Duration{"*": time.Second, "we*": 2 * time.Second, "db": 3 * time.Second}, NodeTTL: 4 * time.Second,
	}
	if change != nil {
		change(&cfg)
	}
	start(t, cfg, nil)
	awaitLeader(t, cfg)
	testkit.Eventually(t, "the server is in the catalog", func() bool {
		return strings.Contains(must(t, cfg, "GET", "/v1/catalog/service/consul", ""), cfg.NodeName)
	})
	return cfg, func(question string, edns uint16) (*mdns.Msg, string) {
		t.Helper()
		name, kind, _ := strings.Cut(question, " ")
		q := new(mdns.Msg).SetQuestion(mdns.Fqdn(name), mdns.StringToType[kind])
		network := "udp"
		switch edns {
		case 0:
		case 1:
			network = "tcp"
		default:
			q.SetEdns0(edns, false)
		}
		client := mdns.Client{Net: network, Timeout: soon}
		said, _, err := client.Exchange(q, fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
		if err != nil {
			t.Fatalf("%s: %v", question, err)
		}
		return said, plainly(said)
	}
}

func plainly(m *mdns.Msg) string {
	lines := []string{}
	for section, records := range map[string][]mdns.RR{"": m.Answer, "+ ": m.Extra} {
		for _, rr := range records {
			if rr.Header().Rrtype != mdns.TypeOPT {
				fields := strings.Fields(rr.String())
				lines = append(lines, section+strings.Join(append([]string{fields[0]}, fields[3:]...), " "))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(append([]string{mdns.RcodeToString[m.Rcode]}, lines...), "\n")
}

func TestDNS_Reference(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, ask := startNames(t, nil)
	must(t, cfg, "PUT", "/v1/partition", `{"Name":"east"}`)
	must(t, cfg, "PUT", "/v1/namespace", `{"Name":"team","Partition":"east"}`)
	register := func(body string) { must(t, cfg, "PUT", "/v1/catalog/register", body) }
	register(`{"Node":"foo","Address":"10.1.0.1","NodeMeta":{"os":"a=b","rfc1035-00":"plain"},"Service":{"ID":"web1","Service":"web","Port":80,"Tags":["v1.2","Master"],"Weights":{"Passing":5,"Warning":1}}}`)
	register(`{"Node":"bar","Address":"10.1.0.2","Service":{"Service":"web","Port":81,"Address":"10.2.0.2"},"Check":{"CheckID":"c","ServiceID":"web","Status":"warning"}}`)
	register(`{"Node":"ill","Address":"10.1.0.3","Service":{"Service":"web","Port":82},"Check":{"CheckID":"c","Status":"critical"}}`)
	register(`{"Node":"six","Address":"2001:db8::6","Service":{"Service":"db","Port":5432}}`)
	register(`{"Node":"named","Address":"db.example.com","Service":{"Service":"ext","Port":443}}`)
	register(`{"Node":"alias","Address":"foo.node.consul"}`)
	register(`{"Node":"foo","Partition":"east","Address":"10.9.0.1","Service":{"Service":"web","Namespace":"team","Port":90}}`)
	register(`{"Node":"foo","Address":"10.1.0.1","SkipNodeUpdate":true,"Service":{"ID":"p","Service":"web-proxy","Kind":"connect-proxy","Port":2000,"Proxy":{"DestinationServiceName":"web"}}}`)
	must(t, cfg, "POST", "/v1/query", `{"Name":"geo.web","Service":{"Service":"web","OnlyPassing":true},"DNS":{"TTL":"9s"}}`)
	for _, tc := range []struct{ question, answer string }{
		{"foo.node.consul A", "NOERROR\nfoo.node.consul. A 10.1.0.1"},
		{"FOO.Node.dc1.Consul A", "NOERROR\nFOO.Node.dc1.Consul. A 10.1.0.1"},
		{"foo.node.alt.example A", "NOERROR\nfoo.node.alt.example. A 10.1.0.1"},
		{"foo.node.consul AAAA", "NOERROR"},
		{"foo.node.consul TXT", "NOERROR\nfoo.node.consul. TXT \"os=a=b\"\nfoo.node.consul. TXT \"plain\""},
		{"six.node.consul AAAA", "NOERROR\nsix.node.consul. AAAA 2001:db8::6"},
		{"nobody.node.consul A", "NXDOMAIN"},
		{"foo.node.dc9.consul A", "NXDOMAIN"},
		{"foo.node.east.ap.consul A", "NOERROR\nfoo.node.east.ap.consul. A 10.9.0.1"},
		{"named.node.consul A", "NOERROR\nnamed.node.consul. CNAME db.example.com."},
		{"alias.node.consul A", "NOERROR\nalias.node.consul. CNAME foo.node.consul.\nfoo.node.consul. A 10.1.0.1"},
		{"web.service.consul A", "NOERROR\nweb.service.consul. A 10.1.0.1\nweb.service.consul. A 10.2.0.2"},
		{"v1.2.web.service.consul A", "NOERROR\nv1.2.web.service.consul. A 10.1.0.1"},
		{"master.web.service.consul A", "NOERROR\nmaster.web.service.consul. A 10.1.0.1"},
		{"web.service.consul SRV", "NOERROR\n+ 0a020002.addr.dc1.consul. A 10.2.0.2\n+ foo.node.dc1.consul. A 10.1.0.1\n" +
			"web.service.consul. SRV 1 1 81 0a020002.addr.dc1.consul.\nweb.service.consul. SRV 1 5 80 foo.node.dc1.consul."},
		{"_web._v1.2.service.consul SRV", "NXDOMAIN"},
		{"_web._master.service.consul SRV", "NOERROR\n+ foo.node.dc1.consul. A 10.1.0.1\n_web._master.service.consul. SRV 1 5 80 foo.node.dc1.consul."},
		{"_db._tcp.consul SRV", "NOERROR\n+ six.node.dc1.consul. AAAA 2001:db8::6\n_db._tcp.consul. SRV 1 1 5432 six.node.dc1.consul."},
		{"ext.service.consul SRV", "NOERROR\next.service.consul. SRV 1 1 443 db.example.com."},
		{"web.service.team.ns.east.ap.consul A", "NOERROR\nweb.service.team.ns.east.ap.consul. A 10.9.0.1"},
		{"web.service.team.ns.east.ap.consul SRV", "NOERROR\n+ foo.node.east.ap.dc1.dc.consul. A 10.9.0.1\n" +
			"web.service.team.ns.east.ap.consul. SRV 1 1 90 foo.node.east.ap.dc1.dc.consul."},
		{"foo.node.east.ap.dc1.dc.consul A", "NOERROR\nfoo.node.east.ap.dc1.dc.consul. A 10.9.0.1"},
		{"web.service.team.ns.consul A", "NXDOMAIN"},
		{"web.connect.consul A", "NOERROR\nweb.connect.consul. A 10.1.0.1"},
		{"db.virtual.consul A", "NOERROR"},
		{"nobody.virtual.consul A", "NXDOMAIN"},
		{"geo.web.query.consul A", "NOERROR\ngeo.web.query.consul. A 10.1.0.1"},
		{"nobody.query.consul A", "NXDOMAIN"},
		{"0a020002.addr.dc1.consul A", "NOERROR\n0a020002.addr.dc1.consul. A 10.2.0.2"},
		{"0a020002.addr.dc1.consul AAAA", "NOERROR"},
		{"1.0.1.10.in-addr.arpa PTR", "NOERROR\n1.0.1.10.in-addr.arpa. PTR foo.node.dc1.consul."},
		{"1.2.3.10.in-addr.arpa PTR", "NXDOMAIN"},
		{"consul NS", "NOERROR\n+ srv1.node.dc1.consul. A 127.0.0.1\nconsul. NS srv1.node.dc1.consul."},
		{"example.com A", "REFUSED"},
		{"xconsul A", "REFUSED"},
	} {
		if m, got := ask(tc.question, 0); got != tc.answer {
			t.Errorf("%s: got %s\nwant %s", tc.question, got, tc.answer)
		} else if m.RecursionAvailable || m.Authoritative == (m.Rcode == mdns.RcodeRefused) || m.Truncated {
			t.Errorf("%s: flags %+v", tc.question, m.MsgHdr)
		} else if len(m.Answer) == 0 && m.Authoritative && len(m.Ns) != 1 {
			t.Errorf("%s: no SOA says for how long that is so", tc.question)
		}
	}
	for question, ttl := range map[string]uint32{
		"foo.node.consul A": 4, "web.service.consul A": 2, "db.service.consul AAAA": 3, "ext.service.consul SRV": 1, "geo.web.query.consul A": 9,
	} {
		if m, _ := ask(question, 0); m.Answer[0].Header().Ttl != ttl {
			t.Errorf("%s: TTL %d, want %d", question, m.Answer[0].Header().Ttl, ttl)
		}
	}
	virtual, _ := ask("web.virtual.consul A", 0)
	if len(virtual.Answer) != 1 || virtual.Answer[0].(*mdns.A).A.To4()[0] < 240 {
		t.Errorf("a virtual name: %v", virtual)
	}
	soa, _ := ask("consul SOA", 0)
	if s, ok := soa.Answer[0].(*mdns.SOA); !ok || s.Ns != "ns.consul." || s.Mbox != "hostmaster.consul." {
		t.Errorf("SOA: %v", soa)
	}
}

func TestDNS_ResponseSize(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, ask := startNames(t, func(cfg *config.Config) { cfg.DNS.Truncate = true })
	for i := range 60 {
		must(t, cfg, "PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"a-node-with-a-long-name-%d","Address":"10.1.0.%d","Service":{"Service":"web","Port":%d}}`, i, i+1, i+1))
	}
	for _, tc := range []struct {
		question  string
		edns      uint16
		least     int
		most      int
		truncated bool
	}{
		{"web.service.consul A", 0, 3, 3, true},
		{"web.service.consul A", 512, 20, 59, true},
		{"web.service.consul A", 4096, 60, 60, false},
		{"web.service.consul A", 1, 60, 60, false},
		{"web.service.consul SRV", 1232, 5, 59, true},
		{"web.service.consul SRV", 1, 60, 60, false},
	} {
		m, _ := ask(tc.question, tc.edns)
		if n := len(m.Answer); n < tc.least || n > tc.most || m.Truncated != tc.truncated {
			t.Errorf("%s to %d: %d answers, truncated %v", tc.question, tc.edns, n, m.Truncated)
		}
	}
}

func TestDNS_CatalogChanges(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, ask := startNames(t, nil)
	for i := range 5 {
		body := fmt.Sprintf(`{"Node":"n","Address":"10.1.0.%d","Service":{"Service":"web","Port":80}}`, i+1)
		must(t, cfg, "PUT", "/v1/catalog/register", body)
		want := fmt.Sprintf("NOERROR\nweb.service.consul. A 10.1.0.%d", i+1)
		testkit.Eventually(t, want, func() bool { _, got := ask("web.service.consul A", 0); return got == want })
	}
	must(t, cfg, "PUT", "/v1/catalog/deregister", `{"Node":"n"}`)
	testkit.Eventually(t, "NXDOMAIN", func() bool { _, got := ask("web.service.consul A", 0); return got == "NXDOMAIN" })
}

func TestDNS_AgentPermissions(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, ask := startNames(t, func(cfg *config.Config) { cfg.ACL.Tokens.DNS = "" })
	must(t, cfg, "PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.1.0.1","Service":{"Service":"web","Port":80}}`)
	must(t, cfg, "POST", "/v1/query", `{"Name":"geo","Service":{"Service":"web"}}`)
	lacking := func() map[string]string {
		var self localapi.Self
		if err := json.Unmarshal([]byte(must(t, cfg, "GET", "/v1/agent/self", "")), &self); err != nil {
			t.Fatal(err)
		}
		return self.Stats[localapi.StatsNames]
	}
	want := map[string]string{"srv1.node.consul": `node:read on "srv1"`, "web.service.consul": `service:read on "web"`, "geo.query.consul": `service:read on "web"`}
	for range 2 {
		for name := range want {
			if _, got := ask(strings.ToUpper(name)+" A", 0); got != "NXDOMAIN" {
				t.Errorf("%s without a token: %s", name, got)
			}
		}
	}
	if got := lacking(); !maps.Equal(got, want) {
		t.Errorf("said to be lacking: %v", got)
	}
	must(t, cfg, "PUT", "/v1/agent/token/dns", `{"Token":"`+management+`"}`)
	for name := range want {
		if _, got := ask(name+" A", 0); !strings.HasPrefix(got, "NOERROR") {
			t.Errorf("%s with a token: %s", name, got)
		}
	}
	if got := lacking(); len(got) > 0 {
		t.Errorf("still said to be lacking: %v", got)
	}
}

func TestDNS_Recursors(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	other := &mdns.Server{PacketConn: packets, Handler: mdns.HandlerFunc(func(w mdns.ResponseWriter, q *mdns.Msg) {
		m := new(mdns.Msg).SetReply(q)
		rr, _ := mdns.NewRR(q.Question[0].Name + " 60 IN A 192.0.2.1")
		m.Answer = []mdns.RR{rr}
		_ = w.WriteMsg(m)
	})}
	go func() { _ = other.ActivateAndServe() }()
	t.Cleanup(func() { _ = other.Shutdown() })
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	cfg, ask := startNames(t, func(cfg *config.Config) {
		cfg.DNS.Recursors = []string{silent.LocalAddr().String(), packets.LocalAddr().String()}
		cfg.DNS.RecursorTimeout = 100 * time.Millisecond
	})
	answered := func(question, want string) (m *mdns.Msg) {
		t.Helper()
		testkit.Eventually(t, "the answer to "+question, func() bool { // the time of a busy machine may be over for both
			var got string
			m, got = ask(question, 0)
			return got == want
		})
		return m
	}
	if m := answered("example.com A", "NOERROR\nexample.com. A 192.0.2.1"); !m.RecursionAvailable || m.Authoritative {
		t.Errorf("got %+v", m.MsgHdr)
	}
	must(t, cfg, "PUT", "/v1/catalog/register", `{"Node":"ext","Address":"db.example.com"}`)
	answered("ext.node.consul A", "NOERROR\ndb.example.com. A 192.0.2.1\next.node.consul. CNAME db.example.com.")
}

func TestDNS_OtherResolvers(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, _ := startNames(t, nil)
	must(t, cfg, "PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.1.0.1","Service":{"Service":"web","Port":80}}`)
	at := fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS)
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, at)
	}}
	hosts, err := resolver.LookupHost(t.Context(), "web.service.consul.")
	if err != nil || !slices.Equal(hosts, []string{"10.1.0.1"}) {
		t.Errorf("Go's: %v, %v", hosts, err)
	}
	_, records, err := resolver.LookupSRV(t.Context(), "web", "tcp", "service.consul.")
	if err != nil || len(records) != 1 || records[0].Port != 80 {
		t.Errorf("Go's SRV: %v, %v", records, err)
	}
}

func TestDNS_Dig(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	dig := installed.Program(t, "dig")
	cfg, _ := startNames(t, nil)
	must(t, cfg, "PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.1.0.1","Service":{"Service":"web","Port":80}}`)
	out, err := exec.Command(dig, "@127.0.0.1", "-p", fmt.Sprint(cfg.Ports.DNS), "+short", "+subnet=10.0.0.0/8", "web.service.consul").CombinedOutput()
	if err != nil || string(out) != "10.1.0.1\n" {
		t.Errorf("dig: %s, %v", out, err)
	}
}

// TestDNS_VirtualNamesWithoutProxies asks a server and a client agent.
func TestDNS_VirtualNamesWithoutProxies(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	server, agent := testConfig(t), testConfig(t)
	agent.NodeName, agent.Server, agent.Bootstrap, agent.Ports.Server = "task1", false, false, server.Ports.Server
	agent.RetryJoin = []string{fmt.Sprintf("127.0.0.1:%d", server.Ports.SerfLAN)}
	for _, cfg := range []*config.Config{&server, &agent} {
		cfg.Ports.DNS, cfg.ACL.Tokens.DNS, cfg.DNS.Config = freePort(t), management, dnsserver.Config{AllowStale: true, MaxStale: time.Hour}
		start(t, *cfg, nil)
	}
	awaitLeader(t, server)
	must(t, server, "PUT", "/v1/partition", `{"Name":"east"}`)
	must(t, server, "PUT", "/v1/namespace", `{"Name":"team","Partition":"east"}`)
	must(t, server, "PUT", "/v1/config", `{"Kind":"service-defaults","Name":"outside","Destination":{"Addresses":["example.com"],"Port":443}}`)
	must(t, server, "PUT", "/v1/config", `{"Kind":"service-resolver","Name":"old","Partition":"east","Namespace":"team","Redirect":{"Service":"new"}}`)
	must(t, server, "PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.1.0.1","Service":{"Service":"plain"}}`)
	for _, name := range []string{"outside.virtual.consul.", "old.virtual.team.ns.east.ap.consul."} {
		found := map[string]bool{}
		for _, cfg := range []config.Config{server, agent} {
			testkit.Eventually(t, name, func() bool {
				said, err := mdns.Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeA), fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
				if err != nil || len(said.Answer) != 1 {
					return false
				}
				found[said.Answer[0].(*mdns.A).A.String()] = true
				return true
			})
		}
		if len(found) != 1 {
			t.Errorf("%s is %v", name, found)
		}
	}
	for name, code := range map[string]int{"plain.virtual.consul.": mdns.RcodeSuccess, "nobody.virtual.consul.": mdns.RcodeNameError} {
		for _, cfg := range []config.Config{server, agent} {
			said, _, err := (&mdns.Client{Timeout: soon}).Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeA), fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
			if err != nil || said.Rcode != code || len(said.Answer) > 0 {
				t.Errorf("%s: %v, %v", name, said, err)
			}
		}
	}
}

// TestDNS_NearTheClient executes a prepared query over HTTP, and over DNS with a client subnet.
func TestDNS_NearTheClient(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, _ := startNames(t, nil)
	for i := range 3 {
		must(t, cfg, "PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"n%d","Address":"10.1.0.%d","Service":{"Service":"web","Port":80}}`, i, i))
		must(t, cfg, "PUT", "/v1/coordinate/update", fmt.Sprintf(`{"Node":"n%d","Coord":{"Vec":[%d,0,0,0,0,0,0,0]}}`, i, i))
	}
	testkit.Eventually(t, "all coordinates, which are stored in batches", func() bool {
		return strings.Count(must(t, cfg, "GET", "/v1/coordinate/nodes", ""), `"Node":"n`) == 3
	})
	must(t, cfg, "POST", "/v1/query", `{"Name":"geo","Service":{"Service":"web","Near":"_ip"}}`)
	for i, want := range map[int]string{0: "10.1.0.0 10.1.0.1 10.1.0.2", 2: "10.1.0.2 10.1.0.1 10.1.0.0"} {
		q := new(mdns.Msg).SetQuestion("geo.query.consul.", mdns.TypeA).SetEdns0(1232, false)
		q.IsEdns0().Option = []mdns.EDNS0{&mdns.EDNS0_SUBNET{Code: mdns.EDNS0SUBNET, Family: 1, SourceNetmask: 32, Address: net.IPv4(10, 1, 0, byte(i))}}
		testkit.Eventually(t, want, func() bool {
			said, err := mdns.Exchange(q, fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
			if err != nil {
				return false
			}
			var got []string
			for _, rr := range said.Answer {
				got = append(got, rr.(*mdns.A).A.String())
			}
			return strings.Join(got, " ") == want
		})
	}
	req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/v1/query/geo/execute", cfg.Ports.HTTP), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", management)
	req.Header.Set("X-Forwarded-For", "10.1.0.2")
	for range 5 {
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		var found api.PreparedQueryExecuteResponse
		err = json.NewDecoder(res.Body).Decode(&found)
		_ = res.Body.Close()
		if err != nil || len(found.Nodes) != 3 || found.Nodes[0].Node.Node != "n2" {
			t.Fatalf("%+v, %v", found.Nodes, err)
		}
	}
}

// TestDNS_Unbound configures unbound as documented, with aggressive caching of missing names. The first
// queries are for parent names.
func TestDNS_Unbound(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	unbound := installed.Program(t, "unbound")
	cfg, _ := startNames(t, nil)
	must(t, cfg, "PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.1.0.1","Service":{"Service":"web","Port":80,"Tags":["v1.2"]}}`)
	port, dir := freePort(t), t.TempDir()
	settings := filepath.Join(dir, "unbound.conf")
	if err := os.WriteFile(settings, fmt.Appendf(nil, `
server:
  interface: 127.0.0.1@%d
  port: %[1]d
  outgoing-interface: 127.0.0.1
  username: ""
  chroot: ""
  directory: %q
  pidfile: ""
  use-syslog: no
  do-not-query-localhost: no
  domain-insecure: "consul"
  qname-minimisation-strict: yes
stub-zone:
  name: "consul"
  stub-addr: 127.0.0.1@%d
remote-control:
  control-enable: no
`, port, dir, cfg.Ports.DNS), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(unbound, "-d", "-p", "-c", settings)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	for _, name := range []string{"web.service.consul.", "v1.2.web.service.consul.", "n.node.dc1.consul.", "web.service.default.ns.default.ap.dc1.dc.consul.", "_web._tcp.service.consul."} {
		testkit.Eventually(t, "unbound resolves "+name, func() bool {
			said, err := mdns.Exchange(new(mdns.Msg).SetQuestion(name, mdns.TypeA), fmt.Sprintf("127.0.0.1:%d", port))
			return err == nil && len(said.Answer) == 1
		})
	}
}

// A server that has lost the others continues to answer, and counts these queries.
func TestDNS_StaleQueries(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfgs := threeServers(t)
	cfg := cfgs[0]
	cfg.Ports.DNS, cfg.ACL.Tokens.DNS = freePort(t), management
	cfg.DNS.Config = dnsserver.Config{AllowStale: true, MaxStale: time.Hour}
	cfgs[0] = cfg
	servers := startAll(t, cfgs)
	query := func() (stale bool) {
		q := new(mdns.Msg).SetQuestion("consul.service.consul.", mdns.TypeA)
		answer, _, err := new(mdns.Client).Exchange(q, fmt.Sprintf("127.0.0.1:%d", cfg.Ports.DNS))
		if err != nil || len(answer.Answer) == 0 {
			t.Fatalf("%v, %v", answer, err)
		}
		return !strings.Contains(must(t, cfg, http.MethodGet, "/v1/agent/metrics?format=prometheus", ""), "consul_dns_stale_queries 0\n")
	}
	testkit.Eventually(t, "the servers are in the catalog", func() bool {
		return strings.Contains(must(t, cfg, http.MethodGet, "/v1/catalog/service/consul", ""), cfgs[2].NodeName)
	})
	if query() {
		t.Error("counted with a leader")
	}
	for _, s := range servers[1:] {
		s.signals <- syscall.SIGINT
		<-s.done
	}
	testkit.Eventually(t, "a counted query", query)
}
