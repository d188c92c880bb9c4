//go:build linux && (ci || release)

package shop

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

const (
	developers = "developers" // in call_as
	laptopRun  = "lictor connect -cluster " + controlplane.Cluster + " lictor run -service " + developers

	// laptopTimeout is the deadline of a call. Tasks start within a round of the controller here, so the first calls can wait for it.
	laptopTimeout = 15 * time.Second
)

// laptopUpstreams has HTTP, gRPC and PostgreSQL, each with Envoy and with the built-in proxy.
var laptopUpstreams = []string{"api", "mail", "payments", "search", "ledger", "orders"}

// laptopShop is the shop at step 7, with a developer outside the VPC.
type laptopShop struct {
	*exit
	laptop *harness.Laptop
}

func TestLaptop(t *testing.T) {
	tier.In(t, "release:stories-laptop")
	harness.Need(t, "/usr/bin/gunicorn", "redis-server", "haproxy", "socat", "nft", "curl", harness.PostgresClient)
	config := exitConfig(t)
	config.CallAs = developers
	config.Files["/postgres"] = installed.Tool(t, "postgres")
	database := func(name string, flags ...string) harness.ServiceSpec {
		return harness.ServiceSpec{Name: name, Port: 5432, Protocol: "tcp", HealthCheck: true, Command: harness.PostgresCommand, Flags: flags}
	}
	specs := append(services(shortDraining),
		harness.ServiceSpec{Name: "search", Port: paymentsPort, Protocol: "grpc", HealthCheck: true},
		database("ledger", "-proxy=envoy"),
		database("orders"),
	)
	s := laptopShop{exit: openExitWith(t, config, portsClosed, specs)}
	s.laptop = s.mesh.Laptop("developer")
	for _, name := range laptopUpstreams {
		s.allow(t, &api.Intention{DestinationName: name, Action: api.IntentionActionAllow})
	}

	t.Run("only the tunnel", s.onlyTunnel)
	t.Run("deployments", s.deployments)
	t.Run("rule for one path", s.ruleForOnePath)
	t.Run("new leader", s.newLeader)
	t.Run("without the servers' rule", s.withoutRule)
}

func (s laptopShop) allow(t *testing.T, intention *api.Intention) {
	intention.SourceName = developers
	_, err := s.mesh.API.Connect().IntentionUpsert(intention, nil)
	harness.Must(t, err)
}

const curl = "curl --silent --show-error --output /dev/null --write-out '%{http_code} ' "

// The other steps show nothing unless the laptop has no other way, and the ports are closed.
func (s laptopShop) onlyTunnel(t *testing.T) {
	const couldNotConnect = 7
	for _, addr := range []string{s.mesh.Plane.Tasks()[0].IPv4 + ":8501", runningTasks(s.mesh, "api")[0].IPv4 + ":20000"} {
		if result := s.laptop.Run(curl + addr); result.Exit != couldNotConnect {
			t.Errorf("curl %s: %v\nwant no connection", addr, result)
		}
	}
	if s.mesh.NewStranger(t).Connect(t.Context(), s.mesh.Service("orders")) == nil {
		t.Error("SAFETY: orders is closed, and a stranger connects to it")
	}
}

// queryLoop is a function of bash that logs in to PostgreSQL once a second, and prints each query as a workload.Call.
const queryLoop = `query() { # SERVICE PORT
	while sleep 1; do
		began=$(date +%s%N) error=
		login="host=127.0.0.1 port=$2 user=postgres password=right sslmode=disable connect_timeout=15"
		host=$(` + harness.PostgresClient + ` "$login" -wAtc "select trim(pg_read_file('/proc/sys/kernel/hostname'), E'\n')" 2>&1) ||
			error="psql: ${host//[^a-zA-Z0-9 .:]/ }" host=
		printf '{"To": "%s", "Began": "%s", "Took": %d, "Error": "%s", "Hostname": "%s"}\n' \
			"$1" "$(date --utc --date "@${began::-9}" +%FT%TZ)" $(($(date +%s%N) - began)) "$error" "$host"
	done
}
`

