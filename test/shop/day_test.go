//go:build linux && (ci || release)

package shop

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The old tasks of api drain for AWS's 300 s, so it is deployed last.
func TestDayOfDeployments(t *testing.T) {
	tier.In(t, "ci:day")
	openShop(t, services(0)).play(t,
		episode{
			name: "good revisions", harmless: true,
			begin: inOrder(deploy(measureBalancer, "web"), deploy(goodRevision, "stock", "payments", "mail")),
			end:   awaitDeployments,
		},
		episode{
			name:  "a fix",
			begin: failCalls("api"), lasts: noticeTime,
			end: inOrder(deploy(goodRevision, "api"), awaitDeployments),
		},
	)
}

// Twenty good deployments may fail no call and fire no alarm, which needs no oracle. All services are deployed at once, and some again
// while the old tasks of api drain for AWS's 300 s.
func TestHealthyDay(t *testing.T) {
	tier.In(t, "release:outages")
	specs := services(0)
	measureBalancer(&specs[0])
	s := openWithoutOracle(t, specs)
	began := time.Now()

	for _, names := range [][]string{
		{"web", "api", "worker", "stock", "payments", "cart", "mail"},
		{"web", "stock", "payments", "mail"},
		{"web", "stock", "payments"},
		{"web", "stock", "mail"},
		{"stock", "payments", "mail"},
	} {
		deploy(goodRevision, names...)(t, s.mesh)
		awaitDeployments(t, s.mesh)
	}
	awaitAllSteady(t, s.mesh)
	letCallsRun(time.Now().Add(recoveryTime + afterTime + workload.Timeout))

	calls := withoutExitOfRedis(s.mesh.Calls().Between(began, time.Now()))
	if failed := calls.Where(workload.Call.Failed); len(failed) > 0 {
		t.Errorf("%v calls have failed, want none; the first is %+v", calls.Count(), failed[0])
	}
	s.checkTools(t, "after")
	s.checkNoAlarm(t)
}

func badRevision(spec *harness.ServiceSpec) {
	protectedRevision(spec)
	spec.Environment["BROKEN"] = "1"
}

// checkRollbacks is the pipeline of each bad revision. The manual promises no verdict for the quiet ones.
func (s *shop) checkRollbacks(t *testing.T, names, quiet []string) {
	results := make([]harness.Result, len(names))
	var pipelines sync.WaitGroup
	for i, name := range names {
		pipelines.Go(func() { results[i] = s.operator.Run("lictor deployment wait -allow-not-judged " + name) })
	}
	pipelines.Wait()
	calls := s.mesh.Calls().Where(func(c workload.Call) bool { return c.Began.After(s.comparedUntil) })
	awaitDeployments(t, s.mesh)

	for i, name := range names {
		count := calls.Where(func(c workload.Call) bool { return c.To == name }).Count()
		if !strings.Contains(results[i].Stdout, "Following "+name) {
			t.Errorf("lictor deployment wait %s: %s", name, results[i])
		}
		var passes error
		if results[i].Exit == 0 && count.Failed > 0 {
			passes = fmt.Errorf("%v calls have failed, and it exits with 0", count)
		}
		checkClaim(t, "deployment wait is right about "+name, passes)

		if slices.Contains(quiet, name) {
			continue
		}
		var stays error
		if status := s.mesh.Service(name).Deployment().Status; status == ecsdeploy.Successful {
			stays = fmt.Errorf("its deployment is %s", status)
		}
		checkClaim(t, name+" is rolled back", stays)
	}
}
