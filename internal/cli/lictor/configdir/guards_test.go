package configdir

import (
	"fmt"
	"strings"
	"testing"
)

func TestApply_PruneWithoutFiles(t *testing.T) {
	for name, left := range map[string][]string{
		"empty": nil, "only ignored files": {"db.yaml", "Kind: mesh"}, "only other kinds": {"web.hcl", defaults("web", "http")},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOwnedCluster(t)
			c.write("db.hcl", allow("db", "web"), "api.hcl", allow("api", "web"))
			c.run("apply -yes", 0)
			c.write(append(left, "db.hcl", "", "api.hcl", "")...)
			c.run("apply -yes -prune", 1, "-force", "nothing was changed")
			c.run("apply -plan -prune", 2, "2 to delete", "! the directory has no")
			c.run("apply -yes -prune -force", 0, "2 to delete")
			c.run("apply -yes -prune", 0, "Nothing to change.")
		})
	}
}

// The way back from an import is an empty directory.
func TestApply_PruneWithoutFilesConfirmed(t *testing.T) {
	c := newOwnedCluster(t)
	c.write("db.hcl", allow("db", "web"))
	c.run("apply -yes", 0)
	c.write("db.hcl", "")
	c.stdin = strings.NewReader("yes\n")
	c.run("apply -prune", 0, "! the directory has no", "Changes applied: 1.")
}

func TestApply_PruneEnforced(t *testing.T) {
	c := newOwnedCluster(t)
	c.write("db.hcl", allow("db", "web")+`Mode = "enforce"`, "all.json", `{"Kind":"service-intentions","Name":"*","Mode":"audit"}`)
	c.run("apply -yes", 0)
	c.write("db.hcl", "")
	c.run("apply -yes -prune", 1, "would inherit audit mode, since -prune deletes service-intentions db", "nothing was changed")
	c.run("apply -yes -prune -force", 0, "1 to delete")
}

func TestApply_GrantWithoutFile(t *testing.T) {
	const entry = `{"Kind":"service-intentions",%s,"Sources":[{"Name":%q,"Action":%q}]}`
	for _, tc := range []struct {
		name, file, destination, source, action string
		code                                    int
		want                                    string
	}{
		{"to all", "db", `"Name":"*"`, "job", "allow", 2, "! service-intentions * allows job => *"},
		{"to all namespaces", "db", `"Name":"*","Namespace":"*"`, "*", "allow", 2, "! service-intentions */* allows"},
		{"from all, below a file", "*", `"Name":"api"`, "*", "allow", 2, "! service-intentions api allows * => api"},
		{"from all, elsewhere", "db", `"Name":"api"`, "*", "allow", 0, "Note: service-intentions api allows * => api"},
		{"from one, below a file", "*", `"Name":"api"`, "job", "allow", 0, "Note: service-intentions api allows job => api"},
		{"of another directory", "db", `"Name":"*","Meta":{"lictor-owner":"b"}`, "job", "allow", 0, "Note: service-intentions * allows"},
		{"from one, elsewhere", "db", `"Name":"api"`, "job", "allow", 0, ""},
		{"a denial", "db", `"Name":"*"`, "*", "deny", 0, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newOwnedCluster(t)
			c.write("f.hcl", allow(tc.file, "web"))
			c.run("apply -yes", 0)
			c.Must("PUT", "/v1/config", fmt.Sprintf(entry, tc.destination, tc.source, tc.action), nil)
			if out := c.run("apply -plan -prune", tc.code, tc.want); tc.want == "" && out != "Nothing to change.\n" {
				t.Errorf("the plan is %q, want no note", out)
			}
			c.run("export", 0)
			c.run("apply -plan", 0)
		})
	}
}

func TestApply_ShowsOpenedCalls(t *testing.T) {
	deny := func(source string) string { return strings.Replace(allow("api", source), "allow", "deny", 1) }
	const opens = "\n! this change opens shop => api: "
	for _, tc := range []struct{ name, byHand, before, after, want string }{
		{"entry pruned", "allow", deny("shop"), "", opens + "shop => * (allow) decides instead of shop => api (deny)"},
		{"source removed", "allow", deny("shop"), deny("job"), opens + "shop => * (allow)"},
		{"wildcard removed", "allow", deny("*"), "", opens + "shop => * (allow) decides instead of * => api (deny)"},
		{"denial overridden", "deny", allow("api", "web"), allow("api", "*"), opens + "* => api (allow) decides instead of shop => * (deny)"},
		{"still denied", "deny", deny("shop"), "", ""},
		{"already allowed", "allow", allow("api", "shop"), "", ""},
		{"in the diff", "deny", deny("shop"), allow("api", "shop"), ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newOwnedCluster(t)
			c.Must("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"*",
				"Sources":[{"Name":"*","Action":"deny"},{"Name":"shop","Action":"`+tc.byHand+`"}]}`, nil)
			c.write("api.hcl", tc.before, "db.hcl", allow("db", "web"))
			c.run("apply -yes", 0)
			c.write("api.hcl", tc.after)
			if out := c.run("apply -plan -prune", 2, tc.want); strings.Count(out, "opens") != min(len(tc.want), 1) {
				t.Errorf("the plan is %q, want only the opened call %q", out, tc.want)
			}
			c.run("apply -yes -prune", 0, tc.want)
		})
	}
}

func TestExport_JWTWithoutSources(t *testing.T) {
	const exact, mode = "/v1/connect/intentions/exact?source=web&destination=db", "/v1/connect/intentions/mode?destination="
	for name, remove := range map[string]func(*cluster){
		"by names": func(c *cluster) { c.Must("DELETE", exact, "", nil) },
		"by ID": func(c *cluster) {
			var created struct{ ID string }
			c.Must("POST", "/v1/connect/intentions", `{"SourceName":"job","DestinationName":"db","Action":"allow"}`, &created)
			c.Must("DELETE", exact, "", nil)
			c.Must("DELETE", "/v1/connect/intentions/"+created.ID, "", nil)
		},
		"and then the mode": func(c *cluster) {
			c.Must("PUT", mode+"db", `{"Mode":"audit"}`, nil)
			c.Must("DELETE", exact, "", nil)
			c.Must("PUT", mode+"*", `{"Mode":"enforce"}`, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.write("db.hcl", allow("db", "web")+`JWT = { Providers = [{ Name = "idp" }] }`, "http.hcl", defaults("db", "http"),
				"idp.json", `{"Kind":"jwt-provider","Name":"idp","JSONWebKeySet":{"Local":{"Filename":"/keys"}}}`)
			c.run("apply -yes", 0)
			remove(c)
			c.run("export", 0)
			c.run("apply -plan", 0)

			c.Must("PUT", exact, `{"Action":"allow"}`, nil)
			var stored struct{ JWT any }
			c.Must("GET", "/v1/config/service-intentions/db", "", &stored)
			if stored.JWT == nil {
				t.Error("SAFETY: the next intention needs no JWT")
			}
			c.run("apply -yes", 0, "1 to change")
		})
	}
}
