package configdir

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

const readerSystem = `owner: shop
services:
  db:      { protocol: tcp, port: 5432 }
  feeds:   { protocol: http, hosts: [feeds.shop.local], ports: { admin: { protocol: grpc, port: 9090 } } }
  reader:  { protocol: http, calls: [db, feeds] }
  refresh: { calls: [db] }
`

// allows asks the servers whether a connection is allowed.
func (c *cluster) allows(source, destination string) bool {
	var result struct{ Allowed bool }
	c.Must("GET", "/v1/connect/intentions/check?source="+source+"&destination="+destination, "", &result)
	return result.Allowed
}

// The oracle is the same system in written entries: after the file, their plan has no line that differs.
func TestServicesFile_EqualsWrittenEntries(t *testing.T) {
	c := newCluster(t)
	c.write("services.yaml", readerSystem)
	c.run("apply -yes", 0, "+ service-intentions db (services.yaml)", "Changes applied: 6.")
	c.run("apply -plan -prune", 0, "Nothing to change.")

	c.write("services.yaml", "", "db.hcl", defaults("db", "tcp"), "reader.hcl", defaults("reader", "http"),
		"feeds.hcl", defaults("feeds", "http")+`Ports = [{ Name = "admin", Protocol = "grpc" }]`,
		"to-feeds.hcl", allow("feeds", "reader"),
		"to-db.hcl", `Kind = "service-intentions", Name = "db"
			Sources = [{ Name = "refresh", Action = "allow" }, { Name = "reader", Action = "allow" }]`,
		"names.hcl", `Kind = "proxy-defaults", Name = "global", Names = [
			{ Name = "db", Port = 5432, Service = "db" },
			{ Name = "feeds", Port = 80, Service = "feeds" }, { Name = "feeds", Port = 9090, Service = "feeds", ServicePort = "admin" },
			{ Name = "feeds.shop.local", Port = 80, Service = "feeds" },
			{ Name = "feeds.shop.local", Port = 9090, Service = "feeds", ServicePort = "admin" },
			{ Name = "reader", Port = 80, Service = "reader" }]`)
	c.run("apply -plan -prune -owner shop", 0, "Nothing to change.")
}

func TestServicesFile_WithoutPrune(t *testing.T) {
	c := newCluster(t)
	c.write("services.yaml", readerSystem)
	c.run("apply -yes", 0)

	c.write("services.yaml", strings.Replace(readerSystem, "[db, feeds]", "[db]", 1))
	c.run("apply -yes", 0, "- service-intentions feeds", "Changes applied: 1.")
	if c.allows("reader", "feeds") || !c.allows("reader", "db") {
		t.Error("removing the last caller of feeds has not denied exactly that call")
	}

	c.write("services.yaml", "owner: shop\nservices:\n  refresh:\n")
	c.run("apply -yes", 0, "-prune deletes them: service-intentions db, service-defaults reader", "Changes applied: 1.")
	c.run("apply -yes -prune", 0, "Changes applied: 4.")
	c.run("apply -plan -prune", 0, "Nothing to change.")
}

func TestServicesFile_WrittenSourcesWin(t *testing.T) {
	const onlyHealth = `Permissions = [{ Action = "allow", HTTP = { PathExact = "/health" } }]`
	for _, tc := range []struct {
		name, destination, source string
		allowed                   bool
	}{
		{"denial", "feeds", `Name = "reader", Action = "deny"`, false},
		{"denial in capitals", "feeds", `Name = "Reader", Action = "deny"`, false},
		{"permissions", "feeds", `Name = "reader", ` + onlyHealth, false},
		{"permissions for all", "feeds", `Name = "*", ` + onlyHealth, false},
		{"denial at all services", "*", `Name = "reader", Action = "deny"`, false},
		{"equal", "feeds", `Name = "reader", Action = "allow"`, true},
		{"another caller", "feeds", `Name = "refresh", Action = "deny"`, true},
		{"closed to the rest", "feeds", `Name = "*", Action = "deny"`, true},
		{"default deny", "*", `Name = "*", Action = "deny"`, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.write("services.yaml", readerSystem,
				"i.hcl", fmt.Sprintf("Kind = \"service-intentions\"\nName = %q\nSources = [{ %s }]\n", tc.destination, tc.source))
			out := c.run("apply -yes", 0)
			if got := c.allows("reader", "feeds"); got != tc.allowed {
				t.Errorf("reader => feeds is allowed without restrictions: %v, want %v", got, tc.allowed)
			}
			noted := strings.Contains(out, "services.yaml:5: i.hcl denies the call reader => feeds")
			if noted != strings.HasPrefix(tc.name, "denial") {
				t.Errorf("the plan notes a denial: %v\n%s", noted, out)
			}
			if noted := strings.Contains(out, "Permissions for * in i.hcl decide"); noted != (tc.name == "permissions for all") {
				t.Errorf("the plan notes Permissions for all: %v\n%s", noted, out)
			}
			c.run("apply -plan -prune", 0, "Nothing to change.")
		})
	}
}

