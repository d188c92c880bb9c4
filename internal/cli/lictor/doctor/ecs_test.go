package doctor

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// intercept calls answer for each AWS request. Without an error code the local AWS responds.
func (s *testSite) intercept(answer func(action, body string) (code string)) *atomic.Int64 {
	target, err := url.Parse(s.aws.URL())
	if err != nil {
		s.t.Fatal(err)
	}
	var calls atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
		if code := answer(action, string(body)); code != "" {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"__type":%q,"message":"no"}`, code)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	s.t.Cleanup(server.Close)
	s.t.Setenv("AWS_ENDPOINT_URL", server.URL)
	return &calls
}

func TestDoctor_HealthyTasks(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	ended := func(code, reason string, exit int) func(*testSite) {
		return func(s *testSite) {
			id := s.tasks["api"].ID
			if err := s.aws.SetContainer(id, awslocal.Container{Name: "api", Desired: awslocal.Stopped, Known: awslocal.Stopped, ExitCode: exit}); err != nil {
				t.Fatal(err)
			}
			s.aws.BeginStop(id, reason, code)
			s.aws.StopTask(id)
		}
	}
	for _, m := range []misconfiguration{
		{name: "a role with another name than its service", define: []string{"-task-role", "arn:aws:iam::123456789012:role/consul-ecs/web-task"}, account: func(f *awslocal.Fixture) {
			role := f.Accounts[0].Roles[0]
			role.Name, role.ID = "web-task", "AROADEMO000000WEBTASK"
			role.Permissions = []awslocal.Permission{{Action: []string{"iam:GetRole"}, Resource: []string{"arn:aws:iam::123456789012:role/consul-ecs/web-task"}}}
			f.Accounts[0].Roles = append(f.Accounts[0].Roles, role)
		}},
		{name: "a service that was scaled to zero", then: ended("ServiceSchedulerInitiated", "Scaling activity initiated by (deployment ecs-svc/9223370526046489234)", 143)},
		{name: "a task stopped by a user", then: ended("UserInitiated", "Task stopped by user", 0)},
		{name: "a batch job that is complete", then: ended("EssentialContainerExited", "Essential container in task exited", 0)},
		{name: "servers with a name in private DNS", define: []string{"-server-addr", "https://server..internal"}}, // refused without a query
		{name: "a cluster that the credentials may not read", then: func(s *testSite) {
			if _, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: "zoo", Family: "lion", Region: ecsRegion}); err != nil {
				t.Fatal(err)
			}
			s.intercept(func(action, body string) string {
				if action == "ListTasks" && strings.Contains(body, "zoo") {
					return "AccessDeniedException"
				}
				return ""
			})
		}},
	} {
		t.Run(m.name, func(t *testing.T) {
			for _, args := range [][]string{{}, {"-role", "web"}} {
				m.args = args
				list, printed := newSite(t, server, &m).runDoctor()
				for _, f := range list {
					if f.Check != "autopilot" && (f.Severity == finding.Error || f.Severity == finding.Warning) {
						t.Errorf("%v: %+v", args, f)
					}
				}
				if !strings.Contains(printed, "the controller of ECS cluster prod is running") {
					t.Errorf("%v: %s", args, printed)
				}
			}
		})
	}
}

// Without permissions for ECS the roles of services are unknown.
func TestDoctor_WithoutPermissions(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{args: []string{"-role", "stock"}})
	s.intercept(func(action, _ string) string {
		if action != "" {
			return "AccessDeniedException"
		}
		return ""
	})
	list, _ := s.runDoctor()
	for _, f := range list {
		if f.Check != "autopilot" && (f.Severity == finding.Error || f.Severity == finding.Warning) {
			t.Errorf("%+v", f)
		}
	}
}

func TestDoctor_ManyServices(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	const tasks, services = 3000, 200
	m := misconfiguration{args: []string{"-role", "api"}, then: func(s *testSite) {
		var web struct{ TaskDefinition map[string]any }
		s.call("ecs", awsapi.ECS+"DescribeTaskDefinition", map[string]string{"taskDefinition": "web"}, &web)
		maps.DeleteFunc(web.TaskDefinition, func(name string, _ any) bool {
			return !slices.Contains([]string{"taskRoleArn", "executionRoleArn", "networkMode", "containerDefinitions", "volumes", "requiresCompatibilities", "cpu", "memory"}, name)
		})
		for i := range tasks {
			family := fmt.Sprintf("app-%d", i%services) // sorts before the controller
			if web.TaskDefinition["family"] = family; i < services {
				s.call("ecs", awsapi.ECS+"RegisterTaskDefinition", web.TaskDefinition, new(struct{}))
			}
			if _, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: family, Region: ecsRegion, Tags: meshTags}); err != nil {
				t.Fatal(err)
			}
		}
	}}
	s := newSite(t, server, &m)
	calls := s.intercept(func(string, string) string { return "" })
	list, _ := s.runDoctor()
	for _, f := range list {
		if f.Check != "autopilot" && (f.Severity == finding.Error || f.Severity == finding.Warning) {
			t.Errorf("%+v", f)
		}
	}
	if most := int64(2*(tasks/100+1) + services + 30); calls.Load() > most {
		t.Errorf("%d calls of AWS, want at most %d", calls.Load(), most)
	}
}
