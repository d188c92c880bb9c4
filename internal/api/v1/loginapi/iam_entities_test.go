package loginapi_test

import (
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	webRole = "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web"
	webID   = "AROADEMO000000000WEB1"
	taskID  = "0123456789abcdef0123456789abcdef"
	taskIP  = "127.0.0.7"
)

// taskCluster has a task with the role web, and an AWS whose responses a test changes.
type taskCluster struct {
	*webIdentityCluster
	entities *loginapi.IAMEntities
	iam      func(*http.Request) (*http.Response, error) // replaces IAM; may be nil
	rewrite  []string                                    // pairs of texts to replace in the responses of AWS
}

func newTaskCluster(t *testing.T) *taskCluster {
	c := &taskCluster{webIdentityCluster: newWebIdentityCluster(t, "iam:GetRole")}
	c.restart()
	c.trust(nil)
	c.Rule(authmethod.BindingRule{AuthMethod: "ecs", BindType: "service", BindName: "${entity_tags." + taskrole.TagServiceName + "}"})
	return c
}

// restart leaves only the replicated state.
func (c *taskCluster) restart() {
	c.entities = &loginapi.IAMEntities{Backend: c.Backend, Log: slog.New(slog.DiscardHandler)}
	c.Logins = &loginapi.Logins{Backend: c.Backend, Verifiers: &loginapi.Verifiers{Types: []authmethod.Type{&awsiam.Type{
		STSEndpoint: c.aws.URL(), IAMEndpoint: c.aws.URL(), Transport: c, Entities: c.entities,
	}}}}
}

// trust writes the auth method, which trusts the role's path unless changes say otherwise.
func (c *taskCluster) trust(changes map[string]any) {
	config := map[string]any{"BoundIAMPrincipalARNs": webRole, "EnableIAMEntityDetails": true, "IAMEntityTags": taskrole.TagServiceName}
	maps.Copy(config, changes)
	m := authmethod.Method{Name: "ecs", Type: "aws-iam", Scope: tenancy.Default, MaxTokenTTL: time.Hour, Config: config}
	c.Propose(fsm.AuthMethodSet{Method: m})
}

func (c *taskCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.iam != nil && strings.HasPrefix(r.Host, "iam") {
		return c.iam(r)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	text := strings.NewReplacer(c.rewrite...).Replace(strings.ReplaceAll(string(body), "/task<", "/"+taskID+"<"))
	res.Body = io.NopCloser(strings.NewReader(text))
	return res, err
}

func (c *taskCluster) failIAM(status int, contentType, code string) {
	c.iam = func(*http.Request) (*http.Response, error) {
		body := strings.NewReader("<ErrorResponse><Error><Code>" + code + "</Code></Error></ErrorResponse>")
		return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {contentType}}, Body: io.NopCloser(body)}, nil
	}
}

func (c *taskCluster) stopIAM() {
	c.failIAM(http.StatusServiceUnavailable, "text/xml", "ServiceUnavailable")
}

func (c *taskCluster) logIn(method, source string) (*acl.Token, error) {
	c.T.Setenv("AWS_ENDPOINT_URL_STS", c.aws.URL())
	keys := apitest.Must(c.task.Credentials.Retrieve(apitest.Ctx))(c.T)
	bearer := apitest.Must(awsiam.NewBearerToken(apitest.Ctx, awsiam.BearerInput{
		Region: "us-east-1", IncludeEntity: true,
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.SessionToken),
	}))(c.T)
	return c.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
		Scope: tenancy.Default, AuthMethod: method, BearerToken: bearer, Source: source,
		Meta: map[string]string{"consul.hashicorp.com/task-id": taskID},
	})
}

func (c *taskCluster) wantLogin(admitted bool) {
	c.T.Helper()
	if _, err := c.logIn("ecs", taskIP); (err == nil) != admitted {
		c.T.Fatalf("SAFETY: Login() = %v, want a token: %t", err, admitted)
	}
}

// changeStored edits the stored response about the role.
func (c *taskCluster) changeStored(change func(*authmethod.IAMEntity)) {
	stored := *c.entities.Last("arn:aws:iam::" + awslocal.DemoAccount + ":role/web")
	change(&stored)
	c.Propose(fsm.IAMEntitySet{Entity: authmethod.IAMEntity{Key: stored.Key, Denied: true, Time: stored.Time}})
	c.Propose(fsm.IAMEntitySet{Entity: stored})
}

func TestLogin_IAMDown(t *testing.T) {
	tier.In(t, "ci:long")
	age := func(d time.Duration) func(*taskCluster) {
		return func(c *taskCluster) { c.changeStored(func(e *authmethod.IAMEntity) { e.Time = e.Time.Add(-d) }) }
	}
	deny := func(c *taskCluster) {
		c.failIAM(http.StatusForbidden, "text/xml", "AccessDenied")
		c.wantLogin(false)
		c.iam = nil
	}
	for _, tc := range []struct {
		name     string
		before   func(*taskCluster) // IAM then responds with 503, unless this has replaced it
		admitted bool
	}{
		{"server error", func(*taskCluster) {}, true},
		{"no connection", func(c *taskCluster) { c.iam = func(*http.Request) (*http.Response, error) { return nil, io.EOF } }, true},
		{"six days later", age(6 * 24 * time.Hour), true},
		{"seven days later", age(7 * 24 * time.Hour), false},
		{"a login has refreshed the response", func(c *taskCluster) { age(8 * 24 * time.Hour)(c); c.wantLogin(true) }, true},
		{"throttling", func(c *taskCluster) { c.failIAM(http.StatusBadRequest, "text/xml", "Throttling") }, false},
		{"a denial that is not XML", func(c *taskCluster) { c.failIAM(http.StatusForbidden, "text/html", "") }, false},
		{"an odd response", func(c *taskCluster) { c.failIAM(http.StatusOK, "text/xml", "") }, false},
		{"after a denial", deny, false},
		{"after the end of a denial", func(c *taskCluster) { deny(c); c.wantLogin(true) }, true},
		{"untagged", func(c *taskCluster) { c.rewrite = []string{taskrole.TagServiceName, "other"}; c.wantLogin(false) }, false},
		{"a new role with the name", func(c *taskCluster) { c.rewrite = []string{webID, "AROADEMO000000000WEB2"} }, false},
		{"no longer trusted", func(c *taskCluster) { c.trust(map[string]any{"BoundIAMPrincipalARNs": webRole + "2"}) }, false},
		{"another host", func(c *taskCluster) {
			c.changeStored(func(e *authmethod.IAMEntity) { e.Host = "iam-fips.amazonaws.com" })
		}, false},
		{"a method's own endpoint", func(c *taskCluster) { c.trust(map[string]any{"IAMEndpoint": c.aws.URL()}) }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newTaskCluster(t)
			index := c.Raft.Index
			c.wantLogin(true)
			c.wantLogin(true)
			if got := c.Raft.Index - index; got != 2 {
				t.Errorf("two logins wrote %d raft entries, want 2", got)
			}
			tc.before(c)
			if c.iam == nil {
				c.stopIAM()
			}
			c.restart()
			index = c.Raft.Index
			c.wantLogin(tc.admitted)
			if tc.admitted && c.entities.LastFallback().IsZero() {
				t.Error("LastFallback() is zero")
			}
			if last := c.entities.Last("arn:aws:iam::" + awslocal.DemoAccount + ":role/web"); last.ModifyIndex > index {
				t.Errorf("a login without IAM has stored %+v", last)
			}
		})
	}
}
