//go:build ci || release

package upgrade

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// firstWithLaterSnapshots is the first release that saves the snapshots of later servers (decision 117).
const firstWithLaterSnapshots = "d7b552c"

// The command line of the last release works with a server of this commit that has rows in every table.
func TestCommandLine_OfReleases(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	testCommandLines(t, programs.LastRelease)
}

func testCommandLines(t *testing.T, commits ...string) {
	full := newSite(t, currentBinary(), freeNetwork(t), "")
	server := fillEveryTable(t, full)
	for _, release := range commits {
		t.Run(release, func(t *testing.T) {
			s := newSite(t, releasedConsul(t, release), full.network, "")
			if since(release, firstWithLaterSnapshots) {
				testSave(t, s, server)
			} else {
				testSaveFails(t, s, server)
			}
			testCommands(t, s, server, release)
			if format, ok := formats[release]; ok && format < fsm.FormatVersion() {
				testRewriteFails(t, s, server)
			}

			// That also removes the writes, which the next release repeats.
			s.run(s.command(server, "snapshot", "restore", s.path("all.snap")))
			server.awaitWritable(t)
			if _, err := server.do(http.MethodGet, "kv/written", ""); err == nil {
				t.Error("SAFETY: a key that was written after the snapshot is there after its restore")
			}
			s.awaitEveryTable(server, func() string { return s.download(server) })
		})
	}
}

// fillEveryTable returns a server with the data of the next archive, and with the rows that expire or take long to appear.
func fillEveryTable(t *testing.T, s *site) agent {
	agents, send := s.fill()
	server := agents["server"]
	send("in no archive", "")

	// A server records the uses of tokens only after a minute, and responses of IAM only with AWS, so they are added to a snapshot.
	archive, err := server.do(http.MethodGet, "snapshot", "")
	must(t, err)
	var before, after, changed bytes.Buffer
	meta, err := snapshot.Read(bytes.NewReader(archive), &before)
	must(t, err)
	store := state.New()
	must(t, fsm.New(store).Restore(io.NopCloser(&before)))
	tx := store.Write(meta.Index)
	must(t, fsm.TokenUsesRecord{Now: time.Now().UTC()}.Apply(tx))
	must(t, tx.PutIAMEntity(authmethod.IAMEntity{Key: "web", Time: time.Now().UTC()}))
	tx.Commit()
	must(t, fsm.WriteSnapshot(&after, store.Read()))
	meta.Size = int64(after.Len())
	must(t, snapshot.Write(&changed, meta, &after))
	must(t, server.put("snapshot", changed.String()))

	server.awaitWritable(t)
	s.awaitEveryTable(server, func() string { return s.download(server) })
	return server
}

// download saves a snapshot as all.snap without a command line, and returns its path.
func (s *site) download(server agent) string {
	archive, err := server.do(http.MethodGet, "snapshot", "")
	must(s.t, err)
	must(s.t, os.WriteFile(s.path("all.snap"), archive, 0o600))
	return s.path("all.snap")
}

// awaitEveryTable waits until the snapshot file that save returns has rows in every table of this commit.
func (s *site) awaitEveryTable(server agent, save func() string) {
	s.t.Helper()
	await(s.t, "a snapshot with rows in every table", func() error {
		var session struct{ ID string } // for a lock delay, which lasts at most a minute
		must(s.t, server.call(http.MethodPut, "session/create", `{"NodeChecks": [], "LockDelay": "60s"}`, &session))
		must(s.t, server.put("kv/delayed/"+session.ID+"?acquire="+session.ID, ""))
		must(s.t, server.put("session/destroy/"+session.ID, ""))

		rows := s.rows(save())
		var empty []string
		for _, table := range state.Tables() {
			if rows[table.Name] == nil {
				empty = append(empty, table.Name)
			}
		}
		if len(empty) > 0 {
			return fmt.Errorf("the tables %q are empty; a new one needs a request in testdata/requests.txtar", empty)
		}
		return nil
	})
}

// testSave saves with the snapshot agent, and to all.snap.
func testSave(t *testing.T, s *site, server agent) {
	s.awaitEveryTable(server, func() string {
		dir := t.TempDir()
		saver := &agentproc.Process{Cmd: s.command(server, "snapshot", "agent", "-local-path", dir)}
		must(t, saver.Start())
		defer saver.Kill()
		must(t, saver.Await("Saved snapshot", 1))
		s.stop(agent{Process: saver})
		files, err := filepath.Glob(filepath.Join(dir, "*.snap"))
		if err != nil || len(files) != 1 {
			t.Fatalf("the snapshot agent has saved %q, %v, want one file", files, err)
		}
		return files[0]
	})
	s.awaitEveryTable(server, func() string {
		s.run(s.command(server, "snapshot", "save", s.path("all.snap")))
		return s.path("all.snap")
	})
}

// testSaveFails tests the limit that docs/older/upgrades.md has for 0.1.0, and then downloads all.snap.
func testSaveFails(t *testing.T, s *site, server agent) {
	output, err := s.command(server, "snapshot", "save", s.path("all.snap")).CombinedOutput()
	if err == nil || !strings.Contains(string(output), "unknown record kind 140") {
		t.Errorf("snapshot save = %v, %s, want an error for the record kind 140", err, output)
	}
	if _, err := os.Stat(s.path("all.snap")); err == nil {
		t.Error("a failed snapshot save has left its file")
	}
	s.download(server)
}

// testRewriteFails tests that a command line does not rewrite all.snap, whose format is newer than its own.
func testRewriteFails(t *testing.T, s *site, server agent) {
	output, err := s.command(server, "snapshot", "restore", "-without-peerings", s.path("all.snap")).CombinedOutput()
	if err == nil || !strings.Contains(string(output), "uses data format") {
		t.Errorf("snapshot restore -without-peerings = %v, %s, want an error for the data format", err, output)
	}
}

// testCommands runs the commands in testdata/commands.txtar that a release has.
func testCommands(t *testing.T, s *site, server agent, release string) {
	archive, err := txtar.ParseFile("testdata/commands.txtar")
	must(t, err)
	var script string
	for _, file := range archive.Files {
		if !slices.Contains(releases, file.Name) {
			must(t, os.WriteFile(s.path(file.Name), file.Data, 0o600))
		} else if since(release, file.Name) {
			script += string(file.Data)
		}
	}
	for line := range strings.Lines(script) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		command, fails := strings.CutPrefix(command, "! ")
		args := strings.Fields(command)
		program := s.binary
		if args[0] != "consul" {
			program = releasedProgram(t, args[0], release)
		}
		cmd := exec.Command(program, args[1:]...)
		cmd.Dir = s.dir
		cmd.Env = s.environment(server.client)
		output, err := cmd.CombinedOutput()
		if (err != nil) != fails || !strings.Contains(string(output), want) {
			t.Errorf("%s = %v, want failure %t and %q in:\n%s", command, err, fails, want, output)
		}
	}
}
