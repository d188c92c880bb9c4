//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// This test only waits for events, so it also passes on a busy machine.
func TestBlueGreen_CallsFollowAndReturn(t *testing.T) {
	tier.In(t, "release:deployments")
	system := newSystem(t, harness.Config{})
	startCallers(t, system, "checkout")
	s := createService(t, system, ecsSpec{name: "checkout", tasks: 1, strategy: blueGreenStrategy(), behavior: shortMinute})
	load := startLoad(t, system, s, loadSpec{ways: allWays, rate: 10 * len(allWays)})
	s.Hold(ecsdeploy.PostTestShift)
	deployRevision(t, s, appRevision{name: greenRevision.name})
	s.AwaitStage(t, ecsdeploy.PostTestShift, 0)
	s.AwaitPassing(t, 2)
	load.awaitOnly(t, blueRevision)

	s.ProceedTo(t, ecsdeploy.BakeTime, 100)
	load.awaitOnly(t, greenRevision)

	s.Hold(ecsdeploy.BakeTime, ecsdeploy.CleanUp)
	s.RollBack(t)
	s.AwaitStage(t, ecsdeploy.CleanUp, 0)
	load.awaitOnly(t, blueRevision)
	s.AwaitView(t, deployment.RollingBack)
}

// awaitOnly waits until a revision gets twenty successful calls in a row on each way, from now on.
func (l *deployLoad) awaitOnly(t *testing.T, r appRevision) {
	t.Helper()
	const streak = 20
	from := time.Now()
	for _, w := range l.ways {
		harness.Await(t, fmt.Sprint("only ", r.name, " gets calls ", w), func() error {
			calls := l.between(from, time.Now()).on(w).where(func(c deployCall) bool { return c.err == nil })
			if got := len(calls[max(len(calls)-streak, 0):].to(r)); got < streak {
				return fmt.Errorf("it has %d of the last %d", got, streak)
			}
			return nil
		})
	}
}
