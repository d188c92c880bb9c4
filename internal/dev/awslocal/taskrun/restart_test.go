package taskrun

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	restartOnFailure = `"restartPolicy":{"enabled":true,"ignoredExitCodes":[0],"restartAttemptPeriod":60}`
	failsTwice       = `"command":["echo >>$V/runs; test $(wc -l <$V/runs) -eq 3"]`
)

func TestRestartPolicy_Restarts(t *testing.T) {
	tier.In(t, "unit", "release:containers")
	everywhere(t, Options{RestartPeriod: time.Nanosecond}, func(w *world) {
		task, _ := w.run(`{"name":"app",` + failsTwice + `,` + restartOnFailure + `}`)
		w.ended(task)
		if c := task.Container("app"); c.Restarts != 2 || c.ExitCode != 0 {
			w.Errorf("app = %+v, want 2 restarts, and none after the ignored exit code", c)
		}

		task, _ = w.run(`{"name":"app","command":["exec sleep 600"],"stopTimeout":0,` + restartOnFailure + `}`)
		w.await(task, "app", taskdef.ConditionStart)
		task.Stop("the test is over")
		w.ended(task)
		if c := task.Container("app"); c.Restarts != 0 {
			w.Errorf("app = %+v, want no restart in a task that stops", c)
		}
	})
}

func TestRestartPolicy_EarlyExit(t *testing.T) {
	tier.In(t, "unit", "release:containers")
	everywhere(t, Options{}, func(w *world) {
		task, _ := w.run(`{"name":"app",` + failsTwice + `,` + restartOnFailure + `}`)
		w.ended(task)
		if c := task.Container("app"); c.Restarts != 0 || c.ExitCode != 1 {
			w.Errorf("app = %+v, want no restart within restartAttemptPeriod", c)
		}
	})
}
