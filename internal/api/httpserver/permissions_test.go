//go:build ci || release

package httpserver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// permissionCase is a line of testdata/permissions.md, where the columns are described.
type permissionCase struct{ route, asked, needs, otherwise string }

func (d permissionCase) String() string { return d.route + " " + d.asked }

func permissionCases(t *testing.T) (all []permissionCase) {
	t.Helper()
	text, err := os.ReadFile("testdata/permissions.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		if len(cells) < 2 || strings.HasPrefix(cells[1], " -") || cells[1] == " route " {
			continue
		}
		if len(cells) != 6 {
			t.Fatalf("not four cells: %s", line)
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		all = append(all, permissionCase{cells[1], cells[2], cells[3], cells[4]})
	}
	return append(all, subjectPermissions(t)...)
}

// requiredPermission is a permission on something, as rules give it.
type requiredPermission struct{ resource, access, name string }

// alternatives returns the lists of permissions of which a single one is sufficient.
func (d permissionCase) alternatives() (out [][]requiredPermission) {
	for one := range strings.SplitSeq(d.needs, " or ") {
		var list []requiredPermission
		for text := range strings.SplitSeq(one, " and ") {
			permission, name, _ := strings.Cut(text, " ")
			resource, access, _ := strings.Cut(permission, ":")
			list = append(list, requiredPermission{resource, access, name})
		}
		out = append(out, list)
	}
	return out
}

// lowerAccess returns the highest access below the required one.
func (n requiredPermission) lowerAccess() string {
	switch {
	case n.access == "read":
		return "deny"
	case n.resource == "key":
		return "list"
	}
	return "read"
}

// rule returns a rule with the given access to n. The rest of the rule has the access otherwise, since a service and
// its intentions share a rule.
func (n requiredPermission) rule(access, otherwise string) string {
	switch n.resource {
	case "acl", "operator", "keyring", "mesh", "peering":
		return fmt.Sprintf("%s = %q\n", n.resource, access)
	}
	kind, more := n.resource, ""
	switch kind {
	case "intention":
		kind, access, more = "service", otherwise, fmt.Sprintf(" intentions = %q", access)
	case "service":
		more = fmt.Sprintf(" intentions = %q", otherwise)
	}
	name, prefix := strings.CutSuffix(n.name, "*")
	if prefix || name == "" {
		kind += "_prefix"
	}
	return fmt.Sprintf("%s %q { policy = %q%s }\n", kind, name, access, more)
}

// rulesWith returns rules with exactly the given permissions.
func rulesWith(needs []requiredPermission) (rules string) {
	of := func(resource, name string) func(requiredPermission) bool {
		return func(n requiredPermission) bool { return n.resource == resource && n.name == name }
	}
	for _, n := range needs {
		if n.resource == "service" && slices.ContainsFunc(needs, of("intention", n.name)) {
			continue // in the rule of its intentions
		}
		otherwise := "deny"
		if i := slices.IndexFunc(needs, of("service", n.name)); n.resource == "intention" && i >= 0 {
			otherwise = needs[i].access
		}
		rules += n.rule(n.access, otherwise)
	}
	return rules
}

// rulesWithout returns rules with all permissions except the given ones.
func rulesWithout(needs ...requiredPermission) (rules string) {
	for _, kind := range []string{"acl", "operator", "keyring", "mesh", "peering", "agent", "event", "key", "node", "query", "service", "session"} {
		replaces := func(n requiredPermission) bool {
			return n.name == "" && (n.resource == kind || n.resource == "intention" && kind == "service")
		}
		if all := (requiredPermission{resource: kind}); !slices.ContainsFunc(needs, replaces) {
			rules += all.rule("write", "write")
		}
	}
	for _, n := range needs {
		rules += n.rule(n.lowerAccess(), "write")
	}
	return rules
}

// without returns rules that lack one of the permissions each.
func (d permissionCase) without() (rules []string) {
	alternatives := d.alternatives()
	if len(alternatives) > 1 {
		return []string{rulesWithout(slices.Concat(alternatives...)...)}
	}
	for _, n := range alternatives[0] {
		rules = append(rules, rulesWithout(n))
	}
	return rules
}

// Outcomes of a request besides permissionCase.otherwise.
const (
	served       = "served"
	unknownToken = "unknown token"
)

