//go:build ci || release

package roles

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/tier"
)

func readManual(t *testing.T) string {
	text, err := os.ReadFile("../../docs/access/people.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// namesAfter returns the words in backquotes from the end of start to the end of its paragraph.
func namesAfter(t *testing.T, manual, start string) (names []string) {
	t.Helper()
	_, rest, found := strings.Cut(manual, start)
	if !found {
		t.Fatalf("people.md lacks %q", start)
	}
	paragraph, _, _ := strings.Cut(rest, "\n\n")
	for _, match := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(paragraph, -1) {
		names = append(names, match[1])
	}
	return names
}

// withLogins adds a login for each built-in role, under the role's name with the prefix "a ".
func (c *cluster) withLogins() *cluster {
	login := c.logins()
	for _, role := range []string{viewer, operator, admin} {
		c.tokens["a "+role] = login(role, role).field("SecretID")
	}
	return c
}

// A new key fails until the manual gives it to the operator or to the admin.
func TestManual_ConfigKeys(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t).withLogins()
	manual := readManual(t)
	allowed := namesAfter(t, manual, "which affect calls but reach no credential:\n\n")
	denied := namesAfter(t, manual, "All other keys need an admin")
	for _, key := range slices.Concat(allowed, denied) {
		if !strings.HasSuffix(key, "*") && !slices.Contains(envoyconfig.Keys(), key) {
			t.Errorf("people.md names %s, which is no key", key)
		}
	}

	for _, key := range envoyconfig.Keys() {
		covers := func(name string) bool {
			prefix, wildcard := strings.CutSuffix(name, "*")
			return name == key || wildcard && strings.HasPrefix(key, prefix)
		}
		if slices.Contains(allowed, key) == slices.ContainsFunc(denied, covers) {
			t.Errorf("people.md has to give %s to either the operator or the admin", key)
		}
		for role, want := range map[string]bool{viewer: false, operator: slices.Contains(allowed, key)} {
			isStored := func(value string) bool {
				entry := fmt.Sprintf(`{"Kind":"proxy-defaults","Name":"global","Config":{%q:%s}}`, key, value)
				return c.send("a "+role, "PUT /v1/config", entry).status == http.StatusOK
			}
			if got := slices.ContainsFunc([]string{`""`, `[]`, `{}`}, isStored); got != want { // a valid value of each type
				t.Errorf("a %s can set %s: %t, want %t", role, key, got, want)
			}
		}
	}
}

func TestManual_KindsAndFields(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t).withLogins()
	manual := readManual(t)
	allowed := namesAfter(t, manual, "An operator writes")
	denied := namesAfter(t, manual, "so they need an admin:")
	for _, kind := range configentry.Kinds() {
		want := slices.Contains(allowed, string(kind))
		if want == slices.Contains(denied, string(kind)) {
			t.Errorf("people.md has to give %s to either the operator or the admin", kind)
		}
		name := map[configentry.Kind]string{"mesh": "mesh", "exported-services": "default"}[kind]
		if name == "" {
			name = "global"
		}
		for role, want := range map[string]bool{viewer: false, operator: want, admin: true} {
			r := c.send("a "+role, "PUT /v1/config", fmt.Sprintf(`{"Kind":%q,"Name":%q}`, kind, name))
			if (r.status != http.StatusForbidden) != want {
				t.Errorf("writing %s as %s = %d %s, want it to be permitted: %t", kind, role, r.status, r.body, want)
			}
		}
	}

	listed := namesAfter(t, manual, "| field | what it could do |")
	for _, field := range configapi.PrivilegedFields { // TestOperator_PrivilegedFields writes them
		if _, name, _ := strings.Cut(field, "."); !slices.Contains(listed, name) {
			t.Errorf("people.md lacks the field %s", field)
		}
	}
}

