package leave

import (
	"cmp"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

const webFile = "leave/prod/web/web.1.json"

func TestLeave_Names(t *testing.T) {
	tier.In(t, "ci:long")
	toDepot := object{"Service": "depot"}
	router := func(prefix string, destination object) object {
		route := object{"Match": object{"HTTP": object{"PathPrefix": prefix}}, "Destination": destination}
		return object{"Kind": "service-router", "Routes": []object{route}}
	}
	splitter := func(own int) object {
		return object{"Kind": "service-splitter", "Splits": []object{{"Weight": own}, {"Weight": 100 - own, "Service": "depot"}}}
	}
	stock := entry("stock", 9090, "stock")
	store := entry("store", 9090, "stock")
	for _, test := range []struct {
		name, calls  string // web calls stock:9090 by default
		names        []object
		stock, route object
		wantExit     int
		want, advice string
	}{
		{name: "changed host", calls: "store:9090", names: []object{store}, wantExit: 1, want: "is no name", advice: "stock:9090"},
		{name: "second name", calls: "store:9090", names: []object{stock, store}, wantExit: 1, advice: "stock:9090"},
		{name: "unused second name", names: []object{stock, store}, want: "by another name"},
		{name: "address in the image", calls: "example.com", names: []object{store}, wantExit: 1, want: "does not show where"},
		{name: "changed port", calls: "stock:80", names: []object{entry("stock", 80, "stock")}, wantExit: 1, advice: "stock:9090"},
		{name: "port that no caller has", names: []object{stock, entry("store", 81, "stock")}},
		{name: "other service", names: []object{entry("stock", 9090, "depot")}, wantExit: 1, want: "leads to depot", advice: "depot:9090"},
		{name: "redirect", route: object{"Kind": "service-resolver", "Redirect": toDepot}, wantExit: 1, advice: "depot:9090"},
		{name: "finished split", route: splitter(0), wantExit: 1, advice: "depot:9090"},
		{name: "canary", route: splitter(90)},
		{name: "route for all paths", route: router("/", toDepot), wantExit: 1, advice: "depot:9090"},
		{name: "route for a path", route: router("/v2", toDepot), wantExit: 1, want: "no name is known"},
		{name: "rewritten path", route: router("/v2", object{"PrefixRewrite": "/"}), wantExit: 1, want: "rewrites"},
		{name: "route with retries", route: router("/", object{"NumRetries": 2})},
		{name: "upper case", stock: alias("STOCK"), names: []object{entry("Stock.", 9090, "Stock")}},
		{name: "default dnsName", calls: "http.shop:9090", stock: alias(""), names: []object{entry("http.shop", 9090, "stock")}},
		{name: "other than the default dnsName", stock: alias(""), wantExit: 1, advice: "http.shop:9090"},
		{name: "other namespace", stock: aliasIn("other", "http", "stock"), wantExit: 1, want: "another namespace"},
		{name: "alias of another port", stock: aliasIn("shop", "admin", "stock"), wantExit: 1, want: "port 8090"},
		{name: "other cluster", calls: "far:9090", names: []object{entry("far", 9090, "far")}, want: "not checked: far:9090"},
		{name: "no table", names: []object{}, want: "no DIR has a name table"},
		{name: "changed host and no table", calls: "store:9090", names: []object{}, wantExit: 1, want: "! it may call store:9090"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.stock == nil {
				test.stock = alias("stock")
			}
			if test.names == nil {
				test.names = []object{stock}
			}
			called := cmp.Or(test.calls, "stock:9090")
			s := newSite(t)
			s.createWith("stock", application(), test.stock)
			s.createWith("depot", application(), alias("depot"))
			s.createWith("web", application("URL=http://"+called+"/store", "TABLE=stock"), inServiceConnect, calls, "-name-port=80")
			s.writeNames(test.names...)
			if test.route != nil {
				test.route["Name"] = "stock"
				s.write("route", test.route)
			}

			output := s.leave("", "-plan mesh", test.wantExit, test.want)
			if test.advice == "" {
				return
			}
			if !strings.Contains(output, "so that it calls "+test.advice) {
				t.Fatalf("the plan does not advise %s:\n%s", test.advice, output)
			}
			s.edit(webFile, called, "typo:9090")
			s.leave("", "-plan mesh", 1, "! the new address in URL of app does not lead to")
			s.edit(webFile, "typo:9090", test.advice)
			s.leave("", "-yes mesh", 0)
			s.expectDeployed("web", test.advice)
		})
	}
}

