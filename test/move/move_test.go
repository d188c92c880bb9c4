//go:build ci || release

// Package move tests docs/older/move-servers.md with the servers, the controller and the mesh tasks of a release.
package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

func TestMain(m *testing.M) { controlplane.Main(m) }

// TestMove moves a cluster under load, with setbacks and the deployment of step 3.
func TestMove(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	m := startMove(t)
	m.setbacks()
	m.removeOld("1 2 3")
	m.Config.Join = nil
	m.Deploy(nil)
	m.awaitVoters(3)

	// The leader replaces the old controller, and accepts the logins of the old tasks' roles.
	m.controller.Kill()
	killed := m.startService("shop")
	m.awaitInstances("shop", 1)
	m.must(call(killed))
	killed.Kill()
	m.awaitInstances("shop", 0)
	m.finish()
	m.checkAudit(m.Tasks()[0])
}

// checkAudit stops a task. Its audit container must have printed an unbroken chain, up to the request with which the server left.
func (m *move) checkAudit(task *taskrun.Task) {
	task.Stop("maintenance")
	<-task.Done()
	report, err := audit.Verify([]string{task.LogFile("audit")}, nil, false)
	m.must(err)
	if report.First != 1 || report.Torn > 0 || len(report.Faults) > 0 || !strings.Contains(task.Log("audit"), "/v1/agent/leave") {
		m.t.Errorf("the output of the audit container is incomplete: %+v", report)
	}
	if strings.Contains(task.Log(controlplane.Container), "HTTPEvent") {
		m.t.Error("the server's own log has audit events")
	}
}

// setbacks starts and ends with six voters.
func (m *move) setbacks() {
	t := m.t
	t.Log("a majority of the new servers is lost, which is no majority of the cluster")
	for _, task := range m.Tasks()[:2] {
		task.Kill()
		<-task.Done()
	}
	m.awaitVoters(6)

	t.Log("all old servers stop at once, and start again")
	for n := 1; n <= 3; n++ {
		m.oldTask(n).Stop("deleted too early")
	}
	for n := 1; n <= 3; n++ {
		<-m.oldTask(n).Done()
	}
	for n := 1; n <= 3; n++ {
		m.startOld(n)
	}
	m.awaitOld()
	m.awaitVoters(6)

	t.Log("the way back")
	m.removeOld("1 2")
	m.startOld(1)
	m.startOld(2)
	m.awaitOld()
	m.awaitVoters(6)
	m.Scale(0)
	m.awaitVoters(3)
	m.Scale(3)
	m.awaitVoters(6)
}

// move is a cluster under load after step 1.
type move struct {
	*site
	client     *api.Client
	controller *taskrun.Task
	finish     func() // ends the load, and checks its results
}

func startMove(t *testing.T) *move {
	m := &move{site: newSite(t)}
	for n := 1; n <= 3; n++ {
		m.startOld(n)
	}
	m.awaitOld()
	var err error
	m.client, err = m.Client(nil)
	m.must(err)
	m.Await("an intention", 0, func() error {
		_, err := m.client.Connect().IntentionUpsert(&api.Intention{SourceName: "*", DestinationName: "api", Action: "allow"}, nil)
		return err
	})
	m.controller = m.startController()
	m.startService("api")
	web := m.startService("web")
	m.Await("the first call", 0, func() error { return call(web) })
	m.finish = m.startLoad(web)

	m.Config.Join = []string{m.Config.DNSName}
	m.Config.Controller = []ecsserver.ControlledCluster{{ARN: controlplane.ClusterARN, RolePath: "/consul-ecs/"}}
	m.Create(3)
	m.awaitVoters(6)
	return m
}

// awaitVoters waits for a steady service, and for a raft configuration with that many voters and nothing else.
func (m *move) awaitVoters(want int) {
	m.t.Helper()
	m.Await(fmt.Sprint(want, " voters"), 0, func() error {
		health, err := m.client.Operator().AutopilotServerHealth(nil)
		if err != nil {
			return err
		}
		state := m.State()
		if len(health.Servers) != want || !state.Steady || slices.ContainsFunc(health.Servers, func(s api.ServerHealth) bool {
			return !s.Voter || !s.Healthy
		}) {
			return fmt.Errorf("the servers are %+v, and the service is %+v", health.Servers, state)
		}
		return nil
	})
	m.t.Log(time.Now().Format(time.TimeOnly), want, "voters")
}

func (m *move) awaitInstances(service string, want int) {
	m.t.Helper()
	m.Await(fmt.Sprint(want, " instances of ", service), 0, func() error {
		found, _, err := m.client.Health().Connect(service, "", want > 0, nil)
		if err == nil && len(found) != want {
			err = fmt.Errorf("there are %d", len(found))
		}
		return err
	})
}

