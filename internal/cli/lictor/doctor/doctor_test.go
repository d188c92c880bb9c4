package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/collect"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	secretOfTask = "9b1f3c57-secret-of-the-task"
	gossipKey    = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	shortTaskARN = "arn:aws:iam::123456789012:role/consul-ecs/*"
)

// testTask is a healthy task: one fake API for servers and agent, and a local AWS.
type testTask struct {
	t       *testing.T
	dir     string
	servers *httptest.Server
	aws     *awslocal.Server
	task    awslocal.Task
	config  map[string]any
	args    []string
	now     func() time.Time

	mu      sync.Mutex
	answers map[string]any // by path; nil never answers
}

// errorResponse is an error response.
type errorResponse struct {
	code int
	text string
}

func newTestTask(t *testing.T, role string) *testTask {
	c := &testTask{t: t, dir: t.TempDir(), now: time.Now}
	c.servers = httptest.NewServer(c)
	t.Cleanup(c.servers.Close)
	fixture := awslocal.Demo()
	for i := range fixture.Accounts[0].Roles {
		r := &fixture.Accounts[0].Roles[i]
		r.Trust.AWS = nil
		r.Permissions = append(r.Permissions, awslocal.Permission{Action: []string{"ecs:ListTasks", "ecs:Describe*"}, Resource: []string{"*"}})
	}
	if role == "operable" {
		role = "api"
		fixture = awslocal.Demo()
	}
	var err error
	if c.aws, err = awslocal.New(fixture, awslocal.Options{}); err == nil {
		err = c.aws.Start(t.Context(), "")
	}
	if err == nil {
		t.Cleanup(func() { _ = c.aws.Close() })
		c.task, err = c.aws.StartTask(awslocal.TaskSpec{Role: role, Family: "Api", Region: "us-west-2", Tags: map[string]string{ecsconfig.TagMesh: "true"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	c.environment()
	c.config = map[string]any{
		"bootstrapDir": c.dir, "consulHTTPAddr": c.servers.URL, "consulLogin": map[string]any{"enabled": true}, "service": map[string]any{"port": 80},
	}
	c.write("service-token", secretOfTask)
	c.write("client-token", secretOfTask)
	c.write("consul-ca-cert.pem", string(certificate(t, time.Now().Add(365*24*time.Hour), true)))
	c.healthy()
	return c
}

// environment sets the environment of a task and removes all other variables.
func (c *testTask) environment() {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "CONSUL_") {
			c.t.Setenv(name, "") // t restores the variable after the test
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": c.task.CredentialsURI, "AWS_ENDPOINT_URL": c.aws.URL(), "AWS_MAX_ATTEMPTS": "1",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"CONSUL_HTTP_ADDR": c.servers.URL, "CONSUL_GOSSIP_ENCRYPTION_KEY": gossipKey, taskmeta.EnvironmentVariable: c.task.MetadataURI,
	} {
		c.t.Setenv(name, value)
	}
}

func (c *testTask) healthy() {
	method := func(name string, tags ...string) any {
		return map[string]any{"Name": name, "Type": "aws-iam", "MaxTokenTTL": "1h0m0s", "Config": map[string]any{
			"BoundIAMPrincipalArns": []string{shortTaskARN}, "EnableIAMEntityDetails": true, "IAMEntityTags": tags,
		}}
	}
	c.answers = map[string]any{
		"/v1/status/leader":                         "10.0.0.1:8300",
		"/v1/acl/token/self":                        map[string]any{"AccessorID": "6f0c", "Description": "mine"},
		"/v1/agent/self":                            map[string]any{"Config": map[string]any{"NodeName": c.task.ID}},
		"/v1/agent/members":                         []any{map[string]any{"Name": c.task.ID, "Status": 1}, map[string]any{"Name": "server", "Status": 1}},
		"/v1/health/node/" + c.task.ID:              []any{map[string]any{"Name": "Serf Health Status", "Status": "passing"}},
		"/v1/operator/autopilot/health":             map[string]any{"Healthy": true, "FailureTolerance": 1, "Servers": []any{map[string]any{"Name": "server", "Healthy": true}}},
		"/v1/acl/auth-method/iam-ecs-client-token":  method("iam-ecs-client-token"),
		"/v1/acl/auth-method/iam-ecs-service-token": method("iam-ecs-service-token", aclsetup.TagServiceName),
		"/v1/operator/attention":                    []attentionapi.Concern{{Kind: attentionapi.Logins}, {Kind: attentionapi.TaskRoles}},
		"/v1/config/proxy-defaults":                 []any{},
		"/v1/config/service-defaults":               []any{map[string]any{"Kind": "service-defaults", "Name": "api", "Protocol": "http"}},
		"/v1/config/mesh":                           []any{},
		"/v1/config/service-intentions":             []any{},
		"/v1/config/service-router":                 []any{},
		"/v1/config/service-splitter":               []any{},
		"/v1/config/service-resolver":               []any{},
		"/v1/config/jwt-provider":                   []any{},
		"/v1/config/ingress-gateway":                []any{},
		"/v1/config/api-gateway":                    []any{},
		"/v1/config/http-route":                     []any{},
		"/v1/config/tcp-route":                      []any{},
		"/v1/config/terminating-gateway":            []any{},
		"/v1/connect/map":                           map[string]any{"Calls": []any{measuredCall("web", "api", 9, 0)}},
		"/v1/agent/services":                        map[string]any{},
		"/v1/acl/auth-methods":                      []any{map[string]any{"Name": "iam-ecs-client-token", "Type": "aws-iam"}},
		"/v1/acl/binding-rules":                     []any{map[string]any{"BindType": "role", "BindName": "clients"}},
		"/v1/acl/role/name/clients":                 map[string]any{"ID": "1", "Name": "clients"},
		"/v1/acl/login/explain":                     map[string]any{"Allowed": true, "Gains": map[string]any{"ServiceIdentities": []any{map[string]any{"ServiceName": "api"}}}},
		"/v1/acl/tokens":                            []any{c.token("live", c.task.ID, nil), map[string]any{"AccessorID": "other", "Description": "by hand"}},
		"/v1/health/state/any":                      []any{map[string]any{"Node": c.task.ID, "ServiceID": "api-" + c.task.ID + "-sidecar-proxy"}},
		"/v1/namespaces":                            []any{map[string]any{"Name": "default"}, map[string]any{"Name": "team"}},
		"/v1/operator/keyring":                      []any{map[string]any{"Keys": map[string]int{gossipKey: 3}, "PrimaryKeys": map[string]int{gossipKey: 3}}},
	}
}

// measuredCall returns a call in the map with the requests of the last minute.
func measuredCall(from, to string, requests, failed uint64) (call facts.Call) {
	call.Source = configentry.Service{Name: from, Scope: tenancy.Default}
	call.Destination = configentry.Service{Name: to, Scope: tenancy.Default}
	call.Traffic = callstats.Traffic{Seconds: 60, Requests: requests, Errors: failed}
	call.Health = judge.Health(&call.Traffic)
	return call
}

// token returns a token from a login two days ago.
func (c *testTask) token(accessor, task string, expires *time.Time) map[string]any {
	return map[string]any{
		"AccessorID": accessor, "AuthMethod": "iam-ecs-client-token", "CreateTime": time.Now().Add(-48 * time.Hour), "ExpirationTime": expires,
		"Description": `token created via login: {"consul.hashicorp.com/task-id":"` + task + `"}`,
	}
}

func (c *testTask) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	answer, known := c.answers[r.URL.Path]
	c.mu.Unlock()
	switch a := answer.(type) {
	case nil:
		if !known {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		<-r.Context().Done() // never answers
	case errorResponse:
		w.WriteHeader(a.code)
		_, _ = io.WriteString(w, a.text)
	default:
		_ = json.NewEncoder(w).Encode(a)
	}
}

func (c *testTask) write(name, content string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// runDoctor runs all checks and returns their findings.
func (c *testTask) runDoctor() (list []result, printed string, err error) {
	c.t.Helper()
	if c.config != nil {
		text, err := json.Marshal(c.config)
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Setenv(ecsconfig.EnvironmentVariable, string(text))
	}
	var d options
	d.Getenv = os.Getenv
	d.Now = c.now
	fs := flag.NewFlagSet("doctor", flag.ContinueOnError)
	d.register(fs)
	if err := fs.Parse(append([]string{"-format=json", "-agent-addr", c.servers.URL}, c.args...)); err != nil {
		c.t.Fatal(err)
	}
	var out, progress bytes.Buffer
	err = d.run(c.t.Context(), &command.Env{Out: &out, Err: &progress, Getenv: os.Getenv})
	var output struct{ Findings []result }
	if wrong := json.Unmarshal(out.Bytes(), &output); wrong != nil {
		c.t.Fatalf("%v: %s", wrong, out.String())
	}
	checkCodes(c.t, output.Findings)
	return output.Findings, out.String() + progress.String(), err
}

func certificate(t *testing.T, notAfter time.Time, authority bool) []byte {
	t.Helper()
	certificate, _ := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{
		Subject: pkix.Name{CommonName: "Our CA"}, NotBefore: notAfter.Add(-400 * 24 * time.Hour), NotAfter: notAfter, IsCA: authority, BasicConstraintsValid: true,
	}, nil))
	return []byte(certificate)
}

func TestDoctor_HealthyTask(t *testing.T) {
	c := newTestTask(t, "api")
	c.args = []string{"-compare-gossip-key"}
	list, printed, err := c.runDoctor()
	for _, f := range list {
		if f.Severity != finding.OK {
			t.Errorf("%+v", f)
		}
	}
	if err != nil || len(list) < 20 {
		t.Errorf("%v; %d findings: %+v", err, len(list), list)
	}
	for _, check := range collect.New(collect.Config{Getenv: os.Getenv}).Checks() {
		if !slices.ContainsFunc(list, func(f result) bool { return f.Check == string(check) }) {
			t.Errorf("%s found nothing", check)
		}
	}
	for _, secret := range []string{secretOfTask, gossipKey} {
		if strings.Contains(printed, secret) {
			t.Errorf("prints the secret %s", secret)
		}
	}
	if !strings.Contains(printed, "[1/18] task\n") || !strings.Contains(printed, "[18/18] attention\n") {
		t.Errorf("no progress in %s", printed)
	}
}

// problem is a problem with the expected finding.
type problem struct {
	name     string
	role     string // "" for api
	cause    func(c *testTask)
	severity finding.Severity
	check    string
	what     string
	remedy   string
}

func (i problem) examine(t *testing.T) {
	role := i.role
	if role == "" {
		role = "api"
	}
	c := newTestTask(t, role)
	if i.cause != nil {
		i.cause(c)
	}
	list, printed, err := c.runDoctor()
	if !slices.ContainsFunc(list, func(f result) bool {
		return f.Severity == i.severity && f.Check == i.check && strings.Contains(f.What, i.what) && strings.Contains(f.Remedy, i.remedy)
	}) {
		t.Errorf("%s %s %q is not in %s", i.severity, i.check, i.what, printed)
	}
	for _, f := range list {
		if (f.Severity == finding.Warning || f.Severity == finding.Error) && f.Remedy == "" {
			t.Errorf("no remedy: %+v", f)
		}
	}
	var code command.ExitCode
	if i.severity == finding.Error && (!errors.As(err, &code) || code != 1) {
		t.Errorf("ends with %v", err)
	}
}

// respondWith replaces the servers' response for a path.
func respondWith(path string, with any) func(*testTask) {
	return func(c *testTask) { c.answers[strings.Replace(path, "<task>", c.task.ID, 1)] = with }
}

// serversReport makes the servers report one finding.
func serversReport(kind string, f finding.Finding) func(*testTask) {
	f.Remedy = cmp.Or(f.Remedy, "repair it")
	return respondWith("/v1/operator/attention", []attentionapi.Concern{{Kind: kind, Count: 1, Items: []finding.Finding{f}}})
}

func TestDoctor_ClusterProblems(t *testing.T) {
	tier.In(t, "ci:long")
	const permission = "Permission denied: token with AccessorID '6f0c' lacks permission"
	no := errorResponse{403, permission}
	members := func(own, other int) func(*testTask) {
		return func(c *testTask) {
			c.answers["/v1/agent/members"] = []any{map[string]any{"Name": c.task.ID, "Status": own}, map[string]any{"Name": "gone", "Status": other}}
		}
	}
	for _, i := range []problem{
		{"no leader", "", respondWith("/v1/status/leader", ""), finding.Error, "servers", "there is no leader", "server logs"},
		{"an agent without a leader", "", respondWith("/v1/status/leader", ""), finding.Error, "agent", "has no leader", "retry_join"},
		{"servers in trouble", "", respondWith("/v1/status/leader", errorResponse{500, "No cluster leader"}), finding.Error, "servers",
			"status 500: No cluster leader", ""},
		{"connection refused", "", func(c *testTask) { c.config["consulHTTPAddr"] = "http://127.0.0.1:1" }, finding.Error, "servers",
			"connection refused", "port"},
		{"HTTPS to an HTTP port", "", func(c *testTask) {
			c.config["consulHTTPAddr"] = "https" + strings.TrimPrefix(c.servers.URL,
				"http")
		}, finding.Error, "servers", "no TLS on this port", "http://"},
		{"an invalid address", "", func(c *testTask) { c.config["consulHTTPAddr"] = "ftp://x" }, finding.Error, "task",
			"is not a valid HTTP or HTTPS address", ""},
		{"no response", "", func(c *testTask) {
			c.answers["/v1/status/leader"] = nil
			c.args = []string{"-timeout=300ms"}
		}, finding.Error, "servers", "timed out", "-timeout"},
		{"an unknown token", "", respondWith("/v1/acl/token/self", errorResponse{403, "ACL not found"}), finding.Error, "servers",
			"the token: status 403: ACL not found", "log in again"},
		{"an expired token", "", respondWith("/v1/acl/token/self",
			map[string]any{"AccessorID": "6f0c", "ExpirationTime": "2001-01-01T00:00:00Z"}), finding.Error, "servers",
			"token 6f0c expired", ""},
		{"a failed member", "", members(1, 4), finding.Warning, "agent", "1 member of 2 failed: gone", "force-leave"},
		{"an agent that is no member", "", members(4, 1), finding.Error, "agent", "is not alive in the gossip pool", "8301"},
		{"a node in the dark", "", respondWith("/v1/health/node/<task>", []any{map[string]any{"Name": "Serf Health Status",
			"Status": "critical"}}), finding.Error, "agent", `check "Serf Health Status" of node`, "/v1/health/node/"},
		{"members without permission", "", respondWith("/v1/agent/members", no), finding.Skipped, "agent",
			"cannot list members: the token lacks permission", ""},
		{"a name without a permission", "", respondWith("/v1/agent/self", map[string]any{"Stats": map[string]any{"dns_lacking": map[string]any{"web.service.consul": `service:read on "web"`}}}),
			finding.Warning, "agent", `cannot answer DNS queries for web.service.consul: its DNS token lacks service:read on "web"`,
			"acl.tokens.dns"},
		{"a DNS token that does not exist", "", respondWith("/v1/agent/self",
			map[string]any{"Stats": map[string]any{"dns_lacking": map[string]any{"web.service.consul": dnsserver.UnknownToken}}}),
			finding.Warning, "agent", "cannot answer DNS queries for web.service.consul: its DNS token does not exist",
			"to an existing token"},
		{"a mesh CA that cannot sign", "", respondWith("/v1/operator/attention", []any{map[string]any{
			"Kind": "certificates", "Items": []any{map[string]any{"Severity": "error", "What": "No server can sign", "Remedy": "repair"}},
		}}), finding.Error, "attention", "No server can sign", ""},
		{"servers that are not healthy", "",
			serversReport("servers", finding.Finding{Severity: finding.Error, What: "Server s2 is unhealthy"}),
			finding.Error, "autopilot", "Server s2 is unhealthy", ""},
		{"a new leader", "", func(c *testTask) {
			now := time.Now()
			c.now = func() time.Time { return now }
			server := map[string]any{"Name": "s2", "SerfStatus": "alive", "Voter": true, "StableSince": now}
			c.answers["/v1/operator/autopilot/health"] = map[string]any{"Servers": []any{server}}
		}, finding.Skipped, "autopilot", "the health of s2 is not known yet", ""},
		{"a server that was removed", "", serversReport("servers", finding.Finding{
			Code: finding.ServerRemoved, Severity: finding.Error, What: "Server s2 has failed", Remedy: "restart",
		}), finding.Error, "attention", "Server s2 has failed", "restart"},
		{"findings that may be incomplete", "",
			respondWith("/v1/operator/attention", []any{map[string]any{"Kind": "proxies", "Unknown": "why"}}),
			finding.Skipped, "attention", "cannot find all problems with proxies: why", ""},
		{"servers of which none may fail", "", respondWith("/v1/operator/autopilot/health", map[string]any{"Healthy": true,
			"FailureTolerance": 0, "Servers": []any{map[string]any{"Name": "s", "Healthy": true}}}), finding.Warning, "autopilot",
			"1 server, healthy, with a failure tolerance of 0", "three or five"},
		{"an invalid entry", "",
			serversReport("settings", finding.New(finding.EntryInvalid, finding.Subject{}, finding.Values{"error": "envoy_json"})),
			finding.Error, "config entries", "envoy_json", "correct the setting"},
		{"an invalid Envoy text of a proxy", "", respondWith("/v1/agent/services", map[string]any{"api-proxy": map[string]any{"Kind": "connect-proxy", "ID": "api-proxy",
			"Proxy": map[string]any{"Config": map[string]any{"envoy_local_cluster_json": "{"}}}}), finding.Error, "config entries",
			"api-proxy: Invalid Proxy.Config: envoy_local_cluster_json", "register the proxy again"},
		{"config entries without permission", "", respondWith("/v1/config/mesh", no), finding.Skipped, "config entries", "mesh: ", ""},
		{"reported problems", "", respondWith("/v1/operator/attention", []any{map[string]any{"Kind": "logins", "Count": 1, "Items": []any{map[string]any{
			"Severity": "error", "What": "role/web was refused by ecs: no rule", "Remedy": "make one", "Command": "consul acl auth-method explain -login-id x"}}}}),
			finding.Warning, "attention", "role/web was refused by ecs: no rule",
			"make one. Command: consul acl auth-method explain -login-id x"},
		{"different states", "", respondWith("/v1/operator/attention", []any{map[string]any{"Kind": "servers", "Count": 1, "Items": []any{
			map[string]any{"Code": finding.ServerDataRepaired, "Severity": "warning",
				"What": "The state of server s2 differed", "Remedy": "check it", "Command": "consul operator raft verify"}}}}),
			finding.Warning, "attention", "The state of server s2 differed", "consul operator raft verify"},
		{"reported problems without permission", "", respondWith("/v1/operator/attention", []any{map[string]any{"Kind": "tokens", "Needs": "acl:read"}}),
			finding.Skipped, "attention", "problems with tokens: the token lacks acl:read", ""},
		{"a full disk", "", respondWith("/v1/operator/quorum", map[string]any{"Quorum": true, "Problem": map[string]any{
			"Severity": "error", "What": "Server s2 has a problem: the disk is full", "Remedy": "free space"}}),
			finding.Error, "autopilot", "the disk is full", "free space"},
		{"failing calls", "", respondWith("/v1/operator/attention", []any{map[string]any{"Kind": "calls", "Count": 1, "Items": []any{
			map[string]any{"Severity": "error", "What": "nothing listens", "Remedy": "listen"}}}}),
			finding.Warning, "calls", "nothing listens", "listen"},
		{"autopilot without permission", "", respondWith("/v1/operator/autopilot/health", no), finding.Skipped, "autopilot",
			"operator:read", ""},
	} {
		t.Run(i.name, i.examine)
	}
}

func TestDoctor_LoginProblems(t *testing.T) {
	const client, service = "/v1/acl/auth-method/iam-ecs-client-token", "/v1/acl/auth-method/iam-ecs-service-token"
	method := func(kind string, config map[string]any) any {
		return map[string]any{"Name": "iam-ecs-service-token", "Type": kind, "Config": config}
	}
	no := errorResponse{403, "Permission denied: lacks permission 'acl:read'"}
	past := time.Now().Add(-time.Hour)
	sso := func(what, value string) func(*testTask) {
		return func(c *testTask) {
			c.answers["/v1/acl/auth-methods"] = []any{map[string]any{"Name": "sso", "Type": "oidc"}, map[string]any{"Name": "ecs", "Type": "aws-iam"}}
			c.answers["/v1/acl/login/explain"] = map[string]any{"Allowed": true, "Issuer": map[string]any{what: value}}
		}
	}
	for _, i := range []problem{
		{"no auth method", "", respondWith(client, errorResponse{404, ""}), finding.Error, "auth methods",
			"auth method iam-ecs-client-token",
			"lictor setup"},
		{"auth methods without permission", "", respondWith(client, no), finding.Skipped, "auth methods", "acl:read", ""},
		{"an auth method of another type", "", respondWith(service, method("jwt", nil)), finding.Error, "auth methods", "is of type jwt",
			""},
		{"an auth method for other roles", "", respondWith(service, method("aws-iam",
			map[string]any{"BoundIAMPrincipalARNs": []string{"arn:aws:iam::123456789012:role/x/*"}, "EnableIAMEntityDetails": true})),
			finding.Error, "auth methods", "not arn:aws:iam::123456789012:role/consul-ecs/api", "lictor setup"},
		{"an auth method that reads no tag", "", respondWith(service, method("aws-iam",
			map[string]any{"BoundIAMPrincipalARNs": []string{shortTaskARN}, "EnableIAMEntityDetails": true})), finding.Error,
			"auth methods",
			"does not list the tag", ""},
		{"no binding rules", "", respondWith("/v1/acl/binding-rules", []any{}), finding.Error, "auth methods", "has no binding rule", ""},
		{"a binding rule for a missing role", "", respondWith("/v1/acl/role/name/clients", errorResponse{403, "ACL not found"}),
			finding.Error,
			"auth methods", `grants the role "clients", which does not exist`, ""},
		{"servers without ACLs", "", respondWith(client, errorResponse{401, "ACL support disabled"}), finding.Error, "auth methods",
			"ACLs are disabled on the servers", ""},
		{"a login that is refused", "", respondWith("/v1/acl/login/explain", map[string]any{"Reason": "no rule matches",
			"Change": "add a rule"}), finding.Error, "login", "would be denied: no rule matches", "add a rule"},
		{"an issuer that does not answer", "", sso("Error", "status 503"), finding.Error, "issuers",
			"auth method sso: the servers cannot reach its issuer: status 503", "address"},
		{"an issuer with another time", "", sso("ClockAhead", "-5m0s"), finding.Error, "issuers",
			"its issuer's clock is 5m0s behind the servers", "chrony"},
		{"an issuer with almost the same time", "", sso("ClockAhead", "1m30s"), finding.Warning, "issuers", "1m30s ahead of the servers",
			"chrony"},
		{"an issuer that answers", "", sso("", ""), finding.OK, "issuers", "auth method sso: the servers can reach its issuer", ""},
		{"a login that may not be tried", "", respondWith("/v1/acl/login/explain", no), finding.Skipped, "login", "acl:write", ""},
		{"tokens of stopped tasks", "", func(c *testTask) {
			c.answers["/v1/acl/tokens"] = []any{c.token("left", strings.Repeat("a", 32), nil), c.token("live", c.task.ID, nil)}
		}, finding.Warning, "tokens", "stopped tasks left behind 1 token that will never expire", "-accessor-id left"},
		{"tokens that have expired", "", func(c *testTask) {
			c.answers["/v1/acl/tokens"] = []any{c.token("old", c.task.ID, &past)}
		}, finding.Warning, "tokens", "1 token expired but not deleted", "leader"},
		{"nodes without permission", "", respondWith("/v1/health/state/any", no), finding.Skipped, "tokens", "cannot read all nodes", ""},
		{"namespaces without permission", "", respondWith("/v1/namespaces", no), finding.Skipped, "tokens", "cannot read all nodes", ""},
		{"tokens without permission", "", respondWith("/v1/acl/tokens", no), finding.Skipped, "tokens", "acl:read", ""},
	} {
		t.Run(i.name, i.examine)
	}
}

func TestDoctor_TaskProblems(t *testing.T) {
	soon := time.Now().Add(7 * 24 * time.Hour)
	file := func(content func(t *testing.T) []byte) func(*testTask) {
		return func(c *testTask) { c.write("consul-ca-cert.pem", string(content(c.t))) }
	}
	ahead := func(d time.Duration) func(*testTask) {
		return func(c *testTask) { c.now = func() time.Time { return time.Now().Add(d) } }
	}
	ring := func(keys, primary map[string]int) func(*testTask) {
		return func(c *testTask) {
			c.args = []string{"-compare-gossip-key"}
			c.answers["/v1/operator/keyring"] = []any{map[string]any{"Keys": keys, "PrimaryKeys": primary}}
		}
	}
	for _, i := range []problem{
		{"a configuration that is wrong", "", func(c *testTask) { c.config["sidecar"] = true }, finding.Error, "task",
			"Additional property sidecar is not allowed", "ecs-config.schema.json"},
		{"no metadata", "", func(c *testTask) { c.t.Setenv(taskmeta.EnvironmentVariable, "") }, finding.Warning, "task", "env var not set",
			"one of the task's containers"},
		{"metadata that does not answer", "", func(c *testTask) { c.t.Setenv(taskmeta.EnvironmentVariable, "http://127.0.0.1:1") },
			finding.Error,
			"task", "cannot read the task metadata: ", "platform version"},
		{"no credentials", "", func(c *testTask) { c.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "") }, finding.Error, "credentials",
			"no AWS credentials found", "taskRoleArn"},
		{"credentials of a user", "", func(c *testTask) {
			c.t.Setenv("AWS_ACCESS_KEY_ID", awslocal.DemoAccessKey)
			c.t.Setenv("AWS_SECRET_ACCESS_KEY", awslocal.DemoSecret)
		}, finding.Error, "credentials", "do not belong to a task role", "access keys"},
		{"credentials unknown to AWS", "", func(c *testTask) {
			c.t.Setenv("AWS_ACCESS_KEY_ID", "AKIAUNKNOWN000000000")
			c.t.Setenv("AWS_SECRET_ACCESS_KEY", "x")
		}, finding.Error, "credentials", "InvalidClientTokenId", "refresh the AWS credentials"},
		{"a role without iam:GetRole on itself", "no-getrole", nil, finding.Error, "role", "is not allowed to call iam:GetRole on itself",
			`"Action":"iam:GetRole","Resource":["arn:aws:iam::123456789012:role/no-getrole","arn:aws:iam::123456789012:role/*/no-getrole"]`},
		{"a role without a tag", "untagged", nil, finding.Error, "role", "has no tag consul.hashicorp.com.service-name", "Value=api"},
		{"a role at another path", "outsider", nil, finding.Error, "role", "neither its tags nor its path /other/",
			"the path /consul-ecs/"},
		{"a role for another service", "web", nil, finding.Error, "role", `is "web", but the task registers with service "api"`,
			"Value=api"},
		{"a role that others can have", "operable", nil, finding.Warning, "role",
			"can also be assumed by AWS:arn:aws:iam::123456789012:user/operator",
			"session"},
		{"tasks without the tags of their definition", "", addUntaggedTasks, finding.Warning, "tags",
			"tasks of shop:1 lack the tags of their task definition", "--service shop --propagate-tags TASK_DEFINITION"},
		{"tasks without permission", "operable", nil, finding.Skipped, "tags", "ecs:ListTasks", ""},
		{"a clock that is wrong", "", ahead(10 * time.Minute), finding.Error, "clock", "10m0s ahead of the servers", "chrony"},
		{"a clock that is behind AWS's", "", ahead(-10 * time.Minute), finding.Error, "clock", "10m0s behind AWS", "chrony"},
		{"a clock that is inexact", "", ahead(2 * time.Minute), finding.Warning, "clock", "2m0s ahead of AWS", "chrony"},
		{"a CA that ends soon", "", file(func(t *testing.T) []byte { return certificate(t, soon, true) }), finding.Warning,
			"certificates", "Our CA expires at", "renew"},
		{"a CA that has ended", "", file(func(t *testing.T) []byte { return certificate(t, time.Now().Add(-time.Hour), true) }),
			finding.Error,
			"certificates", "Our CA expired at", "renew"},
		{"a CA that has not begun", "", file(func(t *testing.T) []byte {
			return certificate(t, time.Now().Add(450*24*time.Hour),
				true)
		}), finding.Error, "certificates", "Our CA is not valid before", "clock"},
		{"a CA that is none", "", file(func(t *testing.T) []byte { return certificate(t, soon, false) }), finding.Error, "certificates",
			"is not a CA certificate", ""},
		{"a CA that is no certificate", "", file(func(*testing.T) []byte { return []byte("hello") }), finding.Error, "certificates",
			"no certificate found", "secret"},
		{"a certificate that is broken", "", file(func(*testing.T) []byte {
			return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("x")})
		}), finding.Error, "certificates", "malformed certificate", ""},
		{"an invalid gossip key", "", func(c *testTask) { c.t.Setenv("CONSUL_GOSSIP_ENCRYPTION_KEY", "c2hvcnQ=") }, finding.Error,
			"gossip key", "not 16, 24 or 32 bytes", "keygen"},
		{"a gossip key of another cluster", "", ring(map[string]int{"other": 1}, nil), finding.Error, "gossip key",
			"the gossip key is not in the cluster's keyring", "primary key"},
		{"a gossip key of yesterday", "", ring(map[string]int{gossipKey: 1}, map[string]int{"other": 1}), finding.Warning, "gossip key",
			"is not the primary key", "primary key"},
		{"a keyring without permission", "", func(c *testTask) {
			c.args = []string{"-compare-gossip-key"}
			c.answers["/v1/operator/keyring"] = errorResponse{403, "Permission denied"}
		}, finding.Skipped, "gossip key", "keyring:read", ""},
	} {
		t.Run(i.name, i.examine)
	}
}

