//go:build ci || release

package httpserver_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/test/support/tier"
)

// trail is an audit trail that a test reads.
type trail struct {
	t   testing.TB
	log *audit.Log
	out bytes.Buffer
}

func newTrail(t testing.TB) *trail {
	t.Helper()
	tr := &trail{t: t}
	tr.open(audit.Config{Stdout: &tr.out, Sinks: []audit.Sink{{Name: "out", Type: audit.TypeFile, Path: "/dev/stdout"}}})
	return tr
}

func (tr *trail) open(cfg audit.Config) {
	tr.t.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	var err error
	if tr.log, err = audit.Open(cfg); err != nil {
		tr.t.Fatal(err)
	}
	tr.t.Cleanup(tr.log.Close)
}

func (tr *trail) on(a *routestest.Served) { a.Audit = tr.log }

// auditEvent is an event as these tests look at it.
type auditEvent struct {
	Payload struct {
		Stage string
		Auth  *struct {
			AccessorID  string `json:"accessor_id"`
			Description string
		}
		Request struct {
			ID, Action, Operation, Endpoint string
			RemoteAddr                      string         `json:"remote_addr"`
			ForwardedBy                     string         `json:"forwarded_by"`
			Query                           map[string]any `json:"query_params"`
			Body                            any
		}
		Response struct{ Status, Error string }
		Login    *audit.Login
	}
}

// pair is both events of a request.
type pair struct{ start, complete auditEvent }

// pairs closes the audit log and returns the requests in order. Each must have exactly two events.
func (tr *trail) pairs() []pair {
	tr.t.Helper()
	tr.log.Close()
	return pairsOf(tr.t, tr.out.Bytes())
}

func pairsOf(t testing.TB, data []byte) []pair {
	t.Helper()
	var list []pair
	at := map[string]int{}
	for line := range bytes.Lines(data) {
		var e auditEvent
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		id := e.Payload.Request.ID
		i, begun := at[id]
		switch e.Payload.Stage {
		case "OperationStart":
			if begun {
				t.Errorf("begun twice: %s", line)
			}
			at[id] = len(list)
			list = append(list, pair{start: e})
		case "OperationComplete":
			if !begun || list[i].complete.Payload.Stage != "" {
				t.Errorf("completed without a beginning, or twice: %s", line)
				continue
			}
			list[i].complete = e
		default:
			t.Errorf("no operation: %s", line)
		}
	}
	for _, p := range list {
		if p.complete.Payload.Stage == "" {
			t.Errorf("not completed: %+v", p.start)
		}
	}
	return list
}

func TestAudit_EveryRoute(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	var want []string
	for _, row := range routestest.Routes {
		ctx, cancel := context.WithCancel(context.Background())
		req := httptest.NewRequestWithContext(ctx, row.Method, routestest.Parts.Replace(row.Path), strings.NewReader("{}"))
		cancel() // of streams, which would not end
		w.Handler.ServeHTTP(httptest.NewRecorder(), req)
		want = append(want, row.Operation)
	}
	got := tr.pairs()
	if len(got) != len(want) {
		t.Fatalf("%d requests, %d in the trail", len(want), len(got))
	}
	for i, p := range got {
		r := p.start.Payload.Request
		if r.Action != want[i] || r.Operation != routestest.Routes[i].Method || p.complete.Payload.Response.Status == "" {
			t.Errorf("%s: %+v", want[i], p)
		}
	}
}

