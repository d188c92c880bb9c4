package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	connsPerServer = 3                // open connections to each server
	messageTimeout = 10 * time.Second // for each message except snapshots
	dialTimeout    = 3 * time.Second  // to find a server, connect, and verify its ID
)

// Finder finds servers by ID. The raft configuration contains only their last known addresses, and if all addresses
// have changed, the servers cannot agree on new ones without finding each other.
type Finder struct {
	// Addrs returns further possible addresses of a server. They are verified with Who.
	Addrs func(id string) []string
	// ServerID returns the ID of the server at an address.
	ServerID func(ctx context.Context, addr string) (id string, err error)
}

// Network returns a transport over connections of layer. Closing the transport closes layer. Without a Finder only the
// configured addresses are used.
func Network(layer raft.StreamLayer, find *Finder, log *slog.Logger) raft.Transport {
	bridge := logging.HCLog(logging.Named(log, "raft"))
	if find == nil {
		return raft.NewNetworkTransportWithLogger(layer, connsPerServer, messageTimeout, bridge)
	}
	return byName{raft.NewNetworkTransportWithLogger(finderLayer{layer, find}, connsPerServer, messageTimeout, bridge)}
}

// joinName combines the ID and address of a server to the name used for dialling and for pooled connections.
func joinName(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

// splitName returns the ID and address in a name. A plain address has no ID.
func splitName(named raft.ServerAddress) (id string, addr raft.ServerAddress) {
	at := strings.LastIndexByte(string(named), '@')
	if at < 0 {
		return "", named
	}
	return string(named[:at]), named[at+1:]
}

// finderLayer is a stream layer with dialling by name.
type finderLayer struct {
	raft.StreamLayer
	*Finder
}

// Dial implements raft.StreamLayer and tries all addresses in parallel, because an abandoned address may not even
// refuse the connection.
func (f finderLayer) Dial(named raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, known := splitName(named)
	addrs := append([]string{string(known)}, f.Addrs(id)...)
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, dialTimeout))
	defer cancel()
	conns, failures := make(chan net.Conn), make(chan error, len(addrs))
	for _, addr := range addrs {
		go func() {
			c, err := f.dialVerified(ctx, id, addr)
			if err != nil {
				failures <- err
				return
			}
			select {
			case conns <- c:
			case <-ctx.Done(): // another address was faster, or the time is over
				_ = c.Close()
				failures <- ctx.Err()
			}
		}()
	}
	var all []error
	for range addrs {
		select {
		case c := <-conns:
			return c, nil
		case err := <-failures:
			all = append(all, err)
		}
	}
	return nil, errors.Join(all...)
}

// dialVerified connects to addr and verifies the ID of the server. Another server with a reused address would otherwise
// vote and confirm entries in place of the intended one.
func (f finderLayer) dialVerified(ctx context.Context, id, addr string) (net.Conn, error) {
	deadline, _ := ctx.Deadline()
	c, err := f.StreamLayer.Dial(raft.ServerAddress(addr), time.Until(deadline))
	if err != nil {
		return nil, err
	}
	found, err := f.ServerID(ctx, addr)
	if err == nil && found != id {
		err = fmt.Errorf("server %s is not at %s: that address belongs to %q", id, addr, found)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// byName is a transport with connections pooled by name.
type byName struct{ *raft.NetworkTransport }

func (t byName) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.NetworkTransport.AppendEntriesPipeline(id, joinName(id, to))
}

func (t byName) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, joinName(id, to), req, resp)
}

func (t byName) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.RequestVote(id, joinName(id, to), req, resp) })
}

func (t byName) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return retryClosed(func() error { return t.NetworkTransport.RequestPreVote(id, joinName(id, to), req, resp) })
}

// retryClosed repeats an idempotent request while it gets pooled connections that the other server has closed, at a restart or
// a reload. Raft sends one vote request in each round, so each such connection would cost an election timeout.
func retryClosed(send func() error) (err error) {
	for range connsPerServer + 1 {
		err = send()
		if decoding, ok := err.(interface{ Cause() error }); ok { // the codec's errors have no Unwrap
			err = cmp.Or(decoding.Cause(), err)
		}
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			break
		}
	}
	return err
}

func (t byName) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, joinName(id, to), req, resp, data)
}

func (t byName) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, joinName(id, to), req, resp)
}