func TestLeave_CloudMap(t *testing.T) {
	s := newSite(t)
	s.create("stock", nil)
	s.createWith("web", application(), alias("web"), "-name-port=80", "-name-port=8080", "-listen=loopback")
	register := func(described object) {
		described["serviceRegistries"] = []object{{"registryArn": "arn:aws:servicediscovery:us-west-2:123456789012:service/srv-1"}}
	}
	expect := func(host string, port, wantExit int, want string) {
		t.Helper()
		s.writeNames(entry(host, port, "stock"))
		s.leave("", "-plan mesh", wantExit, want)
	}

	s.respond(nil, "stock", register)
	expect("stock", 8080, 1, "is no name")
	expect("stock.shop.local", 8080, 0, "not checked: names from Cloud Map")

	s.respond(map[string]object{
		"GetService":   {"Service": object{"Name": "stock", "NamespaceId": "ns-1"}},
		"GetNamespace": {"Namespace": object{"Name": "shop.local"}},
	}, "stock", register)
	expect("stock.shop.local", 8080, 0, "")
	expect("stock.shop.local", 80, 1, "leads to port 80")
	expect("store.shop.local", 8080, 1, "so that it calls stock.shop.local:8080")
}

// web calls a name of Cloud Map past the mesh. A name in Service Connect would hide it from the new tasks.
func TestLeave_HiddenCloudMapName(t *testing.T) {
	for _, test := range []struct {
		name, calls, owner string // the owner has the name stock.shop.local in the mesh
		wantExit           int
	}{
		{name: "another service gets the name", calls: "stock.shop.local:8080", owner: "depot", wantExit: 1},
		{name: "another port", calls: "stock.shop.local:9100", owner: "stock", wantExit: 1},
		{name: "the same service and port", calls: "stock.shop.local:8080", owner: "stock"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSite(t)
			s.create("stock", nil)
			s.create("depot", nil)
			s.createWith("web", application("URL=http://"+test.calls), nil)
			s.respond(map[string]object{
				"GetService":   {"Service": object{"Name": "stock", "NamespaceId": "ns-1"}},
				"GetNamespace": {"Namespace": object{"Name": "shop.local"}},
			}, "stock", func(described object) {
				described["serviceRegistries"] = []object{{"registryArn": "arn:aws:servicediscovery:us-west-2:123456789012:service/srv-1"}}
			})
			s.writeNames(entry("stock.shop.local", 8080, test.owner))

			output := s.leave("", "-plan -service-connect shop.local mesh", test.wantExit, "")
			if hidden := strings.Contains(output, "in Cloud Map, which"); hidden != (test.wantExit == 1) {
				t.Errorf("the plan reports a hidden name: %t\n%s", hidden, output)
			}
		})
	}
}

// Each case stops the command until its last edit.
func TestLeave_Edits(t *testing.T) {
	tier.In(t, "ci:long")
	const twoPorts = "-named-port=http:8080 -named-port=admin:8090 -name-port=8080 -name-port=8090 -listen=loopback"
	for _, test := range []struct {
		name, flags, variables string
		settings               object
		edits                  []string // OLD>NEW
		want                   string
	}{
		{
			name: "two upstreams", flags: "-upstream=api:9191 -upstream=db:9192",
			variables: "API=http://localhost:9191 DB=pg://u:p@127.0.0.1:9192/x",
			edits:     []string{"localhost:9191>api:9090", "127.0.0.1:9192>api:9090", "@api:9090>@db:8080", "db:8080>db:9090"},
		},
		{
			name: "only formatted", flags: "-upstream=api:9191", variables: "API=localhost:9191",
			edits: []string{"  >\t", `"image": "app">"image": "other"`, "localhost:9191>api:9090"},
		},
		{
			name: "host and port apart", flags: "-upstream=api:9191", variables: "H=localhost P=9191",
			edits: []string{"localhost>api", "9191>9090"},
		},
		{
			name: "number that equals the port", flags: "-upstream=api:5000", variables: "API=http://localhost:5000 TIMEOUT_MS=5000",
			edits: []string{"localhost:5000>api:9090"},
		},
		{
			name: "both forms of an address", flags: "-upstream=api:9191", variables: "API=localhost:9191 H=localhost P=9191",
			edits: []string{"localhost:9191>api:9090", "localhost>api", "9191>9090"},
		},
		{
			name: "load balancer for an upstream", flags: "-upstream=api:9191", variables: "API=http://localhost:9191",
			edits: []string{"localhost:9191>api.example.com"}, want: "not checked: whether the application reaches api",
		},
		{
			name: "upstream in the image", flags: "-upstream=api:9191", variables: "LOG=info",
			edits: []string{"info>debug", `"image": "app">"image": "other"`}, want: "not checked: the file does not show where",
		},
		{
			name: "port and upstream", flags: "-upstream=api:9191 -name-port=8080 -listen=port:8081",
			variables: "PORT=8081 API=localhost:9191",
			edits:     []string{"localhost:9191>api:9090", "8081>8082", "8082>8080"},
		},
		{
			name: "closed moved port", flags: "-name-port=8080 -listen=port:8081 -outside=closed", variables: "BIND=127.0.0.1:8081",
			edits: []string{"8081>8080", "127.0.0.1>0.0.0.0"},
		},
		{
			name: "two ports on loopback", flags: twoPorts, variables: "BIND=127.0.0.1:8080 ADMIN=localhost",
			edits: []string{"127.0.0.1>", "localhost>0.0.0.0"},
		},
		{
			name: "one port in Service Connect", flags: twoPorts, variables: "BIND=127.0.0.1:8080 ADMIN=127.0.0.1:8090",
			settings: alias("web"),
			edits:    []string{"127.0.0.1:8090>0.0.0.0:8090"},
		},
		{
			name: "collector on loopback", flags: "-name-port=8080 -listen=loopback", variables: "HOST=127.0.0.1 STATSD=localhost",
			edits: []string{"127.0.0.1>0.0.0.0"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.settings == nil {
				test.settings = inServiceConnect
			}
			s := newSite(t)
			s.createWith("api", application(), alias("api"))
			s.createWith("db", application(), alias("db"))
			s.createWith("web", application(strings.Fields(test.variables)...), test.settings, strings.Fields(test.flags)...)
			for _, edit := range test.edits {
				s.leave("", "-yes", 1, "    ! ", "nothing was changed")
				from, to, _ := strings.Cut(edit, ">")
				s.edit(webFile, from, to)
			}
			s.leave("", "-yes", 0, test.want)
		})
	}
}

