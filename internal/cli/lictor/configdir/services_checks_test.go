package configdir

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// system writes a services.yaml with these lines.
func (c *cluster) system(services ...string) {
	c.write("services.yaml", "owner: shop\nservices:\n  "+strings.Join(services, "\n  ")+"\n")
}

// called reports a call as the proxy of its destination does.
func (c *cluster) called(from, to string, ago time.Duration) time.Time {
	traffic := &c.API.Traffic
	traffic.Observer.Collect, traffic.Calls.Collector.Request = traffic.Calls.Local, func() {}
	last := time.Now().Add(-ago).UTC().Truncate(time.Second)
	traffic.Calls.History.Now = func() time.Time { return last }
	c.Must("PUT", "/v1/agent/connect/calls", fmt.Sprintf(`{"Service":%[2]q,"Calls":[{"Allowed":1,"Last":%[3]q,
		"Source":{"Name":%[1]q,"Partition":"default","Namespace":"default"},
		"Destination":{"Name":%[2]q,"Partition":"default","Namespace":"default"}}]}`, from, to, last.Format(time.RFC3339)), nil)
	traffic.Calls.History.Now = time.Now
	return last
}

const (
	feeds     = "feeds: { protocol: http }"
	database  = "db: { protocol: tcp, port: 5432 }"
	readerAll = "reader: { protocol: http, calls: [db, feeds] }"
	readerDB  = "reader: { protocol: http, calls: [db] }"
)

func newRunningSystem(t *testing.T) *cluster {
	c := newCluster(t)
	c.task("reader", `"name_ports":[80,5432],"own_ports":[9090]`)
	c.task("feeds", "")
	c.task("db", "")
	c.system(database, feeds, readerAll)
	c.run("apply -yes -wait 0", 0)
	return c
}

func TestApply_RemovedCallNeedsFiveQuietMinutes(t *testing.T) {
	const audit = `{"Kind":"service-intentions","Name":"*","Mode":"audit"}`
	const denyAll = `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"*","Action":"deny"}]}`
	for name, tc := range map[string]struct {
		services       []string
		flags, written string
	}{
		"the call":                    {services: []string{database, feeds, readerDB}},
		"one of two callers":          {services: []string{database, feeds, readerDB, "job: { calls: [feeds] }"}},
		"the call beside a wildcard":  {services: []string{database, feeds, readerDB}, written: denyAll},
		"the caller":                  {services: []string{database, feeds}, flags: "-prune"},
		"the service":                 {services: []string{database, readerDB}},
		"the service with -prune":     {services: []string{database, readerDB}, flags: "-prune"},
		"the service in audit mode":   {services: []string{database, readerDB}, flags: "-prune", written: audit},
		"the protocol of the service": {services: []string{database, "feeds: {}", readerDB}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, ago := range []time.Duration{quietTime - time.Minute, quietTime + 2*time.Second} {
				c := newRunningSystem(t)
				if tc.written != "" {
					c.write("all.json", tc.written)
					c.run("apply -yes -wait 0", 0)
				}
				c.called("reader", "feeds", 20*time.Minute)
				c.Must("GET", "/v1/connect/intentions/observed", "", nil) // stores the pair, whose row then lags
				retry := c.called("reader", "feeds", ago).Add(quietTime + time.Second).Format(time.RFC3339)
				c.system(tc.services...)
				if ago < quietTime {
					c.run("apply -yes -wait 0 "+tc.flags, 1, "! the call reader => feeds is removed", "try again at "+retry)
					continue
				}
				c.run("apply -yes -wait 0 "+tc.flags, 0)
				c.run("apply -plan "+tc.flags, 0)
			}
		})
	}
}

