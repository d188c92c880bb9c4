package canary

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/tier"
)

func TestJudge_CallsStayWithOldTasks(t *testing.T) {
	for _, rate := range []float64{4, 25} {
		for _, bad := range []bool{false, true} {
			s := newSimulation(rand.New(rand.NewPCG(13, 0)), deployment.Rolling, 2, rate)
			s.pinned = true
			s.length += 30 // the connections move when the old tasks stop
			for _, k := range s.tasks {
				k.mesh, k.balancer = make([]counts, s.length), make([]counts, s.length)
				if k.isNew {
					k.end = s.length
				}
			}
			if bad {
				s.addFault(0, s.length, 1, newTask)
			}
			got, _, _ := s.run()
			if got.ReasonCode != ReasonCallsStay || !strings.Contains(got.Reason, "got 0% of the calls instead of 10%") || ShowsFailure(got) != bad {
				t.Errorf("at %v calls a second, bad: %v: the verdict is %+v, want %q with both shares", rate, bad, got, ReasonCallsStay)
			}
			if again := WithReasonText(got); again.Reason != got.Reason {
				t.Errorf("the figures of %q are lost in %+v", got.Reason, again)
			}
		}
	}
}

func TestJudge_MovingCallsDoNotStay(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	runs, blamed := tier.Rounds(100, 1000), 0
	random := rand.New(rand.NewPCG(14, 0))
	for run := range runs {
		s := newSimulation(random, strategies[run%len(strategies)], 1+random.IntN(6), 0.1*math.Pow(100, random.Float64()))
		if got, _, _ := s.run(); got.ReasonCode == ReasonCallsStay {
			blamed++
		}
	}
	t.Logf("%d of %d deployments of quiet services get %q by chance", blamed, runs, ReasonCallsStay)
	if 100*blamed > runs {
		t.Error("want at most 1 %")
	}
}

func TestJudge_EnvoyWithKeptConnectionsCountsNothing(t *testing.T) {
	d := newDeployment(deployment.Rolling, 1, 0)
	tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0], Unparsed: true}, {Instance: addTasks(d, green, 1, true)[0], Unparsed: true}}
	if _, view := new(Judge).Round(time.Unix(1, 0), *d, tasks); view.Verdict.ReasonCode != ReasonProtocol {
		t.Errorf("the verdict is %+v, want the reason %q", view.Verdict, ReasonProtocol)
	}
}
