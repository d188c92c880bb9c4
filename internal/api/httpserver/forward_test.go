//go:build ci || release

package httpserver_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/test/support/tier"
)

// fakeForward is a Forward that records its calls.
type fakeForward struct {
	certain bool // result of IsLocal
	here    bool // it leaves requests to this agent
	err     error
	read    bool // it reads the body first
	got     *http.Request
	leader  bool
	safe    bool
	body    string
}

// IsLocal leaves it to Forward, as where a leader is elected in between.
func (e *fakeForward) IsLocal(bool) bool { return e.certain }

func (e *fakeForward) Forward(w http.ResponseWriter, r *http.Request, onLeader, safe bool, body func() ([]byte, error)) (bool, error) {
	e.got, e.leader, e.safe = r, onLeader, safe
	if e.read {
		data, err := body()
		if err != nil {
			return true, err
		}
		e.body = string(data)
	}
	if e.here || e.err != nil {
		return !e.here, e.err
	}
	httpserver.WriteText(w, http.StatusTeapot, "from elsewhere")
	return true, nil
}

func TestForward_NotNecessary(t *testing.T) {
	tier.In(t, "ci:long")
	e := &fakeForward{certain: true}
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
	if rec := w.Call("GET", "/v1/acl/token/self", "", routestest.AsManagement); rec.Code != http.StatusOK || e.got != nil {
		t.Errorf("%d %s, passed on %v", rec.Code, rec.Body, e.got)
	}
}

func TestForward_Requests(t *testing.T) {
	tier.In(t, "ci:long")
	e := &fakeForward{}
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
	for _, row := range routestest.Routes {
		*e = fakeForward{}
		rec := w.Call(row.Method, routestest.Parts.Replace(row.Path), "", routestest.AsManagement)
		if forwarded := e.got != nil; forwarded != (row.Target != httpserver.Local) || forwarded != (rec.Code == http.StatusTeapot) {
			t.Errorf("%s %s: served by the %s, passed on %v, answer %d", row.Method, row.Path, row.Target, forwarded, rec.Code)
		}
		if e.got != nil && (e.leader != (row.Target == httpserver.OnLeader) || row.Method == http.MethodGet && !e.safe || row.Target == httpserver.OnLeader && row.Method != http.MethodGet && e.safe) {
			t.Errorf("%s %s: leader %v, safe %v", row.Method, row.Path, e.leader, e.safe)
		}
	}
}

func TestForward_ReturnedToThisAgent(t *testing.T) {
	tier.In(t, "ci:long")
	for _, read := range []bool{false, true} {
		e := &fakeForward{here: true, read: read}
		w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
		rec := w.Call("PUT", "/v1/acl/policy", `{"Name": "here"}`, routestest.AsManagement)
		if rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), `"Name":"here"`) || read && e.body != `{"Name": "here"}` {
			t.Errorf("body read %v: %d %s", read, rec.Code, rec.Body)
		}
		rec = w.Call("PUT", "/v1/acl/policy", strings.Repeat(" ", httpserver.MaxBody+1), routestest.AsManagement)
		if rec.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("body read %v, too large: %d %s", read, rec.Code, rec.Body)
		}
	}
}

func TestForward_Error(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		err  error
		code int
		text string
	}{
		{raftnode.ErrNoLeader, 500, "No cluster leader"},
		{errs.New(errs.Unavailable, "connection reset"), 503, "connection reset"},
		{errs.New(errs.Invalid, "no"), 400, "no"},
	} {
		w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = &fakeForward{err: tc.err} })
		rec := w.Call("GET", "/v1/acl/tokens", "", routestest.AsManagement)
		if rec.Code != tc.code || rec.Body.String() != tc.text || rec.Header().Get(serverport.NotAppliedHeader) != "" {
			t.Errorf("%v: %d %s %v", tc.err, rec.Code, rec.Body, rec.Header())
		}
	}
}

