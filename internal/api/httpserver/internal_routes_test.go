//go:build ci || release

package httpserver_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/test/support/tier"
)

func TestInternalRoutes_WithoutACertificate(t *testing.T) {
	tier.In(t, "ci:long")
	w, _, port := routestest.NewPort(t)
	for _, row := range routestest.InternalRoutes {
		for _, prefix := range []string{"", "/", "/v1/.."} {
			if rec := w.Call(row.Method, prefix+row.Path, "{}", routestest.AsManagement); rec.Code == http.StatusOK || strings.HasPrefix(rec.Body.String(), "{") {
				t.Errorf("%s %s%s is served to the public: %d", row.Method, prefix, row.Path, rec.Code)
			}
		}
		rec := routestest.CallPort(port, serverport.Unidentified, row.Method, row.Path, "{}")
		if rec.Code != http.StatusForbidden {
			t.Errorf("%s %s for nobody: %d %s", row.Method, row.Path, rec.Code, rec.Body)
		}
		if !strings.Contains(row.Path, "auto-encrypt") && row.Options()&(httpserver.FromAgent|httpserver.FromServer) == 0 {
			t.Errorf("%s %s demands no certificate", row.Method, row.Path)
		}
	}
	for _, row := range routestest.Routes {
		rec := routestest.CallPort(port, serverport.Server, row.Method, routestest.Parts.Replace(row.Path), "")
		if unknown := rec.Code == http.StatusNotFound && strings.HasPrefix(rec.Body.String(), "Invalid URL path: "); unknown != (row.Target == httpserver.Local) && !sharesPath(row) {
			t.Errorf("%s %s, served by the %s, is unknown on the server port: %v", row.Method, row.Path, row.Target, unknown)
		}
	}
}

func TestInternalRoutes_StateOnlyForServers(t *testing.T) {
	tier.In(t, "ci:long")
	_, _, port := routestest.NewPort(t)
	for path, method := range map[string]string{"hash?at=1": "GET", "verdict": "POST", "snapshot": "POST"} {
		for kind, want := range map[serverport.Kind]int{serverport.Agent: http.StatusForbidden, serverport.Server: http.StatusOK} {
			if rec := routestest.CallPort(port, kind, method, "/internal/state/"+path, "{}"); rec.Code != want {
				t.Errorf("%s %s for a %s: %d %s, want %d", method, path, kind, rec.Code, rec.Body, want)
			}
		}
	}
}

// sharesPath reports whether another route with the same path is served elsewhere.
func sharesPath(row httpserver.Route) bool {
	for _, other := range routestest.Routes {
		if other.Path == row.Path && other.Target != row.Target {
			return true
		}
	}
	return false
}

func TestInternalRoutes_ReadIndexAndServers(t *testing.T) {
	tier.In(t, "ci:long")
	_, raft, port := routestest.NewPort(t)
	for target, index := range map[string]uint64{"/internal/read-index": 7, "/internal/read-index?verify": 8} {
		var got raftnode.Commitment
		rec := routestest.CallPort(port, serverport.Agent, "GET", target, "")
		if err := json.Unmarshal(rec.Body.Bytes(), &got); err != nil || got.Index != index || got.LeaderTerm != 3 || got.LeaderID != "a" {
			t.Errorf("%s: %d %s", target, rec.Code, rec.Body)
		}
	}
	raft.Err = raftnode.ErrNoLeader
	rec := routestest.CallPort(port, serverport.Server, "GET", "/internal/read-index", "")
	if rec.Code != http.StatusInternalServerError || rec.Body.String() != "No cluster leader" || rec.Header().Get(serverport.NotAppliedHeader) != "true" {
		t.Errorf("on a follower: %d %s %v", rec.Code, rec.Body, rec.Header())
	}
	rec = routestest.CallPort(port, serverport.Agent, "GET", "/internal/servers", "")
	want := `[{"ID":"a","Address":"192.0.2.1:8300","Voter":true,"Leader":true},{"ID":"b","Address":"192.0.2.2:8300","Voter":false,"Leader":false}]`
	if rec.Body.String() != want {
		t.Errorf("servers: %d %s", rec.Code, rec.Body)
	}
	if rec = routestest.CallPort(port, serverport.Server, "GET", "/internal/raft-log", ""); rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), `"a"`) {
		t.Errorf("log: %d %s", rec.Code, rec.Body)
	}
}

