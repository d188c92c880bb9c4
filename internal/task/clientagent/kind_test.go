package clientagent

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func TestDetectKind(t *testing.T) {
	const servers = `"consulServers":{"hosts":"127.0.0.1"}`
	for _, tc := range []struct {
		name, config, container, file string
		responds, dataplane           bool
	}{
		{name: "servers alone", config: servers + `,"service":{"name":"shop","port":8080}`, dataplane: true},
		{name: "with a login", config: servers + `,"consulLogin":{"enabled":true}`, dataplane: true},
		{name: "a mesh gateway", config: servers + `,"gateway":{"kind":"mesh-gateway"}`, dataplane: true},
		{name: "after mesh-init without an agent", config: servers, file: taskenv.DataplaneFile, responds: true, dataplane: true},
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
				tasktest.NoAgent(t)
			}
			w.Set(tc.container, "")
			w.Answer = func(*http.Request, string) (int, any) {
				return http.StatusInternalServerError, "No known Consul servers"
			}
			if tc.file != "" {
				w.Write(tc.file, "{}")
			}
			in, err := taskenv.Load(w.Env(strings.ReplaceAll(`{"bootstrapDir":"DIR",`+tc.config+`}`, "DIR", w.Dir), nil))
			if err != nil {
				t.Fatal(err)
			}
			wait := time.Minute
			if tc.dataplane {
				wait = time.Millisecond
			}
			if DetectKind(t.Context(), &in, wait); in.Config.Dataplane != tc.dataplane || in.Config.Transparent() {
				t.Errorf("Dataplane = %v, want %v; Transparent() = %v, want false", in.Config.Dataplane, tc.dataplane, in.Config.Transparent())
			}
		})
	}
}
