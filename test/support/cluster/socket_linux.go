package cluster

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// socketID is inet_diag_sockid of sock_diag(7). Ports and addresses are big-endian.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                int64 // -1 matches any
}

// socketRequest is a message with an inet_diag_req_v2.
type socketRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [6]byte // extensions, padding and states, which a lookup of one socket does not need
	ID               socketID
}

// socketResponse is a message with an inet_diag_msg.
type socketResponse struct {
	Header unix.NlMsghdr
	_      [4]uint8 // family, state, timer, retransmissions
	ID     socketID
	_      [4]uint32 // expiry, both queues, user
	Inode  uint32
}

// socketInode returns the inode of a TCP connection over IPv4. Reading /proc/net/tcp instead walks all sockets of the machine:
// under load, agents then time out and connect again faster than their connections are forwarded.
func socketInode(local, remote netip.AddrPort) (string, error) {
	request := socketRequest{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, ID: socketID{Cookie: -1}}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	binary.BigEndian.PutUint16(request.ID.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(request.ID.RemotePort[:], remote.Port())
	copy(request.ID.Local[:], local.Addr().Unmap().AsSlice())
	copy(request.ID.Remote[:], remote.Addr().Unmap().AsSlice())

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return "", err
	}
	kernel := os.NewFile(uintptr(fd), "sock_diag")
	defer kernel.Close()
	if err := binary.Write(kernel, binary.NativeEndian, request); err != nil {
		return "", err
	}

	var response socketResponse
	message := make([]byte, binary.Size(response)) // the read drops the attributes that follow
	if _, err := kernel.Read(message); err != nil {
		return "", err
	}
	if _, err := binary.Decode(message, binary.NativeEndian, &response); err != nil {
		return "", err
	}
	if response.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return "", fmt.Errorf("sock_diag finds no connection from %v to %v", local, remote)
	}
	return fmt.Sprint(response.Inode), nil
}
