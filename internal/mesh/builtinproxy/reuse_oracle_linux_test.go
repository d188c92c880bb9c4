package builtinproxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// The steps of a script, and the ways in which it ends.
const (
	stepWrite     = "write"
	stepRead      = "read" // all that the peer has written
	stepHalfClose = "half-close"

	endBoth  = "both half-close"
	endClose = "close" // a reset if there is unread data
	endReset = "reset"
	// The results of the others depend on timing, also without proxies.
	endHastyClose = "close without waiting for data"
	endProxy      = "abort in a proxy"
)

type scriptStep struct {
	what string
	side int // 0 is the client
	data []byte
}

func (s scriptStep) String() string { return fmt.Sprint(s.what, " ", s.side, " ", len(s.data)) }

// newScript returns the steps of a connection. All data is random, so that none of another connection can pass for it.
func newScript(r *rand.Rand) (script []scriptStep) {
	const maxUnread = 48 << 10 // fits the buffers of sockets
	sizes := []int{1, 2, 3, 100, relay.MaxRead - 1, relay.MaxRead, relay.MaxRead + 1, relay.BufferSize, 40 << 10}
	var unread [2]int
	var halfClosed [2]bool
	for range r.IntN(8) {
		step := scriptStep{what: []string{stepWrite, stepWrite, stepWrite, stepRead, stepRead, stepHalfClose}[r.IntN(6)], side: r.IntN(2)}
		size := sizes[r.IntN(len(sizes))]
		switch {
		case step.what == stepRead:
			unread[step.side] = 0
		case halfClosed[step.side], step.what == stepWrite && unread[1-step.side]+size > maxUnread:
			continue
		case step.what == stepHalfClose:
			halfClosed[step.side] = true
		default:
			unread[1-step.side] += size
			for range size {
				step.data = append(step.data, byte(r.Uint32()))
			}
		}
		script = append(script, step)
	}
	end := []string{endBoth, endBoth, endBoth, endClose, endClose, endClose, endReset, endHastyClose, endProxy}[r.IntN(9)]
	return append(script, scriptStep{what: end, side: r.IntN(2)})
}

// scriptEnd is the client or the server of a connection.
type scriptEnd struct {
	*net.TCPConn
	sent, received []byte
	finished       bool   // it has ended its data normally
	ending         string // how its reads have ended; "" if it did not read so far
}

func (e *scriptEnd) readToEnd() {
	rest, err := io.ReadAll(e)
	e.received = append(e.received, rest...)
	switch {
	case err == nil:
		e.ending = "end"
	case errors.Is(err, syscall.ECONNRESET):
		e.ending = "reset"
	default:
		e.ending = err.Error()
	}
}

// awaitUnread waits until the socket has so many bytes.
func (e *scriptEnd) awaitUnread(t *testing.T, want int) {
	socket, _ := e.SyscallConn()
	err := socket.Read(func(fd uintptr) bool {
		n, _ := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
		return n >= want
	})
	if err != nil {
		t.Errorf("waiting for %d bytes: %v", want, err)
	}
}

// scriptPath leads from an address to an application.
type scriptPath struct {
	application net.Listener
	address     string
	proxies     []*runningProxy // none for plain TCP

	mu       sync.Mutex // pairs a client with its server, and guards the fields below
	accepted int64
	known    map[*connection]bool
	ended    []*connection // in the proxies
}

// connect returns both ends of a new connection, and what each proxy has of it.
func (p *scriptPath) connect(t *testing.T) (ends [2]*scriptEnd, inProxies []*connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ends[0] = &scriptEnd{TCPConn: sockettest.Dial(t, p.address)}
	deadline := time.Now().Add(testTimeout)
	_ = p.application.(*net.TCPListener).SetDeadline(deadline)
	server, err := p.application.Accept()
	if err != nil {
		panic(err)
	}
	_ = server.SetDeadline(time.Now().Add(time.Minute))
	ends[1] = &scriptEnd{TCPConn: server.(*net.TCPConn)}

	// A reset before the proxy's dial has returned would be a refusal, after which the proxy opens connections to check the port.
	p.accepted++
	for len(p.proxies) > 0 && p.proxies[1].inbound().Forwarded.Load() < p.accepted && time.Now().Before(deadline) {
		runtime.Gosched()
	}

	var all []*connection
	for _, r := range p.proxies {
		r.proxy.connections.mu.Lock()
		all = slices.AppendSeq(all, maps.Keys(r.proxy.connections.open))
		r.proxy.connections.mu.Unlock()
	}
	for c := range p.known {
		if !slices.Contains(all, c) {
			p.ended = append(p.ended, c)
			delete(p.known, c)
		}
	}
	for _, c := range all {
		if !p.known[c] {
			p.known[c] = true
			inProxies = append(inProxies, c)
		}
	}
	return ends, inProxies
}

