package raftnode

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
)

// tcpLayer is a raft.StreamLayer over TCP.
type tcpLayer struct{ net.Listener }

func (tcpLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(addr), timeout)
}

// TestClose_DuringTheFirstElection closes servers at random moments of their first election.
func TestClose_DuringTheFirstElection(t *testing.T) {
	for i := range 60 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		n, err := Open(Config{
			ID: "a", Addr: l.Addr().String(), Bootstrap: true,
			Transport: Network(tcpLayer{l}, nil, slog.New(slog.DiscardHandler)),
		}, fsm.New(state.New()))
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan error, 1)
		time.AfterFunc(time.Duration(i)*50*time.Microsecond, func() { closed <- n.Close() })
		select {
		case err := <-closed:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(20 * time.Second):
			t.Fatal("Close hangs")
		}
	}
}

// pipeLayer connects at once, whatever the timeout is.
type pipeLayer struct{ net.Listener }

func (pipeLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	return near, far.Close()
}

// A dial that never returns stops the replication to a follower for good, while its heartbeats continue.
func TestDial_VerifiedAtTheDeadline(t *testing.T) {
	layer := finderLayer{pipeLayer{}, &Finder{
		Addrs: func(string) []string { return nil },
		ServerID: func(ctx context.Context, _ string) (string, error) {
			<-ctx.Done()
			return "a", nil
		},
	}}
	synctest.Test(t, func(*testing.T) { // fails if Dial blocks
		for range 64 { // the result is a random choice of select
			if c, err := layer.Dial("a@one", time.Second); err == nil {
				_ = c.Close()
			}
		}
	})
}

// acceptedLayer reports the connections that it accepts.
type acceptedLayer struct {
	tcpLayer
	conns chan net.Conn
}

func (l acceptedLayer) Accept() (net.Conn, error) {
	c, err := l.tcpLayer.Accept()
	if err == nil {
		l.conns <- c
	}
	return c, err
}

func TestVote_ClosedPooledConnections(t *testing.T) {
	open := func() (byName, chan net.Conn) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		conns := make(chan net.Conn, connsPerServer)
		transport := Network(acceptedLayer{tcpLayer{l}, conns}, &Finder{
			Addrs:    func(string) []string { return nil },
			ServerID: func(context.Context, string) (string, error) { return "voter", nil },
		}, slog.New(slog.DiscardHandler)).(byName)
		t.Cleanup(func() { _ = transport.Close() })
		return transport, conns
	}
	for name, request := range map[string]func(byName, raft.ServerAddress) error{
		"vote": func(from byName, to raft.ServerAddress) error {
			return from.RequestVote("voter", to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		},
		"pre-vote": func(from byName, to raft.ServerAddress) error {
			return from.RequestPreVote("voter", to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		},
	} {
		candidate, _ := open()
		voter, conns := open()
		results := make(chan error, connsPerServer)
		send := func() { results <- request(candidate, voter.LocalAddr()) }

		var pending []raft.RPC // concurrent requests fill the pool
		for range connsPerServer {
			go send()
			pending = append(pending, <-voter.Consumer())
		}
		for _, rpc := range pending {
			rpc.Respond(struct{}{}, nil)
			if err := <-results; err != nil {
				t.Fatal(err)
			}
			_ = (<-conns).Close()
		}

		go send()
		select {
		case rpc := <-voter.Consumer():
			rpc.Respond(struct{}{}, nil)
		case err := <-results:
			t.Errorf("the %s request did not reach the voter: %v", name, err)
		}
	}
}