func TestCheckConsulNames(t *testing.T) {
	definition := func(command string) object {
		return object{"containerDefinitions": []any{object{"name": "app", "command": []any{command}}}}
	}
	before := definition("http://api.virtual.consul http://db.virtual.consul")
	for after, want := range map[string]int{"api:80 http://db.virtual.consul": 1, "api:80 typo:80": 1, "api:80 http://db": 0} {
		c := caller{
			service: &service{settings: compareSettings(before, definition(after))}, plan: &plan{},
			visible: []endpoint{{address: address{"api", 80}}, {address: address{"db", 80}}},
		}
		c.checkConsulNames()
		if len(c.problems) != want {
			t.Errorf("the command %q has the problems %q, want %d", after, c.problems, want)
		}
	}
}

func TestLeave_ResumesWithEdits(t *testing.T) {
	s := newSite(t)
	s.createWith("api", application(), alias("api"))
	s.createWith("web", application("API=localhost:9191"), inServiceConnect, "-upstream=api:9191")
	s.broken.Store(true)
	s.leave("", "-yes -force -timeout 1ms", 1, "timeout")
	s.leave("", "-plan", 1, "! the application calls api at localhost:9191")
	s.edit("leave/prod/web/web.2.json", "localhost:9191", "api:9090")
	s.leave("", "-yes -timeout 1ms", 1, "Deploying web", "timeout")
	s.leave("", "-plan", 0, "= web")
}

func TestLeave_NoRoomForNewName(t *testing.T) {
	s := newSite(t)
	s.create("api", nil, calls)
	s.create("db", object{"deploymentConfiguration": object{"minimumHealthyPercent": 0, "maximumPercent": 100}})
	s.writeNames(entry("db", 9090, "db"))
	s.leave("", "-yes mesh", 1, "pass -service-connect")
	s.leave("", "-yes -service-connect shop mesh", 1, "! its maximumPercent")
	s.call("UpdateService", object{"service": "db", "deploymentConfiguration": object{"maximumPercent": 200}}, &struct{}{})
	s.leave("", "-yes -service-connect shop mesh", 0)
}

func TestLeave_WrongFile(t *testing.T) {
	s := newSite(t)
	s.create("api", inServiceConnect)
	s.leave("", "-plan", 0)
	const file = "leave/prod/api/*.json"
	s.edit(file, `"family": "api"`, `"family": "web"`)
	s.leave("", "-plan", 0, "its file has the family web instead of api")

	var described struct{ TaskDefinition json.RawMessage }
	s.must(json.Unmarshal(s.read("api").current.text, &described))
	s.must(os.WriteFile("leave/prod/api/api.1.json", described.TaskDefinition, 0o600))
	s.leave("", "-plan", 1, "! its file still has the mesh's containers")
}
