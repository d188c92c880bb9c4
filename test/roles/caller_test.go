//go:build ci || release

package roles

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// addCallName creates the built-in role of a name, as the setting call_as does, and returns it.
func (c *cluster) addCallName(name string) string {
	role := people.CallName{Scope: tenancy.Default, Name: name}.Role()
	c.must("PUT /v1/acl/policy", `{"Name":%q,"Rules":%q}`, role, people.Rules(role))
	c.must("PUT /v1/acl/role", `{"Name":%q,"Policies":[{"Name":%[1]q}]}`, role)
	return role
}

// A name has intentions and never an instance, which is a mistake for any other source.
func TestCallName_IsNoMissingService(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	c.addCallName("developers")
	const register = `{"Node":"n","Address":"127.0.0.1","Service":{%s}}`
	c.must("PUT /v1/catalog/register", register, `"Service":"api","Port":1`)
	c.must("PUT /v1/catalog/register", register, `"Kind":"connect-proxy","Service":"proxy","Port":2,"Proxy":{"DestinationServiceName":"api"}`)
	dir := t.TempDir()
	const file = "owner: test\nservices:\n  api: { protocol: http }\n  developers: { calls: [api] }\n  devlopers: { calls: [api] }\n"
	if err := os.WriteFile(filepath.Join(dir, "services.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	plan := c.run(operator, 2, "apply", "-plan", dir)
	if strings.Contains(plan, "developers: name_ports") || !strings.Contains(plan, "devlopers: name_ports") {
		t.Errorf("the plan = %s, want a next deployment only of devlopers", plan)
	}
	c.must("PUT /v1/config", `{"Kind":"service-intentions","Name":"api",
		"Sources":[{"Name":"developers","Action":"allow"},{"Name":"devlopers","Action":"allow"}]}`)

	for source, isMistake := range map[string]bool{"developers": false, "devlopers": true} {
		r := c.send(viewer, "GET /v1/connect/explain?destination=api&source="+source, "")
		for _, text := range []string{`"Unregistered"`, `"Bypass"`, "has Envoy"} {
			if r.status != http.StatusOK || strings.Contains(r.body, text) != isMistake {
				t.Errorf("explaining %s = %d %s, want it to have %s: %t", source, r.status, r.body, text, isMistake)
			}
		}
	}
	_, names, _ := strings.Cut(c.send(viewer, "GET /v1/connect/map", "").body, `"CallNames":[`)
	if names, _, _ = strings.Cut(names, "]"); !strings.Contains(names, "developers") || strings.Contains(names, "devlopers") {
		t.Errorf("the map has the names %s, want only developers", names)
	}
}