// removeOld types the commands of step 2 for some servers. consul is real, and aws a function that stops the server's task.
func (m *move) removeOld(servers string) {
	m.t.Helper()
	page, err := os.ReadFile("../../docs/older/move-servers.md")
	m.must(err)
	block := regexp.MustCompile("(?s)```sh needs=\"servers of both modules\"\n(for n in )1 2 3(.*?)```").FindSubmatch(page)
	if block == nil {
		m.t.Fatal("the page lacks the commands of step 2")
	}
	command := regexp.MustCompile(`^ecs (update-service|wait services-stable) --cluster prod --services? consul-server-([123])\b`)
	aws := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		words := command.FindStringSubmatch(r.Header.Get("Command"))
		if words == nil {
			http.NotFound(w, r)
			return
		}
		n, _ := strconv.Atoi(words[2])
		if words[1] == "update-service" {
			m.oldTask(n).Stop("scaled to 0")
		} else {
			<-m.oldTask(n).Done()
		}
	}))
	defer aws.Close()

	cert, certErr := m.Secret(m.Config.Secrets.CACert)
	token, tokenErr := m.Secret(m.Config.Secrets.ManagementToken)
	caFile := filepath.Join(m.t.TempDir(), "ca.pem")
	m.must(errors.Join(certErr, tokenErr, os.WriteFile(caFile, []byte(cert), 0o600)))
	ctx, cancel := context.WithTimeout(m.t.Context(), controlplane.Timeout)
	defer cancel()
	script := fmt.Sprintf("aws() { curl -sf -H \"Command: $*\" %s; }\n%s%s%s", aws.URL, block[1], servers, block[2])
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Env = []string{
		"PATH=" + m.Programs + ":" + os.Getenv("PATH"), "CONSUL_HTTP_ADDR=https://" + m.Tasks()[0].IPv4 + ":8501",
		"CONSUL_TLS_SERVER_NAME=" + m.Config.DNSName, "CONSUL_CACERT=" + caFile, "CONSUL_HTTP_TOKEN=" + token,
	}
	out, err := cmd.CombinedOutput()
	if m.t.Logf("%s step 2:\n%s", time.Now().Format(time.TimeOnly), out); err != nil {
		m.t.Fatal(err)
	}
}

// call calls api through the mesh.
func call(from *taskrun.Task) error {
	res, err := (&http.Client{Timeout: 30 * time.Second}).Get("http://" + from.IPv4 + ":9090/api")
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if text, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(text), "Hello from api") {
		return errors.Join(fmt.Errorf("%s: %s", res.Status, text), err)
	}
	return nil
}

// startLoad writes keys and calls api 20 times a second.
func (m *move) startLoad(web *taskrun.Task) (finish func()) {
	ctx, stop := context.WithCancel(m.t.Context())
	var load sync.WaitGroup
	m.t.Cleanup(load.Wait)
	repeat := func(do func(n int)) {
		load.Go(func() {
			for n, tick := 0, time.Tick(50*time.Millisecond); ctx.Err() == nil; n++ {
				do(n)
				<-tick
			}
		})
	}
	var written []string
	var failedWrites, failedCalls []error
	var calls int
	repeat(func(n int) {
		key := fmt.Sprint("load/", n)
		if _, err := m.client.KV().Put(&api.KVPair{Key: key}, nil); err != nil {
			failedWrites = append(failedWrites, err)
		} else {
			written = append(written, key)
		}
	})
	repeat(func(int) {
		calls++
		if err := call(web); err != nil {
			failedCalls = append(failedCalls, err)
		}
	})
	return func() {
		stop()
		load.Wait()
		m.t.Logf("%d writes were acknowledged and %d were not; %d calls", len(written), len(failedWrites), calls)
		for _, err := range failedWrites[:min(5, len(failedWrites))] {
			m.t.Log(err)
		}
		if len(failedCalls) > 0 || len(written) == 0 {
			m.t.Errorf("SAFETY: %d calls failed, with %d writes: %v", len(failedCalls), len(written), failedCalls[:min(5, len(failedCalls))])
		}
		for _, task := range m.Tasks() {
			client, err := m.Client(task)
			m.must(err)
			var keys []string
			m.Await("a read", 0, func() (err error) {
				keys, _, err = client.KV().Keys("", "", nil)
				return err
			})
			if i := slices.IndexFunc(written, func(key string) bool { return !slices.Contains(keys, key) }); i >= 0 {
				m.t.Errorf("SAFETY: task %s lacks the acknowledged write %s", task.ID, written[i])
			}
			if slices.Contains(keys, recovery.Key) {
				m.t.Errorf("SAFETY: task %s knows of a recovery", task.ID)
			}
		}
	}
}
