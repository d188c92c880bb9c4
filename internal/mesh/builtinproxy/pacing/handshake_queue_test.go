package pacing

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// servedQueue echoes the data of connections that have a slot.
func servedQueue(t *testing.T, q *HandshakeQueue) (connect func(text string) net.Conn) {
	address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
		if leave, err := q.Enter(t.Context(), relay.NewConn(conn), time.Hour); err == nil {
			defer leave()
			_, _ = io.Copy(conn, conn)
		}
	})
	return func(text string) net.Conn {
		conn := sockettest.Dial(t, address)
		_, _ = io.WriteString(conn, text) // the read fails too
		return conn
	}
}

func (q *HandshakeQueue) awaitSizes(t *testing.T, waiting, active int) {
	t.Helper()
	testkit.Eventually(t, "the sizes of the queue", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.waiting.Len() == waiting && q.active.Len() == active
	})
}

func TestHandshakeQueue_BurstWaits(t *testing.T) {
	q := newHandshakeQueue(100, 2)
	q.stalled = time.Hour
	connect := servedQueue(t, q)
	var all []net.Conn
	for range 20 {
		all = append(all, connect("x"))
	}
	q.awaitSizes(t, 18, 2)
	var work sync.WaitGroup
	for _, conn := range all {
		work.Go(func() {
			if err := errors.Join(sockettest.ReadByte(conn), conn.Close()); err != nil {
				t.Errorf("a connection of the burst: %v", err)
			}
		})
	}
	work.Wait()
	q.awaitSizes(t, 0, 0)
}

func TestAttack_ManyHandshakes(t *testing.T) {
	q := newHandshakeQueue(1, 1)
	q.stalled = 50 * time.Millisecond
	connect := servedQueue(t, q)
	stalled := connect("x")
	if err := sockettest.ReadByte(stalled); err != nil {
		t.Fatal(err)
	}
	silent := connect("")
	q.awaitSizes(t, 1, 1)
	if err := sockettest.ReadByte(connect("x")); err != nil {
		t.Errorf("a client after the strangers: %v", err)
	}
	for name, conn := range map[string]net.Conn{"stalled": stalled, "silent": silent} {
		if err := sockettest.ReadByte(conn); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s client reads %v, want a close", name, err)
		}
	}
}
