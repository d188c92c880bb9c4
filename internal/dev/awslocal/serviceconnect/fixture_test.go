package serviceconnect

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
)

// account is a local AWS with Service Connect.
type account struct {
	t      *testing.T
	server *awslocal.Server
	runner *taskrun.Runner
	ecs    *awsapi.Service
}

// newAccount runs tasks in Docker if tests have an engine.
func newAccount(t *testing.T) *account {
	t.Helper()
	installed.Program(t, "nft")
	envoy := realenvoy.Path(t)
	t.Parallel()
	network, err := taskrun.NewNetwork()
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = network.Close() })

	a := &account{t: t}
	a.server, err = awslocal.New(awslocal.Demo(), awslocal.Options{})
	a.must(err)
	a.must(a.server.Start(t.Context(), ""))
	options := taskrun.Options{Network: network}
	if host := installed.DockerHost(); host != "" {
		options.Engine, err = taskrun.OpenEngine(t.Context(), host)
		a.must(err)
	}
	a.runner, err = taskrun.New(a.server, options)
	a.must(err)
	connect, err := Start(a.server, a.runner, Options{Envoy: envoy})
	a.must(err)
	a.runner.Attach(serveApplication)
	t.Cleanup(func() {
		_ = a.server.Close()
		_ = a.runner.Close()
		_ = connect.Close()
	})

	operator := credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	a.ecs, err = awsapi.New(t.Context(), aws.Config{Region: "us-west-2", Credentials: operator}, "ecs", a.server.URL())
	a.must(err)
	return a
}

// serveApplication listens on 127.0.0.1:8080 of a task until its container exits. It responds with the task's address, the
// protocol and the client's address; with the status in the query's parameter for the task's address; and never to /hang.
func serveApplication(task *taskrun.Task) (detach func(), err error) {
	server := &http.Server{ReadHeaderTimeout: time.Minute, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
		if status, err := strconv.Atoi(r.FormValue(task.IPv4)); err == nil {
			w.WriteHeader(status)
		}
		client, _, _ := strings.Cut(r.RemoteAddr, ":")
		fmt.Fprint(w, task.IPv4, " ", r.Proto, " from ", client)
	})
	return func() { _ = server.Close() }, task.InNetwork(func() error {
		listener, err := net.Listen("tcp", "127.0.0.1:8080")
		if err == nil {
			go func() { _ = server.Serve(listener) }()
		}
		return err
	})
}

func (a *account) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *account) request(action, format string, args ...any) error {
	return a.ecs.JSON(a.t.Context(), awsapi.ECS+action, json.RawMessage(fmt.Sprintf(format, args...)), new(struct{}))
}

// offer returns an element of services for NAME:80, with more fields.
func offer(name, more string) string {
	return fmt.Sprintf(`{"portName": "main", "discoveryName": %q, "clientAliases": [{"dnsName": %[1]q, "port": 80}]%s}`, name, more)
}

func enabled(services string) string {
	return `{"enabled": true, "namespace": "shop", "services": [` + services + `]}`
}

func (a *account) create(name, protocol string, count int, services string) []*taskrun.Task {
	a.t.Helper()
	a.must(a.request("RegisterTaskDefinition", "%s", definition(name, protocol)))
	a.must(a.request("CreateService", `{"serviceName": %q, "taskDefinition": %[1]q, "desiredCount": %d, "serviceConnectConfiguration": %s}`,
		name, count, enabled(services)))
	return a.steady(name)
}

func definition(family, protocol string) string {
	if protocol != "" {
		protocol = `, "appProtocol": "` + protocol + `"`
	}
	return fmt.Sprintf(`{"family": %q, "networkMode": "awsvpc", "taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/web",
		"containerDefinitions": [{"name": "app", "image": "consul-ecs", "memory": 64,
		"entryPoint": ["sh", "-c", "trap exit TERM; cat /etc/hosts; sleep 600 & wait"],
		"portMappings": [{"name": "main", "containerPort": 8080%s}]}]}`, family, protocol)
}

func (a *account) update(name, fields string) []*taskrun.Task {
	a.t.Helper()
	a.must(a.request("UpdateService", `{"service": %q, %s}`, name, fields))
	return a.steady(name)
}

func serviceARN(name string) string {
	return "arn:aws:ecs:us-west-2:123456789012:service/default/" + name
}

func (a *account) steady(name string) (tasks []*taskrun.Task) {
	a.t.Helper()
	var state awslocal.ServiceState
	testkit.Eventually(a.t, name+" to be steady", func() bool {
		state = a.server.ServiceState(serviceARN(name))
		return state.Steady
	})
	for _, task := range state.Tasks {
		tasks = append(tasks, a.runner.Task(task.ID))
	}
	return tasks
}

// get calls a URL from a task, with the names of its hosts file. It returns the status and the body, or the error.
func get(from *taskrun.Task, url string) string {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		host, port, _ := strings.Cut(addr, ":")
		hosts, _ := os.ReadFile(from.HostsFile())
		if line := regexp.MustCompile(`(?m)^(\S+) ` + host + `$`).FindSubmatch(hosts); line != nil {
			host = string(line[1])
		}
		if net.ParseIP(host) == nil {
			return nil, fmt.Errorf("unknown host %s", host)
		}
		return from.DialContext(ctx, network, host+":"+port)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		return "failed: " + err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

func (a *account) expect(from *taskrun.Task, url, want string) {
	a.t.Helper()
	if got := get(from, url); !strings.Contains(got, want) {
		a.t.Errorf("GET %s = %q, want %q", url, got, want)
	}
}