func TestCVE_2021_28156_AuditOfUnusualURLs(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on, func(a *routestest.Served) { a.Config.BlockEndpoints = []string{"/v1/status/"} })
	cases := []struct{ method, target, endpoint, action, status string }{
		{"GET", "//v1/../v1/acl/tokens", "/v1/acl/tokens", "", "301"},
		{"GET", "/v1//kv/../kv/x", "/v1/kv/x", "", "301"},
		{"GET", "/v1/./acl/tokens/", "/v1/acl/tokens/", "", "301"},
		{"GET", "/ui/../v1/acl/tokens", "/v1/acl/tokens", "", "301"},
		{"GET", "/v1/acl%2Ftokens", "/v1/acl/tokens", "", "404"},
		{"GET", "/v1%2Facl%2Ftokens", "/v1/acl/tokens", "", "404"},
		{"GET", "/V1/acl/tokens", "/V1/acl/tokens", "", "404"},
		{"GET", "/v1/acl/%74okens", "/v1/acl/tokens", "acl.token.list", "403"},
		{"GET", "/v1/acl/tokens?a=%zz", "/v1/acl/tokens", "acl.token.list", "400"},
		{"PATCH", "/v1/acl/tokens", "/v1/acl/tokens", "", "405"},
		{"OPTIONS", "/v1/acl/tokens", "/v1/acl/tokens", "", "200"},
		{"GET", "/v1/status/leader", "/v1/status/leader", "status.leader", "403"}, // blocked
		{"GET", "/v1/nothing", "/v1/nothing", "", "404"},
		{"GET", "/internal/acl/resolve", "/internal/acl/resolve", "", "404"},
	}
	for _, c := range cases {
		if rec := w.Call(c.method, c.target, ""); fmt.Sprint(rec.Code) != c.status {
			t.Errorf("%s %s: %d", c.method, c.target, rec.Code)
		}
	}
	w.Call("GET", "/ui/", "")
	w.Call("GET", "/", "")
	got := tr.pairs()
	if len(got) != len(cases) {
		t.Fatalf("%d requests, %d in the trail", len(cases), len(got))
	}
	for i, c := range cases {
		r := got[i].start.Payload.Request
		if r.Endpoint != c.endpoint || r.Action != c.action || r.Operation != c.method || got[i].complete.Payload.Response.Status != c.status {
			t.Errorf("%s %s: %+v", c.method, c.target, got[i])
		}
	}
}

// What net/http would answer itself, or take for a page of the UI, is no way around the trail.
func TestCVE_2021_28156_AuditWithoutAPath(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	addr := routestest.NewWorld(t, tr.on).Listen(httpserver.Limits{})
	cases := []struct{ line, operation, endpoint, status string }{
		{"OPTIONS * HTTP/1.1", "OPTIONS", "/*", "200"},
		{"GET * HTTP/1.1", "GET", "/*", "301"},
		{"CONNECT other.example:443 HTTP/1.1", "CONNECT", "/", "301"},
		{"CONNECT /v1/acl/tokens HTTP/1.1", "CONNECT", "/v1/acl/tokens", "405"},
		{"PUT / HTTP/1.1", "PUT", "/", "301"},
		{"DELETE /ui/x HTTP/1.1", "DELETE", "/ui/x", "404"},
		{"GET /v1/status/leader HTTP/1.0", "GET", "/v1/status/leader", "200"},
	}
	for _, c := range cases {
		res, _, err := send(t, addr, c.line+"\r\nHost: x\r\nConnection: close\r\n\r\n")
		if err != nil || fmt.Sprint(res.StatusCode) != c.status {
			t.Errorf("%s: %v %v", c.line, res, err)
		}
	}
	got := tr.pairs()
	if len(got) != len(cases) {
		t.Fatalf("%d requests, %d in the trail", len(cases), len(got))
	}
	for i, c := range cases {
		r := got[i].start.Payload.Request
		if r.Operation != c.operation || r.Endpoint != c.endpoint || got[i].complete.Payload.Response.Status != c.status {
			t.Errorf("%s: %+v", c.line, got[i])
		}
	}
}

