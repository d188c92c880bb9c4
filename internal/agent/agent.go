// Package agent assembles an agent from its parts and runs it: listeners, raft, the leader's tasks, signals, reload
// and leave.
package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/peerstream"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
)

// Options are the parameters of an agent besides its configuration.
type Options struct {
	Log      *slog.Logger
	SetLevel func(level string) error      // applies a reloaded log level; may be nil
	Reload   func() (config.Config, error) // reads the configuration again; may be nil
	Files    func() []string               // returns the configuration files; may be nil
	Signals  <-chan os.Signal              // SIGHUP reloads, SIGINT and SIGTERM stop; may be nil
	Ready    func()                        // called once all listeners serve requests; may be nil
	Inspect  func(ServerParts)             // called before a server runs, by tests that play another cluster; may be nil

	// NoDrain closes the connections of the HTTP API as soon as the agent stops, for tests whose requests have ended. A drain
	// keeps an idle HTTP/2 connection for a second after GOAWAY, since a request or a response can be in transit.
	NoDrain bool
	// RegistrationTimeout shortens, for tests, how long a server waits for a proxy that is missing or hidden from the caller.
	RegistrationTimeout time.Duration
}

// ServerParts are the parts of a server that the API gives no direct access to.
type ServerParts struct {
	Store    *state.Store
	Raft     *raftnode.Node
	Peerings *peerstream.Streams // nil without peering
}

// ErrStopped is returned by Run if a signal has stopped the agent without a graceful leave. The process then exits with
// status 1.
var ErrStopped = errors.New("the agent stopped without leaving the cluster")

// Run runs an agent until it leaves, is stopped or fails. It returns nil after a graceful leave and after the end of
// ctx, ErrStopped after a signal configured not to leave, and otherwise the error.
func Run(ctx context.Context, cfg config.Config, opts Options) error {
	if cfg.Server {
		s, err := newServer(cfg, opts)
		if err != nil {
			return err
		}
		if opts.Inspect != nil {
			opts.Inspect(ServerParts{Store: s.store, Raft: s.raft, Peerings: s.peerings})
		}
		return s.run(ctx, s)
	}
	c, err := newClient(ctx, cfg, opts)
	if err != nil {
		return err
	}
	return c.run(ctx, c)
}
