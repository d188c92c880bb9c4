package dnsserver

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestNames(t *testing.T) {
	home := tenancy.Scope{Partition: "p", Namespace: "default"}
	at := func(partition, namespace string) tenancy.Scope {
		return tenancy.Scope{Partition: partition, Namespace: namespace}
	}
	for text, want := range map[string]name{
		"":                                   {},
		"foo.node":                           {kind: node, label: "foo"},
		"foo.bar.node":                       {kind: node, label: "foo.bar"},
		"foo.node.dc1":                       {kind: node, label: "foo", dc: "dc1"},
		"foo.node.dc1.dc":                    {kind: node, label: "foo", dc: "dc1"},
		"foo.node.east.ap.dc1.dc":            {kind: node, label: "foo", dc: "dc1", scope: at("east", "default")},
		"web.service":                        {kind: service, label: "web"},
		"v1.2.web.service.dc1":               {kind: service, label: "web", tag: "v1.2", dc: "dc1"},
		"web.service.team.ns.east.ap.dc1.dc": {kind: service, label: "web", dc: "dc1", scope: at("east", "team")},
		"web.service.east.ap.team.ns":        {kind: service, label: "web", scope: at("east", "team")},
		"web.service.team.dc1":               {kind: service, label: "web", dc: "dc1", scope: at("p", "team")},
		"web.service.cloud.peer":             {kind: service, label: "web", peer: "cloud"},
		"v1.web.service.team.ns.east.ap.cloud.peer": {kind: service, label: "web", tag: "v1", peer: "cloud", scope: at("east", "team")},
		"web.service.team.ns.shops.sg.east.ap":      {kind: service, label: "web", group: "shops", scope: at("east", "team")},
		"foo.node.cloud.peer":                       {kind: node, label: "foo", peer: "cloud"},
		"_web._tcp.service":                         {kind: service, label: "web"},
		"_web._master.service.dc1":                  {kind: service, label: "web", tag: "master", dc: "dc1"},
		"_web._tcp":                                 {kind: service, label: "web"},
		"_web._tcp.dc1":                             {kind: service, label: "web", dc: "dc1"},
		"http.port.web.service":                     {kind: service, label: "web", port: "http"},
		"v1.http.port.web.service.dc1":              {kind: service, label: "web", tag: "v1", port: "http", dc: "dc1"},
		"web.service.http.port.team.ns":             {kind: service, label: "web", port: "http", scope: at("p", "team")},
		"port.web.service":                          {kind: service, label: "web", tag: "port"},
		"web.connect":                               {kind: connect, label: "web"},
		"web.virtual.team.ns":                       {kind: virtual, label: "web", scope: at("p", "team")},
		"web.ingress":                               {kind: ingress, label: "web"},
		"geo.db.query":                              {kind: query, label: "geo.db"},
		"_geo._tcp.query":                           {kind: query, label: "geo"},
		"0a000001.addr.dc1":                         {kind: address, dc: "dc1", ip: netip.MustParseAddr("10.0.0.1")},
		"service.service":                           {kind: service, label: "service"},
	} {
		if want.scope == (tenancy.Scope{}) {
			want.scope = home
		}
		var labels []string
		if text != "" {
			labels = strings.Split(text, ".")
		}
		if got, ok := parse(labels, home, false); !ok || got != want {
			t.Errorf("%s: got %+v, %v; want %+v", text, got, ok, want)
		}
	}
	for _, text := range []string{"node", "service.dc1", "web", "web.dc1", "tag.web.connect", "zz.addr", "0a00.addr", "_web", "_._tcp", "web.service.a.b.c", "web.service.a.ns.b.c.d", "web.virtual.http.port", "http.port.web.connect", "foo.node.shops.sg", "web.service.shops.sg.cloud.peer",
		"web.service.default@cloud.ap", `web.service.default\@cloud.ap`} {
		if got, ok := parse(strings.Split(text, "."), home, false); ok {
			t.Errorf("%s: got %+v, want none", text, got)
		}
	}
	if got, ok := parse([]string{"web", "service", "team"}, home, true); !ok || got.scope.Namespace != "team" || got.dc != "" {
		t.Errorf("with a preferred namespace: %+v, %v", got, ok)
	}
}

func TestNames_Reverse(t *testing.T) {
	for text, want := range map[string]string{
		"1.0.0.10.in-addr.arpa.": "10.0.0.1",
		"1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa.": "2001:db8::1",
		"0.10.in-addr.arpa.": "", "1.ip6.arpa.": "", "consul.": "",
	} {
		got, ok := parseReverse(text)
		if ok != (want != "") || ok && got.String() != want {
			t.Errorf("%s: got %v, %v", text, got, ok)
		}
	}
}