// One command has all upstreams, and each of them is deployed meanwhile. The clients' own records decide.
func (s laptopShop) deployments(t *testing.T) {
	command, clients := laptopRun, queryLoop
	var loads []workload.Load
	for i, name := range laptopUpstreams {
		port := 9000 + i
		command += fmt.Sprintf(" -upstream %s:%d", name, port)
		load := workload.Load{To: name, Addr: fmt.Sprint("127.0.0.1:", port), Rate: 2, Timeout: laptopTimeout}
		switch s.mesh.Service(name).Spec().Protocol {
		case "tcp":
			clients += fmt.Sprintf("query %s %d &\n", name, port)
		case "grpc":
			loads = append(loads, load)
		default:
			withoutKeepAlive := load
			withoutKeepAlive.NewConnections = true
			loads = append(loads, load, withoutKeepAlive)
		}
	}
	s.writeScript(t, "clients.sh", clients+s.mesh.CallCommand(t, loads...))
	output := s.laptop.Start(t, command+" bash clients.sh")
	s.mesh.FollowCalls(developers, output)

	s.awaitServed(t)
	deploy(goodRevision, laptopUpstreams...)(t, s.mesh)
	for _, name := range laptopUpstreams {
		awaitSteady(name)(t, s.mesh)
	}
	s.awaitServed(t)
	letCallsRun(time.Now().Add(laptopTimeout))

	for _, name := range laptopUpstreams {
		calls := s.mesh.Calls().Of(workload.Pair{From: developers, To: name})
		slowest := slices.MaxFunc(calls, func(a, b workload.Call) int { return cmp.Compare(a.Took, b.Took) })
		t.Logf("REPORT: %v calls to %s have failed, and the slowest took %v", calls.Count(), name, slowest.Took.Round(time.Millisecond))
		if failed := calls.Where(workload.Call.Failed); len(failed) > 0 {
			t.Errorf("%v calls to %s have failed, want none; the first is %+v", calls.Count(), name, failed[0])
		}
	}
	if t.Failed() {
		text, _ := os.ReadFile(output) // it only explains the failure
		t.Logf("lictor run has logged:\n%s", regexp.MustCompile(`(?m)^\{.*\n`).ReplaceAll(text, nil))
	}
}

func (s laptopShop) writeScript(t *testing.T, name, text string) {
	harness.Must(t, os.WriteFile(filepath.Join(s.laptop.Dir, name), []byte(text), 0o600))
}

// awaitServed waits until a present task of each upstream has responded to the laptop.
func (s laptopShop) awaitServed(t *testing.T) {
	for _, name := range laptopUpstreams {
		harness.Await(t, "a present task of "+name+" responds to the laptop", func() error {
			calls := s.mesh.Calls().Of(workload.Pair{From: developers, To: name})
			for _, task := range runningTasks(s.mesh, name) {
				if len(calls.Where(func(c workload.Call) bool { return c.Hostname == task.Hostname() })) > 0 {
					return nil
				}
			}
			return fmt.Errorf("the last calls are %+v", calls[max(len(calls)-3, 0):])
		})
	}
}

func (s laptopShop) checkStatuses(t *testing.T, result harness.Result, want string) {
	t.Helper()
	if got := strings.TrimSpace(result.Stdout); result.Exit != 0 || got != want {
		t.Errorf("SAFETY: the calls have the statuses %q, want %q: %v", got, want, result)
	}
}

func (s laptopShop) ruleForOnePath(t *testing.T) {
	rule := &api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathExact: "/status"}}
	s.allow(t, &api.Intention{DestinationName: "stock", Permissions: []*api.IntentionPermission{rule}})
	s.writeScript(t, "paths.sh", curl+"127.0.0.1:8080/status; "+curl+"127.0.0.1:8080/queue")
	s.checkStatuses(t, s.laptop.RunLocal(laptopRun+" -upstream stock:8080 bash -e paths.sh"), "200 403")
}

// An admin moves the leadership between two calls of one lictor run.
func (s laptopShop) newLeader(t *testing.T) {
	admin, err := s.mesh.LogIn(t.Context(), "admin", "ada")
	harness.Must(t, err)
	const call = curl + "127.0.0.1:8080/health\n"
	s.writeScript(t, "leader.sh", call+"consul operator raft transfer-leader -token "+admin+" >&2\n"+call)

	before, _ := s.mesh.Plane.Leader()
	s.checkStatuses(t, s.laptop.RunLocal(laptopRun+" -upstream api:8080 bash -e leader.sh"), "200 200")
	if after, _ := s.mesh.Plane.Leader(); after == before {
		t.Errorf("%s still leads", before.IPv4)
	}
}

func (s laptopShop) withoutRule(t *testing.T) {
	const command = laptopRun + " -timeout 15s -upstream api:8080 " + curl + "127.0.0.1:8080/health"
	rule := s.mesh.RelayRule(t)
	s.mesh.VPC.Revoke(rule)
	result := s.laptop.RunLocal(command)
	t.Logf("%s: %v", command, result)
	lastLine := result.Stderr[strings.LastIndexByte(strings.TrimSpace(result.Stderr), '\n')+1:]
	if result.Exit != 1 || result.Stdout != "" || !strings.Contains(lastLine, "security group") {
		t.Error("want exit code 1, and an error that names the security group")
	}

	s.mesh.VPC.Authorize(rule)
	s.checkStatuses(t, s.laptop.RunLocal(command), "200")
}
