//go:build linux && (ci || release)

package migration

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/mover"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Trees of calls, with a * for each call on the old path.
const (
	allOld  = "web(orders*(stock*,pay*(ledger*)),search*)"
	allMesh = "web(orders(stock,pay(ledger)),search)"
)

const (
	allEnforced = "ledger 6, orders 6, pay 6, search 6, stock 6, web 6"
	allClosed   = "ledger 7, orders 7, pay 7, search 7, stock 7, web 7"
)

var sixServices = []string{"ledger", "orders", "pay", "search", "stock", "web"}

// The steps of the guide under constant calls, with the way back from the middle and a stale deployment.
func TestMove_Steps(t *testing.T) {
	tier.In(t, "ci:migration")
	harness.Need(t, "ss", "curl", "aws")
	s := harness.New(t, harness.Config{SecurityGroups: true})
	s.Start(t,
		balanced(connected("web", 8080, "tcp", "orders", "search")),
		connected("orders", 8080, "http", "stock", "pay"),
		connected("pay", 8080, "http", "ledger"), // ledger has a port of its own, so this application stays unchanged
		connected("ledger", 5432, "tcp"),
		connected("stock", 8080, "http"),
		connected("search", 8080, "tcp"),
	)
	customers := load("web")
	customers.Addr = s.Service("web").LoadBalancerAddr()
	s.StartCaller(t, "customer", customers)
	awaitPaths(t, s, allOld)
	defer func() { checkNoFailure(t, s.Calls()) }()

	m := mover.New(t, s)
	checkImported(t, m.Import(t), 6)
	closed := mover.New(t, s)
	closed.Import(t, "-outside", "closed")
	m.Prepare(t)

	moveFourAndGoBack(t, s, m)
	moveAll(t, s, m)
	deployStaleRevision(t, s, m)
	enforce(t, m)
	closeOldPath(t, s, m)
	cleanUp(t, s, closed)
}

func moveFourAndGoBack(t *testing.T, s *harness.System, m *mover.Move) {
	m.Deploy(t, m.WithSidecar, "pay", "web", "ledger", "orders")
	awaitPaths(t, s, allOld)
	awaitSteps(t, m, "ledger 2, orders 2, pay 2, search 1, stock 1, web 5")
	m.Switch(t, "stock", "search")
	reconnect(t, m, "ledger 3, orders 3, pay 3, search 1, stock 1, web 5")
	awaitPaths(t, s, "web(orders(stock*,pay(ledger)),search*)")

	m.Switch(t, "stock", "search", "pay")
	awaitPaths(t, s, "web(orders(stock*,pay*(ledger)),search*)")
	m.Deploy(t, mover.WithoutSidecar, "pay")
	awaitPaths(t, s, "web(orders(stock*,pay*(ledger*)),search*)")
}

func moveAll(t *testing.T, s *harness.System, m *mover.Move) {
	m.Deploy(t, m.WithSidecar, "pay", "stock", "search")
	m.Switch(t)
	reconnect(t, m, "ledger 4, orders 4, pay 3, search 3, stock 3, web 5")
	awaitPaths(t, s, allMesh)
	const onlyCallers = "map[orders:{[8080] loopback [8080] []} pay:{[5432]  [] []} web:{[8080] loopback [8080] []}]"
	if got := fmt.Sprint(m.Changed); got != onlyCallers {
		t.Errorf("the doctor has asked for the settings %s, want %s", got, onlyCallers)
	}
}

// deployStaleRevision removes a sidecar while its names are in the table, as an outdated pipeline does.
func deployStaleRevision(t *testing.T, s *harness.System, m *mover.Move) {
	m.Deploy(t, mover.WithoutSidecar, "stock")
	awaitPaths(t, s, "web(orders(stock*,pay(ledger)),search)")
	awaitSteps(t, m, "ledger 4, orders 4, pay 4, search 4, stock 1, web 5")
	m.Deploy(t, m.WithSidecar, "stock")
	awaitPaths(t, s, allMesh)
}

func enforce(t *testing.T, m *mover.Move) {
	harness.Await(t, "calls to five services are observed", func() error {
		report, err := m.Doctor()
		if err == nil && len(report.Advises(mover.AllowObserved)) != 5 {
			return errors.New(report.String())
		}
		return err
	})
	m.AllowObserved(t)
	awaitSteps(t, m, "ledger 5, orders 5, pay 5, search 5, stock 5, web 5")
	if plan := m.Enforce(t, sixServices...); strings.Contains(plan, "denied") {
		t.Errorf("the suggestion denies observed calls:\n%s", plan)
	}
}