// tableRequests has requests for each row of the table of roles, by the start of the row. After "=>" is what a permitted response
// contains, for lists that are filtered instead of denied.
var tableRequests = map[string][]string{
	"see services": {
		"GET /v1/catalog/services => web", "GET /v1/connect/intentions => web", "GET /v1/config/service-defaults/plain",
		"GET /v1/connect/traffic/history/web", "GET /v1/catalog/changes/web", "GET /v1/operator/raft/configuration",
		"GET /v1/connect/revocations",
	},
	"see policies": {"GET /v1/acl/policies", "GET /v1/acl/roles", "GET /v1/acl/auth-methods", "GET /v1/acl/tokens"},
	"change intentions": {
		`PUT /v1/connect/intentions/exact?source=a&destination=b {"Action":"allow"}`,
		`PUT /v1/config {"Kind":"service-intentions","Name":"c","Mode":"audit"}`,
		`PUT /v1/config {"Kind":"service-resolver","Name":"c"}`,
		`PUT /v1/config {"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"db","Port":1,"Service":"db"}]}`,
	},
	"[`lictor silence`]": {`PUT /v1/connect/silences/web {"Reason":"maintenance","Duration":"1h"}`},
	"`lictor revoke` for": {
		`PUT /v1/connect/revocations/service/old {"Force":true,"Now":true}`,
		`PUT /v1/connect/revocations/task/0123456789abcdef0123456789abcdef {"Force":true}`,
	},
	"`lictor revoke -person`": {`PUT /v1/connect/revocations/person/eve {"Force":true}`},
	"read [secrets]": {
		"GET /v1/kv/?recurse => plain", "GET /v1/event/list => plain", "GET /v1/query => plain", "GET /v1/snapshot",
		"GET /v1/connect/ca/configuration", // the log of this server has no stream
	},
	"register services": {
		`PUT /v1/catalog/register {"Node":"n","Address":"127.0.0.1","Service":{"Service":"new"}}`, "GET /v1/agent/connect/ca/leaf/web",
		`PUT /v1/acl/policy {"Name":"new"}`, `PUT /v1/connect/ca/configuration {"Provider":"consul","Config":{}}`,
		"DELETE /v1/peering/none", `PUT /v1/namespace {"Name":"new"}`, `PUT /v1/operator/autopilot/configuration {"MaxTrailingLogs":250}`,
	},
}

func TestManual_Table(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t).withLogins()
	c.must("PUT /v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"web"}}`)
	c.must("PUT /v1/connect/intentions/exact?source=a&destination=web", `{"Action":"allow"}`)
	c.must("PUT /v1/config", `{"Kind":"service-defaults","Name":"plain"}`)
	c.must("PUT /v1/kv/plain", "a")
	c.must("PUT /v1/event/fire/plain", "a")
	c.must("POST /v1/query", `{"Name":"plain","Service":{"Service":"web"}}`)

	_, table, _ := strings.Cut(readManual(t), "| | viewer | operator | admin |\n| --- | --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.Lines(table + "\n") {
		var requests []string
		for start, ofRow := range tableRequests {
			if strings.HasPrefix(row, "| "+start) {
				requests = ofRow
			}
		}
		if requests == nil {
			t.Fatalf("tableRequests lacks the row %q", row)
		}
		for i, role := range []string{viewer, operator, admin} {
			want := strings.TrimSpace(strings.Split(row, "|")[2+i]) == "yes"
			for _, request := range requests {
				c.checkPermitted("a "+role, request, want)
			}
		}
	}
}

func (c *cluster) checkPermitted(role, line string, want bool) {
	c.t.Helper()
	line, content, _ := strings.Cut(line, " => ")
	words := strings.SplitN(line+" ", " ", 3)
	r := c.send(role, words[0]+" "+words[1], words[2])
	permitted := r.status == http.StatusOK && strings.Contains(r.body, content)
	if permitted != want || r.status == http.StatusBadRequest {
		c.t.Errorf("%s as %s = %d %.200s, want it to be permitted: %t", line, role, r.status, r.body, want)
	}
}
