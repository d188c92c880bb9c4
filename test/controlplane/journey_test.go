//go:build ci || release

package controlplane

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

// From an empty account to a pipeline's change. The local AWS has no Session Manager, so people use lictor login.
func TestJourney_WithoutManagementToken(t *testing.T) {
	tier.In(t, "release:servers")
	s := newSystem(t)
	s.kind, s.rolePrefix = "sidecar", "task-"
	s.createTaskRoles("api", "shop")
	s.Config.Timers.StatusSeconds, s.Config.Timers.SnapshotSeconds = 3, 5
	delete(s.Config.Agent["audit"].(map[string]any)["sink"].(map[string]any)["stdout"].(map[string]any), "exclude") // audit_reads

	alice, pipeline := s.newPerson("Administrator", "alice"), s.newPerson("pipeline", "run-1") // alice has applied module.json
	s.Create(1)
	s.AwaitSteady()
	alice.logIn()
	alice.run("consul intention create -allow shop api")
	s.api = s.runTask("api", "first")
	s.admitOnlyProxies(s.api, s.startCaller())
	s.allow(new("Administrator"), `"ecs:Describe*", "ec2:Describe*", "iam:GetRole"`)
	// The trust of the control plane is not checked until its controller has reported.
	s.Await("a review in which all is met", time.Minute, func() error { return alice.try("lictor doctor -security") })

	s.logf("deploying the servers with an operator, and a new value of the secret")
	previous, err := s.Secret(s.Config.Secrets.ManagementToken)
	s.must(err)
	alice.run("consul acl token delete -accessor-id " + leader.ControlPlaneAccessor)
	alice.runBlock("> old-accessors")
	alice.storeSecret("new-secret")
	s.ChangeAccess(func(a *ecsserver.Access) { a.Operators = []string{pipeline.role} })
	old := s.Tasks()[0]
	s.Deploy(nil)
	<-old.Done()
	s.AwaitSteady()
	s.replaceAPI()

	pipeline.logIn()
	pipeline.run(`mkdir mesh
		echo '{"Kind": "service-intentions", "Name": "shop", "Sources": [{"Name": "api", "Action": "allow"}]}' >mesh/a.json
		lictor apply -yes mesh; ! consul acl token create -policy-name global-management`)
	s.Await("the authors in the audit log", time.Minute, s.checkAudit)
	s.stopLoad()

	s.logf("recovering from a crash")
	kill(s.Tasks()...)
	alice.logIn()
	s.must(s.checkAudit())
	if uses := s.managementUses(); uses != "" {
		t.Fatalf("the alarm has fired:\n%s", uses)
	}
	s.expectAlarms(previous)
	alice.runBlock("< old-accessors")
	s.expectDenied(previous)
	alice.replaceStolenTokens()
	alice.rotateTwice()
}

// rotateTwice checks that a rotation deletes the token of the previous one, even if no server has read that from the secret.
func (p *person) rotateTwice() {
	p.runBlock("> old-accessors")
	p.run("mv new-secret first; consul acl token read -self -token-file first")
	p.runBlock("> old-accessors")
	p.runBlock("< old-accessors")
	p.run("consul acl token read -self -token-file new-secret; consul acl token read -self -token-file first 2>&1 | grep 403")
}

// replaceStolenTokens follows the runbook, and checks that the servers and the admin can work afterwards.
func (p *person) replaceStolenTokens() {
	stolen, err := p.Secret(p.Config.Secrets.ManagementToken)
	p.must(err)
	client, err := p.Client(p.Tasks()[0])
	p.must(err)
	own, _, err := client.ACL().TokenRead(leader.ControlPlaneAccessor, nil)
	p.must(err)
	block := p.block("deleted-tokens.json")
	p.run("set +e\n" + block + "test ! -e management-token") // with a login the stolen token would return
	p.run("set +e; export CONSUL_HTTP_TOKEN=" + stolen + "\n" + block)
	p.storeSecret("management-token")
	p.expectDenied(stolen)
	p.expectDenied(own.SecretID)
	p.logIn()
	p.run("consul kv delete lictor/control-plane/write-check")
	p.Await("a write of the servers", time.Minute, func() error { return p.try("consul kv get lictor/control-plane/write-check") })
}

func (s *system) expectDenied(token string) {
	s.t.Helper()
	client, err := s.Client(s.Tasks()[0])
	s.must(err)
	_, _, err = client.ACL().PolicyList(&api.QueryOptions{Token: token})
	if status, _ := errors.AsType[api.StatusError](err); status.Code != http.StatusForbidden {
		s.t.Errorf("PolicyList() with a replaced token = %v, want 403", err)
	}
}

