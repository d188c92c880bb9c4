package controller

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// settle runs enough rounds to remove a former path, and returns the error of the last.
func (s *site) settle(controllers ...*controller) (err error) {
	for range formerPathDelay + 1 {
		for _, c := range controllers {
			err = c.round(s.Context())
		}
	}
	return err
}

func (s *site) atPath(kind controllerKind, path string) *controller {
	set := firstAccount(kind)
	set.path = path
	return s.newController(set, nil)
}

// runTask logs in as a task of prod-web, and registers it.
func (s *site) runTask() (stop func()) {
	task, err := s.aws.StartTask(awslocal.TaskSpec{Role: roleARN(accounts[0], "first/prod-web")})
	s.must(err)
	signer := s.signers[roleARN(accounts[0], "prod-web")]
	config := *signer.Config
	config.Credentials = aws.NewCredentialsCache(endpointcreds.New(task.CredentialsURI))
	signer.Config, signer.Self = &config, nil
	bearer, err := awsiam.NewBearerToken(s.Context(), signer)
	s.must(err)
	meta := map[string]string{aclsetup.MetaTask: task.ID}
	s.must(s.admin.ACL().Login(&api.ACLLoginParams{AuthMethod: serviceMethod, BearerToken: bearer.Reveal(), Meta: meta}, nil))
	s.must(s.admin.Catalog().Register(&api.CatalogRegistration{Node: "tasks", Address: "127.0.0.1", Service: &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: task.ID, Service: "prod-web-sidecar-proxy", Port: 1,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "prod-web"},
		Meta:  map[string]string{"task-id": task.ID, "task-arn": task.ARN},
	}}, nil))
	return func() { s.must(s.admin.Catalog().Deregister(&api.CatalogDeregistration{Node: "tasks"}, nil)) }
}

func TestFormerPath_WaitsForRunningTasks(t *testing.T) {
	tier.In(t, "ci:long")
	for _, kind := range []controllerKind{builtIn, withToken, withAgents} {
		s := newSite(t, "")
		s.must(s.settle(s.atPath(kind, "first")))
		s.editMethod(func(config map[string]any) {
			config["BoundIAMPrincipalARNs"] = append(config["BoundIAMPrincipalARNs"].([]any), roleARN(accounts[0], "untrusted/*"))
		})
		stop := s.runTask()

		c := s.atPath(kind, "second")
		if got := fmt.Sprint(s.settle(c)); !strings.Contains(got, "first/* is still trusted") || !strings.Contains(got, "prod-web") {
			t.Errorf("%s: round() = %s, want the path and its task", kind, got)
		}
		s.wantLogin("dev-web", "token, service dev-web")

		stop()
		s.must(s.settle(s.atPath(kind, "second")))
		s.wantLogin("dev-web", "")
		s.wantLogin("prod-other", "token, service prod-other")
		s.wantLogin("prod-tagged", "token, service prod-tagged")
		if s.logsInAsAgent("dev-web") {
			t.Errorf("SAFETY: %s: a client agent logs in under the former path", kind)
		}

		s.must(s.settle(s.atPath(kind, "first")))
		s.wantLogin("dev-web", "token, service dev-web")
	}
}

func TestFormerPath_OtherControllers(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	s.must(s.settle(s.atPath(withToken, "first"), s.atPath(builtIn, "first")))

	t.Log("the other controller is down")
	s.must(s.settle(s.atPath(withToken, "second")))
	s.wantLogin("dev-web", "token, service dev-web")

	t.Log("a deployment runs both revisions")
	former, next := s.atPath(builtIn, "first"), s.atPath(builtIn, "untrusted")
	for range 4 {
		for _, c := range []*controller{next, former} {
			s.must(c.round(t.Context()))
			s.wantLogin("dev-web", "token, service dev-web")
			s.wantLogin("prod-tagged", "token, service prod-tagged")
		}
	}

	t.Log("the servers do not list the running tasks")
	working := next.consul
	next.consul = s.client(localserver.Management, func(r *http.Request) error {
		if r.URL.Path == "/v1/acl/login-tasks" {
			return errors.New("unavailable")
		}
		return nil
	})
	if s.settle(next) == nil {
		t.Error("round() = nil, want an error")
	}
	s.wantLogin("dev-web", "token, service dev-web")

	next.consul = working
	s.must(s.settle(next))
	s.wantLogin("dev-web", "")
	s.wantLogin("prod-other", "token, service prod-other")
}

func TestFormerPath_CrashAtEachWrite(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	for writes, crashed := 0, true; crashed; writes++ {
		for _, path := range []string{"first", "second"} { // a rollback, and a restart
			s.must(s.settle(s.atPath(builtIn, "first")))
			s.writesLeft = writes
			crashed = s.settle(s.atPath(builtIn, "second")) != nil
			s.writesLeft = -1
			s.must(s.settle(s.atPath(builtIn, path)))
			if got := fmt.Sprint(s.method().Config["BoundIAMPrincipalARNs"]); got != "["+roleARN(accounts[0], path+"/*")+"]" {
				t.Fatalf("SAFETY: after a crash at write %d, the trusted paths are %s, want only %s", writes, got, path)
			}
		}
	}
}

// lictor setup and Consul's guide give their path to both auth methods.
func TestFormerPath_OfAnAdminToo(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	s.createMethod("first/*", "")
	tasks := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Trusted: []string{roleARN(accounts[0], "first/*")}}
	s.must(s.admin.ACL().AuthMethodCreate(new(tasks.ClientMethod()), nil))
	s.must(s.settle(s.atPath(builtIn, "first")))
	s.must(s.settle(s.atPath(builtIn, "second")))
	s.wantLogin("dev-web", "token, service dev-web")
}
