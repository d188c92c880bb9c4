package tunnel

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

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
	toTask = "AWS-StartPortForwardingSession"
	toHost = "AWS-StartPortForwardingSessionToRemoteHost"
)

type object = map[string]any

// setup is how an account differs from one in which a tunnel works.
type setup struct {
	network          *taskrun.Network
	role             string   // of the task
	noExec, readOnly bool     // of the task
	resources        []string // on which the caller has the actions of Session Manager; default is all
}

// account is a local AWS with one task.
type account struct {
	*testing.T
	manager *Manager
	ssm     *awsapi.Service
	task    *taskrun.Task
	target  string
}

func newAccount(t *testing.T, s setup) *account {
	if s.resources == nil {
		s.resources = []string{"*"}
	}
	fixture := awslocal.Demo()
	web, operator := &fixture.Accounts[0].Roles[0], &fixture.Accounts[0].Users[0]
	web.Permissions = []awslocal.Permission{{Action: []string{"ssmmessages:*"}, Resource: []string{"*"}}}
	operator.Permissions = append(operator.Permissions, awslocal.Permission{Action: []string{"ssm:*", "ssmmessages:*"}, Resource: s.resources})

	a := &account{T: t}
	server, err := awslocal.New(fixture, awslocal.Options{})
	a.closeLater(server, err)
	a.must(server.Start(context.Background(), ""))
	runner, err := taskrun.New(server, taskrun.Options{Network: s.network})
	a.closeLater(runner, err)
	a.manager, err = Start(server, runner)
	a.closeLater(a.manager, err)

	keys := credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	config := aws.Config{Region: "us-west-2", Credentials: keys}
	a.ssm, err = awsapi.New(t.Context(), config, "ssm", server.URL())
	a.must(err)
	ecs, err := awsapi.New(t.Context(), config, "ecs", server.URL())
	a.must(err)
	a.runTask(ecs, runner, s)
	return a
}

func (a *account) runTask(ecs *awsapi.Service, runner *taskrun.Runner, s setup) {
	container := object{"name": "app", "image": "app", "command": []string{"sleep", "600"}, "readonlyRootFilesystem": s.readOnly}
	a.must(ecs.JSON(a.Context(), awsapi.ECS+"RegisterTaskDefinition", object{
		"family": "app", "networkMode": "awsvpc", "containerDefinitions": []object{container},
		"taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/" + cmp.Or(s.role, "web"),
	}, new(any)))

	var out struct {
		Tasks []struct {
			TaskArn    string
			Containers []struct{ RuntimeID string }
		}
	}
	request := object{"cluster": "my_prod", "taskDefinition": "app", "enableExecuteCommand": !s.noExec}
	a.must(ecs.JSON(a.Context(), awsapi.ECS+"RunTask", request, &out))
	a.task = runner.Task(path.Base(out.Tasks[0].TaskArn))
	a.target = "ecs:my_prod_" + a.task.ID + "_" + out.Tasks[0].Containers[0].RuntimeID
	a.must(a.task.Await(a.Context(), "app", taskdef.ConditionStart))
}

func (a *account) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *account) closeLater(c io.Closer, err error) {
	a.Helper()
	a.must(err)
	a.Cleanup(func() { a.must(c.Close()) })
}

func (a *account) startSession(document string, parameters map[string][]string) (response json.RawMessage, err error) {
	request := object{"Target": a.target, "DocumentName": document, "Parameters": parameters}
	err = a.ssm.JSON(a.Context(), awsapi.SSM+"StartSession", request, &response)
	return response, err
}

func (a *account) pluginCommand(document string, parameters map[string][]string) *exec.Cmd {
	response, err := a.startSession(document, parameters)
	a.must(err)
	program := filepath.Join(a.manager.PluginDir(), "session-manager-plugin")
	return exec.Command(program, string(response), "us-west-2", "StartSession", "", "{}", a.ssm.Endpoint())
}

func (a *account) stopAgent() { a.manager.StopAgent(a.task.ID, "app") }

func (a *account) stopTask() {
	a.task.Kill()
	<-a.task.Done()
}

