package doctor

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/v1/reviewapi"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/auth/oidc"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/localserver"
)

const (
	day      = 24 * time.Hour
	inShop   = "?partition=east&ns=shop"
	demoRole = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
)

var shop = tenancy.Scope{Partition: "east", Namespace: "shop"}

type object = map[string]any

// secureSite is a cluster, 200 days old, that meets all requirements. It has the real routes and state, and a task in the local AWS.
// Its objects are outside the default partition and namespace.
type secureSite struct {
	*testSite
	*routestest.World
	settings  reviewapi.Settings
	emergency acl.Token
}

func newSecureSite(t *testing.T) *secureSite {
	t.Helper()
	s := &secureSite{testSite: &testSite{t: t, server: &localserver.Server{}}, World: routestest.NewWorld(t)}
	s.settings = reviewapi.Settings{
		ACLs: true, DefaultDeny: true, DownPolicyDenies: true, NoDefaultToken: true, VerifyIncoming: true, VerifyOutgoing: true,
		VerifyServerHostname: true, NoPlainHTTP: true, NoPlainGRPC: true, GossipKey: true, GossipVerified: true, AuditsWrites: true,
		IntentionsDeny: true, OwnTokens: []string{routestest.ManagementAccessor}, AuditSinks: map[string]audit.Health{"file": {}},
	}
	s.API.Review.Settings = func() reviewapi.Settings { return s.settings }
	s.API.Backend.Resolver.Used = s.API.Review.Recorder.Note
	s.API.Logins.AuthMethods.Verifiers.Types = []authmethod.Type{&awsiam.Type{}, &oidc.JWT{}}
	fixture := awslocal.Demo()
	for i := range fixture.Accounts[0].Roles {
		if role := &fixture.Accounts[0].Roles[i]; role.Name != "outsider" {
			role.Trust.AWS = nil
		} else {
			role.Permissions = []awslocal.Permission{{Action: []string{"ecs:DescribeTask*"}, Resource: []string{"*"}}}
		}
	}
	var err error
	if s.aws, err = awslocal.New(fixture, awslocal.Options{}); err == nil {
		err = s.aws.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.aws.Close() })
	server := httptest.NewServer(s.Handler)
	t.Cleanup(server.Close)
	s.setOperator()
	t.Setenv("CONSUL_HTTP_ADDR", server.URL)
	s.logInWith(acl.ViewerRules())

	s.put("/v1/partition", object{"Name": "east"})
	s.put("/v1/namespace?partition=east", object{"Name": "shop"})
	s.propose(fsm.TokenUsesRecord{Now: time.Now().Add(-200 * day)})
	s.emergency = s.managementToken(200 * day)
	s.settings.ManagementToken = s.emergency.AccessorID
	s.root(ca.KMSProvider, `{"key_id":"alias/mesh"}`)
	s.method("1h", nil)
	s.entry("service-intentions", "web", object{"Sources": []object{{"Name": "api", "Action": "allow"}, {"Name": "*", "Action": "deny"}}})
	s.taskToken(`service_prefix "" { policy = "read" }`, time.Hour)
	s.deploy(service{name: "web", role: "web"})
	return s
}

func (s *secureSite) put(target string, body object) (created struct{ ID, SecretID string }) {
	s.t.Helper()
	text, _ := json.Marshal(body)
	var response json.RawMessage
	s.Must("PUT", target, string(text), &response)
	_ = json.Unmarshal(response, &created) // some routes return true
	return created
}

func (s *secureSite) propose(cmd fsm.Command) {
	s.t.Helper()
	if _, err := s.Raft.Propose(s.t.Context(), cmd); err != nil {
		s.t.Fatal(err)
	}
}

// write changes the state directly.
func (s *secureSite) write(change func(*state.Tx) error) {
	s.t.Helper()
	s.Raft.Index++
	tx := s.Saved.Store.Write(s.Raft.Index)
	defer tx.Commit()
	if err := change(tx); err != nil {
		s.t.Fatal(err)
	}
}

func (s *secureSite) policy(query, rules string) []acl.Link {
	return []acl.Link{{ID: s.put("/v1/acl/policy"+query, object{"Name": uuid.New(), "Rules": rules}).ID}}
}

func (s *secureSite) logInWith(rules string) {
	s.t.Setenv("CONSUL_HTTP_TOKEN", s.put("/v1/acl/token", object{"Policies": s.policy("", rules), "ExpirationTTL": "1h"}).SecretID)
}

