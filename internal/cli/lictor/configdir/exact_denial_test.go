package configdir

import (
	"context"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// auditedAPI returns intentions that put api into audit mode, and deny a source.
func auditedAPI(denied string) string {
	return inMode("api", "audit") + `, Sources = [{ Name = "` + denied + `", Action = "deny" }]`
}

func TestApply_ExactDenialInAuditMode(t *testing.T) {
	c := newCalledCluster(t, "api")
	c.write("api.hcl", auditedAPI("*"))
	if out := c.run("apply -yes -wait 0", 0); strings.Contains(out, "would be denied") {
		t.Errorf("audit mode lifts a wildcard, but the plan is\n%s", out)
	}
	c.write("api.hcl", auditedAPI("web"))
	if out := c.run("apply -yes -wait 0", 0, "would be denied after the change:\n! web => api"); strings.Contains(out, "let through") {
		t.Errorf("SAFETY: the plan calls the denial harmless:\n%s", out)
	}
	c.write("api.hcl", strings.Replace(auditedAPI("web"), "audit", "enforce", 1))
	if out := c.run("apply -plan", 2); strings.Contains(out, "would be denied") {
		t.Errorf("web is denied already, but the plan is\n%s", out)
	}
	c.write("api.hcl", inMode("api", "audit"))
	c.run("apply -plan", 2, "this change opens web => api: audit mode decides instead of web => api (deny)")
}

func TestApply_ExactDenialEndsFallback(t *testing.T) {
	c := newCluster(t)
	c.write("names.hcl", movedName, "api.hcl", inMode("api", "audit"))
	c.run("apply -yes -wait 0", 0)
	c.task("web", `"name_ports":[80]`)
	c.task("job", `"name_ports":[80]`)
	c.write("api.hcl", auditedAPI("web"))
	c.run("apply -yes -wait 0", 0, "api:80 would be denied, and no longer fall back (in the tasks of web)")
}

func TestApply_NamesProxiesOfOldServers(t *testing.T) {
	c := newCluster(t)
	c.API.Proxies.Proxies.OtherStreams = func(context.Context) []proxycfg.SyncStatus { // as a server of 0.7.0 returns them
		return []proxycfg.SyncStatus{
			{Service: "api", Scope: tenancy.Default, ID: "api-1", State: proxycfg.Synced},
			{Service: "db", Scope: tenancy.Default, ID: "db-1", State: proxycfg.Synced},
			{Service: "out", Scope: tenancy.Default, ID: "out-1", State: proxycfg.Synced},
		}
	}
	c.Must("PUT", "/v1/config", `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"api"}]}`, nil)
	c.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1",
		"Service":{"Kind":"terminating-gateway","Service":"out","ID":"out-1","Port":1}}`, nil)
	c.write("api.hcl", auditedAPI("web"))
	c.run("apply -plan", 2, "these proxies of api may still admit the callers of its exact denials", ": api-1, out-1.")
	c.write("api.hcl", auditedAPI("*"))
	if out := c.run("apply -plan", 2); strings.Contains(out, "api-1") {
		t.Errorf("no denial has to hold, but the plan is\n%s", out)
	}
}
