package meshtls

import (
	"context"
	"crypto/tls"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
)

// The listener never accepts, so only its kernel responds.
func TestHandshake_TimeoutSaysHowFarItCame(t *testing.T) {
	raw := sockettest.Dial(t, sockettest.ListenWithBacklog(t, 1).Addr().String())

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := handshake(ctx, relay.NewConn(raw), asClient, &tls.Config{ServerName: "api", MinVersion: tls.VersionTLS13})
	want := regexp.MustCompile(`after sending \d+ and receiving 0 bytes$`)
	if !errors.Is(err, context.DeadlineExceeded) || !want.MatchString(err.Error()) {
		t.Errorf("handshake() = %v, want a deadline error that matches %s", err, want)
	}
}
