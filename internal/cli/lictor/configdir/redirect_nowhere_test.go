package configdir

import (
	"fmt"
	"strings"
	"testing"
)

func routeOf(kind, fields string) []string {
	return []string{"r.hcl", fmt.Sprintf(`Kind = "service-%s", Name = "stock", %s`, kind, fields)}
}

// The service later has no task.
func TestApply_RouteLeadsNowhere(t *testing.T) {
	for _, tc := range []struct {
		name, target  string
		before, after []string
	}{
		{name: "redirect", target: "later", after: routeOf("resolver", `Redirect = { Service = "later" }`)},
		{name: "split", target: "later", after: routeOf("splitter", `Splits = [{ Weight = 90 }, { Weight = 10, Service = "later" }]`)},
		{
			name: "subset", target: "stock subset v2",
			after: routeOf("resolver", `DefaultSubset = "v2", Subsets = { v2 = { Filter = "Service.Meta.version == 2" } }`),
		},
		{
			name: "route for all requests", target: "later",
			after: routeOf("router", `Routes = [{ Match = { HTTP = { PathPrefix = "/" } }, Destination = { Service = "later" } }]`),
		},
		{
			name: "two redirects", target: "later",
			before: []string{"front.hcl", redirectOf("front", "later")}, after: []string{"r.hcl", redirectOf("stock", "front")},
		},
		{
			name: "name of a split", target: "later",
			before: []string{"r.hcl", `Kind = "service-splitter", Name = "depot", Splits = [{ Weight = 50 }, { Weight = 50, Service = "later" }]`},
			after:  []string{"names.hcl", nameTable(nameEntry("stock", "depot"))},
		},
	} {
		before := append([]string{"all.hcl", allow("*", "web")}, tc.before...)
		t.Run(tc.name+" with observed calls", func(t *testing.T) {
			c := newStockCluster(t, []string{"web"}, before...)
			c.write(tc.after...)
			c.run("apply -yes -wait 0", 1, "stock:80 would lead to "+tc.target+", which has no instance with a proxy (in the tasks of web)")
			c.run("apply -yes -wait 0 -force", 0)
		})
		t.Run(tc.name+" without calls", func(t *testing.T) {
			c := newStockCluster(t, nil, before...)
			c.write(tc.after...)
			c.run("apply -yes -wait 0", 0, "Warning: ", tc.target)
		})
	}
}

func TestApply_HarmlessRouteToNowhere(t *testing.T) {
	for name, files := range map[string][]string{
		"no weight":     routeOf("splitter", `Splits = [{ Weight = 100 }, { Weight = 0, Service = "later" }]`),
		"some requests": routeOf("router", `Routes = [{ Match = { HTTP = { PathPrefix = "/v2" } }, Destination = { Service = "later" } }]`),
		"as a failover": routeOf("resolver", `Failover = { "*" = { Service = "later" } }`),
		"with a failover": {"r.hcl", redirectOf("stock", "later"),
			"later.hcl", `Kind = "service-resolver", Name = "later", Failover = { "*" = { Service = "depot" } }`},
		"service without callers": {"r.hcl", redirectOf("depot", "later")},
	} {
		t.Run(name, func(t *testing.T) {
			c := newStockCluster(t, []string{"web"}, "all.hcl", allow("*", "web"), "depot.hcl", allow("depot", "web"))
			c.write(files...)
			c.run("apply -yes -wait 0", 0)
		})
	}
}

func TestApply_UpstreamLeadsNowhere(t *testing.T) {
	c := newCalledCluster(t, "api")
	c.ecsTask("api", "", "")
	c.write("all.hcl", allow("*", "web"))
	c.run("apply -yes -wait 0", 0)
	c.write("r.hcl", redirectOf("api", "api2"))
	c.run("apply -yes -wait 0", 1, "the upstream api would lead to api2, which has no instance with a proxy (in the tasks of web)")
	c.ecsTask("api2", "", "")
	c.run("apply -yes -wait 0", 0)
}

