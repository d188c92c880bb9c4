//go:build ci || release

package roles

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// The plan has a command for each certificate that an admin could have fetched, and that command ends the certificate.
func TestRevokePerson_Certificates(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	login := c.logins()
	c.tokens["alice"] = login(admin, "alice").field("SecretID")
	login(viewer, "victor")
	login(operator, "otto")
	login(strings.TrimPrefix(c.addCallName("developers"), "lictor-"), "dora")
	c.must("PUT /v1/config", `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"*","Namespace":"*","Action":"allow"}]}`)

	var leaves []response
	for _, namespace := range []string{"default", "team"} {
		c.must("PUT /v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"web","Namespace":%q}}`, namespace)
		leaves = append(leaves, c.send("alice", "GET /v1/agent/connect/ca/leaf/web?ns="+namespace, ""))
	}
	leaves = append(leaves, c.send("alice", "GET /v1/agent/connect/ca/leaf/unregistered?ns=team", ""))
	checkLeaves := func(want bool) {
		t.Helper()
		for _, leaf := range leaves {
			r := c.must("POST /v1/agent/connect/authorize", `{"Target":"db","ClientCertURI":%q,"ClientCertSerial":%q}`,
				leaf.field("ServiceURI"), leaf.field("SerialNumber"))
			if strings.Contains(r.body, `"Authorized":true`) != want {
				t.Errorf("authorizing %s = %s, want %t", leaf.field("ServiceURI"), r.body, want)
			}
		}
	}

	plan := c.run(admin, 0, "revoke", "-yes", "-person=alice")
	checkLeaves(true)
	plan = strings.NewReplacer("NAMESPACE", "team", "PARTITION", "default", "NAME", "unregistered").Replace(plan)
	for _, command := range regexp.MustCompile(`: lictor (revoke [\w -]+)`).FindAllStringSubmatch(plan, -1) {
		c.run(admin, 0, append(strings.Fields(command[1]), "-yes", "-now")...)
	}
	checkLeaves(false)

	for name, want := range map[string]map[string]bool{
		"alice":  {"their role is unknown": true, "a certificate of web": true, "gossip key": true, "peering token": true},
		"otto":   {"a certificate of": false, "gossip key": false, "changes to intentions": true, "An earlier login": true},
		"dora":   {"works inside the VPC": true, "within an hour": true, "any other service": false, "changes to intentions": false},
		"victor": {"could have obtained": false, "An earlier login": true},
	} {
		plan := c.run(admin, 0, "revoke", "-plan", "-person", name)
		for text, listed := range want {
			if strings.Contains(plan, text) != listed {
				t.Errorf("the plan for %s = %s, want it to have %q: %t", name, plan, text, listed)
			}
		}
	}
}

func TestRevoke_Lists(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	login := c.logins()
	for _, name := range []string{"alice", "c@example.com,d@example.com"} {
		c.tokens[name] = login(viewer, name).field("SecretID")
	}
	task := func(digit string) string {
		return "arn:aws:ecs:us-west-2:123456789012:task/own/" + strings.Repeat(digit, 32)
	}
	for _, target := range []string{
		"-person=a@example.com,b@example.com", "-person=bob,Alice", "-person=Alice <a@example.com>",
		"-task=" + task("a") + "," + task("b"), "-task=" + task("a") + " " + task("b"), "-service=web api", "-service=web;api",
	} {
		c.run(admin, 1, "revoke", "-yes", "-force", target)
	}
	if r := c.send(admin, "PUT /v1/connect/revocations/person/bob,alice", `{"Force":true}`); r.status != http.StatusBadRequest {
		t.Errorf("revoking a list = %d %s, want 400", r.status, r.body)
	}
	if list := c.run(admin, 0, "revoke", "-list"); !strings.Contains(list, "Nothing is revoked") {
		t.Errorf("lictor revoke -list = %s, want nothing", list)
	}

	if out := c.run(admin, 0, "revoke", "-yes", "-force", "-person=Doe,John"); !strings.Contains(out, "the name of one person") {
		t.Errorf("revoking a name with a comma = %s, want a warning", out)
	}
	const oddName = "c@example.com,d@example.com" // a login has confirmed it
	c.run(admin, 0, "revoke", "-yes", "-person", oddName)
	c.expect(oddName, "GET /v1/acl/token/self", "", "ACL not found")
	c.run(admin, 0, "revoke", "-yes", "-undo", "-person", oddName)
}
