package lifecycle

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/probe"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const moveTimeout = 2 * time.Second

// moveCallers makes the task's Envoy move open connections to other instances. The proxy's own SIGTERM is too late for that:
// it comes after the application has stopped.
func (t *Task) moveCallers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	var err error
	if t.Config.Dataplane {
		err = dataplane.MoveCallers(ctx, probe.Local(t.Config.ReadyPort()), t.Catalog.Proxy().Service.ID)
	} else if admin := dataplane.ReadEnvoyAdmin(t.File(taskenv.BootstrapFile)); admin != "" {
		err = admin.MoveCallers(ctx)
	}
	if err != nil { // normal if the proxy has stopped first
		t.Log.Info("the proxy did not move open connections to other instances", logging.Err, err)
	}
}
