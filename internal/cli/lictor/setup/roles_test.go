package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	demoRoles = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
	ecsARN    = "arn:aws:ecs:us-east-1:" + awslocal.DemoAccount + ":cluster/shop"
)

type (
	object   = map[string]any
	roleList = map[string][]string
)

// site is a real server with a local AWS.
type site struct {
	t       *testing.T
	aws     *awslocal.Server
	client  *api.Client
	iamDown atomic.Bool

	lastStderr strings.Builder // of exec
}

func newSite(t *testing.T, fixture awslocal.Fixture, configFiles ...string) *site {
	s := &site{t: t}
	var err error
	s.aws, err = awslocal.New(fixture, awslocal.Options{NoKeepAlive: true, Fault: func(service, _ string) awslocal.Fault {
		return awslocal.Fault{Cut: service == "iam" && s.iamDown.Load()}
	}})
	s.must(err)
	s.must(s.aws.Start(t.Context(), ""))
	t.Cleanup(func() { _ = s.aws.Close() })
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "CONSUL_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": s.aws.URL(), "AWS_ENDPOINT_URL_STS": s.aws.URL(), "AWS_ENDPOINT_URL_IAM": s.aws.URL(), "AWS_REGION": "us-east-1",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	server := localserver.Start(t, configFiles...)
	t.Setenv("CONSUL_HTTP_ADDR", server.URL())
	t.Setenv("CONSUL_HTTP_TOKEN", localserver.Management)
	t.Setenv("CONSUL_CACERT", server.Files.CA)
	s.client, err = new(lictor.Conn).Open(&command.Env{})
	s.must(err)
	return s
}

const planeToken = "0b7f5a52-6f0c-4a53-9a0e-3c1d2b4e5f60"

// newPlaneSite is newSite with a server that belongs to a control plane.
func newPlaneSite(t *testing.T, fixture awslocal.Fixture) *site {
	name := filepath.Join(t.TempDir(), "plane.hcl")
	if err := os.WriteFile(name, []byte(`acl { tokens { control_plane = "`+planeToken+`" } }`), 0o600); err != nil {
		t.Fatal(err)
	}
	return newSite(t, fixture, name)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// setup runs lictor setup, which must exit with 0, and returns its output.
func (s *site) setup(file object, flags ...string) string {
	s.t.Helper()
	text, err := json.Marshal(file)
	s.must(err)
	name := filepath.Join(s.t.TempDir(), "setup.json")
	s.must(os.WriteFile(name, text, 0o600))
	var out bytes.Buffer
	if code := command.Run(s.t.Context(), &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}, Command(), append(flags, name)); code != 0 {
		s.t.Fatalf("lictor setup %v exited with %d:\n%s", flags, code, &out)
	}
	return out.String()
}

// control runs the controller of the servers until it has stored its trust, which must differ from the previous one.
func (s *site) control(trust taskrole.Trust) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	c := controller.Embedded{
		ClusterARN: ecsARN, RolePath: "/plane/", NodeAddress: "127.0.0.1", Trust: controller.WithCluster(trust, ecsARN, "/plane/"),
		Client: s.client, Log: slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	running.Go(func() {
		defer cancel()
		if err := c.Run(ctx); err != nil {
			s.t.Error(err)
		}
	})
	for index := uint64(0); ; {
		methods, meta, err := s.client.ACL().AuthMethodList((&api.QueryOptions{WaitIndex: index}).WithContext(ctx))
		s.must(err)
		index = meta.LastIndex
		stored := aclsetup.TaskRoles{Owner: "control-plane", Trust: c.Trust}
		plan, err := stored.Plan(ctx, s.client, []api.ACLAuthMethod{{Name: aclsetup.DefaultServiceMethod}})
		if s.must(err); len(methods) > 0 && len(plan) == 0 {
			s.reportRound("controller", planeToken)
			return
		}
	}
}

// become makes the process a task with a role.
func (s *site) become(role string) {
	task, err := s.aws.StartTask(awslocal.TaskSpec{Role: role})
	s.must(err)
	s.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI)
}

// enableIssuer returns the issuer of web identity tokens for the account of a role.
func (s *site) enableIssuer(role string) string {
	s.become(role)
	cfg, err := config.LoadDefaultConfig(s.t.Context())
	s.must(err)
	out, err := iam.NewFromConfig(cfg).EnableOutboundWebIdentityFederation(s.t.Context(), &iam.EnableOutboundWebIdentityFederationInput{})
	s.must(err)
	return *out.IssuerIdentifier
}

