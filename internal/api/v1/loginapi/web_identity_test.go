package loginapi_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// webIdentityCluster is a cluster for logins with tokens signed by a local AWS.
type webIdentityCluster struct {
	*apitest.World
	aws    *awslocal.Server
	issuer string
	task   aws.Config // credentials of the role web
}

// newWebIdentityCluster allows the role web all of STS, and further actions.
func newWebIdentityCluster(t testing.TB, actions ...string) *webIdentityCluster {
	t.Helper()
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
			_ = os.Unsetenv(name)
		}
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	f := awslocal.Demo()
	f.Accounts[0].Roles[0].Permissions = []awslocal.Permission{{Action: append(actions, "sts:*"), Resource: []string{"*"}}}
	s := &webIdentityCluster{World: apitest.NewWorld(t)}
	var err error
	if s.aws, err = awslocal.New(f, awslocal.Options{}); err == nil {
		err = s.aws.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.aws.Close() })
	operator := s.config(t, credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""))
	out := apitest.Must(iam.NewFromConfig(operator).EnableOutboundWebIdentityFederation(t.Context(), &iam.EnableOutboundWebIdentityFederationInput{}))(t)
	s.issuer = aws.ToString(out.IssuerIdentifier)
	role := apitest.Must(sts.NewFromConfig(operator).AssumeRole(t.Context(), &sts.AssumeRoleInput{
		RoleArn: aws.String("arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web"), RoleSessionName: aws.String("task"),
	}))(t).Credentials
	s.task = s.config(t, credentials.NewStaticCredentialsProvider(*role.AccessKeyId, *role.SecretAccessKey, *role.SessionToken))

	s.Clock = time.Now()
	verifiers := &loginapi.Verifiers{Types: []authmethod.Type{&awsiam.Type{
		STSEndpoint: s.aws.URL(), IAMEndpoint: s.aws.URL(), Cluster: func() string { return "11111111-2222-3333-4444-555555555555.consul" },
	}}}
	s.Methods.Verifiers, s.Rules.Verifiers, s.Logins.Verifiers = verifiers, verifiers, verifiers
	return s
}

func (s *webIdentityCluster) config(t testing.TB, keys aws.CredentialsProvider) aws.Config {
	t.Helper()
	return apitest.Must(config.LoadDefaultConfig(t.Context(), config.WithRegion("us-east-1"), config.WithBaseEndpoint(s.aws.URL()), config.WithCredentialsProvider(keys)))(t)
}

// method creates the auth method ecs with the given rules.
func (s *webIdentityCluster) method(t testing.TB, rules ...authmethod.BindingRule) {
	t.Helper()
	apitest.Must(s.Methods.Set(apitest.Ctx, s.Root, "", authmethod.Method{Name: "ecs", Type: "aws-iam", Scope: tenancy.Default, Config: map[string]any{
		"BoundIAMPrincipalARNs": "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/*", "EnableIAMEntityDetails": true,
		"IAMEntityTags": []any{"consul.hashicorp.com.service-name", "team"}, "LeaseMetaKey": "task", "WebIdentityIssuers": s.issuer,
	}}, nil))(t)
	for _, r := range rules {
		r.AuthMethod = "ecs"
		s.Rule(r)
	}
}

// token requests a signed token from the local AWS with request tags.
func (s *webIdentityCluster) token(t *testing.T, tags ...types.Tag) logging.Secret {
	t.Helper()
	audience := apitest.Must(s.Logins.Audience(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "ecs"}))(t).Audience
	if audience == "" {
		audience = "lictor:11111111-2222-3333-4444-555555555555.consul"
	}
	out := apitest.Must(sts.NewFromConfig(s.task).GetWebIdentityToken(t.Context(), &sts.GetWebIdentityTokenInput{
		Audience: []string{audience}, SigningAlgorithm: aws.String("ES384"), Tags: tags,
	}))(t)
	return logging.Secret(aws.ToString(out.WebIdentityToken))
}

func (s *webIdentityCluster) login(bearer logging.Secret, task string) (string, error) {
	token, err := s.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
		Scope: tenancy.Default, AuthMethod: "ecs", BearerToken: bearer, Meta: map[string]string{"task": task},
	})
	if err != nil {
		return "", err
	}
	return token.AccessorID, nil
}

var byTag = authmethod.BindingRule{BindType: "service", BindName: "${entity_tags.consul.hashicorp.com.service-name}"}

func TestWebIdentity_SingleUse(t *testing.T) {
	s := newWebIdentityCluster(t)
	s.method(t, byTag)
	token := s.token(t)
	first, err := s.login(token, "t1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.login(token, "t1"); err == nil || !strings.HasSuffix(err.Error(), "bearer token was used before") {
		t.Errorf("the second time: %v", err)
	}
	if again, err := s.login(s.token(t), "t1"); err != nil || again == first {
		t.Errorf("another process of the same task: accessor %s, %v; the first has %s", again, err, first)
	}
	if other, err := s.login(s.token(t), "t2"); err != nil || other == first {
		t.Errorf("another task: accessor %s, %v", other, err)
	}
	if n := s.aws.Total(awslocal.Counter{Service: "sts", Action: "GetCallerIdentity"}).Calls + s.aws.Total(awslocal.Counter{Service: "iam", Action: "GetRole"}).Calls; n > 0 {
		t.Errorf("%d calls asked who logs in", n)
	}
}

// Request tags in the token grant nothing, even if the role lacks the tag.
func TestWebIdentity_RequestTags(t *testing.T) {
	s := newWebIdentityCluster(t)
	s.method(t, authmethod.BindingRule{BindType: "service", BindName: "platform", Selector: `entity_tags.team == "platform"`}, byTag)
	made := []types.Tag{{Key: aws.String("team"), Value: aws.String("platform")}, {Key: aws.String("consul.hashicorp.com.service-name"), Value: aws.String("db")}}
	token := apitest.Must(s.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "ecs", BearerToken: s.token(t, made...)}))(t)
	if len(token.ServiceIdentities) != 1 || token.ServiceIdentities[0].ServiceName != "web" {
		t.Errorf("got %+v", token.ServiceIdentities)
	}
	s.Rule(authmethod.BindingRule{AuthMethod: "ecs", BindType: "service", BindName: "${entity_tags.team}"})
	if _, err := s.login(s.token(t, made...), "t1"); err == nil ||
		!strings.Contains(err.Error(), `invalid bind name: "": role web has no tag team`) {
		t.Errorf("a rule that needs a tag which the role has not: %v", err)
	}
}

// Rules that need attributes missing in the token deny the login, even if the selector would match a missing attribute.
func TestWebIdentity_MissingAttributes(t *testing.T) {
	for name, rule := range map[string]authmethod.BindingRule{
		"the name of the session":   {BindType: "node", BindName: "${session_name}"},
		"another session than one":  {BindType: "service", BindName: "x", Selector: `session_name != "banned"`},
		"another role than one was": {BindType: "service", BindName: "x", Selector: `entity_name == "api" or entity_id != "AROABANNED"`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWebIdentityCluster(t)
			s.method(t, byTag, rule)
			wanted, err := s.Logins.Audience(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "ecs"})
			if err != nil || wanted.Audience != "" || wanted.Reason == "" {
				t.Errorf("who wants to log in is told %+v, %v", wanted, err)
			}
			if _, err := s.login(s.token(t), "t1"); errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), "does not provide") {
				t.Errorf("got %v", err)
			}
		})
	}
}