func TestAudit_Callers(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	w.WithLogins()
	var made acl.Token
	w.Must("PUT", "/v1/acl/token", `{"Description":"for ops"}`, &made)
	w.Call("GET", "/v1/acl/tokens", "", "X-Consul-Token: "+made.SecretID.Reveal())
	w.Call("GET", "/v1/acl/tokens", "", "X-Consul-Token: nobodys-token")
	w.Call("GET", "/v1/acl/tokens", "")
	w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:open sesame"}`)
	w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"a.b:open sesame"}`)
	w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:wrong"}`)
	w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"outsider:open sesame"}`)
	w.Call("POST", "/v1/acl/logout", "", "X-Consul-Token: "+made.SecretID.Reveal())
	got := tr.pairs()[3:]
	for i, want := range []struct{ accessor, description, status, err, principal string }{
		{made.AccessorID, "for ops", "403", "Permission denied: token with AccessorID '" + made.AccessorID + "' lacks permission 'acl:read'", ""},
		{"", "", "403", "ACL not found", ""},
		{acl.AnonymousAccessor, "", "403", "", ""},
		{acl.AnonymousAccessor, "", "200", "", "web"},
		{acl.AnonymousAccessor, "", "400", `invalid bind name: "a.b"`, "a.b"}, // denied, but with a verified identity
		{acl.AnonymousAccessor, "", "403", "Permission denied: wrong password", ""},
		{acl.AnonymousAccessor, "", "403", "", "outsider"},
		{made.AccessorID, "for ops", "403", "Permission denied: token wasn't created via login", ""},
	} {
		p := got[i].complete.Payload
		accessor, description := "", ""
		if p.Auth != nil {
			accessor, description = p.Auth.AccessorID, p.Auth.Description
		}
		if accessor != want.accessor || description != want.description || p.Response.Status != want.status || !strings.HasPrefix(p.Response.Error, want.err) {
			t.Errorf("%d: %+v", i, p)
		}
		if (p.Login == nil) != (want.principal == "") || p.Login != nil && (p.Login.Principal != want.principal || p.Login.AuthMethod != "ecs" || (p.Login.AccessorID == "") != (want.status != "200")) {
			t.Errorf("%d: login %+v", i, p.Login)
		}
		if p.Login != nil && strings.Contains(p.Login.Granted, "service web") != (want.status == "200") {
			t.Errorf("%d: login %+v, want the granted service only after a success", i, p.Login)
		}
		if want.principal == "outsider" && p.Login != nil && p.Login.Session != "alice" {
			t.Errorf("%d: login %+v, want the session alice", i, p.Login)
		}
		if a := got[i].start.Payload.Auth; (a == nil) != (accessor == "") || a != nil && a.AccessorID != accessor {
			t.Errorf("%d: begun by %+v", i, a)
		}
	}
}

func TestCVE_2025_62513_SecretsInAuditEvents(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	w.WithLogins()
	var made acl.Token
	w.Must("PUT", "/v1/acl/token", `{"SecretID":"5ec2e700-0000-4000-8000-000000000001","Description":"x"}`, &made)
	secret := made.SecretID.Reveal()
	w.Call("GET", "/v1/acl/tokens?token="+secret+"&tokeN="+secret+"&x="+secret+"&"+secret+"=1&filter="+secret, "",
		"User-Agent: "+secret, "Via: "+secret, "X-Forwarded-Host: "+secret)
	w.Call("GET", "/v1/acl/token/"+secret, "", routestest.AsManagement)
	w.Call("GET", "/v1/acl/token/"+made.AccessorID, "", routestest.AsManagement)
	w.Call("PUT", "/v1/acl/clone/"+secret, "", routestest.AsManagement)
	w.Call("GET", "/v1/kv/"+secret, "", "Authorization: Bearer "+secret)
	w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:open sesame","Meta":{"a":"private"},"Nested":[{"Name":"shown"},{"Password":["open sesame"]}]}`)
	w.Call("PUT", "/v1/acl/policy", `not json: open sesame`, routestest.AsManagement)
	w.Call("PUT", "/v1/acl/token", `{"Description":"`+secret+`"}`, "X-Consul-Token: "+secret)
	w.Call("PUT", "/v1/kv/a", `{"Name":"private"}`, routestest.AsManagement)
	w.Call("PUT", "/v1/event/fire/e", `{"Name":"private"}`, routestest.AsManagement)
	w.Call("PUT", "/v1/txn", `[{"KV":{"Verb":"set","Key":"a/b","Value":"cHJpdmF0ZQ=="}}]`, routestest.AsManagement)
	w.Call("PUT", "/v1/config", `{"Kind":"service-intentions","Name":"web","Meta":{"Name":"private"},"Sources":[{"Name":"api","Action":"allow"}]}`, routestest.AsManagement)
	w.Call("PUT", "/v1/catalog/register", `{"Node":"n","NodeMeta":{"id":"private"},"Check":{"Definition":{"Header":{"Name":["private",{"Name":"private"}]}}}}`, routestest.AsManagement)
	w.Call("POST", "/v1/connect/intentions", `{"SourceName":"api","DestinationName":"web","Action":"allow"}`, routestest.AsManagement)
	w.Call("POST", "/v1/operator/keyring", `{"Key":"private"}`, routestest.AsManagement)
	w.Call("GET", "/v1/catalog/nodes?dc="+secret+"&filter=ID=="+secret, "", routestest.AsManagement)
	w.Call("PUT", "/v1/config", `{"Kind":"inline-certificate","Name":"web","PrivateKey":"open sesame"}`, routestest.AsManagement)
	got := tr.pairs()
	for _, s := range []string{secret, routestest.Management, "sesame", "private", "cHJpdmF0ZQ"} {
		if strings.Contains(tr.out.String(), s) {
			i := strings.Index(tr.out.String(), s)
			t.Errorf("%s is in the trail: …%s", s, tr.out.String()[max(0, i-200):i+60])
		}
	}
	read := got[5]
	if read.start.Payload.Request.Endpoint != "/v1/acl/token/"+tr.log.Hash(made.AccessorID) || read.complete.Payload.Request.Endpoint != "/v1/acl/token/"+made.AccessorID {
		t.Errorf("an accessor in a path: %+v", read)
	}
	body, _ := json.Marshal(got[8].complete.Payload.Request.Body)
	want := `{"AuthMethod":"ecs","BearerToken":"` + tr.log.Hash("web:open sesame") + `","Meta":{"a":"` + tr.log.Hash("private") +
		`"},"Nested":[{"Name":"shown"},{"Password":["` + tr.log.Hash("open sesame") + `"]}]}`
	if string(body) != want {
		t.Errorf("body: %s", body)
	}
	if body := fmt.Sprint(got[9].complete.Payload.Request.Body); body != "map[bytes:21 hash:"+tr.log.Hash("not json: open sesame")+"]" {
		t.Errorf("body that is no JSON: %s", body)
	}
	for i, want := range []string{
		"map[bytes:18 hash:" + tr.log.Hash(`{"Name":"private"}`) + "]", "map[bytes:18 hash:" + tr.log.Hash(`{"Name":"private"}`) + "]",
		"[map[KV:map[Key:a/b Value:" + tr.log.Hash("cHJpdmF0ZQ==") + " Verb:set]]]",
		"map[Kind:service-intentions Meta:map[Name:" + tr.log.Hash("private") + "] Name:web Sources:[map[Action:allow Name:api]]]",
		"map[Check:map[Definition:map[Header:map[Name:[" + tr.log.Hash("private") + " map[Name:" + tr.log.Hash("private") + "]]]]] Node:n NodeMeta:map[id:" + tr.log.Hash("private") + "]]",
		"map[Action:allow DestinationName:web SourceName:api]",
		"map[Key:" + tr.log.Hash("private") + "]",
	} {
		if body := fmt.Sprint(got[11+i].complete.Payload.Request.Body); body != want {
			t.Errorf("body %s, want %s", body, want)
		}
	}
	if q := fmt.Sprint(got[3].start.Payload.Request.Query["token"]); q != "<hidden>" {
		t.Errorf("token in a query: %s", q)
	}
}