// login logs in as a task does. It returns the namespace of the token and its sorted links, or else the error.
func (s *site) login(method, role, namespace string) (string, error) {
	s.t.Helper()
	s.become(role)
	var wanted authmethod.RequiredAudience
	_, err := s.client.Raw().Query("/v1/acl/login-audience/"+method, &wanted, nil)
	s.must(err)
	in := awsiam.BearerInput{IncludeEntity: true, ServerIDHeaderValue: wanted.ServerID}
	bearer, _, err := awsiam.NewLoginToken(s.t.Context(), in, wanted)
	s.must(err)
	token, _, err := s.client.ACL().Login(&api.ACLLoginParams{
		AuthMethod: method, BearerToken: bearer.Reveal(), Meta: map[string]string{taskrole.MetaNamespace: namespace},
	}, nil)
	if err != nil {
		return "", err
	}
	links := slices.Repeat([]string{"node"}, len(token.NodeIdentities))
	for _, id := range token.ServiceIdentities {
		links = append(links, id.ServiceName)
	}
	for _, role := range token.Roles {
		links = append(links, role.Name)
	}
	return grants(token.Namespace, links...), nil
}

func grants(namespace string, links ...string) string {
	return namespace + ": " + strings.Join(slices.Compact(slices.Sorted(slices.Values(links))), " ")
}

// wantLogin compares the result of a login with want, or looks for want in its error.
func (s *site) wantLogin(role, want string) {
	s.t.Helper()
	if got, err := s.login(aclsetup.DefaultServiceMethod, role, ""); got != want && !strings.Contains(fmt.Sprint(err), want) {
		s.t.Errorf("login of %s = %q, %v, want %q", role, got, err, want)
	}
}

func (s *site) iamCalls() int { return s.aws.Total(awslocal.Counter{Service: "iam"}).Calls }

func TestRoles_ListWithoutIAM(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	roles := roleList{demoRoles + "no-getrole": {"web"}}
	for i := range 499 {
		roles[fmt.Sprintf("%sa/long/path/of/a/team/%064d", demoRoles, i)] = []string{fmt.Sprint("service-", i), "worker.shop"}
	}
	s.iamDown.Store(true)
	s.setup(object{"roles": roles}, "-yes")
	s.setup(object{"roles": roles}, "-plan")
	snapshot, _, err := s.client.Snapshot().Save(nil)
	s.must(err)
	s.must(s.client.Snapshot().Restore(nil, snapshot))
	if s.wantLogin("no-getrole", "default: web"); s.iamCalls() > 0 {
		t.Errorf("%d calls to IAM, want none", s.iamCalls())
	}
	s.wantLogin("api", taskrole.ListAdvice)

	s.iamDown.Store(false)
	s.wantLogin("api", "is not trusted") // a list alone opens no path
	delete(roles, demoRoles+"no-getrole")
	if out := s.setup(object{"roles": roles}, "-yes"); strings.Count(out, "\n") != 3 || !strings.Contains(out, "no-getrole is removed") {
		t.Errorf("the plan should have only the removed role:\n%s", out)
	}
	s.wantLogin("no-getrole", "needs iam:GetRole on itself; to admit the role without either, list it")

	s.setup(object{"roles": roleList{}}, "-yes")
	method, _, err := s.client.ACL().AuthMethodRead(aclsetup.DefaultServiceMethod, nil)
	if s.must(err); method.Config[taskrole.ConfigKey] != nil {
		t.Errorf("Config = %v, want no %s", method.Config, taskrole.ConfigKey)
	}
}

func TestRoles_TwoOwners(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	s.control(taskrole.Trust{Roles: roleList{demoRoles + "outsider": {"a"}}})
	s.wantLogin("outsider", "default: a")

	// The controller removes a role while a plan waits for its confirmation.
	file, err := parseSetup([]byte(`accounts = ["123456789012"] token_ttl = "1h" roles = { "` + demoRoles + `untagged" = ["b"] }`))
	s.must(err)
	plan, err := file.resources().Plan(t.Context(), s.client)
	s.must(err)
	s.control(taskrole.Trust{Roles: roleList{demoRoles + "UNTAGGED": {"c"}}})
	s.must(aclsetup.Apply(t.Context(), plan, nil))
	s.wantLogin("outsider", "is not trusted")
	s.wantLogin("untagged", "default: b c")

	if out := s.setup(object{"roles": roleList{}}, "-yes"); !strings.Contains(out, "control-plane still lists it") {
		t.Errorf("the plan does not name the other list:\n%s", out)
	}
	s.wantLogin("api", "default: api") // without accounts the paths stay
	s.setup(object{"roles": roleList{}, "accounts": []string{}}, "-yes")
	s.wantLogin("api", "or use a role under the path /plane/")
	if out := s.setup(object{"roles": roleList{}}, "-destroy", "-yes"); !strings.Contains(out, "roles that control-plane admits") {
		t.Errorf("the plan to destroy does not name the other owner:\n%s", out)
	}
}

