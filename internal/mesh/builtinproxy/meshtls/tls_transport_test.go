package meshtls

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// The listener never accepts, so only its kernel responds.
func TestHandshake_TimeoutSaysHowFarItCame(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err = handshake(ctx, relay.NewConn(raw), asClient, &tls.Config{ServerName: "api", MinVersion: tls.VersionTLS13})
	want := regexp.MustCompile(`after sending \d+ and receiving 0 bytes$`)
	if !errors.Is(err, context.DeadlineExceeded) || !want.MatchString(err.Error()) {
		t.Errorf("handshake() = %v, want a deadline error that matches %s", err, want)
	}
}
