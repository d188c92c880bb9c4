// Package relay forwards TCP connections in tests: as a load balancer, or as the network between two clusters, which can be
// interrupted.
package relay

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const dialTimeout = 5 * time.Second

// Relay forwards connections to a target. While it is interrupted, connections stay open and no data arrives, as if packets were
// lost.
type Relay struct {
	listener net.Listener
	target   func() string
	tasks    sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	connected chan struct{}
	conns     map[net.Conn]bool
	closed    bool
}

// Start listens on an address. target returns the address for each new connection.
func Start(address string, target func() string) (*Relay, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	r := &Relay{listener: l, target: target, connected: make(chan struct{}), conns: map[net.Conn]bool{}}
	close(r.connected)
	r.tasks.Go(r.accept)
	return r, nil
}

// Addr returns the address of the listener.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

// Interrupt stops all data until Restore.
func (r *Relay) Interrupt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connected = make(chan struct{})
}

// Restore delivers data again, also what has been sent meanwhile.
func (r *Relay) Restore() {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.connected:
	default:
		close(r.connected)
	}
}

// Close closes all connections.
func (r *Relay) Close() {
	_ = r.listener.Close()
	r.Restore()
	r.mu.Lock()
	r.closed = true
	for c := range r.conns {
		_ = c.Close()
	}
	r.mu.Unlock()
	r.tasks.Wait()
}

func (r *Relay) accept() {
	for {
		c, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.tasks.Go(func() { r.forward(c) })
	}
}

// await waits until data can pass.
func (r *Relay) await() {
	r.mu.Lock()
	connected := r.connected
	r.mu.Unlock()
	<-connected
}

func (r *Relay) forward(near net.Conn) {
	defer r.forget(near)
	if !r.keep(near) {
		return
	}
	r.await()
	far, err := net.DialTimeout("tcp", r.target(), dialTimeout)
	if err != nil {
		_ = near.(*net.TCPConn).SetLinger(0) // sends RST, as for a closed port
		return
	}
	defer r.forget(far)
	if !r.keep(far) {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { r.copy(far, near) })
	both.Go(func() { r.copy(near, far) })
	both.Wait()
}

// copy forwards one direction of a connection until its end.
func (r *Relay) copy(to, from net.Conn) {
	part := make([]byte, 32<<10)
	for {
		n, err := from.Read(part)
		r.await()
		if _, failed := to.Write(part[:n]); failed != nil {
			_ = from.Close()
			return
		}
		switch {
		case errors.Is(err, io.EOF):
			_ = to.(*net.TCPConn).CloseWrite()
			return
		case err != nil:
			_ = to.(*net.TCPConn).SetLinger(0)
			_ = to.Close()
			return
		}
	}
}

func (r *Relay) keep(c net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns[c] = true
	return !r.closed
}

func (r *Relay) forget(c net.Conn) {
	_ = c.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, c)
}
