package httpserver

import (
	"net"
	"net/http"
	"sync"
)

// unusedConns are the connections without a first request, which pools of clients and load balancers keep open.
// http.Server.Shutdown waits five seconds for them, although it would not serve their request.
type unusedConns struct {
	mu    sync.Mutex
	conns map[net.Conn]struct{}
}

func (u *unusedConns) track(conn net.Conn, state http.ConnState) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if state == http.StateNew {
		u.conns[conn] = struct{}{}
	} else {
		delete(u.conns, conn)
	}
}

func (u *unusedConns) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for conn := range u.conns {
		go func() { _ = conn.Close() }() // over TLS, Close can wait for the client
	}
}
