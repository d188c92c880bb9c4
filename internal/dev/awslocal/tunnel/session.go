package tunnel

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
)

// session is the agent's side of a tunnel.
type session struct {
	agent agent
	task  *taskrun.Task
	addr  string // in the task's network

	control net.Listener // accepts one connection, which the plugin or the agent closes to end the session
	data    net.Listener // accepts a connection for each one at the plugin's port
}

func (s *session) listen(channel string) (err error) {
	if s.control, err = net.Listen("unix", channel+".control"); err != nil {
		return err
	}
	if s.data, err = net.Listen("unix", channel+".data"); err != nil {
		return errors.Join(err, s.control.Close())
	}
	return nil
}

// end makes run close all connections and return. It is idempotent.
func (s *session) end() {
	_ = s.control.Close()
	_ = s.data.Close()
}

func (s *session) run() {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	control, err := s.control.Accept()
	if err != nil {
		return
	}
	defer control.Close()
	running.Go(func() {
		_, _ = io.Copy(io.Discard, control) // until the plugin exits
		s.end()
	})

	c := newChannel()
	for {
		client, err := s.data.Accept()
		if err != nil {
			return
		}
		running.Go(func() { s.forward(ctx, c, client) })
	}
}

// forward connects a client with the destination, until either ends its data or ctx ends.
func (s *session) forward(ctx context.Context, c *channel, client net.Conn) {
	server, err := s.task.DialContext(ctx, "tcp", s.addr)
	if err != nil {
		_ = client.Close()
		return
	}
	c.carry(ctx, client, server)
}
