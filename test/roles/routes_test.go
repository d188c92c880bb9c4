//go:build ci || release

package roles

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/test/support/tier"
)

// limitedRoles has the task first, and the operator last, since it deletes what the others try to change.
var limitedRoles = []string{task, caller, controller, viewer, teamOperator, operator}

// The golden file has each role's outcome for each route and method, so a new one fails until somebody has read its line.
// Rewrite it with -update. A list that is allowed may be empty, and a deletion of nothing may be allowed.
func TestRoles_EveryRoute(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	c.plantSecrets()
	table := httpserver.Public((&routes.All{}).Subjects())
	rank := map[string]int{http.MethodGet: 1, http.MethodDelete: 2} // so that reads find what writes have created
	slices.SortStableFunc(table, func(a, b httpserver.Route) int { return rank[a.Method] - rank[b.Method] })
	c.checkAdminFindsSecrets(table)
	c.checkControllerSetup()
	before := c.protectedState()

	lines := c.callMethods()
	for _, route := range table {
		lines = append(lines, outcomes(route.Method+" "+route.Path, func(role string) string { return c.callRoute(role, route) }))
	}
	slices.Sort(lines)
	for _, line := range lines {
		fields := strings.Fields(line)
		byRole := fields[len(fields)-len(limitedRoles):]
		if ofTask, ofCaller := byRole[0], byRole[1]; ofTask == "denied" && ofCaller != ofTask && fields[0] != http.MethodConnect {
			t.Errorf("a person with only a name may do more than a task: %s", line)
		}
	}
	clitest.Golden(t, "outcomes", outcomes("route", func(role string) string { return role })+strings.Join(lines, ""))

	c.expect(admin, "CONNECT /v1/connect/relay/web?node=web&id=missing", "", "caller:write")
	c.checkIndirectReads()
	for path, after := range c.protectedState() {
		if after != before[path] {
			t.Errorf("%s has changed from\n%s\nto\n%s", path, before[path], after)
		}
	}
}

func outcomes(name string, outcome func(role string) string) string {
	line := fmt.Sprintf("%-60s", name)
	for _, role := range limitedRoles {
		line += fmt.Sprintf(" %-13s", outcome(role))
	}
	return strings.TrimSpace(line) + "\n"
}

// checkAdminFindsSecrets shows that the requests reach the secrets, and that the search finds them. It also fills the caches.
func (c *cluster) checkAdminFindsSecrets(table []httpserver.Route) {
	var found []string
	for _, route := range table {
		for _, request := range c.requests(route) {
			if route.Method == http.MethodGet {
				found = append(found, c.secretsIn(admin, c.send(admin, request, "").body)...)
			}
		}
	}
	for _, what := range c.canaries {
		if !slices.Contains(found, what) {
			c.t.Errorf("not even admin reads %s", what)
		}
	}
}

// checkControllerSetup checks the one ACL object that a controller creates: a role for gateways, which grants nothing.
func (c *cluster) checkControllerSetup() {
	c.expect(controller, "PUT /v1/controller/namespace/"+clusterARN, `{"Name":"team"}`, "")
	roles := c.must("GET /v1/acl/roles?ns=team", "").body
	if strings.Count(roles, `"Hash"`) != 1 || strings.Contains(roles, "Policies") || strings.Contains(roles, "Identities") {
		c.t.Errorf("the roles of team = %s, want one without permissions", roles)
	}
}

// callRoute returns allowed if any request succeeds, else denied if any is denied, else the first status.
func (c *cluster) callRoute(role string, route httpserver.Route) string {
	var statuses []int
	for _, request := range c.requests(route) {
		body := ""
		if route.Method != http.MethodGet {
			body = cmp.Or(bodies[route.Path], "{}")
		}
		statuses = append(statuses, c.search(role, request, body).status)
	}
	switch {
	case slices.Min(statuses) < http.StatusMultipleChoices:
		return "allowed"
	case strings.Contains(route.Path, "/health") &&
		(statuses[0] == http.StatusTooManyRequests || statuses[0] == http.StatusServiceUnavailable):
		return "allowed" // the status is the health
	case route.Method == http.MethodConnect && statuses[0] == http.StatusNotFound:
		return "allowed" // the request names no instance, so that the server connects nowhere
	case slices.Contains(statuses, http.StatusForbidden):
		return "denied"
	}
	return fmt.Sprint(statuses[0])
}

// search is send, and fails if the response has a planted secret or a new credential.
func (c *cluster) search(role, request, body string) response {
	r := c.send(role, request, body)
	if role == task { // only there for the comparison with the caller; it may read the secrets in checks
		return r
	}
	found := c.secretsIn(role, r.header+r.body)
	for _, field := range []string{"SecretID", "PeeringToken", "CertPEM"} {
		if v := r.field(field); v != "" && v != "<hidden>" && v != c.tokens[role] {
			found = append(found, field)
		}
	}
	if len(found) > 0 {
		c.t.Errorf("%s as %s returns %q", request, role, found)
	}
	return r
}

// checkIndirectReads tries dry runs, queries, and filters, with which a caller could guess a secret letter by letter.
func (c *cluster) checkIndirectReads() {
	for _, role := range limitedRoles {
		for _, kind := range []string{"inline-certificate", "jwt-provider"} {
			c.search(role, "PUT /v1/config-txn?dry-run=true&steps=true", `[{"Verb":"delete","Entry":{"Kind":"`+kind+`","Name":"web"}}]`)
		}
	}
	for path, filter := range map[string]string{
		"health/state/any":          `Definition.Body matches "^canary"`,
		"health/service/web":        `Checks.Definition.Body matches "^canary"`,
		"config/inline-certificate": `PrivateKey matches "BEGIN"`,
	} {
		request := "GET /v1/" + path + "?filter=" + url.QueryEscape(filter)
		for _, role := range append([]string{admin}, limitedRoles[1:]...) {
			if r := c.send(role, request, ""); strings.Contains(r.body, `"web"`) != (role == admin) {
				c.t.Errorf("%s as %s = %d %.200s, want a match only for admin", request, role, r.status, r.body)
			}
		}
	}
}
