package mesh

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestConfigWrite_Warnings(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("Warning", `299 - "ExternalSNI has no \"effect\""`)
		w.Header().Add("Warning", `199 - of somebody else`)
		_, _ = io.WriteString(w, "true")
	}))
	t.Cleanup(s.Close)
	file := filepath.Join(t.TempDir(), "web.hcl")
	if err := os.WriteFile(file, []byte(`Kind = "service-defaults"`+"\n"+`Name = "web"`), 0o600); err != nil {
		t.Fatal(err)
	}
	got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": s.URL}}.Run(t, "config", "write", file)
	if got.Code != 0 || got.Out != "Config entry written: service-defaults/web\n" || got.Err != "Warning: ExternalSNI has no \"effect\"\n" {
		t.Errorf("%+v", got)
	}
}
