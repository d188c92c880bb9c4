package admission

import (
	"crypto/tls"
	"runtime"
	"time"

	"github.com/lictor/lictor/internal/lib/limit"
)

const (
	handshakeSlots = 16
	// handshakeWait ends before the default timeout of a handshake, so that no key exchange is computed in vain.
	handshakeWait = 4 * time.Second
)

// Handshakes returns a function for tls.Config.GetConfigForClient. It lets only a few TLS handshakes start while the ready
// goroutines get the CPU once, so the clients of a failed server wait in a queue and not ahead of raft. Unlike Wait it never
// sleeps: a new connection may carry a withdrawal. It fails if the queue is full or too slow.
func Handshakes() func(*tls.ClientHelloInfo) error { return handshakes(runtime.Gosched) }

func handshakes(yield func()) func(*tls.ClientHelloInfo) error {
	queue := &limit.Queue{What: "TLS handshakes are in progress", Slots: handshakeSlots, MaxWait: handshakeWait}
	return func(hello *tls.ClientHelloInfo) error {
		source := limit.SourceOf(hello.Conn.RemoteAddr().String())
		queue.SetResult(source, true) // a whole fleet may be behind one load balancer
		leave, err := queue.Enter(hello.Context(), source, "")
		if err != nil {
			return err
		}
		defer leave()
		yield()
		return nil
	}
}