// createTaskRoles creates roles that only ECS may assume, unlike those of awslocal.Demo.
func (s *system) createTaskRoles(services ...string) {
	client := iam.NewFromConfig(s.Operator)
	for _, service := range services {
		out, err := client.CreateRole(s.t.Context(), &iam.CreateRoleInput{
			RoleName: new(s.rolePrefix + service), Path: new("/consul-ecs/"),
			Tags: []types.Tag{{Key: new("consul.hashicorp.com.service-name"), Value: &service}},
			AssumeRolePolicyDocument: new(`{"Version": "2012-10-17",
				"Statement": {"Effect": "Allow", "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}}`),
		})
		s.must(err)
		s.allow(out.Role.RoleName, `"iam:GetRole"`)
	}
}

func (s *system) allow(role *string, actions string) {
	_, err := iam.NewFromConfig(s.Operator).PutRolePolicy(s.t.Context(), &iam.PutRolePolicyInput{
		RoleName: role, PolicyName: role,
		PolicyDocument: new(`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": [` + actions + `], "Resource": "*"}}`),
	})
	s.must(err)
}

// admitOnlyProxies gives tasks a security group like the module's.
func (s *system) admitOnlyProxies(tasks ...*taskrun.Task) {
	group := s.CreateGroup("tasks")
	s.Authorize(controlplane.Rule{Group: group, Protocol: "tcp", FromPort: 20000, ToPort: 20000, PeerGroup: group})
	for _, task := range tasks {
		s.AWS.SetSecurityGroups(task.ID, group)
	}
}

// expectAlarms uses the management token, its previous value and the servers' token.
func (s *system) expectAlarms(previous string) {
	task := s.Tasks()[0]
	client, err := s.Client(task)
	s.must(err)
	own, _, err := client.ACL().TokenRead(leader.ControlPlaneAccessor, nil)
	s.must(err)
	earlier, _, err := client.ACL().TokenReadSelf(&api.QueryOptions{Token: previous, AllowStale: true})
	s.must(err)
	_, err = client.Status().LeaderWithQueryOptions(&api.QueryOptions{Token: own.SecretID}) // the route needs no token
	s.must(err)
	s.callGRPC(task.IPv4, previous)
	s.Await("the lines of the alarm", time.Minute, func() error {
		for _, want := range []string{`"acl.token.read"`, earlier.AccessorID, own.AccessorID, `"From":"` + s.Network.Addr()} {
			if uses := s.managementUses(); !strings.Contains(uses, want) {
				return fmt.Errorf("no line has %s:\n%s", want, uses)
			}
		}
		return nil
	})
	metrics, err := client.Agent().Metrics()
	if s.must(err); !strings.Contains(fmt.Sprint(metrics.Gauges), "acl.management_token.last_use") {
		s.t.Error("the server lacks the metric of the alert")
	}
}

// callGRPC makes a call from the VPC's own address.
func (s *system) callGRPC(ip, token string) {
	cert, err := s.Secret(s.Config.Secrets.CACert)
	s.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cert))
	conn, err := grpc.NewClient(ip+":8503", grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewClientTLSFromCert(roots, s.Config.DNSName)))
	s.must(err)
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(s.t.Context(), "x-consul-token", token)
	s.must(conn.Invoke(ctx, "/hashicorp.consul.dataplane.DataplaneService/GetSupportedDataplaneFeatures", &emptypb.Empty{}, &emptypb.Empty{}))
}

func (s *system) managementUses() (lines string) {
	for _, log := range s.Logs() {
		for line := range strings.Lines(log) {
			var event struct {
				Lictor struct{ ManagementTokenUsed int }
			}
			if json.Unmarshal([]byte(line), &event) == nil && event.Lictor.ManagementTokenUsed > 0 {
				lines += line
			}
		}
	}
	return lines
}

// checkAudit returns an error for any request with a management token, and for a change without an author.
func (s *system) checkAudit() error {
	changes, events := map[string]int{}, 0
	for _, log := range s.Logs() {
		for line := range strings.Lines(log) {
			var event struct {
				Payload struct {
					Auth, Login struct{ Description, Principal string }
					Request     struct{ Operation, Action string }
					Response    struct{ Status string }
				}
			}
			if json.Unmarshal([]byte(line), &event) != nil {
				continue
			}
			events++
			p := event.Payload
			if p.Auth.Description == acl.ManagementDescription {
				return errors.New("a request has the management token: " + line)
			}
			if p.Response.Status != "200" || p.Request.Operation == http.MethodGet || strings.Contains(line, `"agent-recovery:server-`) {
				continue
			}
			author := cmp.Or(p.Auth.Principal, p.Login.Principal)
			if author == "" && p.Auth.Description != "Control Plane Token" {
				return errors.New("a change has no author: " + line)
			}
			changes[cmp.Or(author, p.Auth.Description)]++
		}
	}
	for _, author := range []string{"alice (Administrator)", "run-1 (pipeline)", "Control Plane Token"} {
		if changes[author] == 0 {
			return fmt.Errorf("%s is not among the authors %v", author, changes)
		}
	}
	s.logf("%d events; changes by author: %v", events, changes)
	return nil
}
