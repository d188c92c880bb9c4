package task

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
)

const dialTimeout = 5 * time.Second

// netDial checks whether an address accepts TCP connections. It is a health check for images without nc.
func netDial(ctx context.Context, _ *command.Env, args []string) error {
	if len(args) != 1 {
		return errors.New("exactly one argument is required: host:port")
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", args[0])
	if err != nil {
		return command.ExitCode(2)
	}
	return conn.Close()
}
