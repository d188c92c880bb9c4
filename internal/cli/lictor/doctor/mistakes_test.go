package doctor

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/cli/lictor/setup"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/dataplanetask"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	ecsRegion       = "us-west-2"
	ecsCluster      = "prod"
	caSecretName    = "my-consul-ca-cert"
	tokenSecretName = "consul-controller"
	gossipName      = "my-consul-gossip-key"
)

var meshTags = map[string]string{ecsconfig.TagMesh: "true"}

func secretOf(region, name string) string {
	return "arn:aws:secretsmanager:" + region + ":" + awslocal.DemoAccount + ":secret:" + name
}

// proxyWithCertificate returns the address of a proxy for the server's API, with another certificate of the same CA.
func proxyWithCertificate(t *testing.T, s *localserver.Server, name string, ends time.Time) string {
	t.Helper()
	authority, err := tls.X509KeyPair(s.Authority.Cert, []byte(s.Authority.Key.Reveal()))
	if err != nil {
		t.Fatal(err)
	}
	template := x509.Certificate{NotBefore: ends.Add(-48 * time.Hour), NotAfter: ends, DNSNames: []string{name}, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	target, err := url.Parse(s.URL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.Authority.Cert)
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	server := httptest.NewUnstartedServer(proxy)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*testkit.Certificate(t, template, &authority)}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// testSite is a cluster with an AWS account in which the controller, web and api run.
type testSite struct {
	t      *testing.T
	server *localserver.Server
	aws    *awslocal.Server
	tasks  map[string]awslocal.Task // by family
	args   []string                 // of lictor doctor
	age    atomic.Int64             // the time by which the clock of AWS is set back
}

// misconfiguration is a configuration error with the expected finding.
type misconfiguration struct {
	name    string
	account func(*awslocal.Fixture)
	define  []string            // additional flags of lictor task-definition for web
	edit    func(string) string // changes the definition of web
	then    func(*testSite)     // called when all tasks run
	absent  string              // family without a task
	age     time.Duration       // of the tasks
	skew    time.Duration       // of AWS's clock
	args    []string            // of lictor doctor; nil for -role web
	check   string              // name of the check with the finding
	what    string
	remedy  string
}

// run runs a command of lictor.
func run(t *testing.T, cmd *command.Command, args ...string) string {
	t.Helper()
	var out, complaints bytes.Buffer
	env := &command.Env{Out: &out, Err: &complaints, Getenv: os.Getenv}
	if code := command.Run(t.Context(), env, &command.Command{Name: "lictor", Sub: []*command.Command{cmd}}, append([]string{cmd.Name}, args...)); code != 0 {
		t.Fatalf("lictor %s %s: exit code %d: %s", cmd.Name, strings.Join(args, " "), code, &complaints)
	}
	return out.String()
}

func newSite(t *testing.T, server *localserver.Server, m *misconfiguration) *testSite {
	t.Helper()
	fixture := awslocal.Demo()
	for i := range fixture.Accounts[0].Roles {
		fixture.Accounts[0].Roles[i].Trust.AWS = nil
		delete(fixture.Accounts[0].Roles[i].Tags, "consul.hashicorp.com.namespace")
	}
	if m.account != nil {
		m.account(&fixture)
	}
	s := &testSite{t: t, server: server, tasks: map[string]awslocal.Task{}, args: m.args}
	var err error
	s.age.Store(int64(m.age))
	defer s.age.Store(0)
	now := func() time.Time { return time.Now().Add(m.skew - time.Duration(s.age.Load())) }
	if s.aws, err = awslocal.New(fixture, awslocal.Options{Now: now}); err == nil {
		err = s.aws.Start(context.Background(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.aws.Close() })
	s.setOperator()
	nodes, _, err := server.Client(t).Catalog().Nodes(nil)
	for _, n := range nodes {
		if err == nil && strings.HasPrefix(n.Node, "arn:") { // left over from the previous test case
			_, err = server.Client(t).Catalog().Deregister(&api.CatalogDeregistration{Node: n.Node}, nil)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	s.secret(caSecretName, string(server.Authority.Cert))
	s.secret(tokenSecretName, localserver.Management)
	s.secret(gossipName, server.GossipKey.Reveal())
	s.start(m)
	if m.then != nil {
		m.then(s)
	}
	return s
}

func (s *testSite) secret(name, value string) {
	s.t.Helper()
	if _, err := s.aws.PutSecret(awslocal.DemoAccount, ecsRegion, name, value); err != nil {
		s.t.Fatal(err)
	}
}

func (s *testSite) call(service, target string, in, out any) {
	s.t.Helper()
	client, err := awsapi.New(s.t.Context(), aws.Config{
		Region: ecsRegion, Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	}, service, s.aws.URL())
	if err == nil {
		err = client.JSON(s.t.Context(), target, in, out)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// start registers the task definitions, runs the three tasks, and registers the services in the catalog as mesh-init
// does.
func (s *testSite) start(m *misconfiguration) {
	s.t.Helper()
	role := func(name string) string { return "arn:aws:iam::" + awslocal.DemoAccount + ":role/" + name }
	common := []string{
		"-server-addr", s.server.URL(), "-grpc-port", strconv.Itoa(s.server.GRPC), "-https-ca-secret", secretOf(ecsRegion, caSecretName),
		"-execution-role", role("execution"), "-consul-ecs-image", "consul-ecs:0.2.0",
	}
	app := filepath.Join(s.t.TempDir(), "app.json")
	for _, family := range []string{"consul-ecs-controller", "api", "web"} {
		args := append([]string{"-kind", "dataplane", "-task-role", role("consul-ecs/" + family)}, common...)
		switch family {
		case "consul-ecs-controller":
			args = append([]string{"-kind", "controller", "-task-role", role("controller"), "-token-secret", secretOf(ecsRegion, tokenSecretName)}, common...)
		case "web":
			args = append(append(args, "-upstream", "api:1234"), m.define...)
		}
		if family != "consul-ecs-controller" {
			definition := `{"family":"` + family + `","cpu":"256","memory":"512","containerDefinitions":[{"name":"` + family + `","image":"` + family + `:1","portMappings":[{"containerPort":9090}],` +
				`"logConfiguration":{"logDriver":"awslogs","options":{"awslogs-group":"/ecs/` + family +
				`","awslogs-region":"` + ecsRegion + `","awslogs-stream-prefix":"` + family + `"}}}]}`
			if err := os.WriteFile(app, []byte(definition), 0o600); err != nil {
				s.t.Fatal(err)
			}
			args = append(args, app)
		}
		generated, err := dataplanetask.Generate(args, func(args []string) ([]byte, error) {
			return []byte(run(s.t, taskdefinition.Command(), args...)), nil
		})
		if err != nil {
			s.t.Fatal(err)
		}
		text := string(generated)
		if family == "web" && m.edit != nil {
			text = m.edit(text)
		}
		if family != m.absent {
			s.run(family, text)
		}
	}
}

func (s *testSite) run(family, definition string) {
	s.t.Helper()
	var parsed inspect.Definition
	if err := json.Unmarshal([]byte(definition), &parsed); err != nil {
		s.t.Fatal(err)
	}
	var made struct{ TaskDefinition inspect.Definition }
	s.call("ecs", awsapi.ECS+"RegisterTaskDefinition", json.RawMessage(definition), &made)
	spec := awslocal.TaskSpec{
		Role: "outsider", Cluster: ecsCluster, Family: family, Revision: made.TaskDefinition.Revision, Region: ecsRegion, Tags: meshTags,
		IPv4: "10.0.0." + strconv.Itoa(10+len(s.tasks)),
	}
	if parsed.Sidecar() != nil {
		spec.Tags = nil
	}
	for _, c := range parsed.ContainerDefinitions {
		spec.Containers = append(spec.Containers, c.Name)
	}
	task, err := s.aws.StartTask(spec)
	if err != nil {
		s.t.Fatal(err)
	}
	s.tasks[family] = task
	client := s.server.Client(s.t)
	node := strings.Split(task.ARN, ":task/")[0] + ":cluster/" + ecsCluster
	if family == "consul-ecs-controller" {
		_, err = client.Catalog().Register(&api.CatalogRegistration{Node: node, Address: "127.0.0.1"}, nil)
	} else {
		_, err = client.Catalog().Register(&api.CatalogRegistration{
			Node: node, Address: "127.0.0.1", Service: &api.AgentService{ID: family + "-" + task.ID, Service: family, Port: 9090},
			Checks: api.HealthChecks{{CheckID: family, Name: "Envoy readiness", ServiceID: family + "-" + task.ID, Status: api.HealthPassing}},
		}, nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// stop stops a task with the given reasons in the ECS API.
func (s *testSite) stop(family, code, reason, container, why string) {
	s.t.Helper()
	id := s.tasks[family].ID
	if container != "" {
		if err := s.aws.SetContainer(id, awslocal.Container{Name: container, Desired: awslocal.Stopped, Known: awslocal.Stopped, ExitCode: 1, Reason: why}); err != nil {
			s.t.Fatal(err)
		}
	}
	s.aws.BeginStop(id, reason, code)
	s.aws.StopTask(id)
}

// stops returns a function that stops a task with the given reasons.
func stops(family, code, reason, container, why string) func(*testSite) {
	return func(s *testSite) { s.stop(family, code, reason, container, why) }
}

// runDoctor runs lictor doctor on the operator's workstation.
func (s *testSite) runDoctor() (list []result, printed string) {
	s.t.Helper()
	args := s.args
	if args == nil {
		args = []string{"-role", "web"}
	}
	var out bytes.Buffer
	env := &command.Env{Out: &out, Err: io.Discard, Getenv: os.Getenv}
	command.Run(s.t.Context(), env, &command.Command{Name: "lictor", Sub: []*command.Command{Command()}}, append([]string{"doctor", "-format=json"}, args...))
	var output struct{ Findings []result }
	if err := json.Unmarshal(out.Bytes(), &output); err != nil {
		s.t.Fatalf("%v: %s", err, &out)
	}
	checkCodes(s.t, output.Findings)
	return output.Findings, out.String()
}

// setOperator sets the environment of the operator's workstation.
func (s *testSite) setOperator() {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "CONSUL_") {
			s.t.Setenv(name, "") // t restores the variable after the test
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": s.aws.URL(), "AWS_ACCESS_KEY_ID": awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY": awslocal.DemoSecret, "AWS_REGION": ecsRegion,
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"CONSUL_HTTP_ADDR": s.server.URL(), "CONSUL_CACERT": s.server.Files.CA, "CONSUL_HTTP_TOKEN": localserver.Management,
	} {
		s.t.Setenv(name, value)
	}
}

func setUpACLs(t *testing.T, server *localserver.Server) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "cluster.hcl")
	if err := os.WriteFile(file, []byte(`accounts = ["`+awslocal.DemoAccount+`"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, setup.Command(), "-yes", "-http-addr", server.URL(), "-ca-file", server.Files.CA, "-token", localserver.Management, file)
	if _, err := server.Client(t).Connect().IntentionUpsert(&api.Intention{SourceName: "web", DestinationName: "api", Action: api.IntentionActionAllow}, nil); err != nil {
		t.Fatal(err)
	}
}

func TestDoctor_Misconfigurations(t *testing.T) {
	tier.In(t, "ci:long")
	server, other := localserver.Start(t), localserver.Start(t)
	setUpACLs(t, server)
	role := func(name string, change func(*awslocal.Role)) func(*awslocal.Fixture) {
		return func(f *awslocal.Fixture) {
			i := slices.IndexFunc(f.Accounts[0].Roles, func(r awslocal.Role) bool { return r.Name == name })
			change(&f.Accounts[0].Roles[i])
		}
	}
	replace := func(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }
	environment := func(name, value string) func(*testSite) { return func(s *testSite) { s.t.Setenv(name, value) } }
	free, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0") // never calls Accept
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	const tag = "consul.hashicorp.com.service-name"
	const noRoute = `CannotPullContainerError: pull image manifest has been retried 5 time(s): failed to resolve ref docker.io/library/web:1: failed to do request: Head "https://registry-1.docker.io/v2/library/web/manifests/1": dial tcp 34.205.13.154:443: i/o timeout`
	for _, m := range []misconfiguration{
		{name: "none", check: "autopilot", what: "failure tolerance of 0"},
		{name: "none, without a role", args: []string{}, check: "autopilot", what: "failure tolerance of 0"},
		{name: "the role of another service", define: []string{"-task-role", "arn:aws:iam::123456789012:role/consul-ecs/api"},
			check: "role", what: "web:1 has the task role api, not web", remedy: "lictor task-definition -task-role arn:aws:iam::123456789012:role/consul-ecs/web"},
		{name: "the role of another service, without a role", args: []string{}, define: []string{"-task-role", "arn:aws:iam::123456789012:role/consul-ecs/api"},
			check: "role", what: `web:1 has the task role api, which is for the service "api"`, remedy: "lictor task-definition -task-role arn:aws:iam::123456789012:role/consul-ecs/web"},
		{name: "a role at another path", define: []string{"-task-role", "arn:aws:iam::123456789012:role/other/outsider"}, account: role("outsider", func(r *awslocal.Role) { r.Permissions = nil }),
			check: "role", what: "role outsider is not listed, and the servers trust neither its tags nor its path /other/",
			remedy: "the path /consul-ecs/"},
		{name: "a missing tag", account: role("web", func(r *awslocal.Role) { r.Tags = nil }),
			check: "role", what: "role web has no tag " + tag, remedy: "aws iam tag-role --role-name web --tags Key=" + tag + ",Value=web"},
		{name: "capitals in a tag", account: role("web", func(r *awslocal.Role) { r.Tags = map[string]string{"Consul.HashiCorp.com.Service-Name": "web"} }),
			check: "role", what: "tag keys are case-sensitive",
			remedy: "aws iam untag-role --role-name web --tag-keys Consul.HashiCorp.com.Service-Name && aws iam tag-role"},
		{name: "no iam:GetRole", account: role("web", func(r *awslocal.Role) { r.Permissions = nil }),
			check: "role", what: "role web is not allowed to call iam:GetRole on itself",
			remedy: `"Action":"iam:GetRole","Resource":"arn:aws:iam::123456789012:role/consul-ecs/web"`},
		{name: "no iam:GetRole, and no auth method for web identity tokens", account: role("web", func(r *awslocal.Role) { r.Permissions = r.Permissions[1:] }),
			check: "auth methods", what: "iam:GetRole permission on themselves, but role web lacks it", remedy: `"Action":"iam:GetRole"`},
		{name: "no task role", edit: replace(`"taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/web",`, ""),
			check: "role", what: "web:1 has no task role", remedy: "lictor task-definition -task-role arn:aws:iam::123456789012:role/consul-ecs/web"},
		{name: "another region here", args: []string{"-role", "web", "-region", "eu-west-1"},
			check: "ECS", what: "no task of web found in eu-west-1: this cluster's tasks run in us-west-2",
			remedy: "lictor doctor -region us-west-2"},
		{name: "a secret of another region", define: []string{"-https-ca-secret", secretOf("eu-west-1", caSecretName)},
			check: "secrets", what: "is in eu-west-1, but the task web:1 runs in us-west-2", remedy: "lictor setup"},
		{name: "a clock that is wrong", skew: 10 * time.Minute, check: "clock", what: "behind AWS", remedy: "chrony"},
		{name: "an expired certificate", then: func(s *testSite) {
			s.t.Setenv("CONSUL_HTTP_ADDR", proxyWithCertificate(s.t, server, "localhost", time.Now().Add(-time.Hour)))
		}, check: "servers", what: "the certificate expired at ", remedy: "consul tls cert create -server"},
		{name: "another CA here", then: func(s *testSite) {
			file := filepath.Join(s.t.TempDir(), "other.pem")
			if err := os.WriteFile(file, certificate(s.t, time.Now().Add(1000*time.Hour), true), 0o600); err != nil {
				s.t.Fatal(err)
			}
			s.t.Setenv("CONSUL_CACERT", file)
		}, check: "servers", what: "the certificate is signed by an untrusted CA", remedy: "CONSUL_CACERT"},
		{name: "another CA in the secret", then: func(s *testSite) {
			s.secret(caSecretName, string(certificate(s.t, time.Now().Add(1000*time.Hour), true)))
		},
			check: "settings", what: "did not sign the certificate of the servers",
			remedy: "aws secretsmanager put-secret-value --secret-id " + secretOf(ecsRegion, caSecretName)},
		{name: "a certificate in one line", define: []string{"-https-ca-secret", secretOf(ecsRegion, "one-line")}, then: func(s *testSite) {
			s.secret("one-line", "-----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----")
		}, check: "secrets", what: "the PEM text is in one line", remedy: "as plain PEM"},
		{name: "a secret without a value", define: []string{"-https-ca-secret", secretOf(ecsRegion, "empty")}, then: func(s *testSite) {
			s.call("secretsmanager", "secretsmanager.CreateSecret", map[string]string{"Name": "empty"}, new(struct{}))
		}, check: "secrets", what: "the secret " + secretOf(ecsRegion, "empty") + " has no value", remedy: "aws secretsmanager put-secret-value --secret-id"},
		{name: "a secret without a value, in the words of ECS", then: stops("web", "TaskFailedToStart", "ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: "+
			"unable to retrieve secret from asm: service call has been retried 1 time(s): failed to fetch secret "+secretOf(ecsRegion, "other")+"-aB3dEf from secrets manager: "+
			"ResourceNotFoundException: Secrets Manager can't find the specified secret value for staging label: AWSCURRENT", "", ""),
			check: "ECS", what: "the secret " + secretOf(ecsRegion, "other") + "-aB3dEf has no value", remedy: "aws secretsmanager put-secret-value --secret-id " + secretOf(ecsRegion, "other")},
		{name: "a missing secret", then: stops("web", "TaskFailedToStart", "ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: "+
			"unable to retrieve secret from asm: service call has been retried 1 time(s): failed to fetch secret "+secretOf(ecsRegion, "other")+" from secrets manager: "+
			"ResourceNotFoundException: Secrets Manager can't find the specified secret.", "", ""),
			check: "ECS", what: "the secret " + secretOf(ecsRegion, "other") + " does not exist", remedy: "aws secretsmanager create-secret --name other --secret-string"},
		{name: "a task started before lictor setup", define: []string{"-https-ca-secret", secretOf(ecsRegion, "early")}, then: stops("web", "TaskFailedToStart",
			"ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: unable to retrieve secret from asm: service call has been retried 1 time(s): "+
				"failed to fetch secret "+secretOf(ecsRegion, "early")+" from secrets manager: ResourceNotFoundException: Secrets Manager can't find the specified secret.", "", ""),
			check: "ECS", what: "the secret " + secretOf(ecsRegion, "early") + " does not exist", remedy: "lictor setup"},
		{name: "an execution role that may not read secrets", then: stops("web", "TaskFailedToStart", "ResourceInitializationError: unable to pull secrets or registry auth: AccessDeniedException: User: "+
			"arn:aws:sts::123456789012:assumed-role/execution/1 is not authorized to perform: secretsmanager:GetSecretValue on resource: "+secretOf(ecsRegion, caSecretName), "", ""),
			check: "ECS", what: "the execution role execution may not read the secret", remedy: "aws iam put-role-policy --role-name execution --policy-name"},
		{name: "another gossip key", define: []string{"-kind", "client", "-consul-image", "consul:1", "-retry-join", "127.0.0.1", "-gossip-key-secret", secretOf(ecsRegion, gossipName), "-ca-secret", secretOf(ecsRegion, caSecretName)},
			then:  func(s *testSite) { s.secret(gossipName, agentproc.NewGossipKey().Reveal()) },
			check: "secrets", what: "the gossip key is not in the cluster's keyring", remedy: "consul keyring -list-primary"},
		{name: "a closed port", define: []string{"-grpc-port", strconv.Itoa(free[0])},
			check: "settings", what: "web:1 cannot connect to the servers' gRPC port: nothing listens at 127.0.0.1:" + strconv.Itoa(free[0]),
			remedy: "grpc_tls = 8503"},
		{name: "a port that a security group closes", define: []string{"-grpc-port", strconv.Itoa(silent.Addr().(*net.TCPAddr).Port)},
			check: "settings", what: "web:1 cannot connect to the servers' gRPC port: 127.0.0.1:",
			remedy: "let the servers' security group admit the task at port"},
		{name: "another address of the servers", define: []string{"-server-addr", "https://127.0.0.1:" + strconv.Itoa(free[0])},
			check: "settings", what: "web:1 cannot connect to the servers' HTTPS port: nothing listens at 127.0.0.1:" + strconv.Itoa(free[0]),
			remedy: "-server-addr"},
		{name: "a name that is not in the certificate", define: []string{"-server-addr", proxyWithCertificate(t, server, "consul.example", time.Now().Add(time.Hour))},
			edit:  replace(`\"http\":{`, `\"http\":{\"tlsServerName\":\"servers.example\",`),
			check: "settings", what: "web:1 expects the name servers.example in the certificate of", remedy: "tlsServerName"},
		{name: "no token here", then: environment("CONSUL_HTTP_TOKEN", ""), check: "servers", what: "no ACL token is set",
			remedy: "CONSUL_HTTP_TOKEN"},
		{name: "a task without a token", define: []string{"-login=false"}, check: "settings",
			what: "web:1 does not log in to get an ACL token, but the servers require one", remedy: "-login=false"},
		{name: "another partition", define: []string{"-partition", "team-b"},
			check: "settings", what: "web:1 registers in partition team-b, which does not exist", remedy: "consul partition create -name team-b"},
		{name: "a missing intention", define: []string{"-upstream", "stock:1235"},
			check: "services", what: "web cannot call stock: no intention allows it", remedy: "consul intention create -allow web stock"},
		{name: "a proxy that has not started", age: 3 * time.Minute, then: func(s *testSite) {
			if err := s.aws.SetContainer(s.tasks["web"].ID, awslocal.Container{Name: "consul-dataplane", Desired: awslocal.Running, Known: awslocal.Pending}); err != nil {
				s.t.Fatal(err)
			}
		}, check: "services", what: "has not started", remedy: "aws logs tail /ecs/web --log-stream-names web/"},
		{name: "a correct sidecar", define: []string{"-kind=sidecar"}, edit: strings.NewReplacer(ecsconfig.SidecarContainer, "mesh").Replace,
			check: "autopilot", what: "failure tolerance of 0"},
		{name: "a sidecar with an invalid variable", define: []string{"-kind=sidecar"}, edit: strings.NewReplacer("api:1234", "api").Replace,
			check: "ECS", what: "web:1 cannot start: invalid config: CONSUL_ECS_UPSTREAMS"},
		{name: "a sidecar without a CA", define: []string{"-kind=sidecar", "-https-ca-secret="},
			check: "settings", what: "web:1 has no CA certificate", remedy: "add the secret CONSUL_CACERT_PEM"},
		{name: "a sidecar that has not started", age: 3 * time.Minute, define: []string{"-kind=sidecar"}, then: func(s *testSite) {
			pending := awslocal.Container{Name: ecsconfig.SidecarContainer, Desired: awslocal.Running, Known: awslocal.Pending}
			if err := s.aws.SetContainer(s.tasks["web"].ID, pending); err != nil {
				s.t.Fatal(err)
			}
		}, check: "services", what: "has not started", remedy: "web/consul-ecs-sidecar/"},
		{name: "an image without await-proxy", then: func(s *testSite) {
			failed := awslocal.Container{Name: facts.ReadyContainer, Desired: awslocal.Stopped, Known: awslocal.Stopped, ExitCode: 127}
			if err := s.aws.SetContainer(s.tasks["web"].ID, failed); err != nil {
				s.t.Fatal(err)
			}
		}, check: "services", what: "may have started before its proxy", remedy: "current image of consul-ecs"},
		{name: "a controller that stopped", then: stops("consul-ecs-controller", "EssentialContainerExited", "Essential container in task exited", "consul-ecs-controller", ""),
			check: "ECS", what: "the controller of ECS cluster prod stopped at ", remedy: "consul-ecs-controller"},
		{name: "a controller that was never started", absent: "consul-ecs-controller",
			check: "ECS", what: "no controller runs in ECS cluster prod", remedy: "lictor task-definition -kind controller"},
		{name: "a controller that was never started, while the task waits for it after another mistake", absent: "consul-ecs-controller", then: func(s *testSite) {
			s.stop("web", "TaskFailedToStart", "Task failed to start", "web", noRoute)
			task, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "web", Region: ecsRegion, Tags: meshTags, Containers: []string{"consul-ecs-mesh-init", "web"}, Pending: true})
			if err == nil {
				err = s.aws.SetContainer(task.ID, awslocal.Container{Name: "consul-ecs-mesh-init", Desired: awslocal.Running, Known: awslocal.Running})
			}
			if err != nil {
				s.t.Fatal(err)
			}
		}, check: "ECS", what: "no controller runs in ECS cluster prod", remedy: "lictor task-definition -kind controller"},
		{name: "two clusters", define: []string{"-server-addr", other.URL(), "-grpc-port", strconv.Itoa(other.GRPC), "-https-ca-secret", secretOf(ecsRegion, "other-ca")},
			then:  func(s *testSite) { s.secret("other-ca", string(other.Authority.Cert)) },
			check: "settings", what: "web:1 registers with the cluster at https://127.0.0.1:", remedy: "CONSUL_HTTP_ADDR"},
		{name: "a subnet without a way out", then: stops("web", "TaskFailedToStart", "Task failed to start", "web", noRoute),
			check: "ECS", what: "its subnet has no route to the internet", remedy: "assignPublicIp=ENABLED"},
		{name: "a subnet without a way out, with secrets", then: stops("web", "TaskFailedToStart", "ResourceInitializationError: unable to pull secrets or registry auth: "+
			"The task cannot pull secrets from AWS Secrets Manager: There is a connection issue between the task and AWS Secrets Manager. Check your task network configuration. context deadline exceeded", "", ""),
			check: "ECS", what: "its subnet has no route to the internet", remedy: "assignPublicIp=ENABLED"},
		{name: "an image that cannot be pulled", then: stops("web", "TaskFailedToStart", "Task failed to start", "web",
			"CannotPullContainerError: pull image manifest has been retried 1 time(s): failed to resolve ref docker.io/library/web:1: docker.io/library/web:1: not found"),
			check: "ECS", what: "the image web:1 does not exist", remedy: "crane push"},
		{name: "an image that cannot be pulled, while ECS starts the next task", then: func(s *testSite) {
			s.stop("web", "TaskFailedToStart", "Task failed to start", "web", "CannotPullContainerError: pull image manifest has been retried 1 time(s): web:1: not found")
			if _, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "web", Region: ecsRegion, Tags: meshTags, Pending: true}); err != nil {
				s.t.Fatal(err)
			}
		}, check: "ECS", what: "the image web:1 does not exist", remedy: "crane push"},
		{name: "an image that could not be pulled", then: func(s *testSite) {
			if _, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "web", Region: ecsRegion, Tags: meshTags, Pending: true}); err != nil {
				s.t.Fatal(err)
			}
			other, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "web", Region: ecsRegion, Tags: meshTags})
			if err != nil {
				s.t.Fatal(err)
			}
			s.aws.BeginStop(other.ID, "CannotPullContainerError: web:1: not found", "TaskFailedToStart")
			s.aws.StopTask(other.ID)
		}, check: "autopilot", what: "failure tolerance of 0"},
		{name: "an application that ends", then: stops("web", "EssentialContainerExited", "Essential container in task exited", "web", ""),
			check: "services", what: "its container web exited with code 1", remedy: "aws logs tail /ecs/web --log-stream-names web/web/"},
	} {
		t.Run(m.name, func(t *testing.T) {
			list, printed := newSite(t, server, &m).runDoctor()
			got := problems(list)[0]
			if got.Check != m.check || !strings.Contains(got.What, m.what) || !strings.Contains(got.Remedy, m.remedy) {
				t.Errorf("the cause is %+v, want %s: %q → %q in\n%s", got, m.check, m.what, m.remedy, printed)
			}
			if strings.Contains(printed, localserver.Management) || strings.Contains(printed, server.GossipKey.Reveal()) {
				t.Error("a secret is printed")
			}
		})
	}
}
