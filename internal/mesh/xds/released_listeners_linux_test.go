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

// The files have the hashes of the listeners that 0.7.0 builds. A difference closes connections during an upgrade and on the way back.
func TestListeners_ReleasedOnesStay(t *testing.T) {
	compareListeners(t, "testdata/released_listeners.txt", false)
	compareListeners(t, "testdata/released_listeners_failure_log.txt", true)
}

func compareListeners(t *testing.T, file string, failureLog bool) {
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
		if got := hashReleasedListeners(t, snapshots[name], failureLog); got != want {
			t.Errorf("%s, %s: the hash of the listeners is %s, want %s", file, name, got, want)
		}
	}
}

func hashReleasedListeners(t *testing.T, s *proxycfg.Snapshot, failureLog bool) string {
	t.Helper()
	var versions []byte
	for _, m := range []Builder{
		{Internal: true, ForPeers: true, ForAudit: true, Wasm: true},
		{Version: Version{Major: 1, Minor: 36}},
		{Version: Version{Major: 1, Minor: 30}, Internal: true},
	} {
		m.Gateway = BuildGateway
		m.FailureLog = failureLog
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
	return fmt.Sprintf("%.8x", sha256.Sum256(versions))
}