// acl:write in one namespace must not yield tokens of another.
func TestRoles_MethodInANamespace(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	_, _, err := s.client.Namespaces().Create(&api.Namespace{Name: "team"}, nil)
	s.must(err)
	method := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Trusted: []string{noRole}}.ServiceMethod()
	method.Config[taskrole.ConfigKey] = object{"team": taskrole.Trust{Roles: roleList{demoRoles + "api": {"api.shop"}}}}
	_, _, err = s.client.ACL().AuthMethodCreate(&method, &api.WriteOptions{Namespace: "team"})
	if !strings.Contains(fmt.Sprint(err), "TaskRoles may only name namespaces") {
		t.Errorf("AuthMethodCreate() = %v, want an error about namespaces", err)
	}
}

func TestRoles_ClusterName(t *testing.T) {
	tier.In(t, "ci:long")
	account := awslocal.Account{ID: awslocal.DemoAccount}
	for cluster, path := range map[string]string{"prod": "/", "staging": "/consul-ecs/"} {
		account.Roles = append(account.Roles, awslocal.Role{
			Name: cluster, Path: path, ID: fmt.Sprintf("AROA%017d", len(account.Roles)),
			Tags:        map[string]string{taskrole.TagCluster: cluster, taskrole.TagServiceName: "web"},
			Permissions: []awslocal.Permission{{Action: []string{"iam:GetRole"}, Resource: []string{"*"}}},
			Trust:       awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
		})
	}
	s := newPlaneSite(t, awslocal.Fixture{Accounts: []awslocal.Account{account}})
	named := func(cluster string) object { return object{"accounts": []string{account.ID}, "cluster": cluster} }
	step := func(file object, admitted string, lines ...string) string {
		t.Helper()
		out := s.setup(file, "-yes")
		s.setup(file, "-plan")
		for _, role := range account.Roles {
			if _, err := s.login(aclsetup.DefaultServiceMethod, role.Name, ""); (err == nil) != (role.Name == admitted) {
				t.Errorf("SAFETY: after %v, login of %s = %v, want only %q admitted", file, role.Name, err, admitted)
			}
		}
		for _, line := range lines {
			if !strings.Contains(out, line) {
				t.Errorf("the plan for %v lacks %q:\n%s", file, line, out)
			}
		}
		return out
	}
	const admits, denies = "admits roles tagged lictor.cluster=", "denies unlisted roles tagged lictor.cluster="
	step(named("prod"), "prod", admits+"prod")
	step(object{"roles": roleList{demoRoles + "n": {"n"}}}, "prod")
	step(object{"roles": roleList{}}, "prod", "denied unless its tags or its path admit it")
	step(named(""), "staging", denies+"prod", "admits roles under a trusted path that are tagged for any other cluster")
	step(named("prod"), "prod", "denies unlisted roles that are tagged for another cluster than prod")

	// The name changes while a plan waits for its confirmation.
	file, err := parseSetup([]byte(`roles = { "` + demoRoles + `n" = ["n"] }`))
	s.must(err)
	plan, err := file.resources().Plan(t.Context(), s.client)
	s.must(err)
	step(named("staging"), "staging", admits+"staging", denies+"prod, also under a trusted path")
	s.must(aclsetup.Apply(t.Context(), plan, nil))
	step(object{"roles": roleList{}}, "staging")
	step(object{"roles": roleList{}, "accounts": []string{}}, "", denies+"staging")

	step(named("prod"), "prod")
	s.control(taskrole.Trust{Cluster: "prod"})
	_, out, _ := strings.Cut(step(named(""), "prod"), aclsetup.DefaultServiceMethod) // the controller has no client method
	if out == "" || strings.Contains(out, "denies") || strings.Contains(out, "admits") {
		t.Errorf("the controller has the same name, so no login changes:\n%s", out)
	}
}
