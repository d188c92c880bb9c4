package mesh

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestExpose(t *testing.T) {
	const door = `{"Kind":"ingress-gateway","Name":"door","ModifyIndex":7,"Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"web","Hosts":["a.example"]}]}]}`
	const denied = `{"SourceName":"door","DestinationName":"api","Action":"deny"}`
	for _, c := range []struct {
		name, entry, intention, flags string
		cas, writes, says             string // the cas parameter, and parts of the written entry and of the output
		code                          int
	}{
		{"the first service", "", "", "-port 5432", "0", `"Listeners":[{"Port":5432,"Protocol":"tcp","Services":[{"Name":"api"`, "Intention created: door => api (allow)", 0},
		{"additional service", door, "", "-port 80 -protocol http -host b.example", "7", `"Hosts":["a.example"]`, "Config entry written: ingress-gateway/door", 0},
		{"existing deny intention", door, denied, "-port 80 -protocol http", "7", `"Name":"api"`, "Intention kept: door => api (deny)", 0},
		{"another protocol", door, "", "-port 80", "", "", "use -protocol http, or another -port", 1},
		{"no port", door, "", "", "", "", "Must specify the -port parameter", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			var cas, wrote string
			stored := func(w http.ResponseWriter, text string) {
				if text == "" {
					w.WriteHeader(http.StatusNotFound)
				}
				_, _ = io.WriteString(w, text)
			}
			api := http.NewServeMux()
			api.HandleFunc("GET /v1/config/ingress-gateway/door", func(w http.ResponseWriter, _ *http.Request) { stored(w, c.entry) })
			api.HandleFunc("GET /v1/connect/intentions/exact", func(w http.ResponseWriter, _ *http.Request) { stored(w, c.intention) })
			api.HandleFunc("PUT /v1/connect/intentions/exact", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "true") })
			api.HandleFunc("PUT /v1/config", func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				cas, wrote = r.URL.Query().Get("cas"), string(body)
				_, _ = io.WriteString(w, "true")
			})
			s := httptest.NewServer(api)
			t.Cleanup(s.Close)
			args := append([]string{"connect", "expose", "-service", "api", "-ingress-gateway", "door"}, strings.Fields(c.flags)...)
			got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": s.URL}}.Run(t, args...)
			if got.Code != c.code || !strings.Contains(got.Out+got.Err, c.says) || cas != c.cas || !strings.Contains(wrote, c.writes) {
				t.Errorf("%+v, cas %q, wrote %s", got, cas, wrote)
			}
		})
	}
}
