package meshtls

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
)

func TestSessions_ResetBeforeTicket(t *testing.T) {
	own, client, config := newEnds(t)
	reset, done := make(chan struct{}), make(chan struct{})
	config.VerifyConnection = func(tls.ConnectionState) error {
		<-reset
		return nil
	}
	address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(raw net.Conn) {
		defer close(done)
		if conn := relay.NewConn(raw); acceptTLS(t, conn, config) {
			if got, err := io.ReadAll(conn.TLS); string(got) != "data" || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the listener reads %q, %v; want the data and a reset", got, err)
			}
		}
	})
	conn := relay.NewConn(sockettest.Dial(t, address))
	if err := own.Connect(t.Context(), conn, client); err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(conn, "data")
	conn.Abort()
	close(reset)
	<-done
}
