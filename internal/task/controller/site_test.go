package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/test/support/localserver"
)

const (
	serviceMethod = aclsetup.DefaultServiceMethod
	planeID       = "prod.lictor"
)

var accounts = []string{"123456789012", "222222222222"}

// iamRole is a task role that each account has.
type iamRole struct {
	name, path string
	// A role with a path has the tag of a service, one with gateway that of a mesh gateway too, and one with tagged that of the cluster.
	gateway, tagged bool
}

var iamRoles = []iamRole{
	{name: "prod-web", path: "/first/"},
	{name: "dev-web", path: "/first/"},
	{name: "prod-other", path: "/second/"},
	{name: "prod-gateway", path: "/first/", gateway: true},
	{name: "dev-gateway", path: "/first/", gateway: true},
	{name: "prod-tagged", path: "/untrusted/", tagged: true},
	{name: "prod-listed", path: "/"},
	{name: "dev-listed", path: "/"},
}

func roleARN(account, name string) string { return "arn:aws:iam::" + account + ":role/" + name }

func (r iamRole) in(account string) awslocal.Role {
	role := awslocal.DemoServiceRole(r.name+account, r.name)
	role.Name = r.name
	role.Path = r.path
	role.Permissions[0].Resource = []string{"*"}
	role.Trust.AWS = nil
	if r.gateway {
		role.Tags[taskrole.TagGatewayKind] = "mesh-gateway"
	}
	if r.tagged {
		role.Tags[taskrole.TagCluster] = "prod"
	}
	if r.path == "/" {
		role.Tags = nil
	}
	return role
}

// site is a server with TLS and ACLs, and two AWS accounts whose tasks log in to one partition.
type site struct {
	*testing.T
	partition string
	aws       *awslocal.Server
	server    *localserver.Server
	admin     *api.Client
	signers   map[string]awsiam.BearerInput // by roleARN

	// mu guards the fields below, which are about the controllers' requests that can reach raft.
	mu     sync.Mutex
	writes []string
	// writesLeft is the number of writes before the connection is cut. It is negative for no limit.
	writesLeft int
}

func newSite(t *testing.T, partition string) *site {
	s := &site{T: t, partition: partition, signers: map[string]awsiam.BearerInput{}, writesLeft: -1}
	var fixture awslocal.Fixture
	for _, id := range accounts {
		account := awslocal.Account{ID: id}
		for _, role := range iamRoles {
			account.Roles = append(account.Roles, role.in(id))
		}
		fixture.Accounts = append(fixture.Accounts, account)
	}
	var err error
	s.aws, err = awslocal.New(fixture, awslocal.Options{})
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
	for _, account := range accounts {
		for _, role := range iamRoles {
			task, err := s.aws.StartTask(awslocal.TaskSpec{Role: roleARN(account, role.path[1:]+role.name)})
			s.must(err)
			credentials := aws.NewCredentialsCache(endpointcreds.New(task.CredentialsURI))
			s.signers[roleARN(account, role.name)] = awsiam.BearerInput{
				Config:        &aws.Config{Region: "us-east-1", Credentials: credentials, BaseEndpoint: new(s.aws.URL())},
				IncludeEntity: true, Self: &awsiam.CallerCache{}, ServerIDHeaderValue: planeID,
			}
		}
	}
	s.newServer()
	return s
}

// newServer replaces the server with an empty one.
func (s *site) newServer() {
	s.server = localserver.Start(s.T)
	s.admin = s.client(localserver.Management, nil)
}

// client returns a client of the current server. before, which may be nil, can fail a request.
func (s *site) client(token string, before func(*http.Request) error) *api.Client {
	config := &api.Config{Address: s.server.URL(), Token: token, Transport: &http.Transport{}}
	config.TLSConfig.CAFile = s.server.Files.CA
	config.Transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if before == nil {
			return nil, nil
		}
		return nil, before(r)
	}
	client, err := serverlink.NewClient(config)
	s.must(err)
	s.Cleanup(config.Transport.CloseIdleConnections)
	return client
}

var errCrashed = errors.New("the controller has crashed")

// countWrite records a controller's request, and fails it if the controller is to have crashed.
func (s *site) countWrite(r *http.Request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writesLeft == 0 {
		return errCrashed
	}
	if r.Method != http.MethodGet && r.URL.Path != "/v1/operator/controller-status" {
		s.writes = append(s.writes, r.URL.Path)
		s.writesLeft--
	}
	return nil
}

// must ends the test if one of a call's results is an error.
func (s *site) must(results ...any) {
	s.Helper()
	for _, result := range results {
		if err, ok := result.(error); ok {
			s.Fatal(err)
		}
	}
}