// This is "Add a call" in docs/ecs/day-two.md, for a service without a name.
func TestApply_NewNameHasOneLine(t *testing.T) {
	for _, tc := range []struct{ port, want string }{
		{port: "9090", want: "deploy web with name_ports = [80, 9090]"},
		{port: "8080", want: `deploy web with name_ports = [80, 8080] and listen = "loopback"`},
		{port: "80", want: "running callers get new names (in the tasks of web)"},
	} {
		c := newCluster(t)
		c.names("stock:80")
		c.write("stock.hcl", allow("stock", "web"))
		c.run("apply -yes -wait 0", 0)
		for _, service := range []string{"web", "job", "stock", "mail"} {
			c.ecsTask(service, `"name_ports":[80],"own_ports":[8080]`, "")
		}

		c.names("stock:80", "mail:"+tc.port)
		c.write("mail.hcl", allow("mail", "web"))
		got := c.run("apply -yes -wait 0", 0, tc.want)
		if count := strings.Count(got, "Warning"); count != 1 || strings.Contains(got, "not arrive") {
			t.Errorf("a name at port %s has %d warnings, want only %q:\n%s", tc.port, count, tc.want, got)
		}
	}
}

// Two meshes differ only in what a token cannot read, so its plans must be the same.
func TestApply_HiddenFactsChangeNoPlan(t *testing.T) {
	const rules = `mesh = "read", service_prefix "" { policy = "read" } service "depot" { policy = "deny" }`
	secrets := map[string]func(*cluster){
		"its intentions": func(c *cluster) {
			c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"depot","Sources":[{"Name":"web","Action":"allow"}]}`, nil)
		},
		"its tasks": func(c *cluster) {
			c.Must("PUT", "/v1/catalog/deregister", `{"Node":"tasks","ServiceID":"depot-proxy"}`, nil)
		},
	}
	for name, files := range map[string][]string{
		"new name":    {"names.hcl", nameTable(nameEntry("stock", "stock"), nameEntry("depot", "depot"))},
		"fallback":    {"names.hcl", nameTable(nameEntry("stock", "stock"), nameEntry("depot", "depot", "Fallback = true"))},
		"moved name":  {"names.hcl", nameTable(nameEntry("stock", "depot"))},
		"redirect":    {"r.hcl", redirectOf("stock", "depot")},
		"split":       routeOf("splitter", `Splits = [{ Weight = 90 }, { Weight = 10, Service = "depot" }]`),
		"other names": {"names.hcl", nameTable(nameEntry("shelf", "stock"))},
	} {
		plan := func(change func(*cluster)) string {
			c := newStockCluster(t, []string{"web"})
			c.ecsTask("depot", "", "") // A warning may say that hidden services have a name.
			change(c)
			c.token = c.Token("ci", rules)
			c.write(append(files, "depot.hcl", "")...)
			return c.run("apply -plan", 2)
		}
		want := plan(func(*cluster) {})
		for secret, change := range secrets {
			if got := plan(change); got != want {
				t.Errorf("%s: the plan depends on %s:\n%s\nwant\n%s", name, secret, got, want)
			}
		}
	}
}

func TestApply_FailoverTakesAllCalls(t *testing.T) {
	c := newStockCluster(t, []string{"web"}, "later.hcl", allow("later", "web"))
	c.write("r.hcl", redirectOf("stock", "later"),
		"f.hcl", `Kind = "service-resolver", Name = "later", Failover = { "*" = { Service = "depot" } }`)
	c.run("apply -yes -wait 0", 1, "stock:80 would lead to depot, which denies calls that stock allows (in the tasks of web)")

	// These calls fail already.
	c.write("r.hcl", redirectOf("stock", "later"), "f.hcl", "")
	c.run("apply -yes -wait 0 -force", 0)
	c.write("f.hcl", `Kind = "service-resolver", Name = "later", Failover = { "*" = { Service = "depot" } }`)
	c.run("apply -yes -wait 0", 0)
}

func TestApply_NameRemovedBesideRedirect(t *testing.T) {
	c := newStockCluster(t, []string{"web"}, "r.hcl", redirectOf("front", "stock"),
		"names.hcl", nameTable(nameEntry("stock", "stock"), nameEntry("front", "front")))
	c.write("names.hcl", nameTable(nameEntry("front", "front")))
	c.run("apply -plan", 2, "stock is removed, so calls to it leave the mesh")
}

func TestApply_GatewayStopsOnlyItsOwnRoutes(t *testing.T) {
	c := newStockCluster(t, []string{"edge"}, "stock.hcl", allow("stock", "edge"), "r.hcl", redirectOf("front", "stock"))
	c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"ingress-gateway","Service":"edge"}}`, nil)
	c.write("r.hcl", redirectOf("front", "later"))
	c.run("apply -yes -wait 0", 0)
	c.write("r.hcl", redirectOf("stock", "later"))
	c.run("apply -yes -wait 0", 1, "the upstream stock would lead to later, which has no instance with a proxy (in the tasks of edge)")
}