func TestApply_WrittenDenialNeverStops(t *testing.T) {
	for name, tc := range map[string]struct{ reader, source string }{
		"beside the call":  {readerAll, `"Name":"reader","Action":"deny"`},
		"without the call": {readerDB, `"Name":"reader","Action":"deny"`},
		"of all callers":   {readerDB, `"Name":"*","Action":"deny"`},
		"of some requests": {readerAll, `"Name":"reader","Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/"}}]`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRunningSystem(t)
			c.called("reader", "feeds", 0)
			c.system(database, feeds, tc.reader)
			c.write("feeds.json", `{"Kind":"service-intentions","Name":"feeds","Sources":[{`+tc.source+`}]}`)
			c.run("apply -yes -wait 0", 0, "! reader => feeds")
		})
	}
}

// A nightly job is quiet most of the time, and still needs its address.
func TestApply_QuietCallThatStaysKeepsItsAddress(t *testing.T) {
	c := newRunningSystem(t)
	c.called("reader", "feeds", 20*time.Minute)
	c.system(database, readerDB)
	c.write("feeds.hcl", allow("feeds", "reader"))
	c.run("apply -yes -wait 0", 1, "feeds:80 would no longer lead to feeds")
}

func TestApply_RemovedCallWithoutServicesFile(t *testing.T) {
	c := newCluster(t)
	c.write("feeds.hcl", allow("feeds", "reader"))
	c.run("apply -yes -wait 0", 0)
	c.called("reader", "feeds", 0)
	c.write("feeds.hcl", allow("feeds", "job"))
	c.run("apply -yes -wait 0", 0, "! reader => feeds")
}

func TestApply_ShowsNamePorts(t *testing.T) {
	c := newRunningSystem(t)
	const admin = "admin: { protocol: http, ports: { debug: { protocol: grpc, port: 9090 } } }"
	c.task("admin", "")
	for _, service := range []string{"reader", "feeds", "moved"} {
		c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Service":"`+service+`"}}`, nil)
	}
	c.task("moved", `"name_ports":[5432]`) // it has listen
	c.system(database, admin, readerAll, "feeds: { protocol: http, calls: [admin] }", "moved: { calls: [admin] }", "job: { calls: [db] }")
	got := c.run("apply -yes -wait 0", 0,
		"  feeds: name_ports = [80, 9090]\n    feeds needs listen, since its application has port 9090 itself",
		"  moved: name_ports = [80, 9090]\n    its running tasks also have 5432", "too\n  job: name_ports = [5432]\n")
	if strings.Contains(got, "reader: name_ports") || strings.Contains(got, "need a deployment") {
		t.Errorf("the plan has an unchanged caller or advises a name_ports by hand:\n%s", got)
	}

	c.system(strings.Replace(database, "5432", "9090", 1), admin, readerAll, feeds, "moved: { calls: [admin] }", "job: { calls: [db] }")
	c.run("apply -plan", 2, "reader: name_ports = [80, 9090]\n    reader needs listen", "feeds: name_ports = []", "job: name_ports = [9090]")
}

// Each apply comes before the deployment that it describes.
func TestApply_SystemNeedsNoFlags(t *testing.T) {
	c := newCluster(t)
	c.inAWS(nil)
	apply := func(services ...string) {
		t.Helper()
		c.system(services...)
		if got := c.run("apply -yes -wait 0", 0); strings.Contains(got, "Warning") || strings.Contains(got, "-new") {
			t.Errorf("the plan has a warning:\n%s", got)
		}
	}
	apply(database, readerDB)
	c.task("db", "")
	c.task("reader", `"name_ports":[5432]`)

	apply(database, feeds, readerDB)
	c.task("feeds", "")
	apply(database, feeds, readerAll)
	c.task("reader", `"name_ports":[80,5432]`)
	c.called("reader", "feeds", 20*time.Minute)

	const news = "news: { protocol: http, ports: { admin: { protocol: tcp, port: 81 } } }"
	apply(database, feeds, news, "reader: { protocol: http, calls: [db, feeds, news] }")
	c.task("news", "")
	c.task("reader", `"name_ports":[80,81,5432]`)
	apply(database, news, "reader: { protocol: http, calls: [db, news] }")
}

