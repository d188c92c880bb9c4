package dataplane

import (
	"context"
	"errors"
	"net"
	"time"
)

const (
	reachableTimeout = 2 * time.Second        // for one TCP connection
	nextAddressDelay = 150 * time.Millisecond // until the next address is dialed as well
)

// FirstReachable returns the first address that accepts a TCP connection. The addresses are dialed in order, the next
// address after an error or after nextAddressDelay, so that unreachable servers cost little time.
func FirstReachable(ctx context.Context, addresses []string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		address string
		err     error
	}
	results := make(chan result, len(addresses))
	next := time.NewTimer(0)
	defer next.Stop()
	var failed []error
	for dialed := 0; len(failed) < len(addresses); {
		start := next.C
		if dialed == len(addresses) {
			start = nil
		}
		select {
		case <-start:
			address := addresses[dialed]
			dialed++
			next.Reset(nextAddressDelay)
			go func() {
				conn, err := (&net.Dialer{Timeout: reachableTimeout}).DialContext(ctx, "tcp", address)
				if err == nil {
					_ = conn.Close()
				}
				results <- result{address, err}
			}()
		case r := <-results:
			if r.err == nil {
				return r.address, nil
			}
			failed = append(failed, r.err)
			next.Reset(0)
		}
	}
	return "", errors.Join(failed...)
}
