package configdir

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func nameTable(entries ...string) string {
	return `Kind = "proxy-defaults", Name = "global", Config = { protocol = "http" }, Names = [` + strings.Join(entries, ", ") + "]"
}

func nameEntry(host, service string, fields ...string) string {
	return fmt.Sprintf("{ Name = %q, Port = 80, Service = %q, %s }", host, service, strings.Join(fields, ", "))
}

func redirectOf(from, to string) string {
	return fmt.Sprintf(`Kind = "service-resolver", Name = %q, Redirect = { Service = %q }`, from, to)
}

func allowPrefix(service, prefix string) string {
	return fmt.Sprintf(`Kind = "service-intentions", Name = %q,
		Sources = [{ Name = "web", Permissions = [{ Action = "allow", HTTP = { PathPrefix = %q } }] }]`, service, prefix)
}

// newStockCluster returns a cluster in which web may call stock by its name, and only job may call depot. The calls of callers to stock
// were observed. files replace or add entries.
func newStockCluster(t *testing.T, callers []string, files ...string) *cluster {
	c := newCluster(t)
	c.write("names.hcl", nameTable(nameEntry("stock", "stock")), "stock.hcl", allow("stock", "web"), "depot.hcl", allow("depot", "job"))
	c.write(files...)
	c.run("apply -yes -wait 0", 0)
	for _, service := range []string{"web", "job", "stock", "depot"} {
		c.ecsTask(service, `"name_ports":[80]`, "")
	}
	c.API.Mesh.Observed = func(context.Context) (*observed.List, error) {
		list := &observed.List{Sockets: []observed.Sockets{{
			Service:   configentry.Service{Name: "depot", Scope: tenancy.Default},
			Listeners: []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:8080")},
		}}}
		for _, caller := range callers {
			list.Calls = append(list.Calls, observed.Call{
				Source:      configentry.Service{Name: caller, Scope: tenancy.Default},
				Destination: configentry.Service{Name: "stock", Scope: tenancy.Default}, Count: 7,
			})
		}
		return list, nil
	}
	return c
}

func TestApply_NameLeadsToDenial(t *testing.T) {
	table := func(entries ...string) []string { return []string{"names.hcl", nameTable(entries...)} }
	toStock, toDepot, toFront := nameEntry("stock", "stock"), nameEntry("stock", "depot"), nameEntry("stock", "front")
	const (
		split  = `Kind = "service-splitter", Name = "stock", Splits = [{ Weight = 90 }, { Weight = 10, Service = "depot" }]`
		router = `Kind = "service-router", Name = "front", Routes = [
			{ Match = { HTTP = { PathPrefix = "/v2" } }, Destination = { Service = "depot" } }, { Destination = { Service = "stock" } }]`
	)
	for _, tc := range []struct {
		name          string
		before, after []string
	}{
		{name: "another service", after: table(toDepot)},
		{name: "one of two names", before: table(toStock, nameEntry("shelf", "stock")), after: table(toDepot, nameEntry("shelf", "stock"))},
		{name: "entry of a namespace", after: table(toStock, nameEntry("stock", "depot", `CallerNamespace = "default"`))},
		{
			name:   "entry of a namespace removed",
			before: table(toDepot, nameEntry("stock", "stock", `CallerNamespace = "default"`)), after: table(toDepot),
		},
		{
			name:   "with Fallback",
			before: table(nameEntry("stock", "stock", "Fallback = true")), after: table(nameEntry("stock", "depot", "Fallback = true")),
		},
		{
			name:   "swapped",
			before: table(toStock, nameEntry("depot", "depot")),
			after:  append(table(toDepot, nameEntry("depot", "stock")), "stock.hcl", allow("stock", "*")),
		},
		{name: "name of a redirect", before: []string{"r.hcl", redirectOf("front", "depot")}, after: table(toFront)},
		{name: "name of a router", before: []string{"r.hcl", router, "front.hcl", redirectOf("front", "stock")}, after: table(toFront)},
		{name: "new redirect", after: []string{"r.hcl", redirectOf("stock", "depot")}},
		{
			name:   "changed redirect",
			before: append(table(toFront), "r.hcl", redirectOf("front", "stock")), after: []string{"r.hcl", redirectOf("front", "depot")},
		},
		{name: "splitter", after: []string{"r.hcl", split}},
		{name: "rules for requests", before: []string{"depot.hcl", allowPrefix("depot", "/v2")}, after: table(toDepot)},
	} {
		for _, callers := range [][]string{nil, {"web"}} {
			t.Run(fmt.Sprint(tc.name, callers), func(t *testing.T) {
				c := newStockCluster(t, callers, tc.before...)
				c.write(tc.after...)
				got := c.run("apply -yes -wait 0", 1, "stock:80 would lead to depot, which ", "that stock allows (in the tasks of web)")
				if strings.Contains(got, "! web => depot (7 calls") != (callers != nil) {
					t.Errorf("the plan prints\n%s\nwant the denied calls of %q", got, callers)
				}

				c.write("depot.hcl", allow("depot", "web"))
				if got := c.run("apply -yes -wait 0", 0); strings.Contains(got, "Warning") || strings.Contains(got, "! ") {
					t.Errorf("depot allows web, and the plan prints\n%s", got)
				}
			})
		}
	}
}