func TestApply_AdviceDoesNotContradictServicesFile(t *testing.T) {
	c := newRunningSystem(t)
	c.write("db.hcl", `Kind = "service-splitter", Name = "db", Splits = [{ Weight = 100 }]`)
	c.run("apply -plan", 1, "in the service-defaults of db; for a service in services.yaml, set its protocol there instead")

	c.dir = t.TempDir() // as names/ of a later import
	c.write("lictor-owner", "import-names")
	c.names("db:5432")
	if got := c.run("apply -plan", 1, `comes from the services.yaml of the owner "shop"`); strings.Contains(got, "-adopt") {
		t.Errorf("the error advises -adopt, which would remove the file's names:\n%s", got)
	}
}

// Every task with port 80 has every name at that port, so a second port takes the name from tasks that never call it.
func TestApply_NewPortStopsOnlyForCallers(t *testing.T) {
	const twoPorts = "feeds: { protocol: http, ports: { admin: { protocol: http, port: 81 } } }"
	deployed := func() *cluster {
		c := newRunningSystem(t)
		c.task("other", `"name_ports":[80]`)
		c.system(database, twoPorts, readerAll)
		c.run("apply -yes -wait 0", 1, "! services.yaml:4: feeds gets the port 81, which the running tasks of reader lack", "deploy first")
		c.task("reader", `"name_ports":[80,81,5432]`)
		c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Service":"feeds-proxy",
			"Port":20000,"Proxy":{"DestinationServiceName":"feeds","LocalServicePort":9090,
			"LocalServicePorts":[{"Name":"http","Port":9090,"Default":true},{"Name":"admin","Port":9091}]}}}`, nil)
		return c
	}
	c := deployed()
	c.called("other", "feeds", 20*time.Minute) // before its call was removed
	c.run("apply -yes -wait 0", 0)

	c = deployed()
	c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"*","Action":"allow"}]}`, nil)
	c.called("other", "feeds", 20*time.Minute)
	c.run("apply -yes -wait 0", 1, "the running tasks of other lack")

	c = deployed()
	c.write("feeds.hcl", allow("feeds", "other"))
	c.run("apply -yes -wait 0", 1, "the running tasks of other lack")

	// Deploying first would take the old port from the callers.
	c = newRunningSystem(t)
	c.system(database, "feeds: { protocol: http, port: 81 }", readerAll)
	if got := c.run("apply -yes -wait 0", 1, "feeds would be withdrawn at all its ports"); strings.Contains(got, "deploy first") {
		t.Errorf("the plan advises a deployment that fails calls:\n%s", got)
	}
}

// A moved caller has its own name_ports, which the printed value would replace.
func TestApply_ShowsPortsThatTheFileLacks(t *testing.T) {
	c := newRunningSystem(t)
	c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Service":"moved"}}`, nil)
	c.task("moved", `"name_ports":[5432,6379]`)
	c.system(database, feeds, readerAll, "moved: { calls: [feeds] }")
	c.run("apply -yes -wait 0", 0, "moved: name_ports = [80]\n    its running tasks also have 5432, 6379: ")

	c.Must("PUT", "/v1/catalog/register", `{"Node":"tasks","Address":"127.0.0.1","Service":{"Service":"reader"}}`, nil)
	c.system(database, feeds, readerDB, "moved: { calls: [feeds] }")
	if got := c.run("apply -plan", 2, "reader: name_ports = [5432]"); strings.Contains(got, "also have") {
		t.Errorf("the plan asks for the port of a call that it removes:\n%s", got)
	}
}

// A moved service often has only names with dots, at another port than 80.
func TestApply_ShowsNamesThatCallersLack(t *testing.T) {
	c := newRunningSystem(t)
	c.write("names.hcl", `Kind = "proxy-defaults", Name = "global", Names = [{ Name = "feeds.shop", Port = 8080, Service = "feeds" }]`)
	c.system(database, feeds, readerAll, "job: { calls: [feeds] }")
	c.run("apply -plan", 2, "job: name_ports = [80]\n    it cannot call feeds.shop:8080: for that, state the port in the line of feeds")
}