// token stores a token of an age. It has no expiry if left is 0.
func (s *secureSite) token(t acl.Token, age, left time.Duration) acl.Token {
	t.AccessorID, t.SecretID, t.CreateTime = uuid.New(), logging.Secret(uuid.New()), time.Now().Add(-age)
	if end := time.Now().Add(left); left != 0 {
		t.ExpirationTime = &end
	}
	s.write(func(tx *state.Tx) error { return tx.PutToken(t) })
	return t
}

func (s *secureSite) managementToken(age time.Duration) acl.Token {
	links := []acl.Link{{ID: acl.GlobalManagementID}}
	return s.token(acl.Token{Scope: tenancy.Default, Description: acl.ManagementDescription, Policies: links}, age, 0)
}

func (s *secureSite) taskToken(rules string, left time.Duration) {
	s.token(acl.Token{
		Scope: shop.PartitionRoot(), AuthMethod: "tasks", Description: `token created via login: {"consul.hashicorp.com/task-id":"0123"}`,
		Policies: s.policy("?partition=east", rules), ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}},
	}, 0, left)
}

func (s *secureSite) root(provider string, settings logging.Secret) {
	s.write(func(tx *state.Tx) error {
		return tx.PutCARoot(ca.Root{ID: "root", TrustDomain: "a.consul", Active: true, Provider: provider, ProviderSettings: settings})
	})
}

// method adds an auth method that is strict, except for changes.
func (s *secureSite) method(ttl string, changes object) {
	config := object{
		"BoundIAMPrincipalArns": []string{shortTaskARN}, "EnableIAMEntityDetails": true, "ServerIDHeaderValue": "a.lictor",
		"SingleUseTokens": true,
	}
	maps.Copy(config, changes)
	s.put("/v1/acl/auth-method"+inShop, object{"Name": uuid.New(), "Type": "aws-iam", "MaxTokenTTL": ttl, "Config": config})
}

