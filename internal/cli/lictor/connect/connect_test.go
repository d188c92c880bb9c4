package connect

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/test/support/testkit"
)

// fakeECS has servers whose tunnels lead to upstream. It returns a listener that holds a port for them.
func fakeECS(t *testing.T, upstream string) (net.Listener, string) {
	aws := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for _, call := range [][3]string{
			{".ListTasks", `"prod","family":"consul-server-2"`, `{"taskArns": ["t"]}`},
			{".ListTasks", `"other"`, `{"taskArns": ["plane"]}`},
			{".ListTasks", `"stage-2"`, `{"taskArns": ["plane"]}`},
			{".ListTasks", `"new","family":"lictor"`, `{"taskArns": ["plane"]}`},
			{".ListTasks", "", `{}`},
			{".DescribeTasks", `"plane"`, `{"tasks": [{"taskArn": "task/prod/1", "clusterArn": "cluster/prod", "lastStatus": "RUNNING",
				"taskDefinitionArn": "plane", "enableExecuteCommand": true,
				"containers": [{"name": "consul", "runtimeId": "1-2"}, {"name": "audit", "runtimeId": "1-3"}]}]}`},
			{".DescribeTaskDefinition", `"plane"`, `{"taskDefinition": {"containerDefinitions": [{"environment": [
				{"name": "LICTOR_CONTROL_PLANE", "value": "{\"Secrets\": {\"ManagementToken\": \"arn:p\"}}"}]}]}}`},
			{".GetSecretValue", `"arn:p"`, `{"SecretString": "plane"}`},
			{".DescribeTasks", "", `{"tasks": [{"taskArn": "task/prod/1", "clusterArn": "cluster/prod", "lastStatus": "RUNNING",
				"enableExecuteCommand": true, "containers": [{"name": "consul", "runtimeId": "1-2"}]}]}`},
			{".DescribeTaskDefinition", "", `{"taskDefinition": {"containerDefinitions": [{"environment": [
				{"name": "LICTOR_SERVER", "value": "{\"Secrets\": {\"ManagementToken\": \"arn:t\"}}"}]}]}}`},
			{".GetSecretValue", `"arn:t"`, `{"SecretString": "management\n"}`},
			{".StartSession", `"ecs:prod_1_1-2"`, `{"SessionId": "s-1", "StreamUrl": "wss://127.0.0.1/s-1", "TokenValue": "session-token"}`},
			{".ResumeSession", `"s-1"`, `{"TokenValue": "session-token"}`},
			{".TerminateSession", `"s-1"`, `{}`},
		} {
			if strings.HasSuffix(r.Header.Get("X-Amz-Target"), call[0]) && bytes.Contains(body, []byte(call[1])) {
				_, _ = io.WriteString(w, call[2])
				return
			}
		}
		w.WriteHeader(http.StatusBadRequest)
	}))
	t.Cleanup(aws.Close)
	bin := t.TempDir()
	if self, err := os.Executable(); err != nil || os.Symlink(self, filepath.Join(bin, plugin)) != nil {
		t.Fatal("cannot install the plugin", err)
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": aws.URL, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_REGION": "us-west-2", "PATH": bin + ":" + os.Getenv("PATH"), "TEST_UPSTREAM": upstream,
	} {
		t.Setenv(name, value)
	}
	port := strconv.Itoa(testkit.FreePort(t)) // the system would give one of its own to another listener once it is closed
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	return listener, port
}