func TestStartSession_Errors(t *testing.T) {
	const tasks, document = "arn:aws:ecs:us-west-2:123456789012:task/my_prod/*", "arn:aws:ssm:us-west-2::document/" + toTask
	for _, c := range []struct {
		name, document, want string
		setup                setup
		before               func(*account)
		parameters           map[string][]string
	}{
		{name: "least privilege", setup: setup{resources: []string{tasks, document}}, want: "<nil>"},
		{name: "task not allowed", setup: setup{resources: []string{document}}, want: "AccessDeniedException"},
		{name: "document not allowed", setup: setup{resources: []string{tasks, document}}, document: toHost, want: "AccessDeniedException"},
		{name: "without ECS Exec", setup: setup{noExec: true}, want: "TargetNotConnected"},
		{name: "task role without ssmmessages", setup: setup{role: "api"}, want: "TargetNotConnected"},
		{name: "read-only container", setup: setup{readOnly: true}, want: "TargetNotConnected"},
		{name: "wrong runtime ID", before: func(a *account) { a.target += "1" }, want: "TargetNotConnected"},
		{name: "lost agent", before: (*account).stopAgent, want: "TargetNotConnected"},
		{name: "stopped task", before: (*account).stopTask, want: "TargetNotConnected"},
		{name: "shell", document: "AWS-StartInteractiveCommand", want: "only the document for forwarding"},
		{name: "host as a parameter", parameters: map[string][]string{"host": {"127.0.0.2"}}, want: "does not accept"},
		{name: "two ports", parameters: map[string][]string{"portNumber": {"8500", "8503"}}, want: "does not accept"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAccount(t, c.setup)
			if c.before != nil {
				c.before(a)
			}
			if _, err := a.startSession(cmp.Or(c.document, toTask), c.parameters); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("StartSession = %v, want %s", err, c.want)
			}
		})
	}
}

func TestPlugin_ChannelNotAllowed(t *testing.T) {
	tier.In(t, "release:local-aws")
	installed.Program(t, "socat")
	a := newAccount(t, setup{resources: []string{"arn:aws:ecs:*:*:task/*", "arn:aws:ssm:*::document/*"}})
	out, err := a.pluginCommand(toTask, nil).Output()
	if want := "the data channel cannot be opened"; err != nil || !strings.Contains(string(out), want) {
		t.Errorf("the plugin printed %q with the error %v, want %q without one", out, err, want)
	}
}

// openTunnel is a running plugin with one connection.
type openTunnel struct {
	*account
	plugin         *exec.Cmd
	output         io.Reader
	id             string
	client, server net.Conn
}

// connect opens a tunnel to port 8500 of the task.
func (a *account) connect() *openTunnel {
	var l net.Listener
	err := a.task.InNetwork(func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:8500")
		return err
	})
	a.closeLater(l, err)

	o := &openTunnel{account: a, plugin: a.pluginCommand(toTask, map[string][]string{"portNumber": {"8500"}})}
	stdout, err := o.plugin.StdoutPipe()
	a.must(err)
	a.must(o.plugin.Start())
	o.output = bufio.NewReader(stdout)
	var port string
	_, err = fmt.Fscanf(o.output, "\nStarting session with SessionId: %s\nPort %s opened", &o.id, &port)
	a.must(err)

	o.client, err = net.Dial("tcp", "127.0.0.1:"+port)
	a.closeLater(o.client, err)
	o.server, err = l.Accept()
	a.closeLater(o.server, err)
	return o
}

func TestPlugin_ForwardsUntilTheEnd(t *testing.T) {
	tier.In(t, "release:local-aws")
	installed.Program(t, "socat")
	network, err := taskrun.NewNetwork()
	if err != nil {
		t.Skip(err)
	}
	defer network.Close()

	for _, c := range []struct {
		name string
		end  func(*openTunnel)
	}{
		{name: "task stops", end: (*openTunnel).stopTask},
		{name: "agent stops", end: (*openTunnel).stopAgent},
		{name: "interrupt", end: func(o *openTunnel) { o.must(o.plugin.Process.Signal(os.Interrupt)) }},
		{name: "TerminateSession", end: func(o *openTunnel) {
			o.must(o.ssm.JSON(o.Context(), awsapi.SSM+"TerminateSession", object{"SessionId": o.id}, new(any)))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newAccount(t, setup{network: network}).connect()
			for from, to := range map[net.Conn]net.Conn{o.client: o.server, o.server: o.client} {
				_, err := fmt.Fprintln(from, "hello")
				o.must(err)
				if line, err := bufio.NewReader(to).ReadString('\n'); line != "hello\n" {
					t.Fatalf("received %q, %v; want hello", line, err)
				}
			}

			c.end(o)
			for _, stream := range []io.Reader{o.client, o.server, o.output} { // the output ends with the plugin's last process
				_, err := io.ReadAll(stream)
				o.must(err)
			}
			o.must(o.plugin.Wait())
		})
	}
}

func TestPlugin_NoHalfClose(t *testing.T) {
	tier.In(t, "release:local-aws")
	installed.Program(t, "socat")
	network, err := taskrun.NewNetwork()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = network.Close() })

	o := newAccount(t, setup{network: network}).connect()
	_, err = fmt.Fprint(o.client, "request")
	o.must(err)
	o.must(o.client.(*net.TCPConn).CloseWrite())
	if request, err := io.ReadAll(o.server); string(request) != "request" {
		t.Fatalf("the server received %q, %v; want the request", request, err)
	}
	_, err = fmt.Fprint(o.server, "response")
	o.must(err)
	if response, err := io.ReadAll(o.client); len(response) > 0 || err != nil {
		t.Errorf("after its FIN the client received %q, %v; want only the end", response, err)
	}
	o.stopAgent()
	o.must(o.plugin.Wait())
}
