//go:build ci || release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	mdns "github.com/miekg/dns"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/tier"
)

// TestDNS_DocumentedExamples sends the DNS queries in Consul's documentation and compares the answers. It
// also has a query of each kind for another namespace and partition.
func TestDNS_DocumentedExamples(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg, ask := startNames(t, func(cfg *config.Config) { cfg.NodeName, cfg.DNS.AltDomain = "foobar", "test-domain" })
	must(t, cfg, "PUT", "/v1/partition", `{"Name":"east"}`)
	must(t, cfg, "PUT", "/v1/namespace", `{"Name":"team","Partition":"east"}`)
	must(t, cfg, "PUT", "/v1/namespace", `{"Name":"team"}`)
	proxy := `"Kind":"connect-proxy","Port":2000,"Proxy":{"DestinationServiceName":`
	for _, body := range []string{
		`{"Node":"foo","Address":"10.1.10.12","NodeMeta":{"meta_key":"meta_value","rfc1035-00":"value only"}}`,
		`{"Node":"pg1","Address":"10.1.10.13","Service":{"Service":"postgresql","Port":5432,"Tags":["primary"]}}`,
		`{"Node":"pg2","Address":"10.1.10.14","Service":{"Service":"postgresql","Port":5432,"Tags":["secondary"]}}`,
		`{"Node":"rabbit","Address":"10.1.11.20","Service":{"Service":"rabbitmq","Port":5672,"Tags":["amqp"]}}`,
		`{"Node":"node1","Address":"10.1.11.21","Service":{"ID":"four","Service":"four","Port":5672,"Address":"192.0.2.10"}}`,
		`{"Node":"node1","Address":"10.1.11.21","Service":{"ID":"six","Service":"six","Port":5672,"Address":"2001:db8:1:2:cafe::1337"}}`,
		`{"Node":"both","Address":"10.1.11.22","TaggedAddresses":{"lan_ipv6":"2001:db8::22"},"Service":{"ID":"both","Service":"both","Port":1,"Address":"2001:db8::1","TaggedAddresses":{"lan_ipv4":{"Address":"192.0.2.1","Port":1}}}}`,
		`{"Node":"both","Address":"10.1.11.22","TaggedAddresses":{"lan_ipv6":"2001:db8::22"},"Service":{"ID":"node","Service":"both-of-node","Port":1}}`,
		`{"Node":"both","Address":"10.1.11.22","TaggedAddresses":{"lan_ipv6":"2001:db8::22"},"Service":{"ID":"lan","Service":"by-lan","Port":1,"Address":"192.0.2.3","TaggedAddresses":{"lan":{"Address":"2001:db8::3","Port":1}}}}`,
		`{"Node":"rabbit","Address":"10.1.11.20","Service":{"ID":"p","Service":"rabbitmq-proxy",` + proxy + `"rabbitmq"}}}`,
		`{"Node":"east1","Partition":"east","Address":"10.9.0.1","Service":{"Service":"web","Port":80,"Tags":["v1"]}}`,
		`{"Node":"east1","Partition":"east","Address":"10.9.0.1","Service":{"Service":"web","Namespace":"team","Port":90,"Tags":["v2"]}}`,
		`{"Node":"east1","Partition":"east","Address":"10.9.0.1","Service":{"ID":"p","Service":"web-proxy","Namespace":"team",` + proxy + `"web"}}}`,
		`{"Node":"pg1","Address":"10.1.10.13","Service":{"Service":"web","Namespace":"team","Port":91}}`,
	} {
		must(t, cfg, "PUT", "/v1/catalog/register", body)
	}
	must(t, cfg, "POST", "/v1/query", `{"Name":"my-query","Service":{"Service":"postgresql","Tags":["primary","!experimental"]},"DNS":{"TTL":"10s"}}`)
	must(t, cfg, "POST", "/v1/query", `{"Name":"elsewhere","Service":{"Service":"web","Namespace":"team","Partition":"east"}}`)
	for _, tc := range []struct{ question, answer string }{
		{"foo.node.consul ANY", `A 10.1.10.12 | TXT "meta_key=meta_value" | TXT "value only"`},
		{"foo.node.dc1.dc.consul A", "A 10.1.10.12"},
		{"consul.service.consul SRV", "SRV 1 1 8300 foobar.node.dc1.consul. | + foobar.node.dc1.consul. A 127.0.0.1"},
		{"consul.service.test-domain SRV", "SRV 1 1 8300 foobar.node.dc1.test-domain. | + foobar.node.dc1.test-domain. A 127.0.0.1"},
		{"primary.postgresql.service.dc1.consul SRV", "SRV 1 1 5432 pg1.node.dc1.consul. | + pg1.node.dc1.consul. A 10.1.10.13"},
		{"primary.postgresql.service.dc1.dc.consul A", "A 10.1.10.13"},
		{"_rabbitmq._amqp.service.consul SRV", "SRV 1 1 5672 rabbit.node.dc1.consul. | + rabbit.node.dc1.consul. A 10.1.11.20"},
		{"_rabbitmq._amqp.consul SRV", "SRV 1 1 5672 rabbit.node.dc1.consul. | + rabbit.node.dc1.consul. A 10.1.11.20"},
		{"_four._tcp.service.consul SRV", "SRV 1 1 5672 c000020a.addr.dc1.consul. | + c000020a.addr.dc1.consul. A 192.0.2.10"},
		{"_six._tcp.service.consul SRV", "SRV 1 1 5672 20010db800010002cafe000000001337.addr.dc1.consul. | + 20010db800010002cafe000000001337.addr.dc1.consul. AAAA 2001:db8:1:2:cafe::1337"},
		{"both.service.consul A", "A 192.0.2.1"},
		{"both.service.consul AAAA", "AAAA 2001:db8::1"},
		{"both-of-node.service.consul A", "A 10.1.11.22"},
		{"both-of-node.service.consul AAAA", "AAAA 2001:db8::22"},
		{"both.node.consul A", "A 10.1.11.22"},
		{"both.node.consul AAAA", "AAAA 2001:db8::22"},
		{"by-lan.service.consul AAAA", "AAAA 2001:db8::3"},
		{"four.service.consul AAAA", ""},
		{"rabbitmq.connect.consul A", "A 10.1.11.20"},
		{"rabbitmq.virtual.consul A", "A 246.251.17.25"},
		{"rabbitmq.virtual.consul AAAA", ""},
		{"my-query.query.consul A", "A 10.1.10.13"},
		{"my-query.query.dc1.consul A", "A 10.1.10.13"},
		{"_my-query._tcp.query.consul SRV", "SRV 1 1 5432 pg1.node.dc1.consul. | + pg1.node.dc1.consul. A 10.1.10.13"},
		{"my-query._tcp.query.consul SRV", "SRV 1 1 5432 pg1.node.dc1.consul. | + pg1.node.dc1.consul. A 10.1.10.13"},
		{"12.10.1.10.in-addr.arpa PTR", "PTR foo.node.dc1.consul."},

		{"east1.node.east.ap.consul A", "A 10.9.0.1"},
		{"east1.node.east.ap.dc1.dc.consul A", "A 10.9.0.1"},
		{"web.service.east.ap.consul SRV", "SRV 1 1 80 east1.node.east.ap.dc1.dc.consul. | + east1.node.east.ap.dc1.dc.consul. A 10.9.0.1"},
		{"v2.web.service.team.ns.east.ap.dc1.dc.consul SRV", "SRV 1 1 90 east1.node.east.ap.dc1.dc.consul. | + east1.node.east.ap.dc1.dc.consul. A 10.9.0.1"},
		{"_web._v2.service.team.ns.east.ap.consul SRV", "SRV 1 1 90 east1.node.east.ap.dc1.dc.consul. | + east1.node.east.ap.dc1.dc.consul. A 10.9.0.1"},
		{"web.service.team.ns.consul SRV", "SRV 1 1 91 pg1.node.dc1.consul. | + pg1.node.dc1.consul. A 10.1.10.13"},
		{"web.service.team.dc1.consul SRV", "SRV 1 1 91 pg1.node.dc1.consul. | + pg1.node.dc1.consul. A 10.1.10.13"},
		{"web.connect.team.ns.east.ap.consul A", "A 10.9.0.1"},
		{"web.virtual.team.ns.east.ap.consul A", "A 241.76.156.135"},
		{"elsewhere.query.consul SRV", "SRV 1 1 90 east1.node.east.ap.dc1.dc.consul. | + east1.node.east.ap.dc1.dc.consul. A 10.9.0.1"},
	} {
		name, _, _ := strings.Cut(tc.question, " ")
		var lines []string
		for _, record := range strings.Split(tc.answer, " | ") {
			if !strings.HasPrefix(record, "+ ") && record != "" {
				record = mdns.Fqdn(name) + " " + record
			}
			lines = append(lines, record)
		}
		slices.Sort(lines)
		want := strings.TrimSuffix("NOERROR\n"+strings.Join(lines, "\n"), "\n")
		want = strings.Replace(want, " 8300 ", fmt.Sprintf(" %d ", cfg.Ports.Server), 1)
		if _, got := ask(tc.question, 1); got != want {
			t.Errorf("%s: got %s\nwant %s", tc.question, got, want)
		}
	}
	for _, question := range []string{
		"redis.service.phx1.peer.consul SRV", "east1.node.consul A", "web.service.consul A", "web.connect.consul A", "web.virtual.east.ap.consul AAAA", "rabbitmq.ingress.consul A", "primary.postgresql.service.dc2.consul SRV",
	} {
		if m, got := ask(question, 1); len(m.Answer) > 0 {
			t.Errorf("%s: got %s", question, got)
		}
	}
}
