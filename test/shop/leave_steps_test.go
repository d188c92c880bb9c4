//go:build linux && (ci || release)

package shop

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/workload"
)

const leavePage = "../../docs/operate/leave.md"

// cycleAllowance is how many calls can fail between services whose old tasks stop together.
const cycleAllowance = 20

// stage is how far the move has come.
type stage int

const (
	portsClosed stage = iota // step 7
	cleanedUp
)

// withEnvoy are the services with Envoy and their protocol. The others have the built-in proxy.
var withEnvoy = map[string]string{"web": "http", "api": "http", "stock": "http", "payments": "grpc"}

// exit is a shop without an oracle, whose operator follows docs/operate/leave.md.
type exit struct {
	shop
	from  stage
	began time.Time
	delay func() time.Duration
	lines int // that the commands have printed
}

func exitConfig(t *testing.T) harness.Config {
	return harness.Config{Servers: 3, QuarterCore: true, SecurityGroups: true, Files: containerFiles(t)}
}

// openExit starts services in the state that a move leaves at a stage.
func openExit(t *testing.T, from stage, specs []harness.ServiceSpec) *exit {
	return openExitWith(t, exitConfig(t), from, specs)
}

func openExitWith(t *testing.T, config harness.Config, from stage, specs []harness.ServiceSpec) *exit {
	e := &exit{from: from}
	e.pairs = pairsOf(specs)
	e.mesh = harness.New(t, config)
	e.operator = e.mesh.Laptop("operator")

	for i := range specs {
		spec := &specs[i]
		spec.ServiceConnect = true
		if !spec.NoSidecar {
			e.configure(t, spec)
		}
	}
	e.mesh.Start(t, specs...)
	startOutsideCallers(t, e.mesh, specs)
	for _, spec := range specs {
		if spec.NoSidecar || spec.Port == 0 {
			continue
		}
		if spec.Name == "web" { // the import also writes an entry for a service without callers
			const entry = `{"Kind": "service-intentions", "Name": "web", "Mode": "enforce", "Sources": []}`
			e.mustRun(t, e.operator.Run, "consul config write - <<<'"+entry+"'")
		}
		e.mesh.Service(spec.Name).ClosePort()
	}
	e.begin(t)
	return e
}

// configure gives a service of the mesh the settings of the stage.
func (e *exit) configure(t *testing.T, spec *harness.ServiceSpec) {
	if protocol := withEnvoy[spec.Name]; protocol != "" {
		spec.Flags = append(spec.Flags, "-proxy=envoy")
		e.mesh.Write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: spec.Name, Protocol: protocol})
	}
	if e.from == cleanedUp {
		cleanUp(spec)
	}
}

// cleanUp removes Service Connect, which a caller of the other team keeps as a client. Two services get the settings of a finished move.
func cleanUp(spec *harness.ServiceSpec) {
	// A service that begins without ServiceConnect would get a name in Cloud Map.
	spec.ClientOnly = true
	if !slices.ContainsFunc(spec.Calls, func(load workload.Load) bool { return load.To == "shipping" }) {
		spec.EditService = func(in *ecs.CreateServiceInput) { in.ServiceConnectConfiguration = nil }
	}
	switch spec.Name {
	case "web":
		measureBalancer(spec)
	case "mail":
		spec.Flags = append(spec.Flags, "-listen=loopback", "-outside=closed")
		spec.Environment = map[string]string{"HOST": "127.0.0.1"}
	}
}

// begin gives the operator the files, and starts the count once all calls succeed.
func (e *exit) begin(t *testing.T) {
	e.mustRun(t, e.operator.Run, "rm -rf mesh names; mkdir mesh names; lictor export mesh; "+
		"find mesh -path '*proxy-defaults*' -type f -exec mv {} names ';'")
	harness.Await(t, "all calls succeed", func() error { return e.recentFailure(e.mesh) })
	e.checkPathsByName(t)
	e.delay = harness.WatchScheduler(t.Context())
	e.began = time.Now()
}