func TestInternalRoutes_Resolve(t *testing.T) {
	tier.In(t, "ci:long")
	_, _, port := routestest.NewPort(t)
	resolve := func(body string) *httptest.ResponseRecorder {
		return routestest.CallPort(port, serverport.Agent, "POST", "/internal/acl/resolve", body)
	}
	var got operation.ResolveResponse
	rec := resolve(`{"Secret": "` + routestest.Management + `"}`)
	if err := json.Unmarshal(rec.Body.Bytes(), &got); err != nil || got.AccessorID != routestest.ManagementAccessor || len(got.Grants) != 1 || got.Index < 2 {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	if rec := resolve(`{"Secret": "nobody"}`); rec.Code != http.StatusForbidden || rec.Body.String() != acl.ErrNotFound.Error() {
		t.Errorf("unknown: %d %s", rec.Code, rec.Body)
	}
	if rec := resolve(`{"Secret": ""}`); rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), acl.AnonymousAccessor) {
		t.Errorf("anonymous: %d %s", rec.Code, rec.Body)
	}
	for _, bad := range []string{"", "{", `{"Other": 1}`, `{"Secret": "a", "secret": "b"}`} {
		if rec := resolve(bad); rec.Code != http.StatusBadRequest {
			t.Errorf("%q: %d %s", bad, rec.Code, rec.Body)
		}
	}
}

func TestInternalRoutes_SigningPermission(t *testing.T) {
	tier.In(t, "ci:long")
	_, _, port := routestest.NewPort(t)
	body := `{"CSR": "x", "NodeName": "n2", "Datacenter": "dc1", "Partition": "default"}`
	rec := routestest.CallPort(port, serverport.Unidentified, "POST", serverport.SignPath, body)
	if rec.Code != http.StatusForbidden || !strings.Contains(rec.Body.String(), "node:write") {
		t.Errorf("without a token: %d %s", rec.Code, rec.Body)
	}
	req := httptest.NewRequest("POST", serverport.SignPath+"?token="+routestest.Management, strings.NewReader(body))
	rec = httptest.NewRecorder()
	port.ServeHTTP(rec, req)
	if rec.Code != http.StatusForbidden || !strings.Contains(rec.Body.String(), "auto_encrypt.allow_tls") {
		t.Errorf("where it is switched off: %d %s", rec.Code, rec.Body)
	}
}

func TestInternalRoutes_Changes(t *testing.T) {
	tier.In(t, "ci:long")
	w, _, port := routestest.NewPort(t)
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { port.ServeHTTP(rw, routestest.AsAgent(r)) }))
	defer srv.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", srv.URL+"/internal/acl/changes", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	next := func() (c operation.Change) {
		t.Helper()
		if !lines.Scan() {
			t.Fatal(lines.Err())
		}
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	if first := next(); first.Kind != operation.ChangeAll {
		t.Errorf("first %+v", first)
	}
	w.API.Cluster.Changes.Observe(12, time.Time{}, nil)
	if c := next(); c.Kind != operation.ChangeAll || c.Index != 12 {
		t.Errorf("then %+v", c)
	}
	cancel()
	for lines.Scan() { // it ends with the request, or srv.Close never returns
	}
}

// On the server port the caller's address is taken from the last agent's header, if the sender is an agent. Settings of
// the public ports do not apply.
func TestPeerHandler_ClientAddress(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		name, hops, chain string
		kind              serverport.Kind
		want              string
	}{
		{"passed on", "1", "192.0.2.7", serverport.Agent, "192.0.2.7"},
		{"what the caller claimed before", "1", "203.0.113.1, 192.0.2.7", serverport.Server, "192.0.2.7"},
		{"IPv6", "1", "2001:db8::1", serverport.Agent, "2001:db8::1"},
		{"without a certificate", "1", "192.0.2.7", serverport.Unidentified, "invalid IP"},
		{"not passed on", "", "192.0.2.7", serverport.Agent, "invalid IP"},
		{"no address", "1", "unknown", serverport.Agent, "invalid IP"},
		{"nothing", "1", "", serverport.Agent, "invalid IP"},
	} {
		req := routestest.OnPort(httptest.NewRequest("GET", "/", nil), tc.kind)
		req.Header.Set(serverport.HopsHeader, tc.hops)
		req.Header.Set("X-Forwarded-For", tc.chain)
		if got := httpserver.ForwardedFor(req).String(); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
	_, _, port := routestest.NewPort(t, func(a *routestest.Served) {
		a.Config.BlockEndpoints = []string{"/v1/acl"}
		a.Config.ResponseHeaders = map[string]string{"X-Ours": "1"}
	})
	rec := routestest.CallPort(port, serverport.Agent, "GET", "/v1/acl/tokens?token="+routestest.Management, "")
	if rec.Code != http.StatusOK || rec.Header().Get("X-Ours") != "" {
		t.Errorf("%d %v %s", rec.Code, rec.Header(), rec.Body)
	}
}
