package configdir

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// in returns c for a path below its directory.
func (c *cluster) in(path string) *cluster {
	below := *c
	below.dir = filepath.Join(c.dir, path)
	return &below
}

// checkAllowed compares the servers' decisions about the calls of web with want.
func (c *cluster) checkAllowed(want bool, destinations ...string) {
	c.t.Helper()
	for _, destination := range destinations {
		var decision struct{ Allowed bool }
		c.Must("GET", "/v1/connect/intentions/check?source=web&destination="+destination, "", &decision)
		if decision.Allowed != want {
			c.t.Errorf("SAFETY: web => %s is allowed: %t, want %t", destination, decision.Allowed, want)
		}
	}
}

// adoption returns the printed command without "lictor" and the directory, and its owner.
func adoption(t *testing.T, out string) (line, owner string) {
	t.Helper()
	match := regexp.MustCompile(`(?m)^  lictor (apply -adopt -owner (\S+).*) \S+$`).FindStringSubmatch(out)
	if match == nil {
		t.Fatalf("the output has no command that adopts the entries:\n%s", out)
	}
	return match[1], match[2]
}

func TestPrune_DefaultOwner(t *testing.T) {
	c := newCluster(t)
	c.write("a/mesh/db.hcl", allow("db", "web"), "a/mesh/old.hcl", allow("old", "web"), "b/mesh/api.hcl", allow("api", "web"))
	c.write("a/main.json", "{}")
	a, b := c.in("a/mesh"), c.in("b/mesh")
	a.run("apply -yes", 0)
	if out := b.run("apply -yes", 0); strings.Contains(out, "-prune") {
		t.Errorf("the apply of a second directory prints\n%swant no advice to prune", out)
	}

	for _, flags := range []string{"-yes", "-plan", "-yes -force", "-yes -adopt", "-yes -owner default"} {
		a.run("apply -prune "+flags, 1, `-prune needs an owner other than "default"`, "service-intentions api", "nothing was changed")
	}
	lineA, ownerA := adoption(t, a.run("apply -yes -prune", 1))
	lineB, ownerB := adoption(t, b.run("apply -yes -prune", 1))
	a.run(lineA, 0, "0 to create, 2 to change, 0 to delete")
	b.run(lineB, 0, "0 to create, 1 to change, 0 to delete")
	a.run("apply -yes -prune -owner "+ownerA, 0, "Nothing to change.")
	b.run("apply -yes -prune -owner "+ownerB, 0, "Nothing to change.")
	c.checkAllowed(true, "db", "old", "api")

	a.write("old.hcl", "")
	a.run("apply -yes -prune", 1, `If that is this directory's owner, pass -owner `+ownerA)
	a.run("apply -yes -prune -owner "+ownerA, 0, "1 to delete")
	c.checkAllowed(true, "db", "api")
	c.checkAllowed(false, "old")
}

func TestPrune_AdoptionKeepsFlags(t *testing.T) {
	c := newCluster(t)
	c.write("db.hcl", allow("db", "web"))
	c.run("apply -yes", 0)
	out := c.run("apply -yes -plan -prune -force -namespace default -new a -new b -wait 5s -color=false -token "+routestest.Management, 1,
		"Add your -token")
	line, owner := adoption(t, out)
	if want := "apply -adopt -owner " + owner + " -color=false -namespace default -new a -new b -wait 5s"; line != want {
		t.Errorf("the command is %q, want %q", line, want)
	}

	c.connect = "lictor connect -cluster shop"
	c.run("apply -prune", 1, "\n  lictor connect -cluster shop lictor apply -adopt ")
}

