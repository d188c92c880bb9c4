//go:build linux && (ci || release)

package migration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	callersPage = "ecs/outside-callers.md"
	gatewayHost = "edge.shop.internal"
	rolesPrefix = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
)

// The three ways of docs/ecs/outside-callers.md, each with a caller that is allowed and one that is not.
func TestOutsideCallers(t *testing.T) {
	tier.In(t, "release:migration")
	harness.Need(t, "socat", "aws", "curl", "openssl")
	t.Parallel()
	s := harness.New(t, harness.Config{SecurityGroups: true})
	called := moved("api", 8080)
	called.ServiceConnect = false
	streaming := harness.ServiceSpec{Name: "stock", Port: 9090, Protocol: "grpc"}
	echo := harness.ServiceSpec{Name: "echo", Port: 7000, Protocol: "tcp", Command: "exec socat TCP-LISTEN:$PORT,fork,reuseaddr PIPE"}
	s.Start(t, called, streaming, echo)
	s.Service("api").ClosePort()

	reports := newMachine(t, s, "reports", s.MeshGroup)
	intruder := newMachine(t, s, "intruder", s.MeshGroup)
	function := newMachine(t, s, "thumbnails")
	p := openPage(t, callersPage,
		"111122223333", awslocal.DemoAccount, "https://"+gatewayHost, "https://"+gatewayHost+":8443",
		"sg-OF-THE-SERVICE", s.Service("api").Group, "sg-OF-THE-CALLER", function.group,
	)
	runAs(t, s, "admin", fmt.Sprintf(`echo 'roles = { %q = ["reports"], %q = ["intruder"], %q = ["api-gateway:edge"] }' > roles.hcl
		lictor setup -yes roles.hcl`, rolesPrefix+"reports", rolesPrefix+"intruder", rolesPrefix+"edge-task"))

	checkGateway(t, s, p, function, intruder)
	checkProxy(t, s, p, reports, intruder)
	checkNoRoute(t, s, p)
	checkDeployment(t, s, p, reports, function)
	checkRule(t, s, p, function, intruder)
}

func checkProxy(t *testing.T, s *harness.System, p page, reports, intruder *machine) {
	runAs(t, s, "operator", p.commands(t, "-allow reports api"))
	step := p.commands(t, "lictor run")
	reports.want(t, "export AWS_DEFAULT_REGION=\n"+step, "") // the file has the region
	checkLoggedOut(t, s, "reports")

	intruder.want(t, "! "+step, "may log in, but not as the service reports")
	intruder.want(t, "! lictor run -timeout 5s -service intruder -upstream api:1234 true", "no intention allows intruder to call api")
	intruder.want(t, `lictor run -timeout 5s -service intruder -upstream api:1234 2>log &
		trap "kill $!; wait" EXIT
		until grep -q Forwarding log; do sleep 1; done
		! curl -sS -m 30 http://127.0.0.1:1234/`, "")
	harness.Await(t, "api reports that it has denied intruder", func() error {
		result := s.Laptop("operator").Run("consul intention observed api | grep -E '^intruder +api +denied'")
		if result.Exit != 0 {
			return errors.New(result.String())
		}
		return nil
	})
	checkLoggedOut(t, s, "intruder")

	newMachine(t, s, "unlisted", s.MeshGroup).want(t, "! "+step, "login denied")
}

// checkNoRoute runs the CI step where packets to the servers are dropped, and as a person who lacks the machine's name.
func checkNoRoute(t *testing.T, s *harness.System, p page) {
	step := strings.Replace(p.commands(t, "lictor run"), "run", "run -timeout 5s", 1)
	newMachine(t, s, "outside").want(t, "! "+step, "cannot reach the servers")
	if result := s.Laptop("operator").Run(step); !strings.Contains(result.Stderr, "your login may not call as reports") {
		t.Errorf("%s ends with %s\nwant an error about call_as", step, result)
	}
}

func checkLoggedOut(t *testing.T, s *harness.System, service string) {
	t.Helper()
	if left := tokensOf(t, s, service); len(left) > 0 {
		t.Errorf("the proxy of %s has ended, and has left the tokens %s", service, left)
	}
}

