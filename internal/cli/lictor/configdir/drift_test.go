package configdir

import (
	"fmt"
	"strings"
	"testing"
)

func TestApply_LostOwner(t *testing.T) {
	c := newOwnedCluster(t)
	c.write("db.hcl", allow("db", "web"))
	c.run("apply -yes", 0)
	const written = `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"allow"}]%s}`
	disown := func() { c.Must("PUT", "/v1/config", fmt.Sprintf(written, `,"Meta":{"lictor-owner":""}`), nil) }
	disown()
	c.run("apply -plan", 2, `owner changes from "" to "shop"`)
	c.run("apply -yes", 0)
	c.run("apply -plan", 0)

	disown()
	c.run("export", 0, "1 written")
	c.run("apply -plan", 0, `do not have the owner "shop"`)

	c.write("db.hcl", allow("db", "web"))
	c.Must("DELETE", "/v1/config/service-intentions/db", "", nil)
	c.Must("PUT", "/v1/config", fmt.Sprintf(written, ""), nil)
	c.run("apply -plan", 0, "-prune will not delete them; -adopt records it: service-intentions db")
}

func TestApply_AuditWithoutFile(t *testing.T) {
	for _, tc := range []struct {
		name, file, audited, meta string
		code                      int
		want                      string
	}{
		{"the service", "db", `"Name":"db"`, "", 2, "db switches from audit to enforce mode"},
		{"its namespace", "db", `"Name":"*"`, "", 2, "! service-intentions * sets audit mode, and has no file in this directory: " +
			"the denials of f.hcl are not enforced"},
		{"all namespaces", "db", `"Name":"*","Namespace":"*"`, "", 2, "service-intentions */* sets audit mode"},
		{"a service below a wildcard", "*", `"Name":"db"`, "", 2, "the denials of the file for * are not enforced"},
		{"another service", "db", `"Name":"api"`, "", 0, "Note: service-intentions api sets audit mode"},
		{"of another directory", "db", `"Name":"*"`, `"lictor-owner":"platform"`, 0, "Note: service-intentions * sets audit mode"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.write("f.hcl", allow(tc.file, "web"))
			c.run("apply -yes", 0)
			c.Must("PUT", "/v1/config", fmt.Sprintf(`{"Kind":"service-intentions",%s,"Mode":"audit","Meta":{%s}}`, tc.audited, tc.meta), nil)
			c.run("apply -plan", tc.code, tc.want)
			c.run("export", 0)
			c.run("apply -plan", 0)
		})
	}
}

func TestApply_ModeSwitches(t *testing.T) {
	c := newOwnedCluster(t)
	const enforce, all = `Mode = "enforce"`, `{"Kind":"service-intentions","Name":"*","Mode":"audit"}`
	c.write("db.hcl", allow("db", "web")+enforce, "api.hcl", allow("api", "web"))
	c.run("apply -yes", 0)
	c.write("all.json", all)
	c.run("apply -yes", 0, "each service of the namespace default without a Mode of its own switches from enforce to audit mode",
		"! api switches from enforce to audit mode")
	c.write("db.hcl", "")
	c.run("apply -plan -prune", 2, "db switches from enforce to audit mode, inherited from service-intentions *")
	c.write("db.hcl", allow("db", "web"))
	c.run("apply -yes", 1, "db switches from enforce to audit mode, inherited from service-intentions *", "no Mode in db.hcl")
	c.run("apply -yes -force", 0, "db switches from enforce to audit mode")
	c.run("apply -plan", 0)
	c.write("all.json", "")
	c.run("apply -plan", 2, "service-intentions * sets audit mode, and has no file")
	c.run("apply -yes -prune", 0, "! db switches from audit to enforce mode")
}

func TestApply_PruneUnreadable(t *testing.T) {
	const note = "-prune may miss entries"
	for _, text := range []string{allow("cart", "job"), defaults("cart", "http")} {
		c := newOwnedCluster(t)
		c.Must("PUT", "/v1/namespace/shop", "{}", nil)
		c.write("cart.hcl", text)
		c.run("apply -yes -namespace shop", 0)
		c.write("cart.hcl", "")
		c.token = c.Token("ci", `service_prefix "" { policy = "write", intentions = "write" } mesh = "read"`)
		for _, flags := range []string{"-partition default", "-partition default -namespace shop", "-namespace default"} {
			c.run("apply -plan -prune "+flags, 0, "Nothing to change.", note)
		}
		if out := c.run("apply -plan -prune -partition default -namespace default", 0); strings.Contains(out, note) {
			t.Errorf("the token reads all selected entries, but the plan is\n%s", out)
		}
	}
}
