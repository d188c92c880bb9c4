package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

func TestMeshInit_WithoutAgent(t *testing.T) {
	w := tasktest.New(t)
	down := 2
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if r.URL.Path == "/v1/acl/login" {
			return 200, map[string]any{"SecretID": "made"}
		}
		if r.URL.Path == "/v1/acl/logout" {
			return 200, true // in any partition and namespace
		}
		if r.URL.Query().Get("partition") != "p1" || r.URL.Query().Get("ns") != "n1" {
			t.Errorf("%s is about another place", r.URL)
		}
		if down--; down >= 0 {
			return http.StatusInternalServerError, "No cluster leader"
		}
		return 200, true
	}
	config := w.DataplaneConfig(tasktest.LoginJSON(w) + `,"service":{"name":"shop","port":80,"partition":"p1","namespace":"n1"}`)
	w.T.Setenv("CONSUL_NAMESPACE", "")
	if code := command.Run(t.Context(), w.Env(config, nil), Root(), []string{"mesh-init"}); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, w.Log)
	}
	var steps []string
	for _, request := range w.RequestList() {
		words := strings.Fields(request)
		steps = append(steps, strings.Join(words[:min(3, len(words))], " "))
	}
	steps[0], _, _ = strings.Cut(steps[0], " {")
	const register = "PUT /v1/txn made"
	if want := []string{"POST /v1/acl/login", register, register, register}; !slices.Equal(steps, want) {
		t.Errorf("got %q, want %q", steps, want) // including two failures
	}

	text, err := os.ReadFile(filepath.Join(w.Dir, "consul-dataplane.json"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Consul struct {
			Credentials struct {
				Login struct{ BearerToken string }
			}
		}
	}
	if err := json.Unmarshal(text, &file); err != nil || !strings.Contains(file.Consul.Credentials.Login.BearerToken, "iam_request_url") {
		t.Errorf("bearer token %q, %v", file.Consul.Credentials.Login.BearerToken, err)
	}
	bearer, _ := json.Marshal(file.Consul.Credentials.Login.BearerToken)
	got := strings.Replace(string(text), string(bearer), `"…"`, 1)
	const want = `{"consul":{"addresses":"127.0.0.1","credentials":{"login":{"authMethod":"iam-ecs-service-token",` +
		`"bearerToken":"…","datacenter":"",` +
		`"meta":{"consul.hashicorp.com/cluster":"arn:aws:ecs:us-west-2:123456789012:cluster/prod",` +
		`"consul.hashicorp.com/namespace":"n1",` +
		`"consul.hashicorp.com/task-id":"0123abcd","team":"x"},"partition":"p1","sharedTokenPath":"DIR/task-token"},"type":"login"},` +
		`"grpcPort":8503,"serverWatchDisabled":false,"tls":{"disabled":true}},"envoy":{"readyBindAddress":"127.0.0.1",` +
		`"readyBindPort":22000},"logging":{"logLevel":"INFO"},` +
		`"proxy":{"id":"shop-0123abcd-sidecar-proxy","namespace":"n1","nodeName":"arn:aws:ecs:us-west-2:123456789012:cluster/prod",` +
		`"partition":"p1"},"xdsServer":{"bindAddress":"127.0.0.1"}}`
	if got = strings.Replace(got, w.Dir, "DIR", 1); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	// Each container may have a different user.
	for name, mode := range map[string]os.FileMode{"consul-dataplane.json": 0o444, "task-token": 0o444, "consul-ecs": 0o755} {
		if info, err := os.Stat(filepath.Join(w.Dir, name)); err != nil || info.Mode() != mode {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}

func TestMeshInit_InvalidExclusions(t *testing.T) {
	w := tasktest.New(t)
	for _, tc := range []struct{ said, want string }{
		{`"excludeInboundPorts":[70000]`, `transparentProxy.excludeInboundPorts: "70000" is not a port`},
		{`"excludeOutboundPorts":[0]`, `transparentProxy.excludeOutboundPorts: "0" is not a port`},
		{`"excludeOutboundCIDRs":["fe80::1%eth0"]`, `transparentProxy.excludeOutboundCIDRs: "fe80::1%eth0" is not an IP address or CIDR range`},
		{`"excludeUIDs":["-1"]`, `transparentProxy.excludeUIDs: "-1" is not a user ID`},
	} {
		config := strings.Replace(w.DataplaneConfig(""), `"enabled":false`, tc.said, 1)
		if code := command.Run(t.Context(), w.Env(config, nil), Root(), []string{"mesh-init"}); code == 0 ||
			!strings.Contains(w.Log.String(), tc.want) {
			t.Errorf("%s: exit code %d: %s", tc.said, code, w.Log)
		}
	}
	if asked := w.RequestList(); len(asked) > 0 {
		t.Errorf("servers were asked %q", asked)
	}
}

func TestMeshInit_TokenInEnvironment(t *testing.T) {
	w := tasktest.New(t)
	env := w.Env(w.DataplaneConfig(tasktest.LoginJSON(w)), nil)
	vars := env.Getenv
	env.Getenv = func(name string) string {
		if name == "CONSUL_HTTP_TOKEN" {
			return "given\n"
		}
		return vars(name)
	}
	if code := command.Run(t.Context(), env, Root(), []string{"mesh-init"}); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, w.Log)
	}
	for _, request := range w.RequestList() {
		if !strings.HasPrefix(request, "PUT /v1/txn given ") {
			t.Errorf("%.60s", request)
		}
	}
}