// tokensOf returns the accessors of a service's tokens.
func tokensOf(t *testing.T, s *harness.System, service string) (accessors []string) {
	t.Helper()
	tokens, _, err := s.API.ACL().TokenList(nil)
	harness.Must(t, err)
	for _, token := range tokens {
		if len(token.ServiceIdentities) > 0 && token.ServiceIdentities[0].ServiceName == service {
			accessors = append(accessors, token.AccessorID)
		}
	}
	return accessors
}

func checkGateway(t *testing.T, s *harness.System, p page, function, intruder *machine) {
	_, err := iam.NewFromConfig(s.VPC.Operator).EnableOutboundWebIdentityFederation(t.Context(), nil)
	harness.Must(t, err)
	function.want(t, "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out edge.pem "+
		"-subj /CN=edge -addext subjectAltName=DNS:"+gatewayHost, "")
	certificate := function.read(t, "edge.pem")
	harness.Must(t, os.WriteFile(filepath.Join(intruder.dir, "edge.pem"), []byte(certificate), 0o600))
	s.Write(t, &api.InlineCertificateConfigEntry{
		Kind: api.InlineCertificate, Name: "edge", Certificate: certificate, PrivateKey: function.read(t, "key.pem"),
	})
	runAs(t, s, "admin", p.commands(t, "jwt-provider"))

	edge := s.Create(t, harness.IngressGateway("edge", map[string]string{"CONSUL_ECS_GATEWAY": api.APIGateway}))
	s.VPC.Register(gatewayHost, func() []awslocal.ServiceTask { return edge.State().Tasks })
	for _, m := range []*machine{function, intruder} {
		s.VPC.Authorize(controlplane.Rule{Group: edge.Group, Protocol: "tcp", FromPort: 8443, ToPort: 8443, PeerGroup: m.group})
	}
	edge.AwaitSteady(t)

	call := p.commands(t, "get-web-identity-token")
	harness.Await(t, "the function's call arrives", func() error { return function.try(call) })
	intruder.want(t, strings.Replace(call, "curl", "! curl", 1), "error: 403")
	intruder.want(t, "! curl -fsS https://"+gatewayHost+":8443/", "error: 401")
	function.want(t, strings.NewReplacer("curl", "! curl", "--audience edge", "--audience other").Replace(call), "error: 403")
}

// shortenTokens gives new tokens the shortest life, with time for one renewal.
func shortenTokens(t *testing.T, s *harness.System) {
	method, _, err := s.API.ACL().AuthMethodRead(aclsetup.DefaultServiceMethod, nil)
	harness.Must(t, err)
	method.MaxTokenTTL = time.Minute
	method.Config["MaxTokenLifetime"] = "70s"
	_, _, err = s.API.ACL().AuthMethodUpdate(method, nil)
	harness.Must(t, err)
}

