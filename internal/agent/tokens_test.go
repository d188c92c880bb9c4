package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/logging"
)

func TestAgentTokens_Persistence(t *testing.T) {
	cfg := config.Config{DataDir: t.TempDir()}
	cfg.ACL.TokenPersistence = true
	cfg.ACL.Tokens.Default, cfg.ACL.Tokens.Replication = "from-the-file", "configured"
	tokens, err := agentTokens(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := tokens.Set("default", "from-the-api"); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(cfg.DataDir, "acl-tokens.json"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the file: %v, %v", info, err)
	}
	cfg.ACL.Tokens.Replication = "configured anew"
	again, err := agentTokens(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if got := again.Get("replication"); !got.Equal(logging.Secret("configured anew")) {
		t.Error("a configured token was kept when another one was set")
	}
	if got := again.Get("default"); !got.Equal(logging.Secret("from-the-api")) {
		t.Error("the token that was set is lost")
	}
}
