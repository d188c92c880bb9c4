package configdir

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	testkit.RaiseParallel(4)
	clitest.Main(m, func() []*command.Command { return []*command.Command{Apply(), Export()} })
}

// cluster is the real API with ACLs, and a directory of files.
type cluster struct {
	*routestest.World
	t               testing.TB
	url, dir, token string
	stdin           io.Reader
	connect         string // the value of lictor.ConnectVariable
}

func newCluster(t testing.TB, change ...func(*routestest.Served)) *cluster {
	c := &cluster{World: routestest.NewWorld(t, change...), t: t, dir: t.TempDir(), token: routestest.Management, stdin: strings.NewReader("")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.Handler.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

// newOwnedCluster returns a cluster whose directory has an owner, as -prune needs.
func newOwnedCluster(t testing.TB, change ...func(*routestest.Served)) *cluster {
	c := newCluster(t, change...)
	c.write("lictor-owner", "shop")
	return c
}

// write takes pairs of a name and a text; "" removes the file.
func (c *cluster) write(files ...string) {
	c.t.Helper()
	for pair := range slices.Chunk(files, 2) {
		path := filepath.Join(c.dir, pair[0])
		err := os.MkdirAll(filepath.Dir(path), 0o750)
		if err == nil && pair[1] == "" {
			err = os.Remove(path)
		} else if err == nil {
			err = os.WriteFile(path, []byte(pair[1]), 0o600)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// run runs a command on the directory, checks its exit code and parts of its output, and returns the output.
func (c *cluster) run(line string, code int, want ...string) string {
	c.t.Helper()
	var out bytes.Buffer
	variables := map[string]string{"CONSUL_HTTP_ADDR": c.url, "CONSUL_HTTP_TOKEN": c.token, lictor.ConnectVariable: c.connect}
	env := &command.Env{In: c.stdin, Out: &out, Err: &out, Getenv: func(name string) string { return variables[name] }}
	root := &command.Command{Name: "lictor", Sub: []*command.Command{Apply(), Export()}}
	got := command.Run(context.Background(), env, root, append(strings.Fields(line), c.dir))
	text := strings.ReplaceAll(out.String(), c.dir+"/", "")
	if got != code {
		c.t.Fatalf("lictor %s exits with %d, want %d:\n%s", line, got, code, text)
	}
	for _, part := range want {
		if !strings.Contains(text, part) {
			c.t.Errorf("lictor %s prints\n%s\nwant it to contain\n%s", line, text, part)
		}
	}
	return text
}

// index returns the ModifyIndex of the entry KIND/NAME, 0 if there is none.
func (c *cluster) index(entry string) uint64 {
	var stored struct{ ModifyIndex uint64 }
	if c.Call("GET", "/v1/config/"+entry, "", routestest.AsManagement).Code != http.StatusNotFound {
		c.Must("GET", "/v1/config/"+entry, "", &stored)
	}
	return stored.ModifyIndex
}

func defaults(name, protocol string) string {
	return fmt.Sprintf("Kind = \"service-defaults\"\nName = %q\nProtocol = %q\n", name, protocol)
}

func splitter(subset string) string {
	return fmt.Sprintf("Kind = \"service-splitter\"\nName = \"api\"\nSplits = [{\n  Weight = 100\n  ServiceSubset = %q\n}]\n", subset)
}

func resolver(subset string) string {
	return fmt.Sprintf(`{"Kind": "service-resolver", "Name": "api", "Subsets": {%q: {"OnlyPassing": true}}}`, subset)
}

func TestApply_PlanAskAndDrift(t *testing.T) {
	c := newCluster(t)
	c.write("a.hcl", splitter("v1"), "b/c.JSON", resolver("v1"), "z.hcl", defaults("api", "HTTP"),
		"README.md", "text", ".git/x.json", "{", "web.yaml", "Kind: mesh")
	c.run("apply -plan", 2, "Note: web.yaml is ignored", "Plan: 3 to create, 0 to change, 0 to delete.", `+ service-defaults api (z.hcl)
    + Protocol = "http"
+ service-resolver api (b/c.JSON)`)
	c.run("apply", 1, "Type yes", "nothing was changed")
	if index := c.index("service-defaults/api"); index != 0 {
		t.Fatalf("an entry was written at %d without a confirmation", index)
	}
	c.stdin = strings.NewReader("yes\r\n")
	c.run("apply", 0, "Changes applied: 3.")
	c.run("apply -plan", 0, "Nothing to change.")

	c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"api","Protocol":"grpc"}`, nil)
	c.run("apply -plan -color", 2, "\x1b[31m- Protocol = \"grpc\"\x1b[0m\n    \x1b[32m+ Protocol = \"http\"\x1b[0m", "1 to change")
}

// No order of single writes renames a subset: each of the two entries needs the other.
func TestApply_OneIndex(t *testing.T) {
	c := newOwnedCluster(t)
	c.write("s.hcl", splitter("v1"), "r.json", resolver("v1"), "d.hcl", defaults("api", "http"))
	c.run("apply -yes", 0)
	c.write("s.hcl", splitter("v2"), "r.json", resolver("v2"))
	c.run("apply -yes", 0, "2 to change")
	if s, r := c.index("service-splitter/api"), c.index("service-resolver/api"); s != r || s == c.index("service-defaults/api") {
		t.Errorf("SAFETY: the splitter was written at %d and the resolver at %d, want the same new index", s, r)
	}
	c.write("s.hcl", "", "r.json", "", "d.hcl", "")
	c.run("apply -yes -prune -force", 0, "3 to delete")
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestApply_ChangedSincePlan(t *testing.T) {
	for name, change := range map[string][3]string{
		"changed":   {"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"changed","Protocol":"grpc"}`},
		"unchanged": {"DELETE", "/v1/config/service-defaults/unchanged"},
		"new":       {"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"new"}`},
		"pruned":    {"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"pruned"}`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOwnedCluster(t)
			c.write("c.hcl", defaults("changed", "tcp"), "u.hcl", defaults("unchanged", "tcp"), "p.hcl", defaults("pruned", "tcp"))
			c.run("apply -yes", 0)
			c.write("c.hcl", defaults("changed", "http"), "n.hcl", defaults("new", "http"), "p.hcl", "", "a.hcl", defaults("another", "tcp"))
			c.stdin = readerFunc(func(p []byte) (int, error) {
				c.Must(change[0], change[1], change[2], nil)
				return copy(p, "yes\n"), nil
			})
			c.run("apply -prune", 1, "service-defaults "+name+" has changed since the plan", "nothing was changed")
			if c.index("service-defaults/another") != 0 || c.index("service-defaults/pruned") == 0 {
				t.Error("SAFETY: a part of the plan was applied")
			}
		})
	}
}

func TestApply_Owners(t *testing.T) {
	c := newCluster(t)
	c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"manual","Protocol":"tcp"}`, nil)
	c.write("theirs.hcl", defaults("theirs", "tcp"))
	c.run("apply -yes -owner other", 0)
	c.write("theirs.hcl", defaults("theirs", "http"), "ours.hcl", defaults("ours", "tcp"), "manual.hcl", defaults("manual", "tcp"))
	c.run("apply -yes", 1, `theirs.hcl:2: service-defaults theirs was applied with -owner "other"`)
	c.write("theirs.hcl", "")
	c.write("lictor-owner", "shop")
	c.run("apply -yes", 0, "1 to create, 0 to change")
	c.write("ours.hcl", "")
	c.run("apply -plan", 0, "-prune deletes them")
	c.write("manual.hcl", "")
	c.run("apply -yes", 1, "has no .hcl or .json files")
	c.run("apply -yes -prune -force", 0, "- service-defaults ours", "1 to delete")
	if c.index("service-defaults/manual") == 0 || c.index("service-defaults/theirs") == 0 {
		t.Fatal("SAFETY: -prune deleted an entry that this owner has not written")
	}
	c.write("manual.hcl", defaults("manual", "tcp"))
	c.run("apply -yes -adopt", 0, `owner changes from "" to "shop"`)
	c.write("manual.hcl", "")
	c.run("apply -yes -prune -force", 0, "- service-defaults manual")
}

func TestApply_InvalidFiles(t *testing.T) {
	const intentions = "Kind = \"service-intentions\"\nName = \"db\"\n"
	for _, tc := range []struct{ name, text, want string }{
		{"syntax of HCL", "Kind = \"mesh\"\n\nTLS { = }\n", "f.hcl:3: "},
		{"syntax of JSON", "{\n\"Kind\": \"mesh\"\n\"TLS\": {}}", "f.hcl:3: "},
		{"unknown keys", defaults("a", "tcp") + "Protocl = 1\nmesh_gateway {\n  mod = 1\n}\n",
			"f.hcl:6: invalid config key \"mesh_gateway.mod\""},
		{"unknown kind", "# comment\nName = \"a\"\nKind = \"service-default\"\n", "f.hcl:3: invalid config entry kind"},
		{"repeated key", defaults("a", "tcp") + "Protocol = \"http\"\n", "f.hcl:4: duplicate"},
		{"wrong type", "{\"Kind\": \"service-defaults\",\n \"Name\": \"a\",\n \"MaxInboundConnections\": \"x\"}", "f.hcl:3: MaxInbound"},
		{"source in blocks", intentions + "sources {\n name = \"z\"\n action = \"allow\"\n}\nsources {\n name = \"a\"\n action = \"yes\"\n}\n",
			"f.hcl:9: Sources[1].Action"},
		{"source in JSON", `{"Kind": "service-intentions", "Name": "db", "Sources": [` + "\n" + `{"Name": "z"},` + "\n" +
			`{"Name": "a", "Action": "deny"}]}`, "f.hcl:2: Sources[0].Action"},
		{"entry twice", defaults("API", "tcp"), "f.hcl:2: service-defaults API is already defined in a.hcl:2"},
		{"missing subset", splitter("v9"), "f.hcl:5: "},
		{"missing namespace", defaults("b", "tcp") + "Namespace = \"nope\"\n", "f.hcl:4: "},
		{"missing provider", intentions + "Sources = [{Name = \"a\", Action = \"allow\"}]\nJWT {\n Providers = [{Name = \"okta\"}]\n}\n",
			"JWT: there is no jwt-provider"},
		{"Latin-1", "Kind = \"mesh\" # \xe4\n", "f.hcl:1: "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			c.write("a.hcl", defaults("api", "http"), "f.hcl", tc.text)
			c.run("apply -yes", 1, tc.want, "nothing was changed")
			if c.index("service-defaults/api") != 0 {
				t.Error("the valid file was written")
			}
		})
	}
}

func TestApply_Encodings(t *testing.T) {
	c := newCluster(t)
	text := defaults("api", "http")
	c.write("a.hcl", text)
	c.run("apply -yes", 0)
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit&0xff), byte(unit>>8))
	}
	for _, same := range []string{"\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), string(wide), strings.ToLower(text),
		c.Call("GET", "/v1/config/service-defaults/api", "", routestest.AsManagement).Body.String()} {
		c.write("a.hcl", same)
		c.run("apply -plan", 0)
	}
}

func TestApply_Permissions(t *testing.T) {
	c := newCluster(t)
	c.write("a.hcl", defaults("api", "http"), "w.hcl", defaults("web", "http"))
	c.token = c.Token("api", `service_prefix "" { policy = "read" } service "api" { policy = "write" }`)
	c.run("apply -plan", 2, "2 to create")
	c.run("apply -yes", 1, `'service:write' on "web"`, "nothing was changed")
	if c.index("service-defaults/api") != 0 {
		t.Error("SAFETY: a part of a denied transaction was written")
	}
	c.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`, nil)
	c.run("apply -yes", 0, "1 to create")
}

