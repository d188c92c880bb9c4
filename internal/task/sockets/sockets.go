// Package sockets reads the sockets of a task from Linux. All containers of a task share them.
//
// Most comes from the tables in /proc/net, which every kernel has: see proc_net(5). HasListener, Lookup and Peers use netlink requests
// that a kernel may lack.
package sockets

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// State is the state of a TCP socket.
type State uint8

// The states that callers distinguish, with the numbers of Linux.
const (
	Established State = 1
	TimeWait    State = 6
	Listening   State = 10
)

// Socket is a TCP or UDP socket. IPv4 addresses are never mapped to IPv6.
type Socket struct {
	Local, Remote netip.AddrPort
	State         State
	UID           int // of its owner; 0 also for a closed connection

	unacknowledged, unread uint64 // bytes
	inode                  string
}

// Peer is an address with which the task has had a TCP connection, in either direction.
type Peer struct {
	Local, Remote netip.Addr
	Age           time.Duration // since the last connection was closed in order, or else since the first was established
}

// Columns of a table.
const (
	localColumn  = 1
	remoteColumn = 2
	stateColumn  = 3
	queuesColumn = 4
	uidColumn    = 7
	inodeColumn  = 9
)

// TCP returns all TCP sockets. Linux also lists a closed connection, for a minute.
func TCP() ([]Socket, error) { return read("/proc/net/tcp") }

// HasUDP reports whether a UDP socket has a local port. It returns false without /proc.
func HasUDP(port int) bool {
	all, _ := read("/proc/net/udp")
	return slices.ContainsFunc(all, func(s Socket) bool { return int(s.Local.Port()) == port })
}

// read returns the sockets in a table, and in its counterpart for IPv6.
func read(table string) ([]Socket, error) {
	ipv4, err := os.ReadFile(table)
	if err != nil {
		return nil, err
	}
	ipv6, err := os.ReadFile(table + "6")
	if err != nil && !errors.Is(err, os.ErrNotExist) { // a kernel without IPv6
		return nil, err
	}
	return parseTable(string(ipv4) + string(ipv6))
}

func parseTable(text string) ([]Socket, error) {
	var all []Socket
	for line := range strings.Lines(text) {
		columns := strings.Fields(line)
		if len(columns) <= inodeColumn || columns[0] == "sl" { // the heading
			continue
		}
		socket, err := parseSocket(columns)
		if err != nil {
			return nil, fmt.Errorf("invalid socket %q in /proc/net: %w", line, err)
		}
		all = append(all, socket)
	}
	return all, nil
}

func parseSocket(columns []string) (Socket, error) {
	local, localErr := parseAddress(columns[localColumn])
	remote, remoteErr := parseAddress(columns[remoteColumn])
	state, stateErr := strconv.ParseUint(columns[stateColumn], 16, 8)
	uid, uidErr := strconv.Atoi(columns[uidColumn])

	socket := Socket{Local: local, Remote: remote, State: State(state), UID: uid, inode: columns[inodeColumn]}
	_, queuesErr := fmt.Sscanf(columns[queuesColumn], "%x:%x", &socket.unacknowledged, &socket.unread)
	return socket, errors.Join(localErr, remoteErr, stateErr, uidErr, queuesErr)
}

// parseAddress parses an address such as 0100007F:1F90, which has 32-bit words in the byte order of the host.
func parseAddress(text string) (netip.AddrPort, error) {
	hostText, portText, _ := strings.Cut(text, ":")
	host, hostErr := hex.DecodeString(hostText)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	validLength := len(host) == net.IPv4len || len(host) == net.IPv6len
	if hostErr != nil || portErr != nil || !validLength {
		return netip.AddrPort{}, fmt.Errorf("invalid address %q", text)
	}

	for word := range slices.Chunk(host, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, _ := netip.AddrFromSlice(host)
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}
