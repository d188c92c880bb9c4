//go:build ci || release

package integration

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/test/support/tier"
)

// TestNodeID_MissingFile starts with a raft log but without the node-id file. A new ID would make it look like the log
// of a removed server.
func TestNodeID_MissingFile(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	first := start(t, cfg, nil)
	first.signals <- syscall.SIGTERM
	<-first.done
	file := filepath.Join(cfg.DataDir, "node-id")
	id, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		err := agent.Run(t.Context(), cfg, agent.Options{Log: slog.New(slog.DiscardHandler)})
		if err == nil || !strings.Contains(err.Error(), "belongs to server "+string(id)) {
			t.Fatalf("with a new id: %v", err)
		}
	}
	cfg.NodeID = string(id)
	start(t, cfg, nil)
	if kept, err := os.ReadFile(file); err != nil || string(kept) != string(id) {
		t.Errorf("kept %q, %v", kept, err)
	}
}

// TestOpen_ForeignData expects an error for a data directory with another program's log, and unchanged files.
func TestOpen_ForeignData(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	cfg := testConfig(t)
	log := filepath.Join(cfg.DataDir, "raft", "raft.db")
	if err := errors.Join(os.MkdirAll(filepath.Dir(log), 0o700), os.WriteFile(log, []byte("log"), 0o600)); err != nil {
		t.Fatal(err)
	}
	err := agent.Run(t.Context(), cfg, agent.Options{Log: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), log+" was written by another program") {
		t.Errorf("got %v", err)
	}
	for dir, want := range map[string]string{cfg.DataDir: "raft", filepath.Dir(log): "raft.db"} {
		if there, err := os.ReadDir(dir); err != nil || len(there) != 1 || there[0].Name() != want {
			t.Errorf("%s has %v, %v", dir, there, err)
		}
	}
}
