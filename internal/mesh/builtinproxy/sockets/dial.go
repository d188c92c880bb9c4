// Package sockets dials, and reads from the kernel what package net does not show: whether a peer has accepted, closed or vanished.
package sockets

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/relay"
)

// Dial connects to an address within a timeout.
func Dial(ctx context.Context, network, address string, within time.Duration) (*relay.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var d net.Dialer
	pause := backoff.Backoff{First: 5 * time.Millisecond, Last: 500 * time.Millisecond}
	for {
		conn, err := d.DialContext(ctx, network, address)
		if err == nil {
			return relay.NewConn(conn).ResetAtExit(), nil
		}
		queueFull := errors.Is(err, syscall.EAGAIN) // of a Unix socket; TCP retries by itself
		if !queueFull || !pause.Wait(ctx) {
			return nil, err
		}
	}
}

// IsTimeout reports whether a dial has timed out.
func IsTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}