func (s *site) read() *api.QueryOptions  { return &api.QueryOptions{Partition: s.partition} }
func (s *site) write() *api.WriteOptions { return &api.WriteOptions{Partition: s.partition} }

// controllerKind is a way to run a controller.
type controllerKind string

const (
	builtIn    controllerKind = "built-in"
	withToken  controllerKind = "controller"
	withAgents controllerKind = "acl-controller"
)

// settings are those of one account's controller.
type settings struct {
	kind          controllerKind
	account, path string
	trust         taskrole.Trust
	strict        *bool
	weaker        []string
}

func (set settings) clusterARN() string {
	return "arn:aws:ecs:us-east-1:" + set.account + ":cluster/default"
}

func (set settings) owner() string {
	if set.kind == builtIn {
		return "control-plane"
	}
	return fmt.Sprintf("%s of %s", set.kind, set.clusterARN())
}

// newController returns a controller as Embedded.Run and the commands build it.
func (s *site) newController(set settings, tasks taskLister) *controller {
	c := &controller{
		Env:    taskenv.Env{Log: slog.New(slog.DiscardHandler), Config: &ecsconfig.Config{Dataplane: true}},
		consul: s.client(localserver.Management, s.countWrite), tasks: tasks, partition: s.partition,
		clusterARN: set.clusterARN(), nodeAddress: "127.0.0.1", rolePath: set.path,
		taskRoles: aclsetup.TaskRoles{Owner: set.owner(), Trust: withCluster(set.trust, set.clusterARN(), set.path)},
	}
	switch set.kind {
	case builtIn:
		c.logins = &aclsetup.Logins{Owner: set.owner(), Strict: set.strict, StrictIfNew: true, ServerID: planeID, PublishedConsulECS: set.weaker}
	case withAgents:
		c.Config = nil
	}
	return c
}

// start takes a controller through its start and a first round, and returns their error. A failed setup is not retried.
func start(ctx context.Context, c *controller) (result error) {
	startCtx, stop := context.WithCancel(ctx)
	defer stop()
	c.onApply = func(err error) {
		if startCtx.Err() == nil {
			result = err
		}
		stop()
	}
	err := c.setUpAndRun(startCtx)
	c.onApply = nil
	return errors.Join(err, result, c.round(ctx))
}

// login logs in with a role, and describes what its token can do. It returns "" for a denied login.
func (s *site) login(account, role string) string {
	s.Helper()
	token, err := s.loginAs(s.signers[roleARN(account, role)])
	var status api.StatusError
	if errors.As(err, &status) && status.Code == http.StatusForbidden || reason.Is(err, reason.ScopeNotFound) {
		return ""
	}
	s.must(err)

	access := []string{"token"}
	for _, identity := range token.ServiceIdentities {
		access = append(access, "service "+identity.ServiceName)
	}
	if len(token.Policies) > 0 {
		access = append(access, "catalog")
	}
	if len(token.Roles) > 0 {
		// Only the policy of mesh gateways may read peerings.
		opts := &api.QueryOptions{Partition: s.partition, Token: token.SecretID}
		if _, _, err := s.admin.Peerings().List(s.Context(), opts); err == nil {
			access = append(access, "gateway")
		}
	}
	return strings.Join(access, ", ")
}

func (s *site) loginAs(signer awsiam.BearerInput) (*api.ACLToken, error) {
	bearer, err := awsiam.NewBearerToken(s.Context(), signer)
	s.must(err)
	token, _, err := s.admin.ACL().Login(&api.ACLLoginParams{AuthMethod: serviceMethod, BearerToken: bearer.Reveal()}, s.write())
	return token, err
}

func (s *site) method() *api.ACLAuthMethod {
	method, _, err := s.admin.ACL().AuthMethodRead(serviceMethod, s.read())
	s.must(err)
	return method
}

func (s *site) editMethod(edit func(config map[string]any)) {
	s.Helper()
	method := s.method()
	edit(method.Config)
	s.must(s.admin.ACL().AuthMethodUpdate(method, s.write()))
}

// rules returns the binding rules with a text in their bind name.
func (s *site) rules(text string) []*api.ACLBindingRule {
	rules, _, err := s.admin.ACL().BindingRuleList(serviceMethod, s.read())
	s.must(err)
	return slices.DeleteFunc(rules, func(r *api.ACLBindingRule) bool { return !strings.Contains(r.BindName, text) })
}

func (s *site) hasNode(set settings) bool {
	node, _, err := s.admin.Catalog().Node(set.clusterARN(), s.read())
	s.must(err)
	return node != nil
}

// anonymousReads reports whether a request without a token sees the server's node.
func (s *site) anonymousReads() bool {
	nodes, _, err := s.admin.Catalog().Nodes(&api.QueryOptions{Token: "anonymous"})
	s.must(err)
	return len(nodes) > 0
}
