//go:build ci || release

package upgrade

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

// TestTasks_OneToken runs tasks of this commit with servers of the last release and of this commit. A task has one
// token, and leaves none: after a normal stop, after the deletion of its token, and after health-sync was killed.
func TestTasks_OneToken(t *testing.T) {
	tier.In(t, "ci:upgrade", "release:mixed-releases")
	t.Parallel()
	aws := startAWS(t)
	for name, binary := range map[string]string{"current": currentBinary(), "released": lastBinary(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTaskSite(t, aws, binary)
			callee, _ := s.run("api", "web")
			caller, upstream := s.run("web", "api")
			killed, _ := s.run("web", "api")
			s.awaitCall(upstream)
			token := s.onlyToken(caller)
			if tier.Release.Enabled() {
				<-time.After(taskTokenTTL + 15*time.Second)
				if s.awaitCall(upstream); s.onlyToken(caller) != token {
					t.Error("the token was replaced instead of renewed")
				}
			}

			sidecar, itsUpstream := s.start(ecstask.Service{Name: "web", Port: s.port, Upstream: "api", Sidecar: true})
			s.awaitCall(itsUpstream)
			s.onlyToken(sidecar)

			s.onlyToken(killed)
			killed.KillContainer(ecstask.HealthSync)
			s.awaitEnd(killed)

			deleted := s.onlyToken(callee)
			_, err := s.client.ACL().TokenDelete(deleted, nil)
			must(t, err)
			await(t, "a new login of the dataplane", func() error {
				if len(s.tokens(callee)) == 0 {
					return fmt.Errorf("task %s has no token", callee.ID)
				}
				return nil
			})
			s.awaitCall(upstream)

			for _, task := range []*taskrun.Task{caller, callee, sidecar} {
				task.Stop("the test is over")
			}
			for _, task := range []*taskrun.Task{caller, callee, sidecar} {
				s.awaitEnd(task)
				must(t, ecstask.Ended(task))
			}
			node, _, err := s.client.Catalog().NodeServiceList(ecstask.Node, &api.QueryOptions{Filter: `Meta["task-id"] != "` + killed.ID + `"`})
			if err != nil || len(node.Services) > 0 {
				t.Errorf("services of stopped tasks = %+v, %v, want none", node, err)
			}
		})
	}
}

// startAWS starts a local AWS with the demo's roles and these.
func startAWS(t *testing.T, roles ...awslocal.Role) *awslocal.Server {
	t.Helper()
	fixture := awslocal.Demo()
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, roles...)
	aws, err := awslocal.New(fixture, awslocal.Options{})
	must(t, err)
	must(t, aws.Start(t.Context(), "127.0.0.1:0"))
	t.Cleanup(func() { _ = aws.Close() })
	return aws
}

// awsEnv returns the environment of servers that use a local AWS.
func awsEnv(aws *awslocal.Server) []string {
	return []string{"AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL_STS=" + aws.URL(), "AWS_ENDPOINT_URL_IAM=" + aws.URL()}
}

const taskTokenTTL = time.Minute

// taskSite is a server with a local ECS.
type taskSite struct {
	t      *testing.T
	client *api.Client
	ecs    *ecstask.ECS
	port   int // of the application of all tasks
}

func newTaskSite(t *testing.T, aws *awslocal.Server, binary string) *taskSite {
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: binary, Servers: 1, Env: awsEnv(aws)})
	must(t, err)
	t.Cleanup(c.Close)
	must(t, c.Start())

	s := &taskSite{t: t}
	s.client, err = api.NewClient(&api.Config{Address: c.Servers[0].HTTP, Token: cluster.Management})
	must(t, err)
	must(t, ecstask.SetUp(s.client))
	if tier.Release.Enabled() {
		method, _, err := s.client.ACL().AuthMethodRead(ecstask.Method, nil)
		must(t, err)
		method.MaxTokenTTL = taskTokenTTL
		_, _, err = s.client.ACL().AuthMethodUpdate(method, nil)
		must(t, err)
	}
	_, _, err = s.client.ConfigEntries().Set(&api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
	}, nil)
	must(t, err)

	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	s.port = app.Listener.Addr().(*net.TCPAddr).Port
	s.ecs, err = ecstask.New(t.TempDir(), aws, c, 4, time.Hour) // tasks must not wait for a health check
	must(t, err)
	t.Cleanup(func() { must(t, s.ecs.Close()) })
	return s
}

// run starts a task, waits until it passes, and returns the address of its upstream.
func (s *taskSite) run(name, upstream string) (*taskrun.Task, string) {
	return s.start(ecstask.Service{Name: name, Port: s.port, Upstream: upstream})
}

func (s *taskSite) start(service ecstask.Service) (*taskrun.Task, string) {
	task, address, err := s.ecs.Run(service, nil)
	must(s.t, err)
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Log(task.Log(ecstask.MeshInit), task.Log(ecstask.Proxy(task)), task.Log(ecstask.HealthSync))
		}
	})
	s.awaitPassing(service.Name, task)
	return task, address
}

func (s *taskSite) awaitPassing(name string, task *taskrun.Task) {
	s.t.Helper()
	await(s.t, "a passing task of "+name, func() error {
		list, _, err := s.client.Health().Service(name, "", true, &api.QueryOptions{Filter: `Service.Meta["task-id"] == "` + task.ID + `"`})
		if err == nil && len(list) == 0 {
			err = fmt.Errorf("task %s does not pass", task.ID)
		}
		return err
	})
}

func (s *taskSite) awaitCall(address string) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	await(s.t, "a call", func() error {
		response, err := client.Get("http://" + address)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
}

// tokens returns the accessors of a task's tokens.
func (s *taskSite) tokens(task *taskrun.Task) (accessors []string) {
	list, _, err := s.client.ACL().TokenList(nil)
	must(s.t, err)
	for _, token := range list {
		if strings.Contains(token.Description, task.ID) {
			accessors = append(accessors, token.AccessorID)
		}
	}
	return accessors
}

func (s *taskSite) onlyToken(task *taskrun.Task) string {
	s.t.Helper()
	accessors := s.tokens(task)
	logins := strings.Count(task.Log(ecstask.Dataplane), "logged in") + strings.Count(task.Log(ecstask.HealthSync), "login success")
	if len(accessors) != 1 || logins > 0 {
		s.t.Fatalf("task %s has %d tokens and %d logins after that of mesh-init, want 1 and 0", task.ID, len(accessors), logins)
	}
	return accessors[0]
}

// awaitEnd waits for the end of a task, and checks that it has left no token.
func (s *taskSite) awaitEnd(task *taskrun.Task) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	select {
	case <-task.Done():
	case <-ctx.Done():
		s.t.Fatalf("task %s does not end", task.ID)
	}
	if left := s.tokens(task); len(left) > 0 {
		s.t.Errorf("SAFETY: the stopped task %s has left the tokens %q", task.ID, left)
	}
}