// The command that adopts must not confirm anything but the new owner of the directory's own entries.
func TestPrune_AdoptionAsks(t *testing.T) {
	for name, tc := range map[string]struct{ file, text, want string }{
		"another owner": {file: "api.hcl", text: allow("api", "web"), want: `owner "platform": service-intentions api`},
		"a revocation":  {file: "db.hcl", text: allow("db", "job"), want: "differ from the servers"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.write("platform/api.hcl", allow("api", "web"), "mesh/db.hcl", allow("db", "web"))
			c.in("platform").run("apply -yes -owner platform", 0)
			mesh := c.in("mesh")
			mesh.run("apply -yes", 0)
			mesh.write(tc.file, tc.text)

			line, _ := adoption(t, mesh.run("apply -yes -prune", 1, tc.want))
			mesh.run(line, 1, "Type yes", "nothing was changed")
			c.checkAllowed(true, "db", "api")
		})
	}
}

func TestPrune_PartOfDirectory(t *testing.T) {
	for name, flags := range map[string]string{"flag": " -owner shop", "file": ""} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.write("mesh/api.hcl", allow("api", "web"), "mesh/a/b/db.hcl", allow("db", "web"), "mesh/empty/README.md", "text")
			if flags == "" {
				c.write("mesh/lictor-owner", "shop\r\n")
			}
			c.in("mesh").run("apply -yes"+flags, 0)

			for _, path := range []string{"mesh/api.hcl", "mesh/empty/README.md"} {
				c.in(path).run("apply -yes -prune -force"+flags, 1, "-prune needs a directory")
			}
			device := *c
			device.dir = os.DevNull
			device.run("apply -yes -prune -force -owner shop", 1, "-prune needs a directory")
			for _, path := range []string{"mesh/a", "mesh/a/b", "mesh/empty"} {
				c.stdin = strings.NewReader("yes\n")
				c.in(path).run("apply -prune"+flags, 1, "is only a part of")
			}
			c.checkAllowed(true, "api", "db")

			c.write("mesh/a/b/db.hcl", allow("db", "job"))
			c.in("mesh/a/b/db.hcl").run("apply -yes"+flags, 0, "1 to change")
			c.write("mesh/a/b/db.hcl", "")
			c.in("mesh").run("apply -yes -prune"+flags, 0, "- service-intentions db")
		})
	}
}

func TestPrune_CopiedOwnerFile(t *testing.T) {
	c := newCluster(t)
	c.write("a/lictor-owner", "one\n", "a/db.hcl", allow("db", "web"), "a/api.hcl", allow("api", "web"))
	c.write("b/lictor-owner", "one\n", "b/mail.hcl", allow("mail", "web"))
	c.in("a").run("apply -yes -prune", 0, "2 to create")
	c.in("b").run("apply -yes -prune", 1, `none of the entries of the owner "one" has a file here`)
	c.checkAllowed(true, "api", "db")
}

// Directories for several clusters have the same entries, and often the same owner.
func TestPrune_BesideCopy(t *testing.T) {
	c := newCluster(t)
	for _, dir := range []string{"prod", "staging"} {
		c.in(dir).write("api.hcl", allow("api", "web"), "db.hcl", allow("db", "web"))
	}
	staging := c.in("staging")
	staging.run("apply -yes -owner shop", 0)
	staging.write("db.hcl", "")
	staging.run("apply -yes -prune -owner shop", 0, "1 to delete")
}

func TestApply_OwnerFile(t *testing.T) {
	c := newCluster(t)
	c.write("a/lictor-owner", "one\n", "a/db.hcl", allow("db", "web"), "b/lictor-owner", "two\n", "b/api.hcl", allow("api", "web"))
	a, b := c.in("a"), c.in("b")
	a.run("apply -yes -prune", 0, "1 to create")
	b.run("apply -yes -prune -owner two", 0, "1 to create, 0 to change, 0 to delete")
	b.run("apply -yes -prune -adopt -force -owner one", 1, `lictor-owner has the owner "two"`)
	c.run("apply -yes -adopt -owner all", 1, `a/lictor-owner has the owner "one"`)

	b.write("db.hcl", allow("db", "job"))
	b.run("apply -yes", 1, `was applied with -owner "one": leave it to that owner's directory`)
	for _, text := range []string{"\n", "<<<<<<< HEAD\none\n"} {
		a.write("lictor-owner", text)
		a.run("apply -yes", 1, "must have one line")
	}
	c.checkAllowed(true, "api", "db")
}
