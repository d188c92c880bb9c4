package serverport

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/test/support/testkit"
)

// A cluster without TLS gets it one agent after the other, and loses it again, under requests. In each state all servers
// reach each other, and the client agent reaches all servers.
func TestTLS_RollingTransition(t *testing.T) {
	t.Parallel()
	root := newAuthority(t)
	required, agentRequired := strict(root.server(t, "dc1"), root), strict(root.client(t, "dc1"), root)
	optional := required
	clear(&optional)
	f := &traffic{}
	agent := newTLS(t, TLSConfig{})
	var nodes []*TLS
	var clients []*Client
	var addrs []string
	for range 3 {
		cfg := newTLS(t, TLSConfig{})
		p := open(t, cfg, defaultLimits, http.HandlerFunc(f.handle))
		p.echo(t)
		nodes, clients, addrs = append(nodes, cfg), append(clients, newClient(t, cfg)), append(addrs, p.addr())
	}
	var turn atomic.Int64
	f.start(t, newClient(t, agent), 4, func() []string { return []string{addrs[turn.Add(1)%3]} })
	for _, step := range []struct {
		name   string
		agents []*TLS
		to     TLSConfig
	}{
		{"servers accept both", nodes, optional}, {"client agents require TLS", []*TLS{agent}, agentRequired}, {"servers require TLS", nodes, required},
		{"servers accept both again", nodes, optional}, {"client agents without TLS", []*TLS{agent}, TLSConfig{}}, {"servers without TLS", nodes, TLSConfig{}},
	} {
		for i, changed := range step.agents {
			if err := changed.Update(step.to); err != nil {
				t.Fatal(err)
			}
			f.await(t, 10)
			for from, cfg := range nodes {
				for to, addr := range addrs {
					checkRaft(t, addr, cfg, "ok")
					if err := f.put(clients[from], fmt.Sprintf("/%d", f.sent.Add(1)), []string{addr}); err != nil {
						t.Errorf("%s, %d done: server %d to %d: %v", step.name, i+1, from, to, err)
					}
				}
			}
		}
	}
	f.check(t)
}

// Once TLS is required, open plaintext connections do not outlast their requests.
func TestListener_PlaintextEnds(t *testing.T) {
	t.Parallel()
	root := newAuthority(t)
	required := strict(root.server(t, "dc1"), root)
	optional := required
	clear(&optional)
	cfg := newTLS(t, optional)
	release := make(chan struct{})
	p := open(t, cfg, defaultLimits, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			_ = http.NewResponseController(w).Flush()
			<-release
		}
		_, _ = io.WriteString(w, "ended")
	}))
	p.echo(t)
	replication, err := (&Listener{tls: nil}).Raft(fakeAddr{}).Dial(raft.ServerAddress(p.addr()), testTimeout)
	must(t, replication, err)
	defer replication.Close()
	if _, err := replication.Write([]byte("a")); err != nil {
		t.Fatal(err)
	}
	if _, err := replication.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	c := newClient(t, nil)
	req, err := http.NewRequest(http.MethodGet, "http://server/long", nil)
	must(t, req, err)
	running, err := c.Do(t.Context(), p.addr(), req)
	must(t, running, err)
	defer running.Body.Close()

	if err := cfg.Update(required); err != nil {
		t.Fatal(err)
	}
	if n, err := replication.Read(make([]byte, 1)); err == nil {
		t.Errorf("raft reads %d bytes", n)
	}
	testkit.Eventually(t, "refused requests", func() bool {
		_, _, err := get(t, c, p.addr(), "/")
		return errors.Is(err, ErrNotSent)
	})
	if err := cfg.Update(optional); err != nil { // the requirement was a mistake
		t.Fatal(err)
	}
	if _, body, err := get(t, c, p.addr(), "/"); body != "ended" {
		t.Errorf("plaintext is permitted again: %q, %v", body, err)
	}
	close(release)
	if body, err := io.ReadAll(running.Body); string(body) != "ended" {
		t.Errorf("the running request: %q, %v", body, err)
	}
}
