package relay

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func TestRelay_Interrupt(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
		}
	}()
	r, err := Start("127.0.0.1:0", l.Addr().String)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	conn, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	echo := func(timeout time.Duration) error {
		_ = conn.SetReadDeadline(time.Now().Add(timeout))
		_, err := io.ReadFull(conn, make([]byte, 1))
		return err
	}
	send := func() {
		t.Helper()
		if _, err := conn.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	send()
	if err := echo(time.Minute); err != nil {
		t.Fatal(err)
	}
	r.Interrupt()
	send()
	if err := echo(50 * time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("data arrives without a network: %v", err)
	}
	r.Restore()
	if err := echo(time.Minute); err != nil {
		t.Errorf("data sent without a network is lost: %v", err)
	}
}
