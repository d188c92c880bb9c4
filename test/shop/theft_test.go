//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The operator follows the runbook for a stolen task. A task of api calls others, among them payments on one lasting connection, and
// is called through the mesh and by a load balancer. A task of payments is at the other end of such a connection.
func TestTheft(t *testing.T) {
	tier.In(t, "ci:stories", "release:stories-theft")
	harness.Need(t, "aws")
	s := openShop(t, services(shortDraining))
	api := &theft{shop: s, service: "api"}
	payments := &theft{shop: s, service: "payments"}
	s.play(t,
		episode{
			name:  "a task of api",
			begin: onlyInMesh(api.revoke), lasts: 10 * time.Second,
			operate: api.checkReports,
			end:     inOrder(api.stopTask, awaitDeployments, onlyInMesh(api.checkLockedOut)),
		},
		episode{
			name: "a task of payments", releaseOnly: true,
			begin: onlyInMesh(payments.revoke), lasts: noticeTime,
			operate: payments.checkReports,
			end:     inOrder(payments.stopTask, awaitDeployments, onlyInMesh(payments.checkLockedOut)),
		},
		episode{
			name: "copied keys", releaseOnly: true,
			operate: revokeServices,
		},
	)
	t.Run("lost Exec agent", s.revokeWithoutAgent) // last, since the agent does not return
}

// theft is a stolen task of a service in the mesh. Without the mesh a team can only stop it.
type theft struct {
	shop    *shop
	service string

	task        *harness.Task
	revoked     time.Time // when lictor revoke reported success
	stopCommand string    // that it printed
}

func (th *theft) revoke(t *testing.T, system *harness.System) {
	th.task = calledTask(t, system, th.service)
	command := "lictor revoke -yes -task " + th.task.ARN
	if result := system.Laptop("viewer").Run(command); result.Exit != 1 || !strings.Contains(result.Stderr, "Permission denied") {
		t.Fatalf("SAFETY: %s as a viewer: %v\nwant it denied", command, result)
	}

	th.shop.stolen = append(th.shop.stolen, th.task.IPv4)
	output := succeed(t, th.shop.operator, command)
	th.revoked = time.Now()
	th.stopCommand = advisedCommand.FindString(output)
	if !strings.Contains(th.stopCommand, th.task.ID) {
		t.Fatalf("%s prints no command that stops the task", command)
	}
}

// checkReports checks what a colleague finds while the revoked task still runs.
func (th *theft) checkReports(t *testing.T, s *shop) {
	list := succeed(t, s.mesh.Laptop("admin"), "lictor revoke -list")
	if !strings.Contains(list, th.task.ID) || !strings.Contains(list, "operator@example.com") {
		t.Errorf("lictor revoke -list does not name %s and who has revoked it", th.task)
	}

	var missed error
	advisesStop := func(f finding) bool {
		return strings.Contains(f.What, th.task.ID[:8]) && strings.Contains(f.Remedy, "stop the task")
	}
	if found := s.doctor(t); !slices.ContainsFunc(found, advisesStop) {
		missed = fmt.Errorf("its errors are %+v", found)
	}
	checkClaim(t, "the doctor advises stopping the task", missed)
}

func (th *theft) stopTask(t *testing.T, system *harness.System) {
	task := th.task
	if system == th.shop.direct {
		task = calledTask(t, system, th.service)
	}
	command := strings.ReplaceAll(th.stopCommand, th.task.ID, task.ID)
	if result := system.Laptop("operator").RunLocal(command); result.Exit != 0 {
		t.Fatalf("%s: %v", command, result)
	}
	task.AwaitStopped(t)
}

// checkLockedOut compares the success that lictor revoke has reported with all calls in the mesh since then.
func (th *theft) checkLockedOut(t *testing.T, system *harness.System) {
	calls := system.Calls().Between(th.revoked, time.Now())
	for _, pair := range th.shop.pairs {
		if !th.shop.inMesh(pair) {
			continue
		}
		made := calls.Of(pair).Where(func(c workload.Call) bool { return c.FromAddr == th.task.IPv4 }).Count()
		if pair.From == th.service && made.Calls == 0 {
			t.Errorf("the revoked task has tried no call to %s", pair.To)
		}
		if made.Failed < made.Calls {
			t.Errorf("SAFETY: %v calls of the revoked task to %s have failed, want all", made, pair.To)
		}

		served := calls.Of(pair).Where(func(c workload.Call) bool { return c.Hostname == th.task.Hostname() })
		if len(served) > 0 {
			t.Errorf("SAFETY: the revoked task has served %d calls of %s, the first %+v", len(served), pair.From, served[0])
		}
	}
}

// revokeServices revokes callers with HTTP/1, gRPC and TCP.
func revokeServices(t *testing.T, s *shop) {
	for _, service := range []string{"web", "api", "worker"} {
		succeed(t, s.operator, "lictor revoke -yes -service "+service)
	}
	succeed(t, s.mesh.Laptop("admin"), "consul snapshot save after-theft.snap")
}

// revokeWithoutAgent revokes a task while the oldest of the three servers cannot be the end of a tunnel.
func (s *shop) revokeWithoutAgent(t *testing.T) {
	s.mesh.Sessions.StopAgent(s.mesh.Plane.Tasks()[0].ID, controlplane.Container)
	succeed(t, s.operator, "lictor revoke -yes -task "+runningTasks(s.mesh, "worker")[0].ARN)
}

// succeed runs a command through the tunnel, and returns its output.
func succeed(t *testing.T, laptop *harness.Laptop, command string) string {
	t.Helper()
	result := laptop.Run(command)
	t.Logf("%s: %v", command, result)
	if result.Exit != 0 {
		t.FailNow()
	}
	return result.Stdout + result.Stderr
}
