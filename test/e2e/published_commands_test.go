package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// The test runs the commands of a published Consul binary against our server.
func TestPublishedCommands(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	server := aServer(t, "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968")
	server.program = published(t)
	dir := t.TempDir()
	service := filepath.Join(dir, "web.hcl")
	if err := os.WriteFile(service, []byte(`service { name = "web" port = 80 tags = ["a"] connect { sidecar_service {} } }`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ command, want string }{
		{"kv put a 1", "Success! Data written to: a\n"},
		{"kv get -detailed a", "Value            1\n"},
		{"kv delete a", "Success! Deleted key: a\n"},
		{"lock jobs echo held", "held\n"},
		{"services register " + service, "Registered service: web\n"},
		{"catalog services -tags", "web-sidecar-proxy      a\n"},
		{"watch -type=service -service=web", `"Port": 80,`},
		{"intention create -deny web db", "Created: web => db (deny)\n"},
		{"intention check web db", "Denied\n"},
		{"acl policy create -name p -rules acl=\"read\"", "Name:         p\n"},
		{"acl token create -policy-name p", " - p\n"},
		{"connect ca get-config", `"Provider": "consul"`},
		{"operator raft list-peers", "leader"},
		{"operator autopilot get-config", "CleanupDeadServers = true\n"},
		{"event -name deploy", "Event ID: "},
		{"maint -enable", "Node maintenance is now enabled\n"},
		{"members", "srv1"},
		{"info", "leader = true\n"},
		{"snapshot save " + dir + "/all.snap", "Saved and verified snapshot to index "},
		{"snapshot restore " + dir + "/all.snap", "Restored snapshot\n"},
		{"debug -capture=agent -archive=false -output=" + dir + "/debug", "Saved debug archive: "},
		{"services deregister " + service, "Deregistered service: web\n"},
	} {
		run := func(context.Context) error {
			if got, _ := server.try("", strings.Fields(c.command)...); !strings.Contains(got, c.want) {
				return fmt.Errorf("consul %s: got %s, want %q", c.command, got, c.want)
			}
			return nil
		}
		err := run(t.Context())
		if err != nil && strings.HasPrefix(c.command, "catalog ") { // on a busy machine the agent registers a moment later
			err = retry(100*time.Millisecond, run)
		}
		if err != nil {
			t.Error(err)
		}
	}
}
