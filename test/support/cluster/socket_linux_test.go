//go:build ci || release

package cluster

import (
	"net"
	"os"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// A connection whose caller is unknown would pass every cut link.
func TestNetwork_FindsCaller(t *testing.T) {
	tier.In(t, "release:local-aws") // like the tests that cut links, it needs a kernel with sock_diag
	listener, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()

	n := &Network{hosts: []*host{{name: "parent", pid: os.Getppid}, {name: "test", pid: os.Getpid}}}
	if got := n.caller(accepted); got != "test" {
		t.Errorf("caller() = %q, want test", got)
	}
	dialed.Close()
	if got := n.caller(accepted); got != "" {
		t.Errorf("caller() of a closed connection = %q, want none", got)
	}
}