// failingRows are test routes. All except the last one fail.
var failingRows = []httpserver.Route{
	httpserver.Get("/v1/test/panic", httpserver.Local, "none: a test", "test.panic", func(*httpserver.Request) (any, error) { panic("broken") }),
	httpserver.Get("/v1/test/abort", httpserver.Local, "none: a test", "test.abort", func(*httpserver.Request) (any, error) { panic(http.ErrAbortHandler) }),
	httpserver.Get("/v1/test/stream", httpserver.Local, "none: a test", "test.stream", func(*httpserver.Request) (any, error) {
		return httpserver.Stream(func(w http.ResponseWriter) {
			_, _ = io.WriteString(w, "one\n")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}), nil
	}),
	httpserver.Put("/v1/test/write", httpserver.Local, "none: a test", "test.write", func(r *httpserver.Request) (any, error) {
		body, err := r.ReadBody()
		return string(body), err
	}),
}

func TestAudit_FailingHandlers(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w := routestest.NewWorld(t, tr.on)
	server := httptest.NewUnstartedServer(w.API.HandlerOf(failingRows))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	for _, client := range []*http.Client{server.Client(), {Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: false}}} {
		for _, path := range []string{"panic", "abort", "stream"} {
			res, err := client.Get(server.URL + "/v1/test/" + path)
			if err == nil {
				_, err = io.Copy(io.Discard, res.Body)
				_ = res.Body.Close()
			}
			if (err == nil) != (path == "panic") {
				t.Errorf("%s: %v", path, err)
			}
		}
		cut := httptest.NewRequest("PUT", "/v1/test/write", io.MultiReader(strings.NewReader("half"), brokenReader{}))
		w.API.HandlerOf(failingRows).ServeHTTP(httptest.NewRecorder(), cut)
	}
	server.Close()
	want := map[string]string{
		"test.panic": "500 Internal error, logged with id ", "test.abort": " the connection was closed",
		"test.stream": "200 the connection was closed", "test.write": "400 Failed to read request body",
	}
	counted := map[string]int{}
	for _, p := range tr.pairs() {
		action, r := p.start.Payload.Request.Action, p.complete.Payload.Response
		if counted[action]++; !strings.HasPrefix(r.Status+" "+r.Error, want[action]) {
			t.Errorf("%s: %+v", action, r)
		}
	}
	for action := range want {
		if counted[action] < 2 { // a client may try again
			t.Errorf("%s is there %d times", action, counted[action])
		}
	}
}

