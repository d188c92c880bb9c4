package run

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestDial_RepeatsOnlyAfterErrorsOfTheServer(t *testing.T) {
	fail := func(status int, code reason.Code) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(apiclient.ReasonHeader, string(code))
			http.Error(w, "first", status)
		}
	}
	for _, tc := range []struct {
		name  string
		first http.HandlerFunc
		want  string
	}{
		{"a server that is behind", fail(http.StatusServiceUnavailable, reason.Unavailable), "hello"},
		{"a server that stops", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "hello"},
		{"a task that has stopped", fail(http.StatusServiceUnavailable, reason.TaskUnreachable), "first"},
		{"a denial", fail(http.StatusForbidden, reason.Denied), "first"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var connects atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method != http.MethodConnect:
					fmt.Fprint(w, `[{"Node":"n","ServiceID":"proxy","ServiceAddress":"127.0.0.1","ServicePort":20000}]`)
				case connects.Add(1) == 1:
					tc.first(w, r)
				default:
					fmt.Fprint(w, "hello")
				}
			}))
			defer server.Close()
			env := &command.Env{Getenv: func(name string) string { return map[string]string{"CONSUL_HTTP_TOKEN": "secret"}[name] }}
			caller := configentry.Service{Name: "developers", Scope: tenancy.Default}
			r := &relay{person: &person{env: env, conn: apiconn.Conn{Addr: server.URL}, caller: caller}}

			conn, err := r.dial(t.Context(), ca.ServiceID{Service: "api", Scope: tenancy.Default}, "127.0.0.1:20000")
			got := fmt.Sprint(err)
			if err == nil {
				defer conn.Close()
				data, _ := io.ReadAll(conn)
				got = string(data)
			}
			if strings.TrimSpace(got) != tc.want {
				t.Errorf("dial() yields %q, want %q", got, tc.want)
			}
		})
	}
}
