//go:build ci || release

package httpserver_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/test/support/tier"
)

// unreadableBody fails the test if it is read.
type unreadableBody struct{ t *testing.T }

func (u unreadableBody) Read([]byte) (int, error) {
	u.t.Error("the body is read")
	return 0, io.EOF
}

func TestAttack_LongBodyWithoutPermissions(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	rows := 0
	for _, row := range routestest.Routes {
		if row.Method == http.MethodGet || !row.NeedsPermissionCheck() {
			continue
		}
		t.Run(row.Method+" "+row.Path, func(t *testing.T) {
			rec := httptest.NewRecorder()
			w.Handler.ServeHTTP(rec, httptest.NewRequest(row.Method, routestest.Parts.Replace(row.Path), unreadableBody{t}))
			if rec.Code == http.StatusForbidden && strings.Contains(rec.Body.String(), httpserver.ErrNoRights.Error()) {
				rows++
			}
		})
	}
	if rows < 25 {
		t.Errorf("only %d rows refuse a body", rows)
	}
}

// Long bodies of callers with few permissions are parsed only in a limited number at a time, on every route, even if
// forwarded.
func TestAttack_LongBodiesAreQueued(t *testing.T) {
	tier.In(t, "ci:long")
	limits := httpserver.NewRequestLimits(httpserver.Rates{})
	limits.Texts().Slots = 1
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Limits = limits })
	w.Must("PUT", "/v1/acl/policy", `{"Name":"public","Rules":"key_prefix \"public/\" { policy = \"read\" }"}`, nil)
	w.Must("PUT", "/v1/acl/token/"+acl.AnonymousAccessor, `{"Policies":[{"Name":"public"}]}`, nil)
	port := w.API.PeerHandler()
	text := `{"Kind":"mesh","Kind":"mesh"` + strings.Repeat(" ", httpserver.QueuedBytes) + "}"
	ask := func(row httpserver.Route, forwarded bool) *httptest.ResponseRecorder {
		rec := httptest.NewRecorder()
		req := httptest.NewRequest(row.Method, routestest.Parts.Replace(row.Path), strings.NewReader(text))
		if forwarded {
			port.ServeHTTP(rec, routestest.OnPort(req, serverport.Agent))
		} else {
			w.Handler.ServeHTTP(rec, req)
		}
		return rec
	}
	understood := 0
	for _, row := range routestest.Routes {
		for _, forwarded := range []bool{false, true} {
			limits.Texts().MaxWait = routestest.Timeout
			if row.Method == http.MethodGet || !strings.Contains(ask(row, forwarded).Body.String(), "duplicate key") {
				continue
			}
			understood++
			leave, err := limits.Texts().Enter(t.Context(), "somebody", "")
			routestest.Check(t, err)
			limits.Texts().MaxWait = time.Nanosecond // nobody else has a turn
			if rec := ask(row, forwarded); rec.Code != http.StatusTooManyRequests {
				t.Errorf("%s %s, passed on %v: %d %s", row.Method, row.Path, forwarded, rec.Code, rec.Body)
			}
			leave()
		}
	}
	if understood < 50 {
		t.Errorf("only %d texts were understood", understood)
	}
}

// Bodies and queries without authentication must be cheap to parse.
func TestAttack_ManyValuesWithoutAToken(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	rows := 0
	for _, row := range routestest.Routes {
		target := routestest.Parts.Replace(row.Path)
		query := strings.Repeat("a&", 300)
		if rec := w.Call(row.Method, target+"?"+query, ""); !strings.Contains(rec.Body.String(), "Invalid query string") {
			t.Errorf("%s %s with 300 parameters: %d %s", row.Method, row.Path, rec.Code, rec.Body)
		}
		if row.Method == http.MethodGet || row.NeedsPermissionCheck() {
			continue
		}
		for _, text := range []string{`{"k":0` + strings.Repeat(`,"k":0`, httpserver.MaxPublicValues/2) + "}", "[0" + strings.Repeat(",0", httpserver.MaxPublicValues+1) + "]"} {
			if rec := w.Call(row.Method, target, text); strings.Contains(rec.Body.String(), httpserver.ErrManyValues.Error()) {
				rows++
			} else if strings.Contains(rec.Body.String(), "json") {
				t.Errorf("%s %s: %d %s", row.Method, row.Path, rec.Code, rec.Body)
			}
		}
	}
	if rows < 8 {
		t.Errorf("only %d bodies are refused", rows)
	}
	if rec := w.Call("POST", "/v1/acl/login", `{"AuthMethod":"x","BearerToken":"`+strings.Repeat(`\"a\":\"b\",`, 500)+`"}`); strings.Contains(rec.Body.String(), httpserver.ErrManyValues.Error()) {
		t.Errorf("a bearer token with 500 values: %d %s", rec.Code, rec.Body)
	}
}
