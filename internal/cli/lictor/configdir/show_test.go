package configdir

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/strict"
)

func TestFold_KeepsTheValue(t *testing.T) {
	const text = `Meta = { "}" = "a {", b = "[" }, Empty = {}, List = [{ A = [1, 2], B = [{ C = "]," }, { D = {} }] }, { E = "%s" }]`
	for length := 0; length < 2*maxFoldedWidth; length += 10 {
		want, err := strict.HCL(fmt.Appendf(nil, text, strings.Repeat("e", length)))
		if err != nil {
			t.Fatal(err)
		}
		for _, onlyElements := range []bool{false, true} {
			folded := strings.Join(fold(lictor.HCLLines(want, nil), onlyElements), "\n")
			if got, err := strict.HCL([]byte(folded)); err != nil || !reflect.DeepEqual(strict.Plain(got), strict.Plain(want)) {
				t.Errorf("fold() = %s, %v, want the value %v", folded, err, strict.Plain(want))
			}
		}
	}
}

// The plans of a move of six services, with entries as the import writes them. All have an alias at port 80, and listen at 8080.
func TestApply_LengthOfMove(t *testing.T) {
	services := []string{"web", "cart", "stock", "pay", "mail", "ads"}
	c := newCluster(t)
	apply := func(step string, limit int, want ...string) {
		t.Helper()
		got := c.run("apply -yes -wait 0", 0, want...)
		if lines := strings.Count(got, "\n"); lines > limit {
			t.Errorf("%s prints %d lines, want at most %d:\n%s", step, lines, limit, got)
		}
	}
	writeIntentions := func(mode string) {
		for i, s := range services {
			c.write(s+".hcl", inMode(s, mode)+fmt.Sprintf(`, Sources = [{ Name = %q, Action = "allow" }, { Name = %q, Action = "allow" }]`,
				services[(i+1)%len(services)], services[(i+2)%len(services)]))
		}
	}

	var names, audited, enforced []string
	for _, s := range services {
		c.write(s+".hcl", inMode(s, "audit"),
			s+"-defaults.hcl", defaults(s, "http")+`PrioritizeByLocality = { Mode = "proportional" }
				UpstreamConfig = { Defaults = { PassiveHealthCheck = { MaxFailures = 5, BaseEjectionTime = "30s" } } }
				Meta = { lictor-ecs-names = "1", lictor-ecs-service = "shop/`+s+`" }`,
			s+"-router.hcl", `Kind = "service-router", Name = "`+s+`", Routes = [{ Destination = {
				RequestTimeout = "15s", IdleTimeout = "5m", NumRetries = 2, RetryOnConnectFailure = true, RetryOnStatusCodes = [503] } }]`)
		names = append(names, nameEntry(s, s, "Fallback = true"))
		audited = append(audited, "! "+s+" switches from enforce to audit mode", "+ service-router "+s, `"shop/`+s)
		enforced = append(enforced, "! "+s+" switches from audit to enforce mode")
	}
	apply("prepare", 65, audited...)

	for _, s := range services {
		c.ecsTask(s, "", "")
	}
	c.write("names.hcl", nameTable(names...))
	apply("switch", 15, `{ Name = "ads", Port = 80, Service = "ads", Fallback = true }`)

	for _, s := range services {
		c.ecsTask(s, `"name_ports":[80]`, "")
	}
	writeIntentions("audit")
	apply("observe", 35, `+   { Name = "cart", Action = "allow" },`)
	writeIntentions("enforce")
	apply("enforce", 20, enforced...)
}
