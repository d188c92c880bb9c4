//go:build ci || release

package roles

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
)

type object = map[string]any

const (
	admin, viewer, operator, teamOperator, controller = "admin", "viewer", "operator", "team-operator", "controller"
	caller, task                                      = "caller", "task"

	clusterARN = "arn:aws:ecs:us-west-2:123456789012:cluster/own"
)

// cluster is a server with the namespace team, and a token for each role. The caller has only the name web, which most
// requests are about. The task is of another service.
type cluster struct {
	*localserver.Server
	t        *testing.T
	client   *http.Client
	tokens   map[string]string // by role
	canaries map[string]string // what each secret is
	ids      map[string]string // of existing objects, by the name of their path parameter
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{
		Server: localserver.Start(t), t: t, tokens: map[string]string{admin: localserver.Management},
		canaries: map[string]string{localserver.Management: "the management token"}, ids: map[string]string{},
	}
	var err error
	if c.client, err = api.NewHttpClient(&http.Transport{}, api.TLSConfig{CAFile: c.Files.CA}); err != nil {
		t.Fatal(err)
	}
	c.client.Timeout = 30 * time.Second
	t.Cleanup(c.client.CloseIdleConnections)
	testkit.Eventually(t, "the server has a CA and accepts the token", func() bool {
		return c.send(admin, "GET /v1/agent/connect/ca/leaf/web", "").status == http.StatusOK
	})
	c.must("PUT /v1/namespace", `{"Name":"team"}`)
	for role, rules := range map[string]string{
		viewer: acl.ViewerRules(), operator: acl.OperatorRules(nil),
		teamOperator: acl.OperatorRules([]tenancy.Scope{{Partition: "default", Namespace: "team"}}),
		controller:   aclsetup.ControllerRules(clusterARN) + aclsetup.CrossNamespacePolicy("default").Rules,
		caller:       people.Rules(people.CallerIn("default")),
		task: acl.ServiceIdentity{ServiceName: task}.SynthesizedPolicy(tenancy.Default).Rules +
			aclsetup.CrossNamespacePolicy("default").Rules,
	} {
		c.must("PUT /v1/acl/policy", `{"Name":%q,"Rules":%q}`, role, rules)
		links := ""
		if role == caller {
			links = fmt.Sprintf(`{"Name":%q}`, c.addCallName("web"))
		}
		c.tokens[role] = c.must("PUT /v1/acl/token", `{"Policies":[{"Name":%q}],"Roles":[%s]}`, role, links).field("SecretID")
		c.canaries[c.tokens[role]] = "the token of " + role
	}
	return c
}

type response struct {
	status       int
	header, body string
}

func (r response) field(name string) string {
	var fields object
	_ = json.Unmarshal([]byte(r.body), &fields) // an empty value fails where it is used
	text, _ := fields[name].(string)
	return text
}

// send sends a request, given as "METHOD /path". Of a stream it returns the first line, and of the log only the header.
func (c *cluster) send(role, request, body string) response {
	c.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.URL()+target, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", c.tokens[role])
	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	var text []byte
	switch ok := resp.StatusCode == http.StatusOK; {
	case ok && req.URL.Path == "/v1/agent/monitor":
	case ok && (req.URL.Path == "/v1/agent/metrics/stream" || resp.Header.Get("Content-Type") == "application/x-ndjson"):
		text, err = bufio.NewReader(resp.Body).ReadBytes('\n')
	default:
		text, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	return response{resp.StatusCode, fmt.Sprint(resp.Header), string(text)}
}

// must sends a request as admin.
func (c *cluster) must(request, format string, args ...any) response {
	c.t.Helper()
	r := c.send(admin, request, fmt.Sprintf(format, args...))
	if r.status != http.StatusOK {
		c.t.Fatalf("%s = %d %s", request, r.status, r.body)
	}
	return r
}

// plant records a secret and returns it. It makes one up for "".
func (c *cluster) plant(what, secret string) string {
	secret = cmp.Or(secret, fmt.Sprintf("canary-%020d", len(c.canaries)))
	c.canaries[secret] = what
	return secret
}

// secretsIn names the secrets in a text, except the role's own token.
func (c *cluster) secretsIn(role, text string) (found []string) {
	for secret, what := range c.canaries {
		if (role == admin || secret != c.tokens[role]) && (strings.Contains(text, secret) || strings.Contains(text, encode(secret))) {
			found = append(found, what)
		}
	}
	return found
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