type brokenReader struct{}

func (brokenReader) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

func TestAudit_EnforcedWithoutSink(t *testing.T) {
	tier.In(t, "ci:long")
	dir := t.TempDir()
	path := filepath.Join(dir, "audit.log")
	tr := &trail{t: t}
	tr.open(audit.Config{Sinks: []audit.Sink{{Name: "f", Type: audit.TypeFile, Path: path, Enforced: true, Exclude: []string{"status.*"}}}})
	acted := 0
	w := routestest.NewWorld(t, tr.on)
	fill := func() {
		if err := os.Rename(path, path+".good"); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("/dev/full", path); err != nil {
			t.Fatal(err)
		}
		_ = tr.log.Reopen()
	}
	free := func() {
		_ = os.Remove(path)
		if err := os.Rename(path+".good", path); err != nil {
			t.Fatal(err)
		}
		_ = tr.log.Reopen()
	}
	w.Handler = w.API.HandlerOf(append([]httpserver.Route{
		httpserver.Put("/v1/test/act", httpserver.Local, "none: a test", "test.act", func(r *httpserver.Request) (any, error) {
			acted++
			events := pairsSoFar(t, path)
			if events[len(events)-1] != "OperationStart" {
				t.Errorf("acted before its event: %v", events)
			}
			if r.URL.RawQuery != "" {
				fill()
			}
			return "the answer", nil
		})}, httpserver.Public(w.API.All.Subjects())...))
	if rec := w.Call("PUT", "/v1/test/act", ""); rec.Code != 200 || acted != 1 {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
	if got := pairsSoFar(t, path); len(got) != 2 || got[1] != "OperationComplete" {
		t.Errorf("when the answer has left there is %v", got)
	}
	fill()
	rec := w.Call("PUT", "/v1/test/act", "")
	if rec.Code != 503 || acted != 1 || !strings.Contains(rec.Body.String(), "audit log cannot be written") ||
		rec.Header().Get("X-Consul-Default-Acl-Policy") == "" {
		t.Errorf("acted %d times: %d %s", acted, rec.Code, rec.Body)
	}
	if rec := w.Call("GET", "/v1/status/leader", ""); rec.Code != 200 {
		t.Errorf("an operation that the sink is not for: %d %s", rec.Code, rec.Body)
	}
	free()
	rec = w.Call("PUT", "/v1/test/act?full", "")
	if rec.Code != 503 || acted != 2 || strings.Contains(rec.Body.String(), "the answer\"") ||
		!strings.Contains(rec.Body.String(), "The request may have succeeded") {
		t.Errorf("acted %d times: %d %s", acted, rec.Code, rec.Body)
	}
	free()
	if rec := w.Call("PUT", "/v1/test/act", ""); rec.Code != 200 {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	tr.log.Close()
	if r, err := audit.Verify([]string{path}, nil, false); err != nil || len(r.Faults) > 0 {
		t.Errorf("%+v %v", r, err)
	}
}

// pairsSoFar returns the stages in a file.
func pairsSoFar(t *testing.T, path string) []string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var stages []string
	for line := range bytes.Lines(data) {
		var e auditEvent
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		stages = append(stages, e.Payload.Stage)
	}
	return stages
}

func TestAudit_ForwardedRequest(t *testing.T) {
	tier.In(t, "ci:long")
	tr := newTrail(t)
	w, _, h := routestest.NewPort(t, tr.on)
	w.WithLogins()
	call := func(kind serverport.Kind, target, body string, headers ...string) *httptest.ResponseRecorder {
		req := routestest.OnPort(httptest.NewRequest("POST", target, strings.NewReader(body)), kind)
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			req.Header.Set(name, value)
		}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, req)
		return rec
	}
	const id = "11111111-0000-4000-8000-000000000001"
	login := `{"AuthMethod":"ecs","BearerToken":"web:open sesame"}`
	rec := call(serverport.Agent, "/v1/acl/login", login, serverport.HopsHeader+": 1", serverport.RequestIDHeader+": "+id, "X-Forwarded-For: 10.9.9.9")
	var sent audit.Login
	if err := json.Unmarshal([]byte(rec.Header().Get(serverport.LoginHeader)), &sent); err != nil || sent.Principal != "web" {
		t.Errorf("told %s", rec.Header().Get(serverport.LoginHeader))
	}
	rec = call(serverport.Unidentified, "/v1/acl/login", login, serverport.HopsHeader+": 1", serverport.RequestIDHeader+": "+id)
	if rec.Header().Get(serverport.LoginHeader) != "" {
		t.Error("a stranger is told whom a login has proven")
	}
	call(serverport.Agent, "/internal/acl/resolve", `{"Secret":"x"}`)
	call(serverport.Unidentified, "/internal/acl/resolve", `{"Secret":"x"}`)
	got := tr.pairs()[2:]
	if len(got) != 3 {
		t.Fatalf("got %+v", got)
	}
	first, second, refused := got[0].start.Payload.Request, got[1].start.Payload.Request, got[2].complete.Payload
	if first.ID != id || first.ForwardedBy != "n2" || first.RemoteAddr != "10.9.9.9:0" || got[0].complete.Payload.Login.Principal != "web" {
		t.Errorf("passed on: %+v", got[0])
	}
	if second.ID == id || second.ForwardedBy != "" {
		t.Errorf("by a stranger: %+v", second)
	}
	if refused.Request.Action != "internal.acl.resolve" || refused.Response.Status != "403" {
		t.Errorf("a stranger's question: %+v", refused)
	}
}

