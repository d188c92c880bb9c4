package leave

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// beginJob protects an old task of a service, as a worker does itself.
func (s *site) beginJob(name string) (end func()) {
	tasks := []string{s.read(name).oldTasks[0].TaskARN}
	s.call("UpdateTaskProtection", object{"tasks": tasks, "protectionEnabled": true, "expiresInMinutes": 2880}, &struct{}{})
	return func() {
		s.t.Helper()
		var read struct {
			ProtectedTasks []struct{ ProtectionEnabled bool }
		}
		s.call("GetTaskProtection", object{"tasks": tasks}, &read)
		if len(read.ProtectedTasks) != 1 || !read.ProtectedTasks[0].ProtectionEnabled {
			s.t.Fatalf("the task of %s has lost its own protection", name)
		}
		s.call("UpdateTaskProtection", object{"tasks": tasks, "protectionEnabled": false}, &struct{}{})
	}
}

func TestLeave_KeepsProtectionOfWorkers(t *testing.T) {
	for _, worker := range []string{"web", "db"} {
		t.Run(worker, func(t *testing.T) {
			s := newSite(t)
			s.chain()
			endJob := s.beginJob(worker)
			for _, flag := range []string{"", "", "-now"} {
				s.leave("", flag+" -yes -timeout 50ms mesh", 1, "timeout", "something else has protected 1 old task")
			}
			endJob()
			s.leave("", "-yes mesh", 0)
		})
	}
}

func TestLeave_ResumesBlockedDeployment(t *testing.T) {
	for _, test := range []struct {
		name              string
		denied, elsewhere bool
	}{
		{name: "same directory"},
		{name: "other directory", elsewhere: true},
		{name: "without GetTaskProtection", denied: true},
		{name: "other directory without GetTaskProtection", denied: true, elsewhere: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSite(t)
			s.chain()
			if test.denied {
				s.aws.SetFault("ecs:GetTaskProtection", awslocal.Fault{Status: 400, Code: "AccessDenied"})
			}
			s.leave("", "-plan mesh", 0)
			s.edit(webFile, `"image": "app"`, `"image": "hangs"`)
			s.leave("", "-yes -timeout 1ms mesh", 1, "timeout")
			testkit.Eventually(t, "protected tasks hold up api", func() bool {
				return strings.Contains(fmt.Sprint(s.state("api").Events), "under protection")
			})
			if test.elsewhere {
				s.must(os.RemoveAll("leave"))
			}

			s.leave("", "-plan mesh", 0)
			s.edit("leave/prod/web/web.2.json", "hangs", "app")
			s.leave("", "-yes mesh", 0)
			s.expectStopped("web web api api db db")
		})
	}
}

// The first run protects the old tasks but may not deploy, so a colleague with more permissions takes over.
func TestLeave_ResumesElsewhereBeforeDeployment(t *testing.T) {
	s := newSite(t)
	s.chain()
	s.aws.SetFault("ecs:RegisterTaskDefinition", awslocal.Fault{Status: 400, Code: "AccessDenied"})
	s.leave("", "-yes mesh", 1, "Protected from scale-in: 4 old tasks", "AccessDenied")

	s.aws.SetFault("ecs:RegisterTaskDefinition", awslocal.Fault{})
	s.must(os.RemoveAll("leave"))
	if output := s.leave("", "-plan mesh", 0); strings.Contains(output, "something else has protected") {
		t.Fatalf("the plan waits for the protection of the first run:\n%s", output)
	}
	s.leave("", "-yes mesh", 0)
	s.expectStopped("web web api api db db")
}

// The command is interrupted after AWS has carried out a request, and before the response. api and db call each other, and have no
// Service Connect.
func TestLeave_InterruptedAtEachRequest(t *testing.T) {
	tier.In(t, "release:seeds")
	for request, interrupted := int32(1), true; interrupted && !t.Failed(); request++ {
		interrupted = false
		t.Run(fmt.Sprint(request), func(t *testing.T) {
			s := newSite(t)
			for _, name := range []string{"api", "db", "web"} {
				s.create(name, nil, calls)
			}
			s.allow("web")
			s.writeNames(entry("api", 9090, "api"), entry("db", 9090, "db"))

			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var requests atomic.Int32
			var deployed []string // the service of each deployment
			s.intercept(func(_ string, response object) object {
				if updated, ok := response["service"].(object); ok {
					s.mu.Lock()
					defer s.mu.Unlock()
					deployed = append(deployed, fmt.Sprint(updated["serviceName"]))
				}
				if requests.Add(1) == request {
					interrupt()
				}
				return nil
			})
			const args = "-yes -service-connect shop mesh"
			runLeave(ctx, "", args)
			interrupted = ctx.Err() != nil
			s.leave("", args, 0)

			if got := s.stoppedOldTasks(); len(got) != 6 || got[0] != "web" || got[1] != "web" {
				t.Errorf("the old tasks have stopped in the order %q, want all, and those of web first", got)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			named := max(slices.Index(deployed, "api"), slices.Index(deployed, "db"))
			for _, name := range []string{"api", "db", "web"} {
				if !slices.Contains(deployed[named:], name) {
					t.Errorf("the deployments are %q, want one of %s after both names exist", deployed, name)
				}
			}
		})
	}
}