func TestCheckCertificates_Servers(t *testing.T) {
	c := newTestTask(t, "api")
	secure := httptest.NewTLSServer(c)
	t.Cleanup(secure.Close)
	c.config["consulHTTPAddr"] = secure.URL
	list, printed, _ := c.runDoctor()
	if !slices.ContainsFunc(list, func(f result) bool { return strings.Contains(f.What, "signed by an untrusted CA") }) {
		t.Errorf("an unknown CA is trusted: %s", printed)
	}
	c.write("https.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})))
	c.config["consulCACertFile"] = filepath.Join(c.dir, "https.pem")
	list, printed, err := c.runDoctor()
	shown := strings.TrimPrefix(secure.URL, "https://")
	if err != nil || !slices.ContainsFunc(list,
		func(f result) bool { return f.Severity == finding.OK && strings.HasPrefix(f.What, shown+": ") }) {
		t.Errorf("%v: %s", err, printed)
	}
	c.args = []string{"-expires-within=900000h"}
	if _, _, err = c.runDoctor(); !errors.Is(err, command.ExitCode(warningCode)) {
		t.Errorf("warnings end with %v", err)
	}
	c.args = []string{"-tls-server-name=elsewhere.test"}
	if list, printed, _ = c.runDoctor(); !slices.ContainsFunc(list,
		func(f result) bool { return strings.Contains(f.Remedy, "-tls-server-name") }) {
		t.Errorf("a wrong name is right: %s", printed)
	}
}

// A workstation has no task, the credentials of a user, and -role.
func TestDoctor_Workstation(t *testing.T) {
	c := newTestTask(t, "api")
	for _, name := range []string{taskmeta.EnvironmentVariable, "AWS_CONTAINER_CREDENTIALS_FULL_URI", "CONSUL_GOSSIP_ENCRYPTION_KEY"} {
		os.Unsetenv(name)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", awslocal.DemoAccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", awslocal.DemoSecret)
	t.Setenv("AWS_REGION", "us-west-2")
	t.Setenv("AWS_CA_BUNDLE", filepath.Join(c.dir, "consul-ca-cert.pem"))
	c.config = nil
	c.args = []string{"-role=api", "-token=" + secretOfTask, "-http-addr=" + c.servers.URL}
	list, printed, err := c.runDoctor()
	if !errors.Is(err, command.ExitCode(warningCode)) || strings.Contains(printed, secretOfTask) { // the task has no definition
		t.Errorf("%v: %s", err, printed)
	}
	for _, want := range []string{"not running in an ECS task", "role api is tagged with the service",
		"a login with iam-ecs-client-token would succeed"} {
		if !slices.ContainsFunc(list, func(f result) bool { return strings.Contains(f.What, want) }) {
			t.Errorf("%q is not in %s", want, printed)
		}
	}
	respondWith("/v1/acl/auth-method/iam-ecs-client-token", errorResponse{404, ""})(c)
	if list, printed, _ = c.runDoctor(); !slices.ContainsFunc(list,
		func(f result) bool { return strings.Contains(f.Remedy, "-partition") }) {
		t.Errorf("nobody learns that the method may be in another partition: %s", printed)
	}
}

func TestDoctor_InvalidFlags(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"web", "api"}, "Too many arguments: name at most one service"},
		{[]string{"-format=xml"}, "Unknown format: xml"},
	} {
		var out, complaint bytes.Buffer
		env := &command.Env{Out: &out, Err: &complaint, Getenv: os.Getenv}
		root := &command.Command{Name: "lictor", Sub: []*command.Command{Command()}}
		code := command.Run(context.Background(), env, root, append([]string{"doctor"}, c.args...))
		if code != 1 || !strings.Contains(complaint.String(), c.want) {
			t.Errorf("%v: exit code %d, %s", c.args, code, complaint.String())
		}
	}
}
