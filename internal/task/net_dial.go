package task

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
)

const dialTimeout = 5 * time.Second

// netDial checks whether an address accepts TCP connections. It is a health check for images without nc.
func netDial(ctx context.Context, env *command.Env, args []string) error {
	if len(args) != 1 {
		return errors.New("exactly one argument is required: host:port")
	}
	if !accepts(ctx, args[0]) && !applicationListens(ctx, env, args[0]) {
		return command.ExitCode(2)
	}
	return nil
}

// applicationListens reports whether addr has the service's port in the container's configuration, and the
// application listens in another way: with UDP, or on another address of the task.
func applicationListens(ctx context.Context, env *command.Env, addr string) bool {
	in, err := configured(env)
	if err != nil || in.Config.Service.Port == 0 || addr != net.JoinHostPort(loopback, strconv.Itoa(in.Config.Service.Port)) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return in.ReadTask(ctx) == nil && in.probeOfService().open(ctx)
}

// accepts reports whether an address accepts a TCP connection.
func accepts(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