// After a failure of mesh-init no other container starts, so none would log out.
func TestMeshInit_FailureLeavesNothing(t *testing.T) {
	for _, blocked := range []string{taskenv.DataplaneFile, taskenv.BinaryFile} {
		w := tasktest.New(t)
		w.Answer = func(*http.Request, string) (int, any) { return 200, map[string]any{"SecretID": "made"} }
		if err := os.Mkdir(filepath.Join(w.Dir, blocked), 0o700); err != nil {
			t.Fatal(err)
		}
		config := w.DataplaneConfig(tasktest.LoginJSON(w) + `,"service":{"name":"shop","port":0}`)
		if code := command.Run(t.Context(), w.Env(config, nil), Root(), []string{"mesh-init"}); code != 1 {
			t.Fatalf("%s is a directory: exit code %d:\n%s", blocked, code, w.Log)
		}
		got := tasktest.Summaries(w)
		if want := []string{tasktest.Deregistered("made"), "POST /v1/acl/logout made"}; !slices.Equal(got[2:], want) {
			t.Errorf("%s is a directory: requests = %q, want %q after the registration", blocked, got, want)
		}
		if _, err := os.Stat(filepath.Join(w.Dir, tasktoken.SharedFile)); err == nil {
			t.Errorf("%s is a directory: the token's file is left", blocked)
		}
	}
}

func TestMeshInit_WithoutTransaction(t *testing.T) {
	for name, tc := range map[string]struct {
		status int
		body   string
	}{
		"the node does not exist yet": {409, `{"Errors":[{"What":"Missing node registration"}]}`},
		"the upstreams were dropped":  {200, `{"Results":[{"Service":{"ID":"shop-0123abcd-sidecar-proxy","Proxy":{},"Locality":{}}}]}`},
	} {
		w := tasktest.New(t)
		w.Answer = func(r *http.Request, _ string) (int, any) {
			if r.URL.Path == "/v1/txn" {
				return tc.status, tc.body
			}
			return 200, true
		}
		config := w.DataplaneConfig(`,"service":{"name":"shop","port":0},"proxy":{"upstreams":[{"destinationName":"u","localBindPort":1}]}`)
		if code := command.Run(t.Context(), w.Env(config, nil), Root(), []string{"mesh-init"}); code != 0 {
			t.Fatalf("%s: exit code %d:\n%s", name, code, w.Log)
		}
		want := []string{"PUT /v1/catalog/register consul-dataplane=critical", "PUT /v1/catalog/register sidecar-proxy-consul-dataplane=critical"}
		if got := tasktest.Summaries(w)[1:]; !slices.Equal(got, want) {
			t.Errorf("%s: requests = %q, want %q", name, got, want)
		}
	}
}

func TestMeshInit_ServersAlone(t *testing.T) {
	w := tasktest.New(t)
	tasktest.NoAgent(t)
	config := w.DataplaneConfig(`,"service":{"name":"shop","port":8080}`)
	env := w.Env(strings.Replace(config, `,"transparentProxy":{"enabled":false}`, "", 1), nil)
	if err := initTask(t.Context(), env, nil, 100*time.Millisecond); err != nil {
		t.Fatalf("initTask() = %v:\n%s", err, w.Log)
	}
	if got := w.RequestList(); len(got) != 1 || tasktest.Summarize(got[0]) != tasktest.Registered("critical") {
		t.Errorf("requests = %q, want the registration in the catalog", got)
	}
	if _, err := os.Stat(filepath.Join(w.Dir, taskenv.DataplaneFile)); err != nil {
		t.Error(err)
	}
}