// checkDeployment deploys api under calls through the proxy and the gateway. They go on until the proxy's first token would have
// expired, and a gRPC stream and a TCP connection stay open all the time.
func checkDeployment(t *testing.T, s *harness.System, p page, reports, function *machine) {
	const loads = `[{"To": "kept", "Addr": "127.0.0.1:1234", "Protocol": "http", "Rate": 5, "Timeout": 60000000000},
		{"To": "new", "Addr": "127.0.0.1:1234", "Protocol": "http", "Rate": 2, "Timeout": 60000000000, "NewConnections": true},
		{"To": "stock", "Addr": "127.0.0.1:1235", "Protocol": "grpc", "Rate": 2, "Timeout": 60000000000, "Stream": true}]`
	runAs(t, s, "operator", "consul intention create reports stock; consul intention create reports echo")
	shortenTokens(t, s)
	program := programs.Path("test/support/workload/app") + " call '" + loads + `' > calls &
		exec 3<>/dev/tcp/127.0.0.1/1236
		until [ -e stop ]; do echo ping >&3; read -r -t 60 line <&3; [ "$line" = ping ]; sleep 0.5; done
		kill $!; wait $!`
	harness.Must(t, os.WriteFile(filepath.Join(reports.dir, "program"), []byte(program), 0o600))
	const callThroughProxy = "lictor run -service reports -upstream api:1234 -upstream stock:1235 -upstream echo:1236 bash -e program"
	getToken, curl, _ := strings.Cut(p.commands(t, "get-web-identity-token"), "curl")
	callThroughGateway := getToken + "until [ -e stop ]; do curl -w '%{http_code}\\n' " + strings.TrimSpace(curl) +
		" >> calls || true; sleep 0.5; done"

	ended := make(chan error, 2)
	go func() { ended <- reports.try(callThroughProxy) }()
	go func() { ended <- function.try(callThroughGateway) }()
	reports.awaitCall(t)
	function.awaitCall(t)
	first, _, err := s.API.ACL().TokenRead(tokensOf(t, s, "reports")[0], nil)
	harness.Must(t, err)
	harness.Await(t, "the token is renewed", func() error {
		token, _, err := s.API.ACL().TokenRead(first.AccessorID, nil)
		if err == nil && !token.ExpirationTime.After(*first.ExpirationTime) {
			return errors.New("its expiry is unchanged")
		}
		return err
	})
	s.Service("api").Deploy(t, func(spec *harness.ServiceSpec) { spec.Environment["REVISION"] = "new" })
	s.Service("api").AwaitSteady(t)
	harness.Await(t, "the first token is replaced, and past its renewed expiry", func() error {
		if slices.Contains(tokensOf(t, s, "reports"), first.AccessorID) || time.Since(*first.ExpirationTime) < 15*time.Second {
			return errors.New("not yet")
		}
		return nil
	})
	for _, m := range []*machine{reports, function} {
		m.awaitCall(t)
		m.want(t, "touch stop", "")
	}
	harness.Must(t, errors.Join(<-ended, <-ended))

	calls := workload.Parse(reports.read(t, "calls"))
	if failed := calls.Where(workload.Call.Failed); len(failed) > 0 {
		t.Errorf("%v calls through the proxy fail, want none; the first is %+v", calls.Count(), failed[0])
	}
	for _, to := range []string{"kept", "new", "stock"} {
		if len(calls.Where(func(c workload.Call) bool { return c.To == to && c.Began.After(*first.ExpirationTime) })) == 0 {
			t.Errorf("no call of the load %s began after the first token's expiry", to)
		}
	}
	toAPI := calls.Where(func(c workload.Call) bool { return c.To != "stock" })
	if last := toAPI[len(toAPI)-1]; last.Revision != "new" {
		t.Errorf("the last call through the proxy is %+v, want one to the new revision", last)
	}
	checkLoggedOut(t, s, "reports")

	statuses := function.read(t, "calls")
	if strings.ReplaceAll(statuses, "200\n", "") != "" {
		t.Errorf("the calls through the gateway have the statuses %s, want only 200", strings.Fields(statuses))
	}
	t.Logf("REPORT: %d calls through the proxy and %d through the gateway during a deployment", len(calls), len(strings.Fields(statuses)))
}

func checkRule(t *testing.T, s *harness.System, p page, allowed, other *machine) {
	call := "curl -fsS --connect-timeout 3 http://" + s.Service("api").Tasks()[0].IPv4 + ":8080/"
	allowed.want(t, "! "+call, "curl: (28)")
	runAs(t, s, "operator", p.commands(t, "authorize-security-group-ingress"))
	harness.Await(t, "the rule admits its group", func() error { return allowed.try(call) })
	other.want(t, "! "+call, "curl: (28)")

	const name = `Kind = "proxy-defaults"  Name = "global"  Names = [{ Name = "api", Port = 8080, Service = "api" }]`
	runAs(t, s, "operator", "echo '"+name+"' | consul config write -")
	report := s.Laptop("operator").Run("lictor doctor -all")
	if !regexp.MustCompile("open api past the mesh only to .*" + allowed.group).MatchString(report.Stdout) {
		t.Errorf("lictor doctor -all ends with %s\nwant the exception for %s", report, allowed.group)
	}
}

