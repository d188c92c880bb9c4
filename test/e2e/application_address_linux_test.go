package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Calls follow an application from the task's address, as for Next.js on Fargate, to the others that it can have after a restart.
func TestSidecar_ApplicationAddress(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	const taskIP = "127.0.0.3"
	for _, tc := range []struct{ proxy, protocol string }{{"builtin", "tcp"}, {"envoy", "tcp"}, {"envoy", "http"}} {
		t.Run(tc.proxy+"_"+tc.protocol, func(t *testing.T) {
			m := newSidecarWorld(t)
			m.write("stock.hcl", fmt.Sprintf("Kind = \"service-defaults\"\nName = \"stock\"\nProtocol = %q", tc.protocol))
			m.run("consul config write stock.hcl; consul intention create -allow web stock")
			port, upstream := strconv.Itoa(testkit.FreePort(t)), strconv.Itoa(testkit.FreePort(t))
			m.startSidecar("web", "127.0.0.1", "CONSUL_ECS_UPSTREAMS=stock:"+upstream)
			m.startSidecar("stock", taskIP, "CONSUL_ECS_PORT="+port, "CONSUL_ECS_PROXY="+tc.proxy)

			client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			for _, host := range []string{taskIP, "::1", "127.0.0.1", taskIP} {
				listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
				if err != nil && host == "::1" {
					continue
				}
				m.check(err)
				app := &http.Server{ReadHeaderTimeout: time.Hour, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					_, _ = io.WriteString(w, host)
				})}
				go func() { _ = app.Serve(listener) }()
				testkit.Eventually(t, "a call reaches "+host, func() bool {
					response, err := client.Get("http://127.0.0.1:" + upstream)
					if err != nil {
						return false
					}
					defer response.Body.Close()
					body, _ := io.ReadAll(response.Body) // after an error it differs
					return string(body) == host
				})
				m.check(app.Close())
			}
		})
	}
}

// It takes a minute, for which a sidecar waits for the port.
func TestSidecar_WorkerWithPort(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	m := newSidecarWorld(t)
	health := fmt.Sprint("CONSUL_ECS_HEALTH_PORT=", testkit.FreePort(t))
	p := m.startSidecar("stock", "127.0.0.3", fmt.Sprint("CONSUL_ECS_PORT=", testkit.FreePort(t)), health)
	testkit.Eventually(t, "the sidecar is ready", func() bool { return m.run(health+" consul-ecs health 2>&1 || true") == "" })
	m.run("! " + health + " consul-ecs health -application")

	err := p.Await("status=PORT_UNUSED", 1)
	for retries := 0; err != nil && retries < 3; retries++ { // the sidecar waits for longer than Await
		err = p.Await("status=PORT_UNUSED", 1)
	}
	m.check(err)
	m.run(health + " consul-ecs health -application")
	if log := p.Log(); strings.Contains(log, "failed to read") {
		t.Errorf("the sidecar could not read the other tasks:\n%s", log)
	}
}

// newSidecarWorld starts a server that admits the services web and stock.
func newSidecarWorld(t *testing.T) *pageMove {
	t.Helper()
	installed.Program(t, "bash")
	m := newPageMove(t, []block{{}})
	const role = "arn:aws:iam::" + awslocal.DemoAccount + ":role/moved-"
	m.write("roles.hcl", fmt.Sprintf(`roles = { %q = ["web"], %q = ["stock"] }`, role+"web", role+"stock"))
	m.run("lictor setup -yes -token " + m.files.management + " roles.hcl")
	return m
}

// startSidecar starts a task at an address, with the sidecar as a process.
func (m *pageMove) startSidecar(name, address string, variables ...string) *agentproc.Process {
	m.t.Helper()
	spec := awslocal.TaskSpec{Role: "moved-" + name, Family: name, Cluster: dataplaneCluster, Region: region, IPv4: address}
	task, err := m.aws.StartTask(spec)
	m.check(err)
	p := &agentproc.Process{Cmd: exec.Command(filepath.Join(binaries(), "consul-ecs"), "sidecar")}
	p.Cmd.Env = append(m.aws.environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI,
		"ECS_CONTAINER_METADATA_URI_V4="+task.MetadataURI, "CONSUL_HTTP_ADDR=http://"+m.files.http, "CONSUL_ECS_GRPC_PORT="+m.grpc,
		fmt.Sprint("CONSUL_ECS_HEALTH_PORT=", testkit.FreePort(m.t)), fmt.Sprint("DP_ENVOY_ADMIN_BIND_PORT=", testkit.FreePort(m.t)),
		fmt.Sprintf(`CONSUL_ECS_CONFIG_JSON={"proxy": {"publicListenerPort": %d}}`, testkit.FreePort(m.t)))
	p.Cmd.Env = append(p.Cmd.Env, variables...)
	if slices.Contains(variables, "CONSUL_ECS_PROXY=envoy") {
		p.Cmd.Env = append(p.Cmd.Env, "DP_ENVOY_EXECUTABLE_PATH="+installed.Tool(m.t, "envoy"))
	}
	m.check(p.Start())
	m.t.Cleanup(func() {
		_ = p.Cmd.Process.Signal(syscall.SIGTERM) // after SIGKILL its Envoy would stay; it may have ended
		<-p.Done
		if m.t.Failed() {
			m.t.Log(p.Log())
		}
	})
	return p
}