// createRole creates a role under the trusted path, which principal may assume.
func (s *secureSite) createRole(name string, principal object) {
	s.t.Helper()
	config, err := awsconfig.LoadDefaultConfig(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	statement := object{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}
	trust, _ := json.Marshal(object{"Version": "2012-10-17", "Statement": statement})
	input := &iam.CreateRoleInput{RoleName: &name, Path: new("/consul-ecs/"), AssumeRolePolicyDocument: new(string(trust))}
	if _, err := iam.NewFromConfig(config).CreateRole(s.t.Context(), input); err != nil {
		s.t.Fatal(err)
	}
}

func (s *secureSite) entry(kind, name string, fields object) {
	query := inShop
	if fields["Kind"], fields["Name"] = kind, name; !strings.HasPrefix(kind, "service-") || fields["Namespace"] != nil {
		query = "?partition=east"
	}
	s.put("/v1/config"+query, fields)
}

// service is a service at port 9090, with its differences from a secure one.
type service struct {
	name, role string // default: api
	env, proxy object
	secrets    []object
	open       []int               // ports in the security group, besides the proxy's
	arn        func(string) string // changes the registered ARN
	beside     string              // the name of a second container
}

func (s *secureSite) deploy(svc service) {
	s.t.Helper()
	name, role := cmp.Or(svc.name, "api"), cmp.Or(svc.role, "api")
	env := object{"CONSUL_HTTP_ADDR": "https://127.0.0.1:8501", "CONSUL_ECS_PORT": "9090"}
	maps.Copy(env, svc.env)
	var variables []object
	for key, value := range env {
		variables = append(variables, object{"name": key, "value": value})
	}
	s.call("ecs", awsapi.ECS+"RegisterTaskDefinition", object{
		"family": name, "taskRoleArn": demoRole + role, "executionRoleArn": demoRole + "execution", "networkMode": "awsvpc",
		"containerDefinitions": []object{
			{
				"name": "consul-ecs", "image": "consul-ecs:1", "memory": 64, "command": []string{"sidecar"}, "environment": variables,
				"secrets": svc.secrets,
			},
		},
	}, new(any))
	spec := awslocal.TaskSpec{Role: role, Cluster: ecsCluster, Family: name, Region: ecsRegion}
	if svc.beside != "" {
		spec.Containers = []string{"consul-ecs", svc.beside}
	}
	task, err := s.aws.StartTask(spec)
	if err != nil {
		s.t.Fatal(err)
	}
	if s.aws.SetSecurityGroups(task.ID, s.group(name, append(svc.open, 20000)...)); svc.arn != nil {
		task.ARN = svc.arn(task.ARN)
	}
	proxy := object{"DestinationServiceName": name, "LocalServicePort": 9090}
	maps.Copy(proxy, svc.proxy)
	s.put("/v1/catalog/register"+inShop, object{"Node": "prod", "Address": "127.0.0.1", "Service": object{
		"Kind": "connect-proxy", "Service": name + "-sidecar-proxy", "Port": 20000, "Meta": object{"task-arn": task.ARN}, "Proxy": proxy,
	}})
}

// overrides adds an override of the sidecar to the responses of the local ECS, which has none.
func overrides(fields object) mutation {
	return func(s *secureSite) {
		fields["name"] = "consul-ecs"
		target, _ := url.Parse(s.aws.URL())
		proxy := httputil.NewSingleHostReverseProxy(target)
		proxy.ModifyResponse = func(res *http.Response) error {
			defer res.Body.Close()
			var body object
			err := json.NewDecoder(res.Body).Decode(&body)
			tasks, _ := body["tasks"].([]any)
			for _, task := range tasks {
				task.(object)["overrides"] = object{"containerOverrides": []object{fields}}
			}
			text, _ := json.Marshal(body)
			res.Header.Del("Content-Length")
			res.Body = io.NopCloser(bytes.NewReader(text))
			return err
		}
		server := httptest.NewServer(proxy)
		s.t.Cleanup(server.Close)
		s.t.Setenv("AWS_ENDPOINT_URL_ECS", server.URL)
	}
}

// binds adds a method for tasks with a binding rule, and a policy and a role "extra" with rules.
func binds(bindType, name, selector, rules string) mutation {
	return func(s *secureSite) {
		p := s.put("/v1/acl/policy", object{"Name": "extra", "Rules": rules})
		s.put("/v1/acl/role", object{"Name": "extra", "Policies": []acl.Link{{ID: p.ID}}})
		s.put("/v1/acl/auth-method", object{"Name": "new", "Type": "aws-iam", "MaxTokenTTL": "1h", "Config": object{
			"BoundIAMPrincipalArns": []string{demoRole + "web"}, "ServerIDHeaderValue": "a.lictor", "SingleUseTokens": true,
		}})
		s.put("/v1/acl/binding-rule", object{"AuthMethod": "new", "BindType": "service", "BindName": "${entity_name}"})
		s.put("/v1/acl/binding-rule", object{"AuthMethod": "new", "BindType": bindType, "BindName": name, "Selector": selector})
	}
}

func (s *secureSite) exec(commands []*command.Command, args ...string) (code int, stdout, stderr string) {
	var out, complaints bytes.Buffer
	env := &command.Env{Out: &out, Err: &complaints, Getenv: os.Getenv}
	code = command.Run(s.t.Context(), env, &command.Command{Name: "test", Sub: commands}, args)
	return code, out.String(), complaints.String()
}

// byHand are the lines that the site accepts, since setup has not written its objects. Package setup tests them with real logins.
var byHand = []review.ID{review.SetupDrift, review.StaticTokens, review.LoginTokens}

func (s *secureSite) doctor(args ...string) (code int, stdout, stderr string) {
	for _, id := range byHand {
		args = append(args, "-accept", string(id))
	}
	return s.exec([]*command.Command{Command()}, append([]string{"doctor", "-security"}, args...)...)
}

// want checks the exit code, that the lines with ids have a status, and that all others are met or byHand.
func (s *secureSite) want(status review.Status, ids []review.ID, args ...string) review.Lines {
	s.t.Helper()
	code, out, complaints := s.doctor(append(args, "-format", "json")...)
	var output struct {
		Status review.Status
		Lines  review.Lines
	}
	if err := json.Unmarshal([]byte(out), &output); err != nil || len(output.Lines) != len(review.Requirements()) {
		s.t.Fatalf("doctor -security printed %q and %q, want all lines", out, complaints)
	}
	if status == review.Met {
		status = review.Accepted
	}
	if want := map[review.Status]int{review.NotMet: 1, review.NotChecked: 2}[status]; code != want || output.Status != status {
		s.t.Errorf("doctor -security = %d, %s, want %d, %s", code, output.Status, want, status)
	}
	for _, l := range output.Lines {
		want := review.Met
		if slices.Contains(byHand, l.ID) {
			want = review.Accepted
		} else if slices.Contains(ids, l.ID) {
			want = status
		}
		for _, f := range l.Findings {
			if f.Code.Definition().Severity == "" || regexp.MustCompile(`[^$]\{[a-z_]+\}`).MatchString(f.What+f.Fix+f.Command) {
				s.t.Errorf("%s has %+v, want a code with a row, and no placeholder", l.ID, f)
			}
		}
		if l.Status != want {
			s.t.Errorf("%s is %s, want %s: %+v", l.ID, l.Status, want, l.Findings)
		}
	}
	if strings.Contains(out, secretOfTask) || strings.Contains(out, s.emergency.SecretID.Reveal()) {
		s.t.Errorf("the review has a secret: %s", out)
	}
	return output.Lines
}
