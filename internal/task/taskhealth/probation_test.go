package taskhealth

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func TestProbation_Check(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p probation
		closed := errors.New("the port is closed")
		for _, step := range []struct {
			name        string
			healthy     bool // in the mesh, before the wait
			wait        time.Duration
			application error
			want        string // in the error
		}{
			{"a slow start", false, 6 * time.Minute, closed, "closed"},
			{"listening, but not yet healthy in the mesh", false, time.Minute, nil, "another 1m40s"},
			{"at the end of the probation", true, deployment.Probation, nil, "another 10s"},
			{"crashed during the margin", true, ecsconfig.RollbackHold - deployment.Probation, closed, "closed"},
			{"listening again", true, 0, nil, ""},
			{"unwell afterwards", false, time.Hour, closed, ""},
		} {
			if step.healthy {
				p.start()
			}
			time.Sleep(step.wait)
			err := p.check(func() error { return step.application }, never)
			if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
				t.Errorf("%s: check() = %v, want %q", step.name, err, step.want)
			}
		}
	})
}

func never() bool { return false }

func TestProbation_EndsEarly(t *testing.T) {
	var p probation
	closed := errors.New("the port is closed")
	listens, always := func() error { return nil }, func() bool { return true }
	if p.check(listens, always) == nil {
		t.Error("a task passes before it is healthy in the mesh")
	}
	p.start()
	if err := p.check(func() error { return closed }, always); !errors.Is(err, closed) {
		t.Errorf("check() = %v for an application that does not listen, want %v", err, closed)
	}
	if p.check(listens, never) == nil {
		t.Error("a task passes that is not cleared")
	}
	if err := errors.Join(p.check(listens, always), p.check(listens, never)); err != nil {
		t.Errorf("check() = %v for a cleared task and afterwards, want nil", err)
	}
}

func TestProbation_WarnsWithoutHealthCheck(t *testing.T) {
	for _, checked := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var p probation
			var log strings.Builder
			time.AfterFunc(5*time.Minute, p.start)
			if checked { // the container with the check starts after the application
				time.AfterFunc(6*time.Minute, func() { _ = p.check(func() error { return nil }, never) })
			}
			p.warnIfUnchecked(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
			if warned := strings.Contains(log.String(), "consul-ecs health -rollback"); warned == checked {
				t.Errorf("with a health check: %v: the log is %q, want a warning only without one", checked, log.String())
			}
		})
	}
}