// outcome returns served, unknownToken, or how d was refused, in the words of permissionCase.otherwise.
func (d permissionCase) outcome(code int, body string) string {
	text, list := strings.CutPrefix(d.otherwise, "no ")
	switch {
	case strings.HasSuffix(body, "ACL not found") || body == "Supplied token does not exist":
		return unknownToken
	case strings.Contains(body, "lacks permission"), body == "Permission denied", d.otherwise == "404" && code == http.StatusNotFound:
		return fmt.Sprint(code)
	case list && !strings.Contains(body, text):
		return d.otherwise
	}
	return served
}

// Names of what is found in any case, in paths and elsewhere.
var (
	pathPart = regexp.MustCompile(`\{(\w+)(\.\.\.)?\}`)
	anyCase  = []string{"policy_name", "role_name", "auth_method", "namespace", "partition", "node", "service", "agent_service_name", "gateway", "entry_name",
		"accessor", "policy_id", "role_id", "binding_rule", "session", "intention", "login"}
	nameAsked = regexp.MustCompile(`("(?:Node|Name|Service|Target|AuthMethod|DestinationName|DestinationServiceName|SourceName)":"|(?:source|destination|name)=)(web1?|db|p|r|m)\b`)
)

// newRequest returns d's request, with loud in capitals as far as they mean the same.
func (c *fixture) newRequest(d permissionCase, secret string, loud bool) *http.Request {
	method, path, _ := strings.Cut(d.route, " ")
	asked, parts := d.asked, map[string]string{}
	for strings.HasPrefix(asked, "{") && strings.Contains(asked, "}=") && !strings.HasPrefix(asked, `{"`) {
		var one string
		one, asked, _ = strings.Cut(asked, " ")
		name, value, _ := strings.Cut(one, "=")
		parts[name] = value
	}
	if loud {
		asked = nameAsked.ReplaceAllStringFunc(asked, func(found string) string {
			m := nameAsked.FindStringSubmatch(found)
			return m[1] + strings.ToUpper(m[2])
		})
	}
	path = pathPart.ReplaceAllStringFunc(path, func(part string) string {
		if value, ok := parts[part]; ok {
			return value
		}
		value := c.path.Replace(part)
		if loud && slices.Contains(anyCase, pathPart.FindStringSubmatch(part)[1]) {
			return strings.ToUpper(value)
		}
		return value
	})
	scope := "partition=default&ns=default"
	if loud {
		scope = "partition=DEFAULT&ns=DEFAULT"
	}
	query, body := "", asked
	if strings.HasPrefix(asked, "?") {
		query, body, _ = strings.Cut(asked[1:], " ")
	}
	if body == "" {
		body = "{}"
	}
	if strings.Contains(body, "<csr>") {
		body = strings.ReplaceAll(body, "<csr>", newCSR(c.T))
	}
	r := httptest.NewRequest(method, path+"?"+scope+"&"+query, strings.NewReader(c.objects.Replace(body)))
	if secret != "" {
		r.Header.Set("X-Consul-Token", secret)
	}
	return r
}

// outcomeOf makes d's request and returns the verdict, and the answer.
func (c *fixture) outcomeOf(d permissionCase, secret string, loud bool) (verdict, answer string) {
	r, h := c.newRequest(d, secret, loud), c.Handler
	if strings.Contains(d.route, " /internal/") {
		kind := serverport.Agent
		if strings.HasPrefix(r.URL.Path, "/internal/state/") {
			kind = serverport.Server
		}
		r, h = routestest.OnPort(r, kind), c.port
	}
	if strings.HasSuffix(d.route, "/internal/acl/changes") { // the first part arrives at once
		ctx, cancel := context.WithCancel(r.Context())
		cancel()
		r = r.WithContext(ctx)
	}
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	d.otherwise = c.objects.Replace(d.otherwise)
	return d.outcome(rec.Code, rec.Body.String()), fmt.Sprint(rec.Code, " ", rec.Body)
}

