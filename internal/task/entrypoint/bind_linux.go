package entrypoint

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// socket is an open socket of the application.
type socket struct {
	path  string // in /proc
	inode string // empty if the process may not be inspected
}

func socketOf(pid int, fd uint64) socket {
	s := socket{path: fmt.Sprintf("/proc/%d/fd/%d", pid, int32(fd))}
	s.inode, _ = os.Readlink(s.path)
	return s
}

func (s socket) isOpen() bool {
	inode, err := os.Readlink(s.path)
	return err == nil && inode == s.inode
}

func (s socket) isUDP() bool {
	var name [32]byte
	_, err := unix.Getxattr(s.path, "system.sockprotoname", name[:])
	return err == nil && strings.HasPrefix(string(name[:]), "UDP")
}

// bindCall is a call of bind for one of the traced ports.
type bindCall struct {
	socket
	port              uint16
	requested, actual netip.Addr
	pointer           uintptr // to the argument, in the memory of the thread
	original          []byte  // the argument
}

// changeBind replaces the address in the argument of bind.
func (t *tracer) changeBind(pid int, s socket, pointer uintptr, size uint64) error {
	if size < unix.SizeofSockaddrInet4 || s.isUDP() { // the proxy neither takes nor relays UDP ports
		return nil
	}
	original := make([]byte, min(size, unix.SizeofSockaddrInet6))
	if _, err := unix.PtracePeekData(pid, pointer, original); err != nil {
		return err
	}
	changed := slices.Clone(original)
	var address []byte
	switch family := binary.NativeEndian.Uint16(changed); {
	case family == unix.AF_INET:
		address = changed[4:8]
	case family == unix.AF_INET6 && len(changed) >= 24:
		address = changed[8:24]
	}
	requested, isIP := netip.AddrFromSlice(address)
	port := binary.BigEndian.Uint16(changed[2:])
	call := &bindCall{socket: s, port: port, requested: requested.Unmap(), pointer: pointer, original: original}
	if !isIP || !slices.Contains(t.ports, call.port) {
		return nil
	}
	call.actual, t.threads[pid] = t.replacement(call), call
	mapped := call.actual.As16() // ends with the IPv4 address
	copy(address, mapped[len(mapped)-len(address):])
	_, err := unix.PtracePokeData(pid, pointer, changed)
	return err
}

// replacement returns the address to bind instead of the requested one. A bind that would succeed must not fail because of it.
func (t *tracer) replacement(call *bindCall) netip.Addr {
	requested, holder := call.requested, t.onLoopback[call.port]
	taken := holder != nil && holder.requested != requested && holder.isOpen()
	v6Only := requested.Is6() && t.v6Only[call.inode]
	switch {
	case v6Only && requested.IsUnspecified():
		if hasAddress(netip.Addr.Is6) { // without IPv6, :: can be bound and ::1 cannot
			return netip.IPv6Loopback()
		}
	case requested.IsUnspecified():
		return loopback
	case requested == loopback && taken && !holder.requested.IsUnspecified():
		t.log.Warn("the application's socket for the task's address has taken 127.0.0.1; its own one for 127.0.0.1 gets 127.0.0.2",
			"port", call.port)
		return loopback.Next()
	case requested.IsLoopback() || !hasAddress(func(addr netip.Addr) bool { return addr == requested }):
	case taken || v6Only:
		t.log.Warn("cannot move a socket of the application to 127.0.0.1: clients outside the mesh can reach it",
			"address", netip.AddrPortFrom(requested, call.port))
	default:
		return loopback
	}
	return requested
}

// hasAddress reports whether an address of the task matches, or whether that is unknown.
func hasAddress(match func(netip.Addr) bool) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(all, func(addr net.Addr) bool {
		prefix, err := netip.ParsePrefix(addr.String())
		return err == nil && !prefix.Addr().IsLinkLocalUnicast() && match(prefix.Addr())
	})
}