func TestApply_MissingRoute(t *testing.T) {
	c := newCluster(t)
	current := c.Handler
	c.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/config-txn" {
			r.URL.Path = "/v1/unknown"
		}
		current.ServeHTTP(w, r)
	})
	c.write("a.hcl", defaults("api", "http"))
	c.run("apply -yes", 1, "404")
}

func TestApply_ObservedCalls(t *testing.T) {
	service := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	c := newCluster(t, func(s *routestest.Served) {
		s.Mesh.Observed = func(context.Context) (*observed.List, error) {
			list := &observed.List{}
			for _, source := range []string{"web", "job", "admin"} {
				list.Calls = append(list.Calls, observed.Call{Source: service(source), Destination: service("db"), Count: 7, Last: time.Unix(0, 0)})
			}
			return list, nil
		}
	})
	const head = "Kind = \"service-intentions\"\nName = \"db\"\n"
	const sources = `Sources = [{Name = "web", Action = "allow"},
		{Name = "admin", Permissions = [{Action = "allow", HTTP {PathExact = "/"}}]}]`
	c.write("d.hcl", defaults("db", "http"), "i.hcl", head+`Mode = "audit"`)
	if out := c.run("apply -yes", 0); strings.Contains(out, "denied") {
		t.Errorf("audit mode denies nothing, but the plan is\n%s", out)
	}
	c.write("i.hcl", head+sources)
	c.run("apply -yes", 0, `These recent calls between services would be denied after the change:
! admin => db (7 calls, last at 1970-01-01T00:00:00Z), except requests that the intention's L7 permissions allow; `+
		`how many they or a JWT requirement deny is unknown
! job => db (7 calls, last at 1970-01-01T00:00:00Z)
Changes applied`)
	c.write("i.hcl", head+strings.Replace(sources, "web", "new", 1))
	c.run("apply -plan", 2, "denied after the change:\n! web => db (7 calls, last at 1970-01-01T00:00:00Z)\n")
}