func TestServicesFile_Contradictions(t *testing.T) {
	table := func(names string) string { return `Kind = "proxy-defaults", Name = "global", Names = [` + names + "]" }
	for _, tc := range []struct{ name, text, want string }{
		{"protocol", defaults("db", "http"), "services.yaml:3: db has the protocol tcp here, but http in f.hcl"},
		{"protocol of a port", defaults("feeds", "http") + `Ports = [{ Name = "admin", Protocol = "tcp" }]`, "services.yaml:4: the port admin"},
		{"another service", table(`{ Name = "db", Port = 5432, Service = "reader" }`), "services.yaml:3: db is a host name of db here"},
		{"another port", table(`{ Name = "reader", Port = 8080, Service = "reader" }`), "services.yaml:5: reader is called at port 80 here"},
		{"a port is missing", table(`{ Name = "feeds", Port = 80, Service = "feeds" }`), "the ports 80, 9090 here, but at port 80 in f.hcl"},
		{"a missing provider", `Kind = "service-intentions"` + "\n" + `Name = "feeds"` + "\n" + `Sources = [{ Name = "zz", Permissions = [` +
			"\n" + `{ Action = "allow", HTTP = { PathExact = "/" }, JWT = { Providers = [{ Name = "okta" }] } }] }]`, "f.hcl:4: "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.write("services.yaml", readerSystem, "f.hcl", tc.text)
			c.run("apply -yes", 1, tc.want, "nothing was changed")
		})
	}
}

func TestServicesFile_EntriesAdd(t *testing.T) {
	c := newCluster(t)
	c.write("services.yaml", readerSystem, "db.hcl", defaults("db", "TCP")+"MaxInboundConnections = 7",
		"table.hcl", `Kind = "proxy-defaults", Name = "global", Config = { cloudwatch_metrics = true }
			Names = [{ Name = "DB", Port = 5432, Service = "db" }, { Name = "postgres", Port = 5432, Service = "db" }]`)
	c.run("apply -yes", 0, "service-defaults db (services.yaml, db.hcl)", "MaxInboundConnections = 7", "cloudwatch_metrics")
	var table struct{ Names []configentry.Name }
	if c.Must("GET", "/v1/config/proxy-defaults/global", "", &table); len(table.Names) != 7 {
		t.Errorf("the table has %v, want the two written names and five of the file", table.Names)
	}
	c.run("apply -plan -prune", 0, "Nothing to change.")
}

func TestServicesFile_Owners(t *testing.T) {
	c := newCluster(t)
	c.write("db.hcl", defaults("db", "tcp"), "other.hcl", defaults("other", "tcp"))
	c.run("apply -yes", 0)
	c.write("db.hcl", "", "services.yaml", readerSystem)
	c.run("apply -yes -owner other", 1, `services.yaml:1: the owner is "shop", but -owner is "other"`)
	c.write("lictor-owner", "import-1")
	c.run("apply -yes", 1, `services.yaml:1: the owner is "shop", but "import-1" in lictor-owner`)
	c.write("lictor-owner", "")
	c.run("apply -yes", 0, "~ service-defaults db (services.yaml)\n    ~ owner changes from \"default\" to \"shop\"",
		"~ service-defaults other (other.hcl)\n    ~ owner changes")

	// 0.7.0 prunes the entries whose stored owner equals its -owner.
	var db struct{ Meta map[string]string }
	if c.Must("GET", "/v1/config/service-defaults/db", "", &db); db.Meta[ownerKey] != "shop+services.yaml" {
		t.Errorf("db has the owner %q, which 0.7.0 would take for its own", db.Meta[ownerKey])
	}

	c.write("other.hcl", "", "services.yaml", "owner: blog\nservices: { posts: { protocol: http } }")
	if out := c.run("apply -yes", 1, `already has the services.yaml of the owner "shop"`); strings.Contains(out, "-adopt") {
		t.Errorf("the error advises -adopt:\n%s", out)
	}
}