// adoptServicesFile describes the shop in services.yaml, and deletes the files that this makes needless.
func (e *exit) adoptServicesFile(t *testing.T, specs []harness.ServiceSpec) {
	specs = slices.DeleteFunc(specs, func(spec harness.ServiceSpec) bool { return spec.NoSidecar })
	text := "owner: shop\nservices:\n"
	for _, spec := range specs {
		var calls []string
		for _, load := range spec.Calls {
			if slices.ContainsFunc(specs, func(called harness.ServiceSpec) bool { return called.Name == load.To }) {
				calls = append(calls, load.To)
			}
		}
		text += fmt.Sprintf("  %s:\n    calls: [%s]\n", spec.Name, strings.Join(calls, ", "))
		if spec.Port != 0 {
			text += fmt.Sprintf("    protocol: %s\n    port: %d\n", cmp.Or(withEnvoy[spec.Name], "tcp"), spec.Port)
		}
	}
	e.mustRun(t, e.operator.Run, "set -e; rm -rf names/* mesh/service-defaults\ncat >mesh/services.yaml <<'END'\n"+text+"END\n"+
		"lictor apply -yes -prune mesh; lictor apply -plan -prune mesh")
}

// checkPathsByName is checkPaths without the calls to an upstream, whose address does not show the mesh.
func (e *exit) checkPathsByName(t *testing.T) {
	byName := e.shop
	isUpstream := func(p workload.Pair) bool { return strings.HasSuffix(e.lastCall(p).Peer, ":9191") }
	byName.pairs = slices.DeleteFunc(slices.Clone(e.pairs), isUpstream)
	byName.checkPaths(t)
}

func (e *exit) lastCall(pair workload.Pair) workload.Call {
	calls := e.mesh.Calls().Of(pair)
	return calls[len(calls)-1]
}

// stopServers starts the clock again, since the operator has done nothing yet.
func (e *exit) stopServers(t *testing.T) {
	stopServers(t, e.mesh)
	e.began = time.Now()
}

var shellBlock = regexp.MustCompile("(?s)```sh[^\n]*\n(.*?)```")

// script returns the page's first block that contains a text. The operator answers yes.
func (e *exit) script(t *testing.T, text string) string {
	page, err := os.ReadFile(leavePage)
	harness.Must(t, err)
	for _, block := range shellBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return e.variables() + "{\n" + block[1] + "} <<<yes"
		}
	}
	t.Fatalf("%s has no block with %q", leavePage, text)
	return ""
}

func (e *exit) variables() string {
	return fmt.Sprintf("set -o pipefail; CLUSTER=%s GROUP=%s NAMESPACE=shop\n", controlplane.Cluster, e.mesh.MeshGroup)
}

func (e *exit) mustRun(t *testing.T, run func(string) harness.Result, script string) {
	t.Helper()
	if !strings.HasPrefix(script, e.variables()) {
		script = e.variables() + script
	}
	result := run(script)
	if result.Exit != 0 {
		t.Fatalf("%s: %s", script, result)
	}
	e.lines += strings.Count(result.Stdout, "\n")
	t.Logf("%s\n%.4000s", strings.TrimPrefix(script, e.variables()), result.Stdout)
}

func (e *exit) openOldPath(t *testing.T) {
	e.mustRun(t, e.operator.RunLocal, e.script(t, "authorize-security-group-ingress"))
}

// leaveTime is the page's 30 s in which Envoy closes its connections, and the time that a write needs to reach it.
const leaveTime = 35 * time.Second

