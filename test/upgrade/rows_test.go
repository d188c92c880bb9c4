//go:build ci || release

package upgrade

import (
	"strings"
	"testing"
)

// These files of an archive have the rows that no route shows, or that expire, by table.
const (
	serverRows = "rows.json"
	peerRows   = "peer-rows.json"
	strictRows = "strict-rows.json"
)

// testDecodedRows reads a snapshot of the archive, which also has what a server removes after its expiry.
func testDecodedRows(t *testing.T, s *site, snapshot, file string) {
	if lost := missing(s.recorded(file), s.rows(s.path(snapshot)), ""); len(lost) > 0 {
		t.Errorf("SAFETY: rows of %s are read differently:\n%s", snapshot, strings.Join(lost, "\n"))
	}
}

// testKeptRows tests that a new snapshot has the recorded rows of the tables that a server does not change by itself.
func testKeptRows(t *testing.T, s *site, server agent, file string) {
	s.run(s.command(server, "snapshot", "save", s.path("now.snap")))
	saved := s.rows(s.path("now.snap"))
	recorded := s.recorded(file)

	for _, table := range strings.Fields("tokens people iam-entities deployments restored stopping-instances observed-links silences") {
		if recorded[table] == nil {
			continue
		}
		want := withoutExpired(recorded[table], expiryHorizon)
		got := withoutExpired(saved[table], expiryHorizon)
		if lost := missing(want, got, table); len(lost) > 0 {
			t.Errorf("SAFETY: rows of %s are lost:\n%s", file, strings.Join(lost, "\n"))
		}
	}
}
