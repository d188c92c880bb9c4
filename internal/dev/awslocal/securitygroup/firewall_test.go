package securitygroup

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	authorize = "AuthorizeSecurityGroupIngress"
	revoke    = "RevokeSecurityGroupIngress"

	// silence is how long a dropped packet has to stay without a response. A busy machine cannot fail that.
	silence = 300 * time.Millisecond
)

type object = map[string]any

// vpc is a local AWS with a firewall.
type vpc struct {
	*testing.T
	runner   *taskrun.Runner
	firewall *Firewall
	ec2, ecs *awsapi.Service
}

func newVPC(t *testing.T) *vpc {
	installed.Program(t, "nft")
	t.Parallel()
	v := &vpc{T: t}
	network, err := taskrun.NewNetwork()
	if err != nil {
		t.Skip(err)
	}
	v.closeLater(network, nil)
	server, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	v.closeLater(server, err)
	v.must(server.Start(context.Background(), ""))
	v.runner, err = taskrun.New(server, taskrun.Options{Network: network})
	v.closeLater(v.runner, err)
	v.firewall, err = Start(server, v.runner)
	v.closeLater(v.firewall, err)

	keys := credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	config := aws.Config{Region: "us-west-2", Credentials: keys}
	v.ec2, err = awsapi.New(t.Context(), config, "ec2", server.URL())
	v.must(err)
	v.ecs, err = awsapi.New(t.Context(), config, "ecs", server.URL())
	v.must(err)
	v.must(v.ecs.JSON(t.Context(), awsapi.ECS+"RegisterTaskDefinition", object{
		"family": "app", "networkMode": "awsvpc", "taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/web",
		"containerDefinitions": []object{{"name": "app", "image": "app", "command": []string{"sleep", "600"}}},
	}, new(any)))
	return v
}

func (v *vpc) must(err error) {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
}

func (v *vpc) closeLater(c io.Closer, err error) {
	v.Helper()
	v.must(err)
	v.Cleanup(func() { v.must(c.Close()) })
}

func (v *vpc) group(name string) string {
	var out struct {
		ID string `xml:"groupId"`
	}
	v.must(v.ec2.EC2(v.Context(), "CreateSecurityGroup", url.Values{"GroupName": {name}, "GroupDescription": {name}}, &out))
	return out.ID
}

// change adds or removes a rule. peer is a group or a CIDR block.
func (v *vpc) change(action, group, protocol, port, peer string) {
	v.Helper()
	field := "IpPermissions.1.IpRanges.1.CidrIp"
	if strings.HasPrefix(peer, "sg-") {
		field = "IpPermissions.1.Groups.1.GroupId"
	}
	v.must(v.ec2.EC2(v.Context(), action, url.Values{
		"GroupId": {group}, field: {peer},
		"IpPermissions.1.IpProtocol": {protocol}, "IpPermissions.1.FromPort": {port}, "IpPermissions.1.ToPort": {port},
	}, &struct{}{}))
}

// task runs a task that echoes at the ports 8080 and 8081.
func (v *vpc) task(groups ...string) *taskrun.Task {
	var out struct{ Tasks []struct{ TaskArn string } }
	network := object{"awsvpcConfiguration": object{"securityGroups": groups}}
	v.must(v.ecs.JSON(v.Context(), awsapi.ECS+"RunTask", object{"taskDefinition": "app", "networkConfiguration": network}, &out))
	task := v.runner.Task(path.Base(out.Tasks[0].TaskArn))
	v.must(task.Await(v.Context(), "app", taskdef.ConditionStart))

	for _, port := range []string{":8080", ":8081"} {
		var l net.Listener
		err := task.InNetwork(func() (err error) {
			l, err = net.Listen("tcp", task.IPv4+port)
			return err
		})
		v.closeLater(l, err)
		go serveEcho(l)
	}
	return task
}

func serveEcho(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
		}()
	}
}

func echo(conn net.Conn, timeout time.Duration) error {
	deadlineErr := conn.SetDeadline(time.Now().Add(timeout))
	_, writeErr := conn.Write([]byte("x"))
	_, readErr := conn.Read(make([]byte, 1))
	return errors.Join(deadlineErr, writeErr, readErr)
}

type dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

