//go:build ci || release

package integration

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// checkSlowReaders downloads a body that ends with its connection, with pauses. Envoy starts to close the connection once the
// end of the body is in its buffer, and by default discards the buffer after a second without a write.
func (a *rawApp) checkSlowReaders(t *testing.T, paths map[string]string) {
	// With small segments and a small window the kernel accepts about 130 KiB.
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 536)
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096)
		})
	}}
	var readers sync.WaitGroup
	defer readers.Wait()
	for size := 16 << 10; size <= 256<<10; size += 16 << 10 { // one of them ends in the 32 KiB that a gateway buffers
		a.mu.Lock()
		a.response = crlf(okLine, "Connection: close", "", strings.Repeat("a", size))
		a.mu.Unlock()
		for path, address := range paths {
			conn, err := dialer.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			_, _ = io.WriteString(conn, sends("GET / HTTP/1.0").request)
			response := bufio.NewReader(conn)
			if _, err := readHead(response); err != nil {
				t.Fatal(err)
			}
			readers.Go(func() {
				time.Sleep(1500 * time.Millisecond)
				if n, err := io.Copy(io.Discard, response); n != int64(size) || err != nil {
					t.Errorf("%s: %d bytes, %v; want %d", path, n, err, size)
				}
			})
		}
	}
}
