package canary

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/deployment"
)

// A line of the file has a verdict's result, its code, whether it is of a load balancer, and the Reason that 0.6.0 stores for it.
func TestLegacy_ReleasedReasons(t *testing.T) {
	recorded, err := os.ReadFile("testdata/released_reasons.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(recorded)) {
		columns := strings.Split(strings.TrimSpace(line), "|")
		stored := deployment.Verdict{Result: deployment.Result(columns[0]), Reason: columns[3]}
		want := stored
		want.ReasonCode = deployment.ReasonCode(columns[1])
		want.OfLoadBalancer = columns[2] == "true"

		if got := FromLegacy(stored); got != want {
			t.Errorf("FromLegacy(%+v) = %+v, want %+v", stored, got, want)
		}
	}
}

func TestLegacy_UnknownReasonStays(t *testing.T) {
	const lateOf040 = "the new revision has begun to fail, and the old one has too few calls to compare with"
	stored := deployment.Verdict{Result: deployment.NotJudged, Reason: lateOf040}
	if got := WithReasonText(FromLegacy(stored)); got != stored {
		t.Errorf("the verdict %+v becomes %+v", stored, got)
	}
}

func TestJudge_ResumesInAnyWording(t *testing.T) {
	allFail := deployment.Counts{Calls: 100, Failed: 100}
	for _, want := range []deployment.Verdict{
		{ReasonCode: ReasonNoSuccesses, Target: allFail, Source: deployment.Counts{Calls: 900}},
		{ReasonCode: ReasonNoSuccesses, OfLoadBalancer: true, Target: allFail, Source: deployment.Counts{Calls: 900}},
		{ReasonCode: ReasonOutage, OfLoadBalancer: true, Target: allFail, Source: allFail},
		{ReasonCode: ReasonLate, Target: deployment.Counts{Calls: 4, Failed: 1}},
	} {
		want.Result = deployment.NotJudged
		want.At = time.Unix(1, 0)
		want = WithReasonText(want)
		reworded := want
		reworded.Reason = "in other words"
		legacy := want
		legacy.Reason = legacyWording.text(want)
		legacy.ReasonCode = ""
		legacy.OfLoadBalancer = false

		for _, stored := range []deployment.Verdict{reworded, legacy} {
			d := newDeployment(deployment.Rolling, 1, 0)
			d.Verdict = stored
			tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
			var judge Judge
			next, view := judge.Round(time.Unix(10, 0), *d, tasks)
			if view.Verdict != want || next.Verdict != stored {
				t.Errorf("after %+v a new leader reports %+v and stores %+v, want %+v and no write", stored, view.Verdict, next.Verdict, want)
			}
		}
	}
}