// The agent that receives a request without a token adds its own default token; no agent behind it does.
func TestForward_Token(t *testing.T) {
	tier.In(t, "ci:long")
	e := &fakeForward{}
	own := map[string]logging.Secret{localapi.TokenDefault: "the-agents-own"}
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward, a.Node.Agent.Tokens = e, localapi.NewAgentTokens(own, nil, nil) })
	for _, tc := range []struct{ method, target, header, want string }{
		{"GET", "/v1/acl/tokens", "", "the-agents-own"},
		{"GET", "/v1/acl/tokens", "X-Consul-Token: sent", "sent"},
		{"GET", "/v1/acl/tokens?token=sent", "", ""},
		{"GET", "/v1/acl/tokens", "Authorization: Bearer sent", ""},
		{"POST", "/v1/acl/logout", "", ""}, // never ends the agent's own token
	} {
		header := tc.header
		if header == "" {
			header = "X-Nothing: 1"
		}
		w.Call(tc.method, tc.target, "", header)
		if got := e.got.Header.Get("X-Consul-Token"); got != tc.want {
			t.Errorf("%s %s %s: token %q, want %q", tc.method, tc.target, tc.header, got, tc.want)
		}
	}
	e.here = true
	own[localapi.TokenDefault] = routestest.Management
	w.API.Node.Agent.Tokens = localapi.NewAgentTokens(own, nil, nil)
	if rec := w.Call("GET", "/v1/acl/tokens", ""); rec.Code != http.StatusOK {
		t.Errorf("an agent does not use its token: %d %s", rec.Code, rec.Body)
	}
	port := w.API.PeerHandler()
	req := routestest.AsAgent(httptest.NewRequest("GET", "/v1/acl/tokens", nil))
	rec := httptest.NewRecorder()
	port.ServeHTTP(rec, req)
	if rec.Code != http.StatusForbidden || !strings.Contains(rec.Body.String(), "anonymous token") {
		t.Errorf("a server lends its token to whoever passes a request on: %d %s", rec.Code, rec.Body)
	}
}

func TestForward_HopsHeaderOfAClient(t *testing.T) {
	tier.In(t, "ci:long")
	e := &fakeForward{}
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
	w.Call("GET", "/v1/acl/tokens", "", serverport.HopsHeader+": 3")
	if got := e.got.Header.Get(serverport.HopsHeader); got != "" {
		t.Errorf("hops %s from outside", got)
	}
	port := w.API.PeerHandler()
	req := routestest.AsAgent(httptest.NewRequest("GET", "/v1/acl/tokens", nil))
	req.Header.Set(serverport.HopsHeader, "3")
	port.ServeHTTP(httptest.NewRecorder(), req)
	if got := e.got.Header.Get(serverport.HopsHeader); got != "3" {
		t.Errorf("hops %s on the server port", got)
	}
}

// Only the server port marks repeatable requests: reads after any temporary error, writes only if certainly not
// applied.
func TestForward_NotAppliedHeader(t *testing.T) {
	tier.In(t, "ci:long")
	broken := errs.New(errs.Unavailable, "connection reset")
	for _, tc := range []struct {
		name, method, path string
		err                error
		marked             bool
	}{
		{"a read without a leader", "GET", "/v1/acl/tokens", raftnode.ErrNoLeader, true},
		{"a read that broke off", "GET", "/v1/acl/tokens", broken, true},
		{"a read that is refused", "GET", "/v1/acl/tokens", errs.New(errs.Denied, "no"), false},
		{"a write without a leader", "PUT", "/v1/acl/token", raftnode.ErrNoLeader, true},
		{"a write that did not reach the leader", "PUT", "/v1/acl/token", errs.Errorf(errs.Unavailable, "pass on: %w", serverport.ErrNotSent), true},
		{"a write that broke off", "PUT", "/v1/acl/token", broken, false},
		{"a write when leadership was lost", "PUT", "/v1/acl/token", raftnode.ErrLeadershipLost, false},
		{"a question that is posted", "POST", "/v1/internal/acl/authorize", broken, true},
	} {
		w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = &fakeForward{err: tc.err} })
		for port, h := range map[string]http.Handler{"server": w.API.PeerHandler(), "public": w.Handler} {
			rec := httptest.NewRecorder()
			h.ServeHTTP(rec, routestest.AsAgent(httptest.NewRequest(tc.method, tc.path, nil)))
			if marked := rec.Header().Get(serverport.NotAppliedHeader) == "true"; marked != (tc.marked && port == "server") {
				t.Errorf("%s on the %s port: marked %v", tc.name, port, marked)
			}
		}
	}
}

func TestForward_BodyReadTwice(t *testing.T) {
	tier.In(t, "ci:long")
	req := httpserver.WithBody(httptest.NewRequest("PUT", "/", strings.NewReader("old")), []byte("new"))
	if data, err := io.ReadAll(req.Body); string(data) != "new" || err != nil {
		t.Errorf("%s, %v", data, err)
	}
	if errors.Is(req.Body.Close(), io.EOF) {
		t.Error("closing fails")
	}
}