// closeOldPath follows step 7, while a machine without a sidecar calls search over short connections.
func closeOldPath(t *testing.T, s *harness.System, m *mover.Move) {
	// Service Connect in orders keeps the connections of the fallback to stock.
	reconnect(t, m, allEnforced)

	cron, search := s.NewStranger(t), s.Service("search")
	namesCaller := func() error {
		report, err := m.Doctor()
		p := report.Of("search")
		if err == nil && (!strings.Contains(p.Obstacle, cron.Addr()) || slices.Contains(report.Advises(mover.ClosePort), "search")) {
			return errors.New(report.String())
		}
		return err
	}
	harness.Must(t, cron.Connect(t.Context(), search))
	harness.Await(t, "the doctor names the caller of search", namesCaller)
	m.Deploy(t, mover.Unchanged, "search")
	harness.Await(t, "the doctor still names it after a deployment", namesCaller)

	s.VPC.Authorize(controlplane.Rule{Group: search.Group, Protocol: "tcp", FromPort: 8080, ToPort: 8080, CIDR: cron.Addr() + "/32"})
	m.ChangeRules(t, awaitRevocations(t, m))
	checkClosed(t, s, awaitSteps(t, m, allClosed), sixServices)
	if err := cron.Connect(t.Context(), search); err != nil {
		t.Errorf("the admitted caller cannot connect to search: %v", err)
	}
}

func awaitRevocations(t *testing.T, m *mover.Move) (report mover.Report) {
	t.Helper()
	harness.Await(t, "the doctor advises closing all services", func() (err error) {
		report, err = m.Doctor()
		if err == nil && !slices.Equal(report.Advises(mover.ClosePort), sixServices) {
			return errors.New(report.String())
		}
		return err
	})
	return report
}

// cleanUp removes Service Connect, and deploys the files of an import with -outside closed.
func cleanUp(t *testing.T, s *harness.System, m *mover.Move) {
	m.Deploy(t, func(spec *harness.ServiceSpec) {
		m.WithSidecar(spec)
		mover.WithoutServiceConnect(spec)
		if strings.Contains(m.Read(t, "services/"+spec.Name+".sh"), "To do: listen on 127.0.0.1") {
			spec.Environment["HOST"] = "127.0.0.1"
		}
	}, sixServices...)
	awaitPaths(t, s, allMesh)
	awaitSteps(t, m, allClosed)

	if conn, err := net.DialTimeout("tcp", s.Service("ledger").Tasks()[0].IPv4+":5432", time.Minute); err == nil {
		_ = conn.Close()
		t.Error("SAFETY: ledger is closed, and accepts a connection from outside the mesh")
	}
	web := s.Service("web").Tasks()[0]
	web.Shell(t, harness.AppContainer, `grep '127\.77\..*ledger' /etc/hosts`) // the name leads into the mesh
	if status := web.Shell(t, harness.AppContainer, `curl -s -w '%{http_code}' ledger:5432 || true`); status != "000" {
		t.Errorf("SAFETY: web has never called ledger, and its call gets the status %s, want no response", status)
	}
}

func awaitSteps(t *testing.T, m *mover.Move, want string) (report mover.Report) {
	t.Helper()
	harness.Await(t, "the steps are "+want, func() (err error) {
		report, err = m.Doctor()
		if err == nil && report.Steps() != want {
			return errors.New(report.String())
		}
		return err
	})
	t.Logf("lictor doctor -move\n%s", report)
	return report
}

// reconnect deploys the callers that the doctor names at these steps.
func reconnect(t *testing.T, m *mover.Move, steps string) {
	t.Helper()
	report := awaitSteps(t, m, steps)
	m.Reconnect(t, report, report.Advises(mover.Reconnect)...)
}

// awaitPaths waits until new calls take the paths of a tree.
func awaitPaths(t *testing.T, s *harness.System, want string) {
	t.Helper()
	since := time.Now()
	harness.Await(t, "the calls are "+want, func() error {
		if got := "web" + pathsFrom(t, s, "web", s.Calls().Between(since, time.Now())); got != want {
			return fmt.Errorf("they are %s", got)
		}
		return nil
	})
	t.Logf("the calls are %s after %v", want, time.Since(since).Round(time.Second))
}

// pathsFrom returns the tree of the last calls below a service, with a ? where there is none, or it has failed.
func pathsFrom(t *testing.T, s *harness.System, caller string, calls workload.Calls) string {
	var paths []string
	for _, load := range s.Service(caller).Spec().Calls {
		own := calls.Of(workload.Pair{From: caller, To: load.To})
		slices.Reverse(own)
		mark := ""
		switch {
		case len(own) == 0 || own[0].Failed():
			mark = "?"
		case !own[0].InMesh() || !connectedToSidecar(t, own[0].FromAddr, s.Service(load.To).Tasks()[0]):
			mark = "*"
		}
		paths = append(paths, load.To+mark+pathsFrom(t, s, load.To, calls))
	}
	if len(paths) == 0 {
		return ""
	}
	return "(" + strings.Join(paths, ",") + ")"
}

// connectedToSidecar tells the mesh from its fallback, which looks the same to a client.
func connectedToSidecar(t *testing.T, from string, to *harness.Task) bool {
	var out []byte
	harness.Must(t, to.InNetwork(func() (err error) {
		out, err = exec.Command("ss", "-Htn", "state", "established", "sport", "=", ":20000", "dst", from).Output()
		return err
	}))
	return len(out) > 0
}
