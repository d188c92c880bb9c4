//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
)

// serveVariable makes the test binary an application: "http", "grpc", "revision" or "clients".
const serveVariable = "LICTOR_TEST_SERVE"

func TestMain(m *testing.M) {
	var err error
	switch role := os.Getenv(serveVariable); role {
	case "":
		harness.Suite{Commits: []string{programs.LastRelease}, RealTime: true}.Main(m)
	case "clients":
		err = serveClients()
	case "revision":
		err = serveRevision()
	default:
		err = serve(role)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// newSystem starts a system with Envoy, whose applications also have the test binary at /app/go-server and testdata at /srv.
func newSystem(t *testing.T, c harness.Config) *harness.System {
	t.Helper()
	harness.Need(t)
	realenvoy.Path(t)
	self, err := os.Executable()
	harness.Must(t, err)
	testdata, err := filepath.Abs("testdata")
	harness.Must(t, err)

	files := map[string]string{"/app/go-server": self, "/srv": testdata}
	maps.Copy(files, c.Files)
	c.Files = files
	return harness.New(t, c)
}
