package serverport

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// Raft returns the transport for raft, with advertise as its public address (nil means the address of the port). With
// TLS, both ends must have a server certificate. Close closes the raft connections and leaves the port open.
func (l *Listener) Raft(advertise net.Addr) raft.StreamLayer {
	if advertise == nil {
		advertise = l.Addr()
	}
	return &raftLayer{listener: l, advertise: advertise}
}

type raftLayer struct {
	listener  *Listener
	advertise net.Addr
}

func (s *raftLayer) Accept() (net.Conn, error) { return s.listener.raft.Accept() }
func (s *raftLayer) Addr() net.Addr            { return s.advertise }

func (s *raftLayer) Close() error {
	s.listener.closeAll(s.listener.raft)
	return nil
}

// Dial connects to the server port at address. timeout includes the handshake.
func (s *raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.listener.tls.load().dial(ctx, string(address), protoRaft, true)
	if err != nil {
		return nil, err
	}
	if _, tlsConn := c.(*tls.Conn); tlsConn {
		return c, nil
	}
	if err := c.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return nil, closeWith(c, err)
	}
	if _, err := c.Write([]byte(raftPreface)); err != nil {
		return nil, closeWith(c, err)
	}
	if err := c.SetWriteDeadline(time.Time{}); err != nil {
		return nil, closeWith(c, err)
	}
	return c, nil
}

// closeWith closes c and returns err.
func closeWith(c net.Conn, err error) error {
	_ = c.Close()
	return err
}
