package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/probe"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestHealth_NamedPorts(t *testing.T) {
	w, _ := tasktest.NewLocal(t)
	ports, err := freeport.Take(4)
	if err != nil {
		t.Fatal(err)
	}
	w.Set(taskenv.DataplaneContainer, taskmeta.Healthy)
	s := resumed(w, w.DataplaneConfig(fmt.Sprintf(`,"proxy":{"healthCheckPort":%d},"service":{"name":"shop","port":%d,
		"ports":[{"name":"a","port":%[2]d},{"name":"b","port":%d},{"name":"c","port":%d}]}`, ports[0], ports[1], ports[2], ports[3])))
	tasktest.Listen(t, "tcp", "127.0.0.1", ports[0])
	tasktest.Listen(t, "tcp", "127.0.0.1", ports[1])
	if got := s.observe(t.Context(), s.Task, probe.New(s.Env)); !s.passing(got) {
		t.Errorf("observe() = %+v, want health-sync to check only the default port", got)
	}

	s.Config.Sidecar, s.quietUntil = true, time.Time{}
	s.waits.First, s.waits.Last = 20*time.Millisecond, 20*time.Millisecond // the listeners accept nothing from their queues
	serveInBackground(t, s)
	awaitOutput := func(want string) {
		t.Helper()
		testkit.Eventually(t, want, func() bool {
			updates := strings.Split(strings.Join(w.RequestList(), "\n"), "PUT /v1/catalog/register")
			return strings.Contains(updates[len(updates)-1], want)
		})
	}
	expectClosed := func(port int) {
		t.Helper()
		want := fmt.Sprint("on port ", port)
		if err := s.CheckApplication(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("CheckApplication() = %v, want %q", err, want)
		}
		awaitOutput("does not accept connections " + want)
	}
	expectClosed(ports[2])
	stop := tasktest.Listen(t, "tcp", "127.0.0.1", ports[2])
	expectClosed(ports[3])
	tasktest.Listen(t, "tcp", "127.0.0.1", ports[3])
	awaitOutput("the task is ready")
	if err := s.CheckApplication(t.Context()); err != nil {
		t.Error(err)
	}
	stop()
	expectClosed(ports[2])
}
