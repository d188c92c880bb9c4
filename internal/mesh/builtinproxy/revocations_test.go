package builtinproxy

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/testkit"
)

// The revoked instance stays in the catalog and keeps serving, as one that an attacker controls would.
func TestRevocations_CalledInstance(t *testing.T) {
	p := newProxyPair(t)
	address := p.web.at["api"]
	conn, err := net.Dial("tcp", address)
	p.agent.must(err)
	defer conn.Close()
	exchange := func(data string) error {
		_ = conn.SetDeadline(time.Now().Add(testTimeout))
		_, _ = io.WriteString(conn, data)
		_, err := conn.Read(make([]byte, 1))
		return err
	}
	revoke := func(what string, r *ca.Revocations, served bool) {
		p.agent.change(func() { p.agent.revocations = r })
		testkit.Eventually(t, what, func() bool { _, err := call(address, "x"); return (err == nil) == served })
	}
	p.agent.must(exchange("x"))
	revoke("a revoked service is refused", &ca.Revocations{Services: map[uint64]uint64{ca.ServiceKey(serviceID("API")): 1}}, false)
	revoke("the revocation expires", &ca.Revocations{}, true)
	if err := exchange("x"); err != nil {
		t.Fatalf("the revocation of a service has ended its caller's connection: %v", err)
	}
	revoke("a revoked task is refused", &ca.Revocations{Tasks: []uint64{ca.TaskKey("api")}}, false)
	if err := exchange(""); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read from a revoked task = %v, want the end of the connection", err)
	}
}
