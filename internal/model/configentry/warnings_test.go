package configentry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestWarnings_ImpossiblePartition(t *testing.T) {
	for field, format := range map[string]string{
		"Routes[0].Destination":       `{"Kind":"service-router","Name":"x","Routes":[{"Destination":{"Service":"web",%s}}]}`,
		"Splits[0]":                   `{"Kind":"service-splitter","Name":"x","Splits":[{"Weight":100,"Service":"web",%s}]}`,
		"Redirect":                    `{"Kind":"service-resolver","Name":"x","Redirect":{"Service":"web",%s}}`,
		`Failover["*"].Targets[0]`:    `{"Kind":"service-resolver","Name":"x","Failover":{"*":{"Targets":[{"Service":"web",%s}]}}}`,
		"UpstreamConfig.Overrides[0]": `{"Kind":"service-defaults","Name":"x","UpstreamConfig":{"Overrides":[{"Name":"web",%s}]}}`,
		"Listeners[0].Services[0]":    `{"Kind":"ingress-gateway","Name":"x","Listeners":[{"Port":1,"Services":[{"Name":"web",%s}]}]}`,
		"Services[0]":                 `{"Kind":"tcp-route","Name":"x","Services":[{"Name":"web",%s}]}`,
		"Rules[0].Services[0]":        `{"Kind":"http-route","Name":"x","Rules":[{"Services":[{"Name":"web",%s}]}]}`,
		"Services[0].Consumers[0]":    `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Consumers":[{%s}]}]}`,
	} {
		with := func(partition string) string { return fmt.Sprintf(format, fmt.Sprintf(`"Partition":%q`, partition)) }
		for _, name := range []string{"team_a", "1team", "team.a", "team-", "téam", strings.Repeat("a", 64)} {
			got := must(t, tenancy.Default, with(name)).Warnings()
			if len(got) != 1 || !strings.HasPrefix(got[0], field+".Partition matches nothing") {
				t.Errorf("%s: Warnings() = %q, want one about %s.Partition", with(name), got, field)
			}
		}
		if got := must(t, tenancy.Default, with("Team-A")).Warnings(); len(got) > 0 {
			t.Errorf("%s: Warnings() = %q, want none", with("Team-A"), got)
		}
		if _, err := decodeNormalized(tenancy.Default, with("default@peer")); err == nil {
			t.Errorf("%s is accepted, and names the services imported from a peer", with("default@peer"))
		}
	}
}
