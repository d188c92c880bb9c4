package consul

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestIntentionSuggest_ServicesFile(t *testing.T) {
	const (
		scope = `"Namespace":"default","Partition":"default"`
		head  = `{"Kind":"service-intentions","Name":"db"`
		own   = "service-intentions.default.default.db.json"
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Entries":[{"Entry":`+head+`,"Meta":{"lictor-owner":"shop+services.yaml"},
			"Sources":[{"Name":"web","Action":"allow"},{"Name":"job","Action":"allow"}]},
			"Added":[{"Source":{"Name":"job",`+scope+`},"Destination":{"Name":"db",`+scope+`}}]}]}`)
	}))
	t.Cleanup(server.Close)
	const web, job = "\n  web: { calls: [db] }", "\n  job: { calls: [db] }"
	for _, tc := range []struct{ name, services, out, old, wantCallers, wantErr string }{
		{name: "caller outside the file", services: web, wantCallers: "job"},
		{name: "subdirectory", services: web, out: "service-intentions", wantCallers: "job"},
		{name: "caller without the call", services: web + "\n  job: {}", wantCallers: "job", wantErr: "add db to the calls of job"},
		{name: "call that is not applied", services: web + job, wantErr: "already has the suggested callers of db"},
		{name: "call that was deleted", wantCallers: "web job", wantErr: "review the intentions that are added to it: job => db"},
		{name: "equal fact in a file", services: web, old: head + `,"Sources":[{"Name":"web","Action":"allow"}]}`, wantCallers: "web job"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			text := "owner: shop\nservices:\n  db: { protocol: tcp, port: 5432 }" + tc.services
			routestest.Check(t, os.WriteFile(filepath.Join(dir, "services.yaml"), []byte(text), 0o600))
			out := filepath.Join(dir, tc.out)
			if tc.old != "" {
				routestest.Check(t, os.WriteFile(filepath.Join(out, own), []byte(tc.old), 0o600))
			}
			got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": server.URL}}.Run(t, "intention", "suggest", "-o", out)
			if got.Code != 0 || !strings.Contains(got.Err, tc.wantErr) {
				t.Errorf("suggest = %+v, want %q", got, tc.wantErr)
			}
			written, _ := os.ReadFile(filepath.Join(out, own))
			for _, caller := range []string{"web", "job"} {
				if strings.Contains(string(written), caller) != strings.Contains(tc.wantCallers, caller) {
					t.Errorf("suggest writes %q, want the callers %q", written, tc.wantCallers)
				}
			}
		})
	}
}