// machine is a host in the VPC with an IAM role and a security group of its own. A task without a sidecar lends it the network.
type machine struct {
	dir, group string
	task       *harness.Task
	env        []string
	t          *testing.T
}

func newMachine(t *testing.T, s *harness.System, role string, groups ...string) *machine {
	t.Helper()
	const trust = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole",
		"Principal": {"AWS": "arn:aws:iam::` + awslocal.DemoAccount + `:user/operator"}}}`
	const policy = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:GetWebIdentityToken", "Resource": "*"},
		{"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": %q}]}`
	client := iam.NewFromConfig(s.VPC.Operator)
	_, err := client.CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: &role, AssumeRolePolicyDocument: new(trust)})
	harness.Must(t, err)
	_, err = client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
		RoleName: &role, PolicyName: &role, PolicyDocument: new(fmt.Sprintf(policy, s.Plane.Config.Secrets.CACert)),
	})
	harness.Must(t, err)
	forAnHour := func(o *stscreds.AssumeRoleOptions) { o.Duration = time.Hour }
	keys, err := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(s.VPC.Operator), rolesPrefix+role, forAnHour).Retrieve(t.Context())
	harness.Must(t, err)

	m := &machine{dir: t.TempDir(), group: s.VPC.CreateGroup(role), t: t}
	m.task = s.Run(t, s.Register(t, harness.ServiceSpec{Name: role, Command: harness.Idle, NoSidecar: true}), append(groups, m.group)...)
	m.task.AwaitStarted(t, harness.AppContainer)
	harness.Must(t, os.WriteFile(filepath.Join(m.dir, "resolv.conf"), []byte("nameserver "+s.VPC.Network.Addr()+"\n"), 0o600))
	settings := fmt.Sprintf(`{"kind": "sidecar", "server_addr": %q, "server_id": %q, "https_ca_secret": %q, "region": %q, "name_ports": []}`,
		"https://server.lictor.internal:8501", s.Plane.Config.Controller[0].ServerID, s.Plane.Config.Secrets.CACert, controlplane.Region)
	harness.Must(t, os.WriteFile(filepath.Join(m.dir, "lictor.json"), []byte(settings), 0o600))
	m.env = []string{
		"HOME=" + m.dir, "TMPDIR=" + m.dir, "PATH=" + s.VPC.Programs + ":" + os.Getenv("PATH"), "CURL_CA_BUNDLE=" + m.dir + "/edge.pem",
		"AWS_ACCESS_KEY_ID=" + keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + keys.SessionToken,
		"AWS_DEFAULT_REGION=" + controlplane.Region, "AWS_ENDPOINT_URL=" + s.AWS.URL(), "AWS_EC2_METADATA_DISABLED=true",
	}
	return m
}

// run runs a script with bash -e, and returns its output.
func (m *machine) run(script string) (out []byte, err error) {
	const withDNS = `mount --bind resolv.conf /etc/resolv.conf; exec timeout 10m bash -ec "$1"`
	cmd := exec.CommandContext(m.t.Context(), "sh", "-ec", withDNS, "-", script)
	cmd.Dir = m.dir
	cmd.Env = m.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err = m.task.InNetwork(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	return out, err
}

func (m *machine) try(script string) error {
	out, err := m.run(script)
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

// want ends the test unless a script succeeds and prints a text.
func (m *machine) want(t *testing.T, script, text string) {
	t.Helper()
	out, err := m.run(script)
	if err != nil || !strings.Contains(string(out), text) {
		t.Fatalf("%s: %v\n%s\nwant success and %q", script, err, out, text)
	}
	t.Logf("%.1500s", out)
}

func (m *machine) read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(m.dir, file))
	harness.Must(t, err)
	return string(text)
}

// awaitCall waits until the file calls grows.
func (m *machine) awaitCall(t *testing.T) {
	t.Helper()
	path := filepath.Join(m.dir, "calls")
	before, _ := os.ReadFile(path) // it may not exist yet
	harness.Await(t, "a call has ended", func() error {
		now, err := os.ReadFile(path)
		if err == nil && len(now) == len(before) {
			return errors.New("there is none")
		}
		return err
	})
}
