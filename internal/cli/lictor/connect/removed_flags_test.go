package connect

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestConnect_RemovedFlags(t *testing.T) {
	_, port := fakeECS(t, "")
	aws := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the command called %s", r.Header.Get("X-Amz-Target"))
		w.WriteHeader(http.StatusBadRequest)
	}))
	defer aws.Close()
	t.Setenv("AWS_ENDPOINT_URL", aws.URL)

	for _, c := range []struct {
		name, want string
		args       []string
	}{
		{
			name: "default port", args: []string{"-service", "api", "curl", "http://127.0.0.1:8080/health"},
			want: "lictor connect lictor run -service developers -upstream api:8080 curl http://127.0.0.1:8080/health",
		},
		{
			name: "other flags, and words for the shell",
			args: []string{"--service=db", "-cluster", "staging", "-service-port", "5432", "-port", port, "psql", "-c", "select 'a'"},
			want: "lictor connect -cluster staging -port " + port +
				` lictor run -service developers -upstream db:5432 psql -c 'select '\''a'\'''`,
		},
		{
			name: "management token, no command", args: []string{"-management-token", "-service", "api"},
			want: "lictor connect lictor run -service developers -upstream api:8080",
		},
		{
			name: "only the port", args: []string{"-service-port", "9090", "true"},
			want: "lictor connect lictor run -service developers -upstream SERVICE:9090 true",
		},
	} {
		code, _, stderr := runConnect(t, Command(), nil, c.args...)
		if code != 1 || !strings.Contains(stderr, "\n  "+c.want+"\n") || !strings.Contains(stderr, "call_as") {
			t.Errorf("%s: exit code %d, %q; want 1, call_as and the line %s", c.name, code, stderr, c.want)
		}
	}

	if _, help, _ := runConnect(t, Command(), nil, "-h"); !strings.Contains(help, "  -port ") || strings.Contains(help, "  -service") {
		t.Errorf("the help lacks -port, or lists a removed flag:\n%s", help)
	}
	if _, _, stderr := runConnect(t, Command(), nil, "-servic", "api"); strings.Contains(stderr, "-service") {
		t.Errorf("the error for a misspelled flag suggests a removed one: %s", stderr)
	}
}
