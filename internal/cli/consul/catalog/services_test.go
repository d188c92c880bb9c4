package catalog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
)

func TestServicesRegister_Requests(t *testing.T) {
	file := filepath.Join(t.TempDir(), "web.hcl")
	if err := os.WriteFile(file, []byte(`
service {
  name = "web"
  port = 80
  token = "file-token"
  meta { empty = "" }
  check { http = "http://127.0.0.1/up" interval = "10s" }
  connect { sidecar_service {} }
}
service {
  id = "edge-1"
  name = "edge"
  kind = "connect-proxy"
  namespace = "team"
  proxy { destination_service_name = "web" config { local_request_timeout_ms = 0 } }
}`), 0o600); err != nil {
		t.Fatal(err)
	}
	register := clitest.Answers{"PUT /v1/agent/service/register": "", "PUT /v1/agent/service/register?ns=team": ""}
	tests := []struct {
		name    string
		args    []string
		stdin   string
		out     string
		asked   int
		token   string
		request string // the last request
	}{
		{"from options", []string{"-name", "web", "-id", "web-1", "-port", "80", "-address", "10.0.0.1", "-tag", "a", "-tag", "b", "-meta", "k=v", "-tagged-address", "lan=10.0.0.2:81", "-kind", "x", "-token", "t"}, "",
			"Registered service: web\n", 1, "t",
			`{"Address":"10.0.0.1","ID":"web-1","Kind":"x","Meta":{"k":"v"},"Name":"web","Port":80,"TaggedAddresses":{"lan":{"Address":"10.0.0.2","Port":81}},"Tags":["a","b"]}`},
		{"from a file", []string{"-token", "t", file}, "", "Registered service: web\nRegistered service: edge\n", 2, "t",
			`{"ID":"edge-1","Kind":"connect-proxy","Name":"edge","Namespace":"team","Proxy":{"Config":{"local_request_timeout_ms":0},"DestinationServiceName":"web","Expose":{},"MeshGateway":{},"Mode":""}}`},
		{"from standard input", []string{"-"}, `{"service": {"name": "web", "socket_path": "/run/web", "connect": {"sidecar_service": {}}, "check": {"os_service": "web", "interval": "1s"}}}`, "Registered service: web\n", 1, "",
			`{"Check":{"Interval":"1s","OSService":"web"},"Connect":{"SidecarService":{}},"Name":"web","SocketPath":"/run/web"}`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			api := clitest.NewAPI(t, register)
			w := api.At()
			w.Stdin = tc.stdin
			got := w.Run(t, append([]string{"services", "register"}, tc.args...)...)
			if got.Code != 0 || got.Err != "" || got.Out != tc.out {
				t.Fatalf("%+v", got)
			}
			last := api.Last(t)
			if len(api.Requests) != tc.asked || last.Body != tc.request || last.Token != tc.token {
				t.Errorf("%d requests, the last with token %q\ngot  %s\nwant %s", len(api.Requests), last.Token, last.Body, tc.request)
			}
			if tc.asked == 2 && (api.Requests[0].Token != "file-token" || strings.Contains(api.Requests[0].Body, "file-token") || !strings.Contains(api.Requests[0].Body, `"Meta":{"empty":""}`)) {
				t.Errorf("the first: %+v", api.Requests[0])
			}
		})
	}
	t.Run("and deregistering them", func(t *testing.T) {
		api := clitest.NewAPI(t, clitest.Answers{"PUT /v1/agent/service/deregister/web": "", "PUT /v1/agent/service/deregister/edge-1?ns=team": "", "PUT /v1/agent/service/deregister/x": ""})
		if got := api.Run(t, "services", "deregister", file); got.Code != 0 || got.Err != "" || got.Out != "Deregistered service: web\nDeregistered service: edge-1\n" {
			t.Errorf("%+v", got)
		}
		if got := api.Run(t, "services", "deregister", "-id", "x"); got.Code != 0 || got.Out != "Deregistered service: x\n" {
			t.Errorf("%+v", got)
		}
	})
}

func TestServiceFiles_Errors(t *testing.T) {
	for _, tc := range []struct{ name, text, err string }{
		{"unknown key", `service { name = "a" bogus = 1 }`, "failed to parse -: 1 error occurred:\n\t* invalid config key service.bogus\n\n"},
		{"no name", `service { port = 1 }`, "failed to parse -: a service has no name"},
		{"nothing", ``, "No service is defined in -"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := clitest.NewAPI(t, nil).At()
			w.Stdin = tc.text
			if got := w.Run(t, "services", "register", "-"); got.Code != 1 || got.Err != tc.err+"\n" {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestServiceFiles_SettingsOfAnAgent(t *testing.T) {
	var stderr strings.Builder
	env := &command.Env{Err: &stderr, In: strings.NewReader(`node_name = "n" log_level = "debug" ports { http = 8500 }
		check { id = "disk" name = "disk" ttl = "1m" } service { name = "web" address = "127.0.0.1" }`)}
	got, err := serviceFiles(env, []string{"-"})
	if err != nil || len(got) != 1 || got[0].Name != "web" {
		t.Errorf("serviceFiles() = %v, %v, want web", got, err)
	}
	if want := "Warning: -: ignored check, log_level, node_name, ports.http:"; !strings.HasPrefix(stderr.String(), want) {
		t.Errorf("stderr = %q, want %q", &stderr, want)
	}
}