func TestMeshInit_WithoutLogin(t *testing.T) {
	w := tasktest.New(t)
	down := 2
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if down--; down >= 0 {
			return http.StatusInternalServerError, "No known Consul servers"
		}
		if strings.HasPrefix(r.URL.Path, "/v1/agent/service/shop-") {
			return http.StatusOK, map[string]any{"Datacenter": "dc7"}
		}
		if r.Method == http.MethodGet {
			return http.StatusOK, []any{map[string]any{"Config": map[string]any{"envoy_prometheus_bind_addr": "0.0.0.0:9102"}}}
		}
		return http.StatusOK, nil
	}
	env := w.Env(fmt.Sprintf(`{"bootstrapDir":%q,"service":{"port":80},"healthSyncContainers":["app"]}`, w.Dir), nil)
	if code := command.Run(t.Context(), env, Root(), []string{"mesh-init"}); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, w.Log)
	}
	if n := len(w.RequestList()); n != 6 { // including two failures
		t.Fatalf("%d requests: %q", n, w.RequestList())
	}
	for _, r := range w.RequestList()[:4] {
		if !strings.HasPrefix(r, "PUT /v1/agent/service/register ") {
			t.Errorf("request %s", r)
		}
	}
	for file, mode := range map[string]os.FileMode{taskenv.BootstrapFile: 0o444, taskenv.BinaryFile: 0o755} {
		info, err := os.Stat(filepath.Join(w.Dir, file))
		if err != nil || info.Mode().Perm() != mode {
			t.Errorf("%s: %v, %v", file, info, err)
		}
	}
	for _, line := range []string{
		"registering service", "service registered successfully: name=shop id=shop-0123abcd",
		"registering proxy: kind=connect-proxy", "proxy registered successfully: name=shop-sidecar-proxy id=shop-0123abcd-sidecar-proxy",
		"envoy bootstrap config written: file=", "copied binary: file=",
	} {
		if !strings.Contains(w.Log.String(), line) {
			t.Errorf("%q is not in the log:\n%s", line, w.Log)
		}
	}
	var b struct {
		Node   struct{ ID, Cluster string }
		Static struct{ Listeners []any } `json:"static_resources"`
		Stats  struct {
			Tags []statsTag `json:"stats_tags"`
		} `json:"stats_config"`
	}
	content, err := os.ReadFile(filepath.Join(w.Dir, taskenv.BootstrapFile))
	if err := errors.Join(err, json.Unmarshal(content, &b)); err != nil || b.Node.ID != "shop-0123abcd-sidecar-proxy" || b.Node.Cluster != "shop" {
		t.Errorf("bootstrap of %+v, %v", b.Node, err)
	}
	if !slices.Contains(b.Stats.Tags, statsTag{"consul.source.datacenter", "dc7"}) {
		t.Errorf("statistics do not say the datacenter: %v", b.Stats.Tags)
	}
	if len(b.Static.Listeners) != 1 {
		t.Errorf("Prometheus, which proxy-defaults ask for, has %d listeners", len(b.Static.Listeners))
	}
}

// statsTag is a tag in the stats_config of Envoy.
type statsTag struct {
	Name  string `json:"tag_name"`
	Value string `json:"fixed_value"`
}

func TestMeshInit_WaitsForCACertificate(t *testing.T) {
	w := tasktest.New(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	env := w.Env(fmt.Sprintf(`{"bootstrapDir":%q,"consulHTTPAddr":"https://127.0.0.1:1","consulCACertFile":%q,"consulLogin":{"enabled":true}}`,
		w.Dir, filepath.Join(w.Dir, "not-there-yet.pem")), nil)
	again := false
	env.Err = tasktest.OnWrite(func(line string) {
		if strings.Contains(line, "not-there-yet.pem") && strings.Contains(line, "retry_in") {
			again = true
			cancel()
		}
	})
	if code := command.Run(ctx, env, Root(), []string{"mesh-init"}); code != 1 || !again {
		t.Errorf("exit code %d, tried again %v", code, again)
	}
}

func TestMeshInit_EndsWithTheReasonOfAnInvalidRegistration(t *testing.T) {
	const reason = "Invalid service: two upstreams have the port 1234"
	for name, config := range map[string]func(w *tasktest.World) string{
		"with an agent": func(w *tasktest.World) string {
			return fmt.Sprintf(`{"bootstrapDir":%q,"service":{"name":"shop","port":80}}`, w.Dir)
		},
		"without an agent": func(w *tasktest.World) string { return w.DataplaneConfig(`,"service":{"name":"shop","port":80}`) },
	} {
		w := tasktest.New(t)
		attempts := 0
		w.Answer = func(r *http.Request, _ string) (int, any) {
			if strings.HasSuffix(r.URL.Path, "/register") {
				attempts++
			}
			return 400, reason
		}
		code := command.Run(t.Context(), w.Env(config(w), nil), Root(), []string{"mesh-init"})
		if code != 1 || !strings.Contains(w.Log.String(), reason) || attempts != 1 {
			t.Errorf("%s: exit code %d after %q; log:\n%s", name, code, w.RequestList(), w.Log)
		}
	}
}
