package dnsserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Instances near the client come first, or else those near this agent. Clients in other zones get other answers.
func TestResponse_ByLocality(t *testing.T) {
	var entries []string
	for i, zone := range []string{"us-a", "eu-b", "eu-a", "us-b"} {
		entries = append(entries, strings.Replace(entry("n", "10.0.0.9", fmt.Sprint("10.0.0.", i+1)), `"Port"`, fmt.Sprintf(`"Locality":{"Region":%q,"Zone":%q},"Port"`, zone[:2], zone), 1))
	}
	config := Config{AllowStale: true, Locality: catalog.Location{Region: "eu", Zone: "eu-a"}}
	s := serverOf(t, map[string]string{"/v1/health/service/web": "[" + strings.Join(entries, ",") + "]"}, config)
	question, err := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	for range 10 { // the order is not random
		for _, test := range []struct {
			client catalog.Location
			want   string
		}{
			{catalog.Location{}, "10.0.0.3 10.0.0.2"},
			{catalog.Location{Region: "eu", Zone: "eu-b"}, "10.0.0.2 10.0.0.3"},
			{catalog.Location{Region: "us", Zone: "us-b"}, "10.0.0.4 10.0.0.1"},
		} {
			reply, err := s.Query(t.Context(), Client{Scope: tenancy.Default, Locality: test.client}, question, true)
			if err != nil {
				t.Fatal(err)
			}
			var m dns.Msg
			if err := m.Unpack(reply); err != nil || len(m.Answer) != 4 {
				t.Fatalf("%v, %v", &m, err)
			}
			if got := m.Answer[0].(*dns.A).A.String() + " " + m.Answer[1].(*dns.A).A.String(); got != test.want {
				t.Errorf("from %v: %s, want %s", test.client, got, test.want)
			}
		}
	}
}
