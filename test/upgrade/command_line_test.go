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

// The command line of the last release works with a server of this commit that has rows in every table.
func TestCommandLine_OfLastRelease(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	full := newSite(t, currentBinary(), freeNetwork(t), "")
	server := fillEveryTable(t, full)
	s := newSite(t, lastBinary(t), full.network, "")
	testSave(t, s, server)
	testCommands(t, s, server)
	if fsm.FormatVersion() > fsm.FormatFloor {
		testRewriteFails(t, s, server)
	}

	s.run(s.command(server, "snapshot", "restore", s.path("all.snap")))
	server.awaitWritable(t)
	if _, err := server.do(http.MethodGet, "kv/written", ""); err == nil {
		t.Error("SAFETY: a key that was written after the snapshot is there after its restore")
	}
	s.awaitEveryTable(server, func() string { return s.download(server) })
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

// testRewriteFails tests that a command line does not rewrite all.snap, whose format is newer than its own.
func testRewriteFails(t *testing.T, s *site, server agent) {
	output, err := s.command(server, "snapshot", "restore", "-without-peerings", s.path("all.snap")).CombinedOutput()
	if err == nil || !strings.Contains(string(output), "uses data format") {
		t.Errorf("snapshot restore -without-peerings = %v, %s, want an error for the data format", err, output)
	}
}

// testCommands runs testdata/commands.txtar with the programs of the last release.
func testCommands(t *testing.T, s *site, server agent) {
	archive, err := txtar.ParseFile("testdata/commands.txtar")
	must(t, err)
	for _, file := range archive.Files {
		must(t, os.WriteFile(s.path(file.Name), file.Data, 0o600))
	}
	for line := range strings.Lines(string(s.read("commands"))) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		command, fails := strings.CutPrefix(command, "! ")
		args := strings.Fields(command)
		cmd := exec.Command(releasedProgram(t, args[0], programs.LastRelease), args[1:]...)
		cmd.Dir = s.dir
		cmd.Env = s.environment(server.client)
		output, err := cmd.CombinedOutput()
		if (err != nil) != fails || !strings.Contains(string(output), want) {
			t.Errorf("%s = %v, want failure %t and %q in:\n%s", command, err, fails, want, output)
		}
	}
}