// abortLate aborts the last connections that have ended. Their links carry others by now.
func (p *scriptPath) abortLate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = p.ended[max(0, len(p.ended)-32):]
	for _, c := range p.ended {
		c.abort()
		if c.upstream != nil && c.upstream.link != nil {
			c.upstream.Abort()
			_ = c.upstream.Close()
			c.upstream.link.interruptRead(0)
			_, _ = c.upstream.link.Write([]byte("late"))
			_, _ = c.upstream.link.Next()
		}
	}
}

// play runs a script, and returns what each end has seen.
func (p *scriptPath) play(t *testing.T, script []scriptStep) (result string) {
	ends, inProxies := p.connect(t)
	for _, step := range script {
		p.abortLate()
		own, peer := ends[step.side], ends[1-step.side]
		switch step.what {
		case stepWrite:
			own.sent = append(own.sent, step.data...)
			_, _ = own.Write(step.data) // a failure shows in what the peer receives
		case stepRead:
			data := make([]byte, len(peer.sent)-len(own.received))
			n, _ := io.ReadFull(own, data)
			own.received = append(own.received, data[:n]...)
		case stepHalfClose:
			own.finished = own.CloseWrite() == nil
		case endBoth:
			own.finished, peer.finished = true, true
			_ = own.CloseWrite()
			peer.readToEnd()
			_ = peer.CloseWrite()
			own.readToEnd()
		case endProxy:
			if len(inProxies) == 0 {
				break
			}
			inProxies[step.side].abort()
			own.readToEnd()
			peer.readToEnd()
		default:
			if step.what != endHastyClose {
				own.awaitUnread(t, len(peer.sent)-len(own.received))
			}
			if step.what == endReset {
				_ = own.SetLinger(0)
			}
			own.finished = own.finished || step.what != endReset
			_ = own.Close()
			peer.readToEnd()
		}
	}

	for side, own := range ends {
		_ = own.Close()
		peer := ends[1-side]
		if !bytes.HasPrefix(peer.sent, own.received) {
			t.Errorf("SAFETY: %v: side %d has received bytes that its peer did not send", script, side)
		}
		// A caller closes a connection that is established only after its abort. That has carried no data.
		unused := script[len(script)-1].what == endProxy && side == 1 && len(own.received) == 0
		if own.ending == "end" && !unused && (!peer.finished || len(own.received) < len(peer.sent)) {
			t.Errorf("SAFETY: %v: side %d has a normal end after %d of %d bytes", script, side, len(own.received), len(peer.sent))
		}
		result += fmt.Sprintf("[%d bytes, %q]", len(own.received), own.ending)
	}
	return result
}

// Eight clients share the links of one caller. Each connection has the result that it has with plain TCP.
func TestReuse_SameAsPlainTCP(t *testing.T) {
	seed := tier.Seed(t)
	newPath := func() *scriptPath {
		application := sockettest.ListenWithBacklog(t, 128)
		return &scriptPath{application: application, address: application.Addr().String(), known: map[*connection]bool{}}
	}
	plain, mesh := newPath(), newPath()
	a := newAgent(t)
	api := a.start(Config{Settings: publicFor("api", mesh.address)})
	web := a.caller(Config{}, api.at[PublicListener])
	mesh.address, mesh.proxies = web.at["api"], []*runningProxy{web, api}

	const clients = 8
	rounds := tier.Rounds(60, 200)
	var work sync.WaitGroup
	for client := range uint64(clients) {
		work.Go(func() {
			r := rand.New(rand.NewPCG(seed, client))
			for range rounds {
				script := newScript(r)
				want, got := plain.play(t, script), mesh.play(t, script)
				if end := script[len(script)-1].what; got != want && end != endHastyClose && end != endProxy {
					t.Errorf("%v: got %s, want %s", script, got, want)
				}
			}
		})
	}
	work.Wait()

	t.Logf("%d of %d connections had an idle link", api.reused(), clients*rounds)
	if api.reused() < int64(clients*rounds/3) {
		t.Error("want at least a third")
	}
	testkit.Eventually(t, "the end of all connections", func() bool {
		return web.proxy.connections.count() == 0 && api.proxy.connections.count() == 0
	})
}