// A session without a node belongs to the agent that received the request, even if another agent responds.
func TestForward_NodeOfASession(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewKVWorld(t)
	req := routestest.ManagementRequest("PUT", "/v1/session/create", "")
	row := func(path string) *httpserver.Route {
		return &routestest.Routes[slices.IndexFunc(routestest.Routes, func(r httpserver.Route) bool { return r.Path == path })]
	}
	if got := w.API.WithAgentHeader(req, row("/v1/session/create")).Header.Get(httpserver.AgentHeader); got != "n1" {
		t.Errorf("passed on for %q", got)
	}
	if got := w.API.WithAgentHeader(req, row("/v1/session/destroy/{session}")).Header.Get(httpserver.AgentHeader); got != "" {
		t.Errorf("named for no reason: %q", got)
	}
	port := w.API.API
	port.SetPeer(true)
	r, asked := port.NewRequest(req), w.API.NewRequest(req)
	if got := r.ReceivingNode(); got != "n1" {
		t.Errorf("without a name: %q", got)
	}
	req.Header.Set(httpserver.AgentHeader, "client7")
	if got := r.ReceivingNode(); got != "client7" {
		t.Errorf("with a name: %q", got)
	}
	if got := asked.ReceivingNode(); got != "n1" {
		t.Errorf("a client said where it is: %q", got)
	}
}

// follower is a fakeForward on a server that is not the leader.
type follower struct{ fakeForward }

func (*follower) IsLocal(onLeader bool) bool { return !onLeader }

func TestForward_ReadOnlyTransaction(t *testing.T) {
	tier.In(t, "ci:long")
	const get, set = `{"KV":{"Verb":"get-or-empty","Key":"a"},"Node":null}`, `{"KV":{"Verb":"set","Key":"a"}}`
	for _, tc := range []struct {
		name, body string
		want       int
	}{
		{"reads", "[" + get + `,{"kv":{"verb":"check-not-exists","key":"b"}}]`, http.StatusOK},
		{"a failed read", `[{"Check":{"Verb":"get","Check":{"Node":"a","CheckID":"b"}}}]`, http.StatusConflict},
		{"two kinds in one operation", `[{"Node":{"Verb":"get"},"Check":{"Verb":"set"}}]`, http.StatusBadRequest},
		{"no verb", `[{"Node":{"Node":{"Node":"a"}}}]`, http.StatusTeapot},
		{"a verb of another kind", `[{"Service":{"Verb":"get-tree","Node":"a"}}]`, http.StatusTeapot},
		{"a read hides a write", `[{"KV":{"Verb":"set","Key":"a"},"KV":{"Verb":"get","Key":"a"}}]`, http.StatusBadRequest},
		{"a write", "[" + get + "," + set + "]", http.StatusTeapot},
		{"the end of a session", `[{"Session":{"Verb":"delete","Session":{"ID":"a"}}}]`, http.StatusTeapot},
		{"invalid JSON", "[" + get, http.StatusTeapot},
		{"a long body", "[" + get + strings.Repeat(" ", 8<<10) + "]", http.StatusTeapot},
	} {
		e := &follower{fakeForward{read: true}}
		w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
		rec := w.Call("PUT", "/v1/txn", tc.body, routestest.AsManagement)
		if rec.Code != tc.want || tc.want == http.StatusTeapot && (!e.leader || e.body != tc.body) {
			t.Errorf("%s: %d %s, want %d; forwarded to the leader: %v, with %.80q", tc.name, rec.Code, rec.Body, tc.want, e.leader, e.body)
		}
	}
}

func TestForward_ReadOnlyTransactionForTheLeader(t *testing.T) {
	tier.In(t, "ci:long")
	const body = `[{"KV":{"Verb":"get-or-empty","Key":"a"}}]`
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = &follower{} })
	if rec := w.Call("PUT", "/v1/txn?stale&max_stale=1s", body, routestest.AsManagement); rec.Code != http.StatusTeapot {
		t.Errorf("a stale read is not forwarded: %d %s", rec.Code, rec.Body)
	}
	rec := httptest.NewRecorder()
	w.API.PeerHandler().ServeHTTP(rec, routestest.AsAgent(httptest.NewRequest("PUT", "/v1/txn", strings.NewReader(body))))
	if rec.Code != http.StatusTeapot {
		t.Errorf("the read of a client agent is not forwarded: %d %s", rec.Code, rec.Body)
	}
}

// A long body is denied before a follower has caught up, and the token may just have got its first permission.
func TestForward_ReadOnlyTransactionWithoutPermissions(t *testing.T) {
	tier.In(t, "ci:long")
	body := `[{"KV":{"Verb":"get-or-empty","Key":"a"}}` + strings.Repeat(" ", 1<<10) + "]"
	e := &follower{fakeForward{read: true}}
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Forward = e })
	if rec := w.Call("PUT", "/v1/txn", body); rec.Code != http.StatusTeapot || !e.leader || e.body != body {
		t.Errorf("got %d %s, want the leader's response; forwarded to the leader: %v, with %.80q", rec.Code, rec.Body, e.leader, e.body)
	}
}