func TestConnect_ManagementToken(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { // it has no auth method for people
		reason.SetHeaders(w.Header(), http.StatusForbidden, acl.ErrNoSuch)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer old.Close()
	listener, port := fakeECS(t, old.URL)
	run := func(wantCode int, want string, flags ...string) {
		t.Helper()
		var out, stderr bytes.Buffer
		env := &command.Env{Out: &out, Err: &stderr, Getenv: func(string) string { return "" }}
		args := append(flags, "-port", port, "sh", "-c", "echo $CONSUL_HTTP_ADDR $CONSUL_HTTP_TOKEN; exit 3")
		code := command.Run(t.Context(), env, Command(), args)
		if code != wantCode || !strings.Contains(out.String()+stderr.String(), want) {
			t.Errorf("exit code %d, %q, want %d, %q", code, out.String()+stderr.String(), wantCode, want)
		}
	}
	run(1, "choose another local port with -port")
	_ = listener.Close()
	run(3, "http://127.0.0.1:"+port+" management\n")
	run(3, "Using the management token: this cluster has no logins")
	run(1, "In an emergency, use -management-token", "-cluster=new")
	run(1, "no task of consul-server or lictor runs", "-server=1")
	run(3, " plane\n", "-management-token", "-cluster=new")
	run(3, " plane\n", "-management-token", "-name=other")
	run(3, " plane\n", "-management-token", "-name=stage-2")
	run(1, "no task of stage runs", "-name=stage") // stage-2 is another cluster
}

func TestConnect_PassesItsCommandLine(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	listener, port := fakeECS(t, server.URL)
	_ = listener.Close()
	for program, want := range map[string]string{"lictor": "lictor connect -cluster new -management-token -port " + port, "shell": ""} {
		path := filepath.Join(t.TempDir(), program)
		if err := os.Symlink("/bin/sh", path); err != nil {
			t.Fatal(err)
		}
		var out, stderr bytes.Buffer
		env := &command.Env{Out: &out, Err: &stderr, Getenv: func(string) string { return "" }}
		args := []string{"-management-token", "-cluster=new", "-port", port, path, "-c", "echo $LICTOR_CONNECT_COMMAND"}
		if code := command.Run(t.Context(), env, Command(), args); code != 0 || out.String() != want+"\n" {
			t.Errorf("%s gets %q and exits with %d, want %q: %s", program, &out, code, want, &stderr)
		}
	}
}

// runConnect runs a command with the given variables and no others.
func runConnect(t *testing.T, c *command.Command, variables map[string]string, args ...string) (code int, stdout, stderr string) {
	var out, errOut bytes.Buffer
	env := &command.Env{Out: &out, Err: &errOut, Getenv: func(name string) string { return variables[name] }}
	code = command.Run(t.Context(), env, c, args)
	return code, out.String(), errOut.String()
}

func TestConnect_LeavesFlagsToItsCommand(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	fakeECS(t, server.URL)

	const want = "run -service developers -upstream api:8080 -port 1 -h -- curl"
	args := append([]string{"-management-token", "-port=0", "echo"}, strings.Fields(want)...)
	if code, stdout, stderr := runConnect(t, Command(), nil, args...); code != 0 || stdout != want+"\n" || stderr != "" {
		t.Errorf("exit code %d, arguments %q, errors %q; want 0, %q and none", code, stdout, stderr, want)
	}
}

func TestConnect_DefaultPortInUse(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	listener, port := fakeECS(t, server.URL)
	defaultPort, defaultURL := portOf(listener), "http://127.0.0.1:"+port
	shell := filepath.Join(t.TempDir(), "shell")
	if err := os.WriteFile(shell, []byte("#!/bin/sh\nprintf %s $CONSUL_HTTP_ADDR\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) (code int, address, stderr string) {
		return runConnect(t, newCommand(defaultPort), map[string]string{"SHELL": shell}, append([]string{"-management-token"}, args...)...)
	}
	t.Setenv("CONSUL_HTTP_ADDR", defaultURL) // as in the shell of another lictor connect

	if code, address, stderr := run(shell); code != 0 || address == "" || address == defaultURL || stderr != "" {
		t.Errorf("a command: exit code %d, address %q, %q; want 0, another port than %s and no message", code, address, stderr, port)
	}
	if code, address, stderr := run(); code != 0 || !strings.Contains(stderr, port+" is in use, so this tunnel is at "+address+".\n") {
		t.Errorf("a shell: exit code %d, %q; want 0 and its address %s", code, stderr, address)
	}
	if code, _, stderr := run("-port", port, shell); code != 1 || !strings.Contains(stderr, "address already in use") {
		t.Errorf("-port with the default: exit code %d, %q; want 1, since it is in use", code, stderr)
	}

	_ = listener.Close()
	if code, address, stderr := run(); code != 0 || address != defaultURL || strings.Contains(stderr, "in use") {
		t.Errorf("a free default: exit code %d, address %q, %q; want 0 and %s", code, address, stderr, defaultURL)
	}
}
