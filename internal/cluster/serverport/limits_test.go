package serverport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"testing"
	"time"
)

func TestListener_ConfiguredLimits(t *testing.T) {
	dial := func(limits Limits) (*Listener, func(say string) error) {
		l, err := ListenWithLimits("127.0.0.1:0", nil, slog.New(slog.DiscardHandler), limits)
		if err != nil {
			t.Fatal(err)
		}
		ctx, end := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- l.Serve(ctx, http.NotFoundHandler()) }()
		t.Cleanup(func() {
			end()
			<-served
			_ = l.Close()
		})
		return l, func(say string) error {
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
			if _, err := io.WriteString(c, say); err != nil {
				return err
			}
			if err := c.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
				t.Fatal(err)
			}
			if _, err = io.ReadFull(c, make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a connection that says %q is neither answered nor closed", say)
			}
			return err
		}
	}
	_, silent := dial(Limits{Handshake: 100 * time.Millisecond})
	if err := silent(""); err == nil {
		t.Error("a connection that says nothing got an answer")
	}
	const hello = httpPreface + "\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	l, two := dial(Limits{ConnsPerAddr: 2, Handshake: testTimeout})
	for i := range 2 {
		if err := two(hello); err != nil {
			t.Fatalf("connection %d: %v", i+1, err)
		}
	}
	if err := two(hello); err == nil {
		t.Error("a third connection is served")
	}
	if _, _, n := l.Connections(); n != 1 {
		t.Errorf("%d were refused", n)
	}
}
