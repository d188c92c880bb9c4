package proxycfg

import (
	"fmt"
	"strconv"
)

// RebalanceKey is the key in a proxy's Config that says which open connections the built-in proxy moves to even out the load.
const RebalanceKey = "rebalance_connections"

// Rebalance is the meaning of RebalanceKey.
type Rebalance int

const (
	// RebalanceSafe is the default: HTTP/1, and HTTP/2 of clients that are known to lose no call to a GOAWAY.
	RebalanceSafe Rebalance = iota
	// RebalanceAll includes all clients of HTTP/2.
	RebalanceAll
	// RebalanceNone moves only HTTP/1, and only for the shares of splitters and revisions.
	RebalanceNone
)

// MovesHTTP2 reports whether the connection of a client moves away from a working instance.
func (r Rebalance) MovesHTTP2(reconnectsSafely bool) bool {
	return r == RebalanceAll || r == RebalanceSafe && reconnectsSafely
}

// Rebalance reads RebalanceKey. Like other settings it may be text.
func (s *Snapshot) Rebalance() Rebalance {
	all, err := strconv.ParseBool(fmt.Sprint(s.Proxy.Proxy.Config[RebalanceKey]))
	switch {
	case err != nil:
		return RebalanceSafe
	case all:
		return RebalanceAll
	}
	return RebalanceNone
}
