package builtinproxy

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/appport"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// Linux drops a SYN while the listen queue is full, and repeats it after 1 s at the earliest.
func TestPublic_DefaultTimeoutOutlastsFullListenQueue(t *testing.T) {
	t.Parallel()
	app := sockettest.ListenWithBacklog(t, 1)
	s := NewPublic(Address{}, Address{Network: "tcp", Addr: app.Addr().String()})
	testkit.Eventually(t, "a full queue", func() bool {
		conn, err := net.DialTimeout("tcp", s.Local.Addr, 100*time.Millisecond)
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
	time.AfterFunc(1200*time.Millisecond, func() {
		if conn, err := app.Accept(); err == nil {
			_ = conn.Close()
		}
	})
	conn, err := new(appport.Backlogs).Dial(t.Context(), s.Source, s.Local.appPort(), s.ConnectTimeout, func() {})
	if err != nil {
		t.Fatal(err)
	}
	conn.Abort()
}

// Linux repeats dropped SYNs together, and answers more of them than the backlog has room for, with SYN cookies. Such a connection
// is reset at its second segment, and never gets the greeting of a server that speaks first.
func TestPublic_BurstAtSmallBacklog(t *testing.T) {
	const calls, size = 40, 100 << 10
	for name, greeting := range map[string]string{"the client speaks first": "", "the server speaks first": "hello"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			app := sockettest.ListenWithBacklog(t, 2)
			go func() {
				for {
					conn, err := app.Accept()
					if err != nil {
						return
					}
					time.Sleep(10 * time.Millisecond) // the work of a server with one thread
					_, _ = io.WriteString(conn, greeting)
					n, _ := io.Copy(io.Discard, conn)
					_, _ = fmt.Fprint(conn, n)
					_ = conn.Close()
				}
			}()
			a := newAgent(t)
			web := a.caller(Config{}, a.sidecar(app.Addr().String()))
			var burst sync.WaitGroup
			for range calls {
				conn := sockettest.Dial(t, web.at["api"])
				burst.Go(func() {
					_, greetingErr := io.ReadFull(conn, make([]byte, len(greeting)))
					_, writeErr := conn.Write(make([]byte, size))
					_ = conn.CloseWrite()
					got, readErr := io.ReadAll(conn)
					if err := cmp.Or(greetingErr, writeErr, readErr); err != nil || string(got) != strconv.Itoa(size) {
						t.Errorf("the application has received %q bytes, %v; want %d", got, err, size)
					}
				})
			}
			burst.Wait()
		})
	}
}