// A client agent may have no audit log, so the servers record each certificate that they sign for its callers.
func TestAudit_CertificateRequests(t *testing.T) {
	tier.In(t, "ci:long")
	const sign, leaf = "internal.connect.sign", "agent.connect.ca.leaf"
	for _, tc := range []struct{ exclude, want []string }{
		{[]string{"GET"}, []string{sign, leaf}},
		{[]string{"GET", leaf}, []string{sign}},
		{[]string{"GET /v1/agent/*", sign}, nil},
	} {
		tr := &trail{t: t}
		tr.open(audit.Config{Stdout: &tr.out, Sinks: []audit.Sink{{Name: "out", Type: audit.TypeFile, Path: "/dev/stdout", Exclude: tc.exclude}}})
		w, _, port := routestest.NewPort(t, tr.on)
		token := w.Token("web", `service "web" { policy = "write" }`)
		for _, path := range []string{"/internal/connect/sign", "/internal/connect/authorize"} {
			req := routestest.OnPort(httptest.NewRequest(http.MethodPost, path, strings.NewReader("{}")), serverport.Agent)
			req.Header.Set("X-Consul-Token", token)
			port.ServeHTTP(httptest.NewRecorder(), req)
		}
		w.Call(http.MethodGet, "/v1/agent/connect/ca/leaf/db", "", "X-Consul-Token: "+token)
		w.Call(http.MethodGet, "/v1/agent/connect/ca/roots", "", "X-Consul-Token: "+token)

		var got []string
		for _, p := range tr.pairs() {
			if event := p.complete.Payload; event.Auth != nil && !strings.HasPrefix(event.Request.Action, "acl.") {
				got = append(got, event.Request.Action)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("with exclude = %q the log has %q, want %q", tc.exclude, got, tc.want)
		}
	}
}

func TestAudit_InternalHeaders(t *testing.T) {
	tier.In(t, "ci:long")
	for _, on := range []bool{true, false} {
		e := &fakeForward{here: true}
		w := routestest.NewWorld(t, func(a *routestest.Served) {
			a.Forward = e
			if on {
				newTrail(t).on(a)
			}
		})
		w.WithLogins()
		const id = "11111111-0000-4000-8000-000000000001"
		rec := w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:open sesame"}`, serverport.RequestIDHeader+": "+id)
		if rec.Code != 200 || rec.Header().Get(serverport.LoginHeader) != "" {
			t.Errorf("%d %v", rec.Code, rec.Header())
		}
		if sent := e.got.Header.Get(serverport.RequestIDHeader); sent == id || (sent != "") != on {
			t.Errorf("audit %v: the caller's ID %q is passed on", on, sent)
		}
	}
}
