package consul

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/mesh/intention"
)

// meshCLI runs commands against a server whose default is allow.
type meshCLI struct {
	*routestest.World
	t   *testing.T
	env clitest.Environment
}

func newMeshCLI(t *testing.T) *meshCLI {
	w := routestest.NewWorld(t)
	w.API.Mesh.Intentions.DefaultPolicy = "allow"
	w.Must("PUT", "/v1/namespace/shop", "{}", nil)
	server := httptest.NewServer(w.Handler)
	t.Cleanup(server.Close)
	variables := map[string]string{"CONSUL_HTTP_ADDR": server.URL, "CONSUL_HTTP_TOKEN": routestest.Management}
	return &meshCLI{w, t, clitest.Environment{Env: variables}}
}

func (c *meshCLI) run(line string, code int, want ...string) string {
	c.t.Helper()
	got := c.env.Run(c.t, strings.Fields(strings.ReplaceAll(line, "'", ""))...)
	if got.Code != code {
		c.t.Fatalf("%s exits with %d, want %d: %s%s", line, got.Code, code, got.Out, got.Err)
	}
	for _, text := range want {
		clitest.Contains(c.t, line, got.Out+got.Err, text)
	}
	return got.Out
}

// Each gap is a way in, and the commands that status prints close them all.
func TestIntentionStatus_ClosesGaps(t *testing.T) {
	for _, namespace := range []string{"default", "*"} {
		c := newMeshCLI(t)
		c.Must("PUT", "/v1/partition", `{"Name":"east"}`, nil)
		c.Must("PUT", "/v1/config", `{"Kind":"exported-services","Name":"default",
			"Services":[{"Name":"api","Consumers":[{"Peer":"west"}]}]}`, nil)
		c.run("intention create -deny * *", 0)
		c.run("intention create shop/* *", 0)
		c.run("intention create * frontend", 0)
		c.run("intention audit */*", 0)
		c.run("intention audit db", 0)
		callers := []string{"blog/web api", "shop/web api", "east/default/web api", "-source-peer west web api", "web db"}
		for _, pair := range callers {
			c.run("intention check "+pair, 0)
		}
		var status intention.DefaultDeny
		if err := json.Unmarshal([]byte(c.run("intention status -format json -namespace "+namespace, 2)), &status); err != nil {
			t.Fatal(err)
		}
		for _, gap := range status.Gaps {
			c.run("intention status -namespace "+namespace, 2, "does not hold")
			c.run(strings.TrimPrefix(gap.Fix, "consul "), 0)
		}
		c.run("intention status -namespace "+namespace, 0, "Default deny holds", "* => frontend (allow)")
		for _, pair := range callers {
			c.run("intention check "+pair, 1, "Denied")
		}
		c.Must("PUT", "/v1/config", `{"Kind":"mesh","AllowEnablingPermissiveMutualTLS":true}`, nil)
		c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"api","MutualTLSMode":"permissive"}`, nil)
		c.run("intention status -namespace "+namespace, 2, "service-defaults api has MutualTLSMode")
	}
}

func TestIntentionStatus_ClosedBesideServiceConnect(t *testing.T) {
	c := newMeshCLI(t)
	c.run("intention create -deny */* *", 0)
	register := func(outside string) {
		c.Must("PUT", "/v1/catalog/register", `{"Node":"prod","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","Port":20000,
			"Service":"api-sidecar-proxy","Proxy":{"DestinationServiceName":"api","Config":{"outside":"`+outside+`"}}}}`, nil)
	}

	register("service-connect")
	c.run("intention status", 2, `api has outside = "closed", but Service Connect`)
	register("closed")
	c.run("intention status", 0, "Default deny holds")
}

func TestIntentionStatus_HiddenGap(t *testing.T) {
	c := newMeshCLI(t)
	c.run("intention create -deny */* *", 0)
	c.run("intention audit ledger", 0)
	c.env.Env["CONSUL_HTTP_TOKEN"] = c.Token("blog", `service_prefix "blog" { policy = "read" }`)
	if out := c.run("intention status", 2, "may not read"); strings.Contains(out, "ledger") {
		t.Errorf("SAFETY: status names a service that the token may not read:\n%s", out)
	}
}

func TestIntentionAudit_PlanChangesNothing(t *testing.T) {
	c := newMeshCLI(t)
	c.run("intention audit -plan *", 0, "suspends no denial")
	c.run("intention create -deny * api", 0)
	c.run("intention create -deny web payments", 0)
	c.run("intention enforce payments", 0)
	if out := c.run("intention audit -plan *", 2, "* => api (deny)", "payments is set to enforce"); strings.Contains(out, "=> payments") {
		t.Errorf("the plan lists a denial that stays:\n%s", out)
	}
	c.run("intention check web api", 1)
}

func TestIntentionAudit_NamesExactDenials(t *testing.T) {
	const stays = "These exact denials stay in effect:\n  web => api (deny)\n"
	c := newMeshCLI(t)
	c.run("intention create -deny web api", 0)
	c.run("intention create -deny web db", 0)
	c.run("intention create -deny job *", 0)
	c.run("intention audit api", 0, "suspends these denials:\n  job => * (deny)\n"+stays+"To let")
	c.run("intention audit -plan api", 0, stays)
	c.run("intention check job api", 0)
	c.run("intention check web api", 1)
	c.run("intention delete web api", 0)
	c.run("intention check web api", 0)
}

func TestConfigDelete_ScopeOfTheFile(t *testing.T) {
	c := newMeshCLI(t)
	const entry = `Kind = "service-intentions", Name = "api", Sources = [{ Name = "web", Action = "deny" }]`
	file := clitest.File(t, "api.hcl", `Namespace = "shop", `+entry)
	c.run("config write "+file, 0)
	c.run("config write "+clitest.File(t, "api.hcl", entry), 0)
	c.run("config delete -namespace default -filename "+file, 1, "differs from that in the file")
	c.run("config delete -filename "+file, 0)
	c.run("intention check shop/web shop/api", 0)
	c.run("intention check web api", 1)
}

// With default allow, a request that no permission matches gets through, whatever the wildcards deny.
func TestIntentionStatus_UnmatchedRequests(t *testing.T) {
	c := newMeshCLI(t)
	c.run("intention create -deny */* *", 0)
	const public = `{"Action":"allow","HTTP":{"PathPrefix":"/public"}}`
	for permissions, code := range map[string]int{
		public: 2,
		public + `,{"Action":"deny","HTTP":{"PathPrefix":"/","Methods":["GET"]}}`: 2,
		public + `,{"Action":"deny","HTTP":{"PathPrefix":"/"}}`:                   0,
	} {
		c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Permissions":[`+permissions+`]}]}`, nil)
		c.run("intention status", code)
	}
}

func TestConfigWrite_WarnsOfModeSwitch(t *testing.T) {
	c := newMeshCLI(t)
	write := func(mode string) string {
		const entry = `Kind = "service-intentions", Name = "db", Sources = [{ Name = "web", Action = "deny" }]`
		return "config write " + clitest.File(t, "db.hcl", entry+mode)
	}
	c.run(write(`, Mode = "audit"`), 0, "db is now in audit mode")
	c.run(write(""), 0, `the stored Mode "audit" is kept`)
	c.run(write(`, Mode = ""`), 0, "db has left audit mode")
	c.run("intention audit db", 0)
	c.run("config delete -kind service-intentions -name db", 0, "db has left audit mode")
}
