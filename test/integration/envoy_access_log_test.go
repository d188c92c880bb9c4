//go:build ci || release

package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// A task starts although it cannot write the file of its access log, as in a read-only container. Other tasks keep the file.
func TestEnvoy_UnwritableAccessLog(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	s := &brokenService{meshAgent: startMesh(t), kind: "envoy", name: "api", source: "api"}
	file := filepath.Join(t.TempDir(), "logs", "access.log")
	s.write(`{"Kind":"proxy-defaults","Name":"global","AccessLogs":{"Enabled":true,"Type":"file","Path":"` + file + `",
		"TextFormat":"logged %REQ(:PATH)%"}}`)
	app := s.http().allow().app(http.StatusOK)
	startAndCall := func(revision int, path string) {
		r, upstream := s.registration(revision, app), freePort(t)
		r.Service.Proxy.Upstreams = []api.Upstream{{DestinationName: "api", LocalBindPort: upstream}}
		s.run(r)
		testkit.Eventually(t, "a call", func() bool { return httpStatus("http://"+onLoopback(upstream)+path) == http.StatusOK })
	}

	output := &testkit.Buffer{}
	s.output = output
	startAndCall(1, "/first")
	s.must(os.Mkdir(filepath.Dir(file), 0o700))
	s.output = nil
	startAndCall(2, "/second")

	for _, want := range []string{"cannot write the file of its access log", file} {
		if !strings.Contains(output.String(), want) {
			t.Errorf("the task that cannot write the file prints\n%s\nwant %q", output, want)
		}
	}
	testkit.Eventually(t, "the second task's call in the file", func() bool {
		text, err := os.ReadFile(file)
		return err == nil && strings.Contains(string(text), "logged /second")
	})
}