// Each of these would write the directory's entries without what the file adds, or the reverse.
func TestServicesFile_OnlyWithItsDirectory(t *testing.T) {
	c := newCluster(t)
	root := c.dir
	c.write("mesh/services.yaml", readerSystem, "mesh/sub/db.hcl", defaults("db", "tcp"))
	for path, want := range map[string]string{
		".": "counts only together with its own directory", "mesh/services.yaml": "counts only together with its own directory",
		"mesh/sub": "is only a part of", "mesh/sub/db.hcl": "is only a part of",
	} {
		c.dir = filepath.Join(root, path)
		c.run("apply -yes", 1, want)
	}

	c.dir = root
	c.write("mesh/services.yaml", "", "mesh/services.yml", readerSystem)
	c.run("apply -yes", 1, "name it services.yaml")

	c.write("mesh/services.yml", "", "services.yaml", "parameters: {}\n") // of another program
	c.dir = filepath.Join(root, "mesh")
	c.run("apply -yes", 0)
}

// chain returns a file in which each service calls the next five.
func chain(services int, prefix string) string {
	var text strings.Builder
	text.WriteString("owner: shop\nservices:\n")
	for i := range services {
		var calls []string
		for n := 1; n <= 5; n++ {
			calls = append(calls, fmt.Sprint("service-", (i+n)%services))
		}
		fmt.Fprintf(&text, "  service-%d: { protocol: http, hosts: [%s-%d], calls: [%s] }\n", i, prefix, i, strings.Join(calls, ", "))
	}
	return text.String()
}

// plansBySize are plans whose cost must grow no faster than the size. prepare returns the cluster, whose directory has changes.
var plansBySize = []struct {
	name         string
	small, large int
	prepare      func(t testing.TB, size int) *cluster
}{
	{"new system", 40, 400, func(t testing.TB, services int) *cluster {
		c := newCluster(t)
		c.write("services.yaml", chain(services, "host"))
		return c
	}},
	{"running system", 40, 400, func(t testing.TB, services int) *cluster {
		c := newCluster(t)
		c.write("services.yaml", chain(services, "host"))
		c.run("apply -yes", 0)
		for i := range services {
			c.ecsTask(fmt.Sprint("service-", i), `"name_ports":[80]`, "")
		}
		c.write("services.yaml", chain(services, "renamed"))
		return c
	}},
	{"renamed written names", 200, 2000, func(t testing.TB, names int) *cluster {
		table := func(prefix string) (all []configentry.Name) {
			for i := range names {
				all = append(all, configentry.Name{Name: fmt.Sprint(prefix, i), Port: 80, Service: fmt.Sprint("service-", i)})
			}
			return all
		}
		c := newCluster(t)
		c.ecsTask("web", `"name_ports":[80]`, "")
		c.Must("PUT", "/v1/config", tableJSON(table("old-")), nil)
		c.write("names.json", strings.ReplaceAll(tableJSON(table("new-")), "},", "},\n"))
		return c
	}},
}

// Allocated bytes stand in for CPU time, since they do not depend on the machine's load.
func TestApply_CostIsLinear(t *testing.T) {
	for _, tc := range plansBySize {
		allocated := func(size int) uint64 {
			c := tc.prepare(t, size)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.run("apply -plan", 2)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if small, large := allocated(tc.small), allocated(tc.large); large > 15*small {
			t.Errorf("%s: %d allocate %d bytes, and %d allocate %d, want at most 15 times as much", tc.name, tc.small, small, tc.large, large)
		}
	}
}

func BenchmarkApply_BySize(b *testing.B) {
	for _, tc := range plansBySize {
		for _, size := range []int{tc.small, tc.large} {
			b.Run(fmt.Sprint(tc.name, "/", size), func(b *testing.B) {
				c := tc.prepare(b, size)
				for b.Loop() {
					c.run("apply -plan", 2)
				}
			})
		}
	}
}

// The file describes who may call a service. It does not say that a restriction by hand, or in another file, has to go.
func TestServicesFile_KeepsRestrictionsOfUncalledServices(t *testing.T) {
	const denial = `{"Kind":"service-intentions","Name":"reader","Sources":[{"Name":"scanner","Action":"deny"}]}`
	c := newCluster(t)
	c.write("services.yaml", readerSystem, "reader.json", denial)
	c.run("apply -yes", 0)
	c.write("reader.json", "")
	c.run("apply -plan", 0, "-prune deletes them: service-intentions reader")
	c.run("apply -yes -prune", 0, "- service-intentions reader")

	c.Must("PUT", "/v1/config", denial, nil)
	c.run("apply -plan -prune", 0, "service-intentions reader stays in effect")
}

func TestServicesFile_StoredWildcardDenial(t *testing.T) {
	c := newCluster(t)
	c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"refresh","Action":"deny"}]}`, nil)
	c.write("services.yaml", readerSystem)
	c.run("apply -yes", 0, "! this change opens refresh => db: it overrides the denial in service-intentions *")
	c.run("export", 0, "2 written")
	c.run("apply -plan", 2, "owner changes", "0 to create, 1 to change, 0 to delete") // only the exported wildcard
}