// emptyNameTable checks what the page says of open connections.
func (e *exit) emptyNameTable(t *testing.T) {
	e.mustRun(t, e.operator.RunLocal, e.script(t, "leave -plan"))
	e.mustRun(t, e.operator.Run, e.script(t, ".Names = []"))

	written := time.Now()
	leaving := []workload.Pair{{From: "web", To: "api"}, {From: "api", To: "mail"}}
	harness.Await(t, "new connections have left the mesh", func() error {
		recent := e.mesh.Calls().Between(time.Now().Add(-calmTime), time.Now()).Where(workload.Call.InMesh)
		if i := slices.IndexFunc(recent, func(c workload.Call) bool { return slices.Contains(leaving, c.Pair()) }); i >= 0 {
			return fmt.Errorf("%+v", recent[i])
		}
		return nil
	})
	for _, pair := range leaving {
		inMesh := e.mesh.Calls().Of(pair).Where(workload.Call.InMesh)
		took := max(0, inMesh[len(inMesh)-1].Began.Sub(written)).Round(time.Second)
		t.Logf("REPORT: %s: %s has left the mesh %v after the write", t.Name(), pair, took)
		if took > leaveTime {
			t.Errorf("%s has left the mesh after %v, want 30 s at most", pair, took)
		}
	}
	if pooled := e.lastCall(workload.Pair{From: "worker", To: "stock"}); !pooled.InMesh() {
		t.Errorf("the open connection of the built-in proxy has left the mesh, unlike the page says: %+v", pooled)
	}

	// A gRPC channel can reconnect to the cached address of the sidecar, which passes it to the old path. InMesh cannot tell, so the mesh
	// denies these calls from now on. None may fail.
	letCallsRun(written.Add(leaveTime))
	_, err := e.mesh.API.Connect().IntentionDeleteExact("api", "payments", nil)
	harness.Must(t, err)
	letCallsRun(time.Now().Add(calmTime))
}

// leaveScript returns the page's command for the stage.
func (e *exit) leaveScript(t *testing.T) string {
	if e.from == cleanedUp {
		return e.script(t, "-service-connect")
	}
	return e.script(t, `lictor leave -cluster "$CLUSTER" mesh`)
}

// solveProblem expects the plan to stop with a problem, and replaces a text in the file of a service.
func (e *exit) solveProblem(t *testing.T, problem, service, from, to string) {
	refused := e.operator.RunLocal(e.leaveScript(t))
	if refused.Exit != 1 || !strings.Contains(refused.Stdout, "! "+problem) {
		t.Fatalf("lictor leave: %s, want the problem %q", refused, problem)
	}
	e.mustRun(t, e.operator.RunLocal, fmt.Sprintf("sed -i s/%s/%s/ leave/*/%s/*.json", from, to, service))
}

// removeSidecars is the page's last step.
func (e *exit) removeSidecars(t *testing.T) {
	e.mustRun(t, e.operator.RunLocal, e.leaveScript(t))
}

// finish fails if more calls have failed than an allowance. A call of an outside caller may never fail.
func (e *exit) finish(t *testing.T, allowance int) {
	failed := e.report(t)
	outside := failed.Where(func(c workload.Call) bool { return outsideCallers[c.From].To != "" })
	if len(failed) > allowance || len(outside) > 0 {
		t.Errorf("%d calls have failed, %d of them from outside; want at most %d and 0", len(failed), len(outside), allowance)
	}
}

// report checks that the shop works without the mesh, and returns the calls that have failed on the way.
func (e *exit) report(t *testing.T) (failed workload.Calls) {
	left := time.Now()
	for _, service := range e.mesh.Services() {
		if hasSidecar(e.mesh, service.Name) {
			t.Errorf("%s still has a task with the sidecar", service.Name)
		}
	}
	letCallsRun(left.Add(afterTime + workload.Timeout))
	if err := e.recentFailure(e.mesh); err != nil {
		t.Errorf("calls fail after the exit: %v", err)
	}

	calls := e.mesh.Calls().Between(e.began, left.Add(afterTime))
	failed = calls.Where(workload.Call.Failed)
	t.Logf("REPORT: %s: %.1f minutes; %d of %d calls have failed; %d lines of output; the scheduling delay is %v",
		t.Name(), left.Sub(e.began).Minutes(), len(failed), len(calls), e.lines, e.delay())
	for _, pair := range e.pairs {
		if lost := failed.Of(pair); len(lost) > 0 {
			first, last := lost[0], lost[len(lost)-1]
			t.Logf("REPORT: %s: %s: %d from %v to %v, first from %s to %s: %s", t.Name(), pair, len(lost),
				first.Began.Sub(e.began).Round(time.Second), last.Began.Sub(e.began).Round(time.Second),
				first.FromAddr, cmp.Or(first.Peer, "?"), first.Error)
		}
	}
	return failed
}