// invalidTokens returns two tokens with all permissions: one expired, one revoked after use.
func (c *fixture) invalidTokens() (expired, revoked string) {
	c.T.Helper()
	end := time.Now().Add(-time.Nanosecond)
	old := acl.Token{AccessorID: "eeeeeeee-0000-4000-8000-000000000000", SecretID: "eeeeeeee-0000-4000-8000-000000000001", Scope: tenancy.Default,
		CreateTime: end.Add(-time.Hour), ExpirationTime: &end, Policies: []acl.Link{{ID: acl.GlobalManagementID}}}
	if _, err := c.Raft.Propose(c.T.Context(), fsm.TokenSet{Token: old, Create: true}); err != nil {
		c.T.Fatal(err)
	}
	var made acl.Token
	c.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`, &made)
	if rec := c.Call("GET", "/v1/acl/tokens", "", "X-Consul-Token: "+made.SecretID.Reveal()); rec.Code != http.StatusOK {
		c.T.Fatal(rec.Body)
	}
	c.Must("DELETE", "/v1/acl/token/"+made.AccessorID, "", nil)
	return old.SecretID.Reveal(), made.SecretID.Reveal()
}

// expects returns the expected outcome and the secret for each kind of caller.
func (c *fixture) expects(t *testing.T, d permissionCase) (want, secrets map[string]string) {
	secrets = map[string]string{"no token": ""}
	for _, who := range []caller{otherNamespace, otherPartition, rightsElsewhere} {
		secrets[callerNames[who]] = c.secrets[who]
	}
	want = map[string]string{}
	lacking := c.objects.Replace(d.otherwise)
	switch d.needs {
	case "none", "valid", "own":
		lacking = served
	default:
		for i, rules := range d.without() {
			secrets[fmt.Sprint("all but part ", i+1)] = c.Token(fmt.Sprintf("without-%d-%d", c.Raft.Index, i), rules)
		}
	}
	for who := range secrets {
		want[who] = lacking
	}
	if d.needs == "own" {
		want["no token"] = unknownToken
	}
	secrets["an expired token"], secrets["a revoked token"] = c.secrets[unknown], c.secrets[unrelated]
	want["an expired token"], want["a revoked token"] = unknownToken, unknownToken
	if d.needs == "none" {
		want["an expired token"], want["a revoked token"] = served, served
	}
	return want, secrets
}

func TestPermissions_OfEveryRoute(t *testing.T) {
	tier.In(t, "ci:long")
	all, shared := permissionCases(t), newFixture(t, "")
	cases := 0
	for _, table := range [][]httpserver.Route{routestest.Routes, routestest.InternalRoutes} {
		for _, row := range table {
			name := row.Method + " " + row.Path
			if !slices.ContainsFunc(all, func(d permissionCase) bool { return d.route == name }) {
				t.Errorf("testdata/permissions.md does not say who may %s", name)
			}
			if rec := shared.Call(row.Method, strings.ToUpper(routestest.Parts.Replace(row.Path)), "{}", routestest.AsManagement); rec.Code != http.StatusNotFound {
				t.Errorf("%s answers in capitals: %d %s", name, rec.Code, rec.Body)
			}
		}
	}
	shared.secrets[unknown], shared.secrets[unrelated] = shared.invalidTokens()
	for _, d := range all {
		want, secrets := shared.expects(t, d)
		c := shared
		if want["no token"] == served && !strings.HasPrefix(d.route, "GET ") { // and may change something
			c = newFixture(t, "")
			c.secrets[unknown], c.secrets[unrelated] = c.invalidTokens()
			want, secrets = c.expects(t, d)
		}
		for who, secret := range secrets {
			for _, loud := range []bool{false, true} {
				cases++
				if got, answer := c.outcomeOf(d, secret, loud); got != want[who] {
					t.Errorf("%s with %s (in capitals: %v): want %s, got %s: %.300s", d, who, loud, want[who], got, answer)
				}
			}
		}
		if !strings.Contains(d.needs, ":") {
			continue
		}
		for _, needs := range d.alternatives() {
			for _, loud := range []bool{false, true} {
				c := shared
				if !strings.HasPrefix(d.route, "GET ") {
					c = newFixture(t, "")
				}
				secret := c.Token(fmt.Sprint("only-", c.Raft.Index), rulesWith(needs))
				cases++
				if got, answer := c.outcomeOf(d, secret, loud); got != served {
					t.Errorf("%s with nothing but %v (in capitals: %v): %s: %.300s", d, needs, loud, got, answer)
				}
			}
		}
	}
	t.Logf("%d requests, %d cases", len(all), cases)
}

// newCSR returns the request for the certificate of web, as it stands in JSON.
func newCSR(t testing.TB) string {
	t.Helper()
	id := ca.ServiceID{TrustDomain: "u.consul", Datacenter: "dc1", Service: "web", Scope: tenancy.Default}
	csr, _, err := ca.NewCSR(id.URI())
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(string(csr))
	return strings.Trim(string(text), `"`)
}