func (v *vpc) wantOpen(from dialer, addr string) net.Conn {
	v.Helper()
	ctx, cancel := context.WithTimeout(v.Context(), time.Minute)
	defer cancel()
	conn, err := from.DialContext(ctx, "tcp", addr)
	v.closeLater(conn, err)
	v.must(echo(conn, time.Minute))
	return conn
}

func (v *vpc) wantDropped(from dialer, addr string) {
	v.Helper()
	ctx, cancel := context.WithTimeout(v.Context(), silence)
	defer cancel()
	if _, err := from.DialContext(ctx, "tcp", addr); !isTimeout(err) {
		v.Errorf("DialContext(%s) = %v, want a timeout", addr, err)
	}
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

func TestFirewall_Sources(t *testing.T) {
	tier.In(t, "release:local-aws")
	v := newVPC(t)
	first, second, callers := v.group("first"), v.group("second"), v.group("callers")
	api := v.task(first, second).IPv4
	v.wantDropped(v.task(first), api+":8080") // sharing a group allows nothing

	v.change(authorize, first, "tcp", "8080", callers)
	member, outsider := v.task(callers), v.task()
	v.wantOpen(member, api+":8080") // its own group has no rule for the responses
	v.wantDropped(member, api+":8081")
	v.wantDropped(outsider, api+":8080")

	v.change(authorize, second, "udp", "8081", "0.0.0.0/0")
	v.change(authorize, second, "icmp", "-1", "0.0.0.0/0")
	v.change(authorize, second, "icmp", "3", "0.0.0.0/0")
	v.change(authorize, second, "6", "8081", outsider.IPv4+"/32")
	v.wantOpen(outsider, api+":8081")
	v.wantDropped(member, api+":8081")

	v.change(authorize, second, "-1", "", callers)
	v.wantOpen(member, api+":8081")
}

func TestFirewall_Host(t *testing.T) {
	tier.In(t, "release:local-aws")
	v := newVPC(t)
	tasks, balancers := v.group("tasks"), v.group("balancers")
	v.change(authorize, tasks, "tcp", "8080", balancers)
	task := v.task(tasks)
	host, err := v.runner.Network().NewHost()
	v.must(err)
	defer host.Close()
	v.wantDropped(host, task.IPv4+":8080")

	v.must(v.firewall.AddInterface(host.Addr(), balancers))
	v.wantOpen(host, task.IPv4+":8080")
	v.wantDropped(task, host.Addr()+":80")
	if err := v.firewall.AddInterface(host.Addr(), "sg-1"); err == nil {
		t.Error("AddInterface() with an unknown group = nil, want an error")
	}
}

func TestFirewall_Unfiltered(t *testing.T) {
	tier.In(t, "release:local-aws")
	v := newVPC(t)
	filtered := v.task(v.group("closed"))
	v.wantOpen(filtered, v.task().IPv4+":8080")
	v.wantOpen(filtered, v.task("sg-0123456789abcdef0").IPv4+":8080")
	v.wantOpen(new(net.Dialer), filtered.IPv4+":8080")
}

func TestFirewall_RevokedRule(t *testing.T) {
	tier.In(t, "release:local-aws")
	for _, c := range []struct {
		name, cidr               string
		noOutbound, wantSurvives bool
	}{
		{name: "for the VPC", cidr: "10.0.0.0/8", wantSurvives: true},
		{name: "for all addresses", cidr: "0.0.0.0/0"},
		{name: "for all addresses without an outbound rule", cidr: "0.0.0.0/0", noOutbound: true, wantSurvives: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := newVPC(t)
			group := v.group("api")
			v.change(authorize, group, "tcp", "8080", c.cidr)
			if c.noOutbound {
				v.change("RevokeSecurityGroupEgress", group, "-1", "", "0.0.0.0/0")
			}
			caller := v.task()
			api := v.task(group).IPv4 + ":8080"
			conn := v.wantOpen(caller, api)

			v.change(revoke, group, "tcp", "8080", c.cidr)
			v.wantDropped(caller, api)
			if c.wantSurvives {
				v.must(echo(conn, time.Minute))
			} else if err := echo(conn, silence); !isTimeout(err) {
				t.Errorf("echo() on the open connection = %v, want a timeout", err)
			}

			v.change(authorize, group, "tcp", "8080", c.cidr)
			v.wantOpen(caller, api)
		})
	}
}
