package operator

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestSnapshotAgent_Once(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"GET /v1/snapshot?stale=&wait=60000ms": savedSnapshot(t)})
	dir := t.TempDir()
	for _, name := range []string{"consul-9.snap", "consul-10.snap", "consul-010.snap", "consul-x.snap", "backup.snap"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	config := filepath.Join(dir, "agent.hcl")
	text := `snapshot_agent {
  http_addr = "` + api.URL + `"
  token     = "from-file"
  snapshot { interval = "0s" retain = 30 stale = true }
  local_storage { path = "` + dir + `" }
}`
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got := api.Run(t, "snapshot", "agent", "-config-file", config, "-retain", "2")
	if got.Code != 0 || !strings.Contains(got.Out, "Saved snapshot") || !strings.HasSuffix(got.Out, "Removed snapshot 9\n") {
		t.Errorf("%+v", got)
	}
	if len(api.Requests) != 1 || api.Requests[0].Token != "from-file" {
		t.Errorf("requests %+v", api.Requests)
	}
	left := strings.Fields(names(t, dir))
	if slices.Contains(left, "consul-9.snap") || len(left) != 6 {
		t.Errorf("left %q", left)
	}
}

func TestSnapshotAgent_Login(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{
		"POST /v1/acl/login?wait=60000ms":  `{"AccessorID":"a","SecretID":"from-login"}`,
		"GET /v1/snapshot?wait=60000ms":    savedSnapshot(t),
		"POST /v1/acl/logout?wait=60000ms": "true",
	})
	dir := t.TempDir()
	bearer := filepath.Join(dir, "bearer")
	if err := os.WriteFile(bearer, []byte("proof\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := api.Run(t, "snapshot", "agent", "-interval", "0", "-local-path", dir, "-log-level", "warn",
		"-login-auth-method", "ecs", "-login-bearer-token-file", bearer, "-login-meta", "a=b", "-login-meta", "c=d")
	if got.Code != 0 || strings.Contains(got.Out, "[INFO]") {
		t.Errorf("%+v", got)
	}
	if want := []string{"POST /v1/acl/login?wait=60000ms", "GET /v1/snapshot?wait=60000ms", "POST /v1/acl/logout?wait=60000ms"}; !slices.Equal(api.Lines(), want) {
		t.Fatalf("requests %q", api.Lines())
	}
	if body := api.Requests[0].Body; body != `{"AuthMethod":"ecs","BearerToken":"proof","Meta":{"a":"b","c":"d"}}` || api.Requests[1].Token != "from-login" {
		t.Errorf("requests %+v", api.Requests)
	}
}

func TestSnapshotAgent_Errors(t *testing.T) {
	dir := t.TempDir()
	wrong := filepath.Join(dir, "wrong.json")
	if err := os.WriteFile(wrong, []byte(`{"snapshot_agent": {"snapshot": {"intervall": "1h"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		args []string
		err  string
	}{
		{[]string{"x"}, "Too many arguments"},
		{[]string{"-interval", "-1s"}, "The interval cannot be negative"},
		{[]string{"-retain", "-1"}, "cannot be negative"},
		{[]string{"-log-level", "loud"}, "Invalid log level"},
		{[]string{"-login-bearer-token", "x"}, "Missing -login-auth-method"},
		{[]string{"-login-auth-method", "x"}, "needs either -login-bearer-token or"},
		{[]string{"-config-file", wrong}, `invalid config key "snapshot_agent.snapshot.intervall"`},
		{[]string{"-aws-s3-bucket", "b", "-aws-s3-region", "eu-west-1", "-aws-s3-endpoint", "minio:9000"}, `"minio:9000", is no URL`},
		{[]string{"-config-dir", filepath.Join(dir, "none")}, "no such file"},
		{[]string{"-interval", "0", "-local-path", dir}, "Error saving snapshot"},
	} {
		got := clitest.NewAPI(t, clitest.Answers{}).Run(t, append([]string{"snapshot", "agent"}, tc.args...)...)
		if got.Code != 1 || !strings.Contains(strings.ToLower(got.Err), strings.ToLower(tc.err)) {
			t.Errorf("%q: %+v, want %q", tc.args, got, tc.err)
		}
	}
}
