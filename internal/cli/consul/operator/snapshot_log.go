package operator

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
)

// snapshotLog writes the log of the snapshot agent to the standard output, with the time first as in Consul, and to
// syslog if configured.
type snapshotLog struct {
	out    *log.Logger
	syslog *slog.Logger // also has the level
}

func openSnapshotLog(env *command.Env, cfg logging.Config) (snapshotLog, io.Closer, error) {
	syslog, _, closer, err := logging.New(cfg, io.Discard)
	return snapshotLog{log.New(env.Out, "", log.LstdFlags), syslog}, closer, err
}

func (l snapshotLog) infof(format string, args ...any) { l.write(slog.LevelInfo, "INFO", format, args) }
func (l snapshotLog) warnf(format string, args ...any) { l.write(slog.LevelWarn, "WARN", format, args) }
func (l snapshotLog) error(err error)                  { l.write(slog.LevelError, "ERR", "%v", []any{err}) }

func (l snapshotLog) write(level slog.Level, name, format string, args []any) {
	if !l.syslog.Enabled(context.Background(), level) {
		return
	}
	text := fmt.Sprintf(format, args...)
	l.out.Printf("[%s] %s", name, text)
	l.syslog.Log(context.Background(), level, text)
}
