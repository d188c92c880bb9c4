package task

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// noAgent makes the agent's address one at which nothing listens.
func noAgent(t *testing.T) {
	closed := httptest.NewServer(nil)
	closed.Close()
	t.Setenv("CONSUL_HTTP_ADDR", closed.URL)
}

func TestDetectKind(t *testing.T) {
	const servers = `"consulServers":{"hosts":"127.0.0.1"}`
	for _, tc := range []struct {
		name, config, container, file string
		responds, dataplane           bool
	}{
		{name: "servers alone", config: servers + `,"service":{"name":"shop","port":8080}`, dataplane: true},
		{name: "with a login", config: servers + `,"consulLogin":{"enabled":true}`, dataplane: true},
		{name: "a mesh gateway", config: servers + `,"gateway":{"kind":"mesh-gateway"}`, dataplane: true},
		{name: "after mesh-init without an agent", config: servers, file: dataplaneFile, responds: true, dataplane: true},
		{name: "after mesh-init with an agent", config: servers, file: taskenv.BootstrapFile},
		{name: "the agent's container", config: servers, container: taskenv.AgentContainer},
		{name: "the agent's configuration", config: servers, file: agentDefaults},
		{name: "an agent responds", config: servers, responds: true},
		{name: "the CA file of the agent", config: `"consulServers":{"hosts":"127.0.0.1","http":{"caCertFile":"DIR/` + httpsCAFile + `"}}`},
		{name: "checks need an agent", config: servers + `,"service":{"port":1,"checks":[{"ttl":"1s"}]}`},
		{name: "no servers", config: `"service":{"port":1}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			if !tc.responds {
				noAgent(t)
			}
			w.Set(tc.container, "")
			w.Answer = func(*http.Request, string) (int, any) {
				return http.StatusInternalServerError, "No known Consul servers"
			}
			if tc.file != "" {
				w.Write(tc.file, "{}")
			}
			in, err := configured(w.Env(strings.ReplaceAll(`{"bootstrapDir":"DIR",`+tc.config+`}`, "DIR", w.Dir), nil))
			if err != nil {
				t.Fatal(err)
			}
			wait := time.Minute
			if tc.dataplane {
				wait = time.Millisecond
			}
			if in.detectKind(t.Context(), wait); in.Config.Dataplane != tc.dataplane || in.Config.Transparent() {
				t.Errorf("Dataplane = %v, want %v; Transparent() = %v, want false", in.Config.Dataplane, tc.dataplane, in.Config.Transparent())
			}
		})
	}
}

func TestMeshInit_ServersAlone(t *testing.T) {
	w := tasktest.New(t)
	noAgent(t)
	config := w.DataplaneConfig(`,"service":{"name":"shop","port":8080}`)
	env := w.Env(strings.Replace(config, `,"transparentProxy":{"enabled":false}`, "", 1), nil)
	if code := command.Run(t.Context(), env, Root(), []string{"mesh-init"}); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, w.Log)
	}
	if got := w.RequestList(); len(got) != 1 || summarizeRequest(got[0]) != registered("critical") {
		t.Errorf("requests = %q, want the registration in the catalog", got)
	}
	if _, err := os.Stat(filepath.Join(w.Dir, dataplaneFile)); err != nil {
		t.Error(err)
	}
}
