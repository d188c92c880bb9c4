package dev

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

func TestUntil_TimeIsUpDuringCheck(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cause := errors.New("the node is still in the catalog")
	tries := 0
	err := until(ctx, func(ctx context.Context) error {
		if tries++; tries == 1 {
			return cause
		}
		cancel()
		return ctx.Err()
	})
	if !errors.Is(err, cause) {
		t.Errorf("got %v, want %v", err, cause)
	}
}

// TestAdaptDefinition_EnvoyAdminAddress checks that the agent can read the call counters from Envoy's statistics.
func TestAdaptDefinition_EnvoyAdminAddress(t *testing.T) {
	w := &world{envoy: true, servers: []*node{{server: 8300}}}
	s := &service{name: "web", dir: t.TempDir(), admin: 19017}
	d, err := w.adaptDefinition(s, `{"family": "web", "containerDefinitions": [{"name": "sidecar-proxy", "image": "envoy", "command": ["envoy"]}]}`)
	if err != nil {
		t.Fatal(err)
	}
	var own struct {
		Admin struct {
			Address struct {
				SocketAddress struct {
					PortValue int `json:"port_value"`
				} `json:"socket_address"`
			}
		}
		Node struct{ Metadata map[string]string }
	}
	command := d.Containers[0].Command
	if i := slices.Index(command, "--config-yaml"); i < 0 {
		t.Fatalf("got %q", command)
	} else if err := json.Unmarshal([]byte(command[i+1]), &own); err != nil {
		t.Fatal(err)
	}
	if own.Admin.Address.SocketAddress.PortValue != s.admin || own.Node.Metadata[envoyconfig.AdminKey] != "127.0.0.1:19017" {
		t.Errorf("got %+v", own)
	}
}

func TestTaskSpec_RegistersEachDefinitionOnce(t *testing.T) {
	aws, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w, a, b := &world{aws: aws}, &taskdef.Definition{Family: "web"}, &taskdef.Definition{Family: "web"}
	if got := []int{w.taskSpec(a).Revision, w.taskSpec(b).Revision, w.taskSpec(a).Revision}; !slices.Equal(got, []int{1, 2, 1}) {
		t.Errorf("got the revisions %v, want 1, 2, 1", got)
	}
}

func TestTaskFile_Proxy(t *testing.T) {
	file := TaskFile{Settings: filepath.Join(t.TempDir(), "settings")}
	for text, want := range map[string]string{`proxy = "builtin"`: "builtin", `{"Proxy": "envoy"}`: "envoy", "": "", "{": ""} {
		if err := os.WriteFile(file.Settings, []byte(text), 0o600); err != nil || file.setting("proxy") != want {
			t.Errorf("%s: got %q, %v, want %q", text, file.setting("proxy"), err, want)
		}
	}
}
