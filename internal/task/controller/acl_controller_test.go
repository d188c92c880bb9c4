package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/testkit"
)

const clusterARN = "arn:aws:ecs:us-west-2:123456789012:cluster/prod"

// A tag of the IAM role selects the namespace of the token, even if partitions are not enabled.
func TestController_DeletesTokensInAllNamespaces(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, _ string) (int, any) {
		ns := r.URL.Query().Get("ns")
		switch {
		case r.URL.Path == "/v1/namespaces":
			return 200, []any{map[string]any{"Name": "closed"}, map[string]any{"Name": "default"}, map[string]any{"Name": "team"}}
		case ns == "closed":
			return 403, "Permission denied"
		case r.Method == http.MethodGet:
			token := loginToken("in-"+ns, "t1", clusterARN)
			token["Namespace"] = ns
			return 200, []any{token}
		case !strings.HasSuffix(r.URL.Path, "/in-"+ns):
			t.Errorf("%s in namespace %q", r.URL.Path, ns)
		}
		return 200, true
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, tasks: runningTasks{}, clusterARN: clusterARN}
	if err := c.reconcile(t.Context()); err == nil || !strings.Contains(err.Error(), `failed to list tokens of namespace "closed"`) {
		t.Errorf("got %v", err)
	}
	got := slices.DeleteFunc(w.RequestList(), func(request string) bool { return !strings.HasPrefix(request, "DELETE") })
	slices.Sort(got)
	if !slices.Equal(got, []string{"DELETE /v1/acl/token/in-default  ", "DELETE /v1/acl/token/in-team  "}) {
		t.Errorf("got %q", got)
	}
}

// Managed servers take up to 300 ms for a write, and a lost zone leaves many tasks.
func TestController_DeletesTokensConcurrently(t *testing.T) {
	var tokens []any
	for n := range 16 {
		tokens = append(tokens, loginToken(fmt.Sprint("token", n), fmt.Sprint("t", n), clusterARN))
	}
	var deletions atomic.Int64
	allArrived := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/acl/tokens":
			_ = json.NewEncoder(w).Encode(tokens)
		case r.Method != http.MethodDelete:
			http.NotFound(w, r)
		case deletions.Add(1) == int64(len(tokens)):
			close(allArrived)
		default:
			select {
			case <-allArrived:
			case <-r.Context().Done():
			}
		}
	}))
	defer server.Close()
	consul, err := serverlink.NewClient(&api.Config{Address: server.URL, Transport: &http.Transport{}})
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: tasktest.New(t).Logger()}, consul: consul, tasks: runningTasks{}, clusterARN: clusterARN}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := c.reconcile(ctx); err != nil || deletions.Load() != int64(len(tokens)) {
		t.Errorf("reconcile() = %v after %d deletions, want %d at once", err, deletions.Load(), len(tokens))
	}
}

// runningTasks is a taskLister with a fixed list.
type runningTasks []string

func (r runningTasks) running(ctx context.Context) ([]ecsTask, error) {
	var list []ecsTask
	for _, id := range r {
		list = append(list, ecsTask{id: id})
	}
	return list, ctx.Err()
}

func (r runningTasks) ended(ctx context.Context, ids []string) ([]string, error) {
	return slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(r, id) }), ctx.Err()
}

func (runningTasks) failures(context.Context) ([]ecsstatus.Failure, error) { return nil, nil }

// loginToken returns a token with the login metadata of a task.
func loginToken(accessor, task, cluster string) map[string]any {
	return map[string]any{"AccessorID": accessor, "AuthMethod": "iam-ecs-client-token", "Description": fmt.Sprintf(
		`token created via login: {"consul.hashicorp.com/cluster":%q,"consul.hashicorp.com/task-id":%q}`, cluster, task)}
}

