//go:build ci || release

package httpserver_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/test/support/tier"
)

// formerLeader is a server that loses leadership during a write and then knows the new leader.
type formerLeader struct {
	fakeForward
	proposed int
}

func (s *formerLeader) Propose(context.Context, fsm.Command) (uint64, error) {
	s.proposed++
	return 0, raftnode.ErrNoLeader
}

func (s *formerLeader) Forward(w http.ResponseWriter, r *http.Request, onLeader, safe bool, body func() ([]byte, error)) (bool, error) {
	s.here, s.read = s.proposed == 0, s.proposed > 0
	return s.fakeForward.Forward(w, r, onLeader, safe, body)
}

func TestRespond_LeadershipLostDuringAWrite(t *testing.T) {
	tier.In(t, "ci:long")
	s := &formerLeader{}
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.Forward = s
		a.Access.Policies.Backend.Raft = s
	})
	const content = `{"Name": "moved"}`
	rec := w.Call("PUT", "/v1/acl/policy", content, routestest.AsManagement)
	if rec.Code != http.StatusTeapot || s.body != content || s.proposed != 1 {
		t.Errorf("%d %s, passed on %q, proposed %d times", rec.Code, rec.Body, s.body, s.proposed)
	}

	*s = formerLeader{}
	rec = httptest.NewRecorder()
	w.API.PeerHandler().ServeHTTP(rec, routestest.AsAgent(withManagement(httptest.NewRequest("PUT", "/v1/acl/policy", strings.NewReader(content)))))
	if rec.Code != http.StatusInternalServerError || rec.Header().Get(serverport.NotAppliedHeader) == "" || s.proposed != 1 || s.body != "" {
		t.Errorf("what another agent has sent is for that to send again: %d %s, passed on %q", rec.Code, rec.Body, s.body)
	}
}

func withManagement(r *http.Request) *http.Request {
	r.Header.Set("X-Consul-Token", routestest.Management)
	return r
}
