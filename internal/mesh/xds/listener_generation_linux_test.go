package xds

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// The files have the hashes of what a release builds: each for itself, and 0.3.0 also for older proxies. A difference closes connections
// during an upgrade, so they are never rewritten.
func TestListenerGeneration_ReleasedListenersStay(t *testing.T) {
	compareListeners(t, "testdata/released_listeners.txt", NoFailureLog, Listeners030, LegacyListeners)
	compareListeners(t, "testdata/released_listeners_040.txt", NoFailureLog, CurrentListeners)
	compareListeners(t, "testdata/released_listeners_050.txt", NoFailureLog, Listeners050)
	compareListeners(t, "testdata/released_listeners_060.txt", FailureLog060, CurrentListeners)
}

func compareListeners(t *testing.T, file string, log FailureLog, generations ...ListenerGeneration) {
	t.Helper()
	snapshots := map[string]*proxycfg.Snapshot{
		"an API gateway": apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{toStock("/", nil)}}),
	}
	for _, c := range golden {
		snapshots[c.name] = c.snapshot
	}
	recorded, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(recorded)) {
		want, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if got := hashReleasedListeners(t, snapshots[name], log, generations); got != want {
			t.Errorf("%s, %s: the hash of the listeners is %s, want %s", file, name, got, want)
		}
	}
}

func hashReleasedListeners(t *testing.T, s *proxycfg.Snapshot, log FailureLog, generations []ListenerGeneration) string {
	t.Helper()
	var versions []byte
	for _, generation := range generations {
		for _, m := range []Builder{
			{Internal: true, ForPeers: true, ForAudit: true, Wasm: true},
			{Version: Version{Major: 1, Minor: 36}},
			{Version: Version{Major: 1, Minor: 30}, Internal: true},
		} {
			m.Listeners, m.Gateway = generation, BuildGateway
			m.FailureLog = log
			all, err := m.Build(s)
			if err != nil {
				t.Fatal(err)
			}
			names := slices.Sorted(maps.Keys(all[Listener]))
			onlyIPv4 := m.withoutIPv6Loopback(all, names)
			for _, name := range names {
				versions = append(versions, all[Listener][name].Version+onlyIPv4[Listener][name].Version...)
			}
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(versions))
}
