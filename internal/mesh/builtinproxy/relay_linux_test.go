package builtinproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

// connPair returns both ends of a TCP connection.
func connPair(t *testing.T) (application net.Conn, proxy relayConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	application = dialTest(t, l.Addr().String())
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return application, plainConn(accepted)
}

// lateReader is a side that is read only after the opposite direction has ended.
type lateReader struct {
	side
	start chan struct{}
}

func (s lateReader) reader() chunkReader {
	<-s.start
	return s.side.reader()
}

// releaseSignal is a side that signals the end of its reader.
type releaseSignal struct {
	side
	chunkReader
	released chan struct{}
}

func (s releaseSignal) reader() chunkReader { return s }

func (s releaseSignal) Release() { close(s.released) }

// A peer sends its last data and resets the connection, which a write of the proxy finds first.
func TestRelay_DataBeforeReset(t *testing.T) {
	for _, resetBy := range []string{"server", "client"} {
		t.Run(resetBy, func(t *testing.T) {
			sender, from := connPair(t)
			receiver, to := connPair(t)
			_, _ = io.WriteString(sender, "401")
			plainConn(sender).abort()
			testkit.Eventually(t, "the reset", func() bool { return peerClosed(from.raw) })
			_, _ = io.WriteString(receiver, "the rest of an upload")
			failed := make(chan struct{})
			c := &openConn{server: lateReader{from, failed}, client: releaseSignal{to, to.reader(), failed}, traffic: &traffic{}}
			if resetBy == "client" {
				c.client, c.server = c.server, c.client
			}
			var work sync.WaitGroup
			defer work.Wait()
			work.Go(func() { c.relay() })
			if got, err := io.ReadAll(receiver); string(got) != "401" || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("ReadAll() = %q, %v; want the data and then the reset", got, err)
			}
		})
	}
}
