//go:build ci || release

package upgrade

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	declaration = `{"Kind": "service-alarm", "Name": "api", "ExpectedStatuses": ["3xx"], "FailedPercent": 0, "SlowAfter": "0s"}`
	maintenance = `{"Reason": "maintenance", "Duration": "1h"}`
)

func TestAlarms_DuringAndAfterTheUpgrade(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	servers := startServers(t, "8ddbadb")
	first, last := servers[0], servers[2]
	released, current := releasedProgram(t, "lictor", "8ddbadb"), programs.Path("cmd/lictor")
	lictor := func(program string, args ...string) error {
		flags := []string{args[0], "-http-addr", first.HTTP, "-token", cluster.Management}
		return run(t.TempDir(), program, append(flags, args[1:]...)...)
	}
	entries := t.TempDir()
	must(t, os.WriteFile(filepath.Join(entries, "api.json"), []byte(`{"Kind": "service-defaults", "Name": "api"}`), 0o600))

	must(t, lictor(current, "apply", "-yes", "-prune", "-owner", "team", entries))
	if err := lictor(current, "silence", "-for", "1h", "-reason", "maintenance", "api"); !strings.Contains(fmt.Sprint(err), "upgrade") {
		t.Errorf("lictor silence with the released servers = %v, want the advice to upgrade", err)
	}

	for _, server := range servers[:2] {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	makeLeader(t, first)
	for path, body := range map[string]string{"config": declaration, "connect/silences/api": maintenance} {
		if _, err := clientOf(first).do(http.MethodPut, path, body); !strings.Contains(fmt.Sprint(err), "503") {
			t.Errorf("SAFETY: PUT %s beside a released server = %v, want 503", path, err)
		}
	}
	must(t, lictor(current, "apply", "-yes", "-prune", "-owner", "team", entries))

	upgrade(t, last)
	awaitHealthy(t, last)
	withAlarm := t.TempDir()
	must(t, os.CopyFS(withAlarm, os.DirFS(entries)))
	must(t, os.WriteFile(filepath.Join(withAlarm, "alarm.json"), []byte(declaration), 0o600))
	await(t, "the declaration", func() error { return lictor(current, "apply", "-yes", "-prune", "-owner", "team", withAlarm) })
	must(t, lictor(current, "silence", "-for", "1h", "-reason", "maintenance", "api"))

	must(t, lictor(released, "apply", "-yes", "-prune", "-owner", "team", entries))
	must(t, lictor(released, "export", filepath.Join(t.TempDir(), "released")))
	exported := filepath.Join(t.TempDir(), "current")
	must(t, lictor(current, "export", exported))
	must(t, lictor(current, "apply", "-plan", "-owner", "team", exported)) // A change would give the exit code 2.

	makeLeader(t, last)
	awaitEqualStates(t, servers)
	for path, want := range map[string]string{
		"config/service-alarm/api": `"ExpectedStatuses":["3xx"],"SlowAfter":"0s","FailedPercent":0,`,
		"connect/silences":         `"Reason":"maintenance"`,
		"operator/lasting-errors":  `"Reason":"silenced"`,
	} {
		if got, err := clientOf(last).do(http.MethodGet, path, ""); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("GET %s = %s, %v, want %s", path, got, err, want)
		}
	}
}