func TestApply_RedirectsThatDoNotStop(t *testing.T) {
	toDepot := []string{"names.hcl", nameTable(nameEntry("stock", "depot"))}
	for _, tc := range []struct {
		name, caller, want string
		before, after      []string
	}{
		{name: "audit mode", caller: "web", before: []string{"depot.hcl", inMode("depot", "audit")}, after: toDepot},
		{
			name: "copied rules", caller: "web", after: toDepot,
			before: []string{"stock.hcl", allowPrefix("stock", "/v1"), "depot.hcl", allowPrefix("depot", "/v1")},
		},
		{
			name: "only others call", caller: "job", before: []string{"all.hcl", allow("*", "job")}, after: toDepot,
			want: "denies calls that stock allows (in the tasks of web): no such call was observed",
		},
		{
			name: "route for the path of another caller", caller: "web", want: "! web => depot",
			after: []string{"r.hcl", `Kind = "service-router", Name = "stock",
				Routes = [{ Match = { HTTP = { PathPrefix = "/jobs" } }, Destination = { Service = "depot" } }]`},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newStockCluster(t, []string{tc.caller}, tc.before...)
			c.write(tc.after...)
			if got := c.run("apply -yes -wait 0", 0, tc.want); tc.want == "" && strings.Contains(got, "Warning") {
				t.Errorf("the plan has a warning:\n%s", got)
			}
		})
	}
}

func TestApply_NameLeadsNowhere(t *testing.T) {
	c := newStockCluster(t, nil, "all.hcl", allow("*", "web"))
	c.write("names.hcl", nameTable(nameEntry("stock", "later")))
	c.run("apply -yes", 1, "stock:80 would lead to later, which has no instance with a proxy")
	c.write("names.hcl", nameTable(nameEntry("stock", "depot", `ServicePort = "admin"`)))
	c.run("apply -yes", 1, `stock:80 would lead to depot, which has no instance with a proxy and the port "admin"`)
}

func TestApply_NameLeadsToHiddenIntentions(t *testing.T) {
	c := newStockCluster(t, []string{"web"})
	c.token = c.Token("ci", `mesh = "read", service_prefix "" { policy = "read" } service "depot" { policy = "read", intentions = "deny" }`)
	c.write("names.hcl", nameTable(nameEntry("stock", "depot")), "depot.hcl", "")
	if got := c.run("apply -plan", 2, "stock:80 would lead to a service that may deny"); strings.Contains(got, "! ") {
		t.Errorf("the plan reveals the intentions of depot:\n%s", got)
	}
}

func TestApply_UpstreamLeadsToDenial(t *testing.T) {
	c := newCalledCluster(t, "api")
	c.write("api.hcl", allow("api", "web"))
	c.run("apply -yes", 0)
	c.write("r.hcl", redirectOf("api", "green"))
	c.run("apply -yes", 1, "the upstream api would lead to green, which denies calls that api allows (in the tasks of web)")
	c.write("green.hcl", allow("green", "web"))
	c.run("apply -yes -wait 0", 0)
}

func TestApply_RenameTakesOwnName(t *testing.T) {
	c := newStockCluster(t, []string{"web"}, "depot.hcl", allow("depot", "web"),
		"names.hcl", nameTable(`{ Name = "stock", Port = 8080, Service = "stock" }`))
	c.ecsTask("web", `"name_ports":[8080]`, "")
	c.ecsTask("stock", `"name_ports":[9090],"own_ports":[8080]`, "")
	c.ecsTask("depot", `"name_ports":[9090],"own_ports":[8080]`, "")
	c.write("names.hcl", nameTable(`{ Name = "stock", Port = 8080, Service = "depot" }`))
	got := c.run("apply -yes", 0, "stock would no longer lead to the task itself (in the tasks of stock)")
	if strings.Count(got, "Warning") != 1 {
		t.Errorf("the plan prints\n%s\nwant one warning", got)
	}
}

func TestApply_NewNameTakesObservedCalls(t *testing.T) {
	c := newStockCluster(t, nil)
	c.API.Mesh.Observed = func(context.Context) (*observed.List, error) {
		web := configentry.Service{Name: "web", Scope: tenancy.Default}
		return &observed.List{Sockets: []observed.Sockets{{Service: web, Calls: []observed.DirectCall{{Host: "shipping", Port: 80}}}}}, nil
	}
	for _, fields := range []string{"", "Fallback = true"} {
		c.write("names.hcl", nameTable(nameEntry("stock", "stock"), nameEntry("shipping", "depot", fields)))
		c.run("apply -yes", 1, "shipping:80 would lead to depot, which denies calls that were observed (in the tasks of web)")
	}
	c.write("names.hcl", nameTable(nameEntry("stock", "stock"), nameEntry("unused", "depot"), nameEntry("shipping", "stock")))
	c.run("apply -yes", 0)
}

func TestApply_NameGetsOtherProtocol(t *testing.T) {
	c := newStockCluster(t, []string{"web"}, "depot.hcl", allow("depot", "web"),
		"defaults.hcl", `Kind = "service-defaults", Name = "depot", Protocol = "grpc"`)
	c.write("names.hcl", nameTable(nameEntry("stock", "depot")))
	c.run("apply -plan", 2, "stock:80 would lead to depot, whose protocol is grpc instead of http (in the tasks of web)")
}
