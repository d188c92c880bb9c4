package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/lictor/lictor/internal/lib/logging"
)

// notify sends the agent's state to systemd, if NOTIFY_SOCKET is set. Units with Type=notify wait for it.
func (b *base) notify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		b.log.Warn("failed to report the agent's status to the service manager (systemd)", slog.Any(logging.Err, err))
	}
}

// runWatchdog sends the messages without which systemd restarts a unit with WatchdogSec, until ctx ends.
func runWatchdog(ctx context.Context) error {
	timeout, _ := daemon.SdWatchdogEnabled(false) // 0 for values that systemd does not set
	if timeout == 0 {
		return nil
	}
	tick := time.NewTicker(timeout / 2)
	defer tick.Stop()
	for {
		_, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog) // the next message may arrive
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
