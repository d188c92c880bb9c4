package operator

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

// Its snapshots are the only backup while the servers' bucket fails.
func TestSnapshotAgent_Unsaved(t *testing.T) {
	bucket := &clitest.FailingBucket{API: new(clitest.API).Handler(clitest.Answers{
		"POST /v1/acl/login?wait=60000ms":  `{"AccessorID":"a","SecretID":"from-login"}`,
		"GET /v1/snapshot?wait=60000ms":    savedSnapshot(t),
		"POST /v1/acl/logout?wait=60000ms": "true",
	})}
	got := bucket.Serve(t, "").Run(t, "snapshot", "agent", "-interval", "0", "-local-path", t.TempDir(),
		"-login-auth-method", "ecs", "-login-bearer-token", "proof")

	if got.Code != 0 || !strings.Contains(got.Out, "Saved snapshot") || !strings.Contains(got.Out, clitest.UnsavedText) {
		t.Errorf("got %+v, want a saved snapshot and a warning", got)
	}
}

func TestSnapshotRestore_Unsaved(t *testing.T) {
	bucket := &clitest.FailingBucket{API: new(clitest.API).Handler(clitest.Answers{"PUT /v1/snapshot": `{"Kept":["A revocation stays."]}`})}
	got := bucket.Serve(t, "").Run(t, "snapshot", "restore", clitest.File(t, "backup.snap", savedSnapshot(t)))

	clitest.Contains(t, "stdout", got.Out, "Restored snapshot")
	clitest.Contains(t, "stderr", got.Err, "A revocation stays.\nError: "+clitest.UnsavedText)
	if got.Code != 1 || len(bucket.Writes()) != 1 {
		t.Errorf("exit code %d after %q, want 1 after one write", got.Code, bucket.Writes())
	}
}
