package sockets

import "time"

// MinClientTimeout is the pause between a client's last data and its close from which the close counts as a timeout.
const MinClientTimeout = 200 * time.Millisecond

// ClientState is what a socket shows of its peer. TCP does not distinguish a close from a half-close, so the time of the close has to.
type ClientState int

// The states of a client.
const (
	ClientOpen     ClientState = iota
	ClientFinished             // has closed right after its data, and may wait for a response or expect none
	ClientTimedOut             // has closed after a pause
	ClientReset
)
