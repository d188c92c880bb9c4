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
			got := Warnings(must(t, tenancy.Default, with(name)))
			if len(got) != 1 || !strings.HasPrefix(got[0], field+".Partition matches nothing") {
				t.Errorf("%s: Warnings() = %q, want one about %s.Partition", with(name), got, field)
			}
		}
		if got := Warnings(must(t, tenancy.Default, with("Team-A"))); len(got) > 0 {
			t.Errorf("%s: Warnings() = %q, want none", with("Team-A"), got)
		}
		if _, err := decodeNormalized(tenancy.Default, with("default@peer")); err == nil {
			t.Errorf("%s is accepted, and names the services imported from a peer", with("default@peer"))
		}
	}
}

func TestWarnings_ImpossiblePath(t *testing.T) {
	const (
		intention = `{"Kind":"service-intentions","Name":"x","Sources":[{"Name":"web","Permissions":[{"Action":"deny","HTTP":{%q:%%q}}]}]}`
		limit     = `{"Kind":"service-defaults","Name":"x","RateLimits":{"InstanceLevel":{"Routes":[{"RequestsPerSecond":1,%q:%%q}]}}}`
		route     = `{"Kind":"http-route","Name":"x","Rules":[{"Matches":[{"Path":{"Match":%q,"Value":%%q}}]}]}`
	)
	check := func(format, path, want string) {
		t.Helper()
		got := strings.Join(Warnings(must(t, tenancy.Default, fmt.Sprintf(format, path))), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: Warnings() = %q, want %q", fmt.Sprintf(format, path), got, want)
		}
	}
	for format, fields := range map[string][2]string{
		intention: {"PathExact", "PathPrefix"}, limit: {"PathExact", "PathPrefix"}, route: {"exact", "prefix"},
	} {
		exact, prefix := fmt.Sprintf(format, fields[0]), fmt.Sprintf(format, fields[1])
		for path, want := range map[string]string{
			"/a|b": `write "/a%7Cb"`, "/café": `write "/caf%C3%A9"`, "/a b": `write "/a%20b"`, "/{id}": "literally", "/%7Ea": `write "/~a"`,
			"/a/../b/": `write "/b/"`, `/a\b`: `write "/a/b"`, "/a?b=1": "has a query",
			"/": "", "//a": "", "/a%7cb%2F": "", "/v1/x:purge;[a]": "", "/a%4": "", "/.git": "",
		} {
			check(exact, path, want)
			check(prefix, path, want)
		}
		check(exact, "/a/.", `write "/a/"`)
		check(prefix, "/a/.", "")
	}
}
