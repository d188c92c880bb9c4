package builtinproxy

import (
	"sync"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/model/ca"
)

// connections is the set of open connections. The zero value is ready to use.
type connections struct {
	mu      sync.Mutex // guards the fields below
	open    map[*connection]struct{}
	waiting []chan struct{} // closed once no connection is open
	closed  bool            // new connections are aborted
}

// connection is an open connection.
type connection struct {
	source meshtls.Source // the authenticated client of the service; empty before authentication and for connections to an upstream
	abort  func()         // safe to call at any time

	mark     ca.Mark       // in the leaf of source
	upstream *upstreamConn // nil for connections to the service
}

// add adds a connection until done is called. After closeAll the connection is aborted.
func (c *connections) add(conn *connection) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		conn.abort()
	}
	if c.open == nil {
		c.open = map[*connection]struct{}{}
	}
	c.open[conn] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, conn)
		if len(c.open) == 0 {
			for _, wake := range c.waiting {
				close(wake)
			}
			c.waiting = nil
		}
	}
}

// setSource sets the authenticated source of a connection.
func (c *connections) setSource(conn *connection, source meshtls.Source, mark ca.Mark) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.source, conn.mark = source, mark
}

// idle returns a channel that is closed once no connection is open.
func (c *connections) idle() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	wake := make(chan struct{})
	if len(c.open) == 0 {
		close(wake)
		return wake
	}
	c.waiting = append(c.waiting, wake)
	return wake
}

func (c *connections) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}

// sources returns the authenticated sources of the open connections.
func (c *connections) sources() map[meshtls.Source]struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := map[meshtls.Source]struct{}{}
	for conn := range c.open {
		if conn.source != (meshtls.Source{}) {
			found[conn.source] = struct{}{}
		}
	}
	return found
}

// outbound returns the open connections to upstreams.
func (c *connections) outbound() (found []*upstreamConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.open {
		if conn.upstream != nil {
			found = append(found, conn.upstream)
		}
	}
	return found
}

// closeFrom closes all connections of a source and returns their number.
func (c *connections) closeFrom(source meshtls.Source) int {
	return c.closeIf(func(conn *connection) bool { return conn.source == source })
}

// closeAll closes all connections, and aborts any added later.
func (c *connections) closeAll() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.closeIf(func(*connection) bool { return true })
}

func (c *connections) closeIf(is func(*connection) bool) int {
	c.mu.Lock()
	var found []*connection
	for conn := range c.open {
		if is(conn) {
			found = append(found, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range found {
		conn.abort()
	}
	return len(found)
}
