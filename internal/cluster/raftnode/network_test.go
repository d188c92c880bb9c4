package raftnode

import (
	"log/slog"
	"net"
	"testing"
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