func TestController_DeletesTokensOfStoppedTasks(t *testing.T) {
	w := tasktest.New(t)
	copied := loginToken("copied", "t2", clusterARN)
	delete(copied, "AuthMethod")
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if r.URL.Path == "/v1/namespaces" {
			return 404, ""
		}
		if r.Method == http.MethodGet {
			return 200, []any{
				loginToken("runs", "t1", clusterARN), loginToken("gone", "t2", clusterARN), loginToken("gone too", "t3", clusterARN),
				loginToken("elsewhere", "t2", "arn:aws:ecs:us-west-2:123456789012:cluster/other"), loginToken("nobody's", "", clusterARN),
				copied,
				map[string]any{"AccessorID": "plain", "Description": "made by hand"},
				map[string]any{"AccessorID": "odd", "Description": "token created via login: {"},
			}
		}
		if strings.HasSuffix(r.URL.Path, "gone too") {
			return 500, "No cluster leader"
		}
		return 200, true
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, tasks: runningTasks{"t1"}, clusterARN: clusterARN}
	err = c.reconcile(t.Context())
	if err == nil || !strings.Contains(err.Error(), "failed to delete token gone too") {
		t.Errorf("got %v", err)
	}
	want := []string{"DELETE /v1/acl/token/gone  ", "DELETE /v1/acl/token/gone too  "}
	if got := slices.Sorted(slices.Values(w.RequestList()[2:])); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestController_Flags(t *testing.T) {
	w := tasktest.New(t)
	for _, tc := range []struct{ args, want string }{
		{"-partition x", "partition flag provided without partitions-enabled flag"},
		{"-log-level nope", "Invalid log level"},
		{"more", "unexpected argument: more"},
		{"-nope", "flag provided but not defined"},
	} {
		w.Log = &testkit.Buffer{}
		code := command.Run(t.Context(), w.Env("", nil), root(), append([]string{"acl-controller"}, strings.Fields(tc.args)...))
		if code != 1 || !strings.Contains(w.Log.String(), tc.want) {
			t.Errorf("%s: exit code %d, %s", tc.args, code, w.Log)
		}
	}
}

func TestController_Resources(t *testing.T) {
	dataplanes := taskenv.Env{Config: &ecsconfig.Config{Dataplane: true}}
	for name, c := range map[string]*controller{
		"plain":                {clusterARN: clusterARN},
		"partition":            {clusterARN: clusterARN, rolePath: "consul-ecs", partition: "team-a"},
		"dataplanes":           {Env: dataplanes, clusterARN: clusterARN, rolePath: "consul-ecs"},
		"dataplanes_partition": {Env: dataplanes, clusterARN: clusterARN, rolePath: "consul-ecs", partition: "team-a"},
	} {
		r := c.resources()
		if c.Config != nil {
			scope := tenancy.Scope{Partition: cmp.Or(c.partition, tenancy.DefaultName), Namespace: tenancy.DefaultName}
			for _, p := range r.Policies {
				rules, err := acl.ParseRules(p.Rules)
				if err == nil {
					err = rules.Check(scope)
				}
				if err != nil {
					t.Errorf("%s: %v in\n%s", p.Name, err, p.Rules)
				}
			}
		}
		got, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		tasktest.Golden(t, "controller_"+name+".json", append(got, '\n'))
	}
}

func TestController_WaitsForServers(t *testing.T) {
	w := tasktest.New(t)
	refusals := 3
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if refusals > 0 {
			refusals--
			return 500, "No cluster leader"
		}
		if r.URL.Path == "/v1/agent/self" {
			return 200, map[string]any{}
		}
		return 404, "ACL not found"
	}
	signals := make(chan os.Signal, 1)
	code := make(chan int)
	go func() { code <- command.Run(t.Context(), w.Env("", signals), root(), []string{"acl-controller"}) }()
	for !strings.HasPrefix(w.Next(), "GET /v1/acl/policy/") {
	}
	signals <- syscall.SIGTERM
	if got := <-code; got != 0 {
		t.Errorf("exit code %d, %s", got, w.Log)
	}
}

func TestController_DeniedToken(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(*http.Request, string) (int, any) { return 403, "ACL not found" }
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, clusterARN: clusterARN}
	if err := c.setUpFirst(t.Context()); err == nil || !strings.Contains(err.Error(), "ACL not found") {
		t.Errorf("the first setup ends with %v", err)
	}
}
