package tasktoken

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// openTwice returns two users of the token "shared".
func openTwice(t *testing.T) (first, second *sharedToken) {
	t.Helper()
	path := filepath.Join(t.TempDir(), SharedFile)
	if err := writeShared(path, "shared", time.Time{}); err != nil {
		t.Fatal(err)
	}
	open := func() *sharedToken {
		token, err := openShared(path)
		if err != nil || token.Secret() != "shared" {
			t.Fatalf("openShared() = %q, %v", token.Secret().Reveal(), err)
		}
		return token
	}
	return open(), open()
}

func TestRelease_LastUserLogsOut(t *testing.T) {
	type secrets = []logging.Secret
	for _, tc := range []struct {
		name                string
		own                 logging.Secret
		wantFirst, wantLast secrets
	}{
		{"both use the shared token", "shared", nil, secrets{"shared"}},
		{"both have logged in again", "own", secrets{"own"}, secrets{"own", "shared"}},
	} {
		first, last := openTwice(t)
		if got := first.release(tc.own); !slices.Equal(got, tc.wantFirst) {
			t.Errorf("%s: the first release() returned %d tokens, want %d", tc.name, len(got), len(tc.wantFirst))
		}
		if got := last.release(tc.own); !slices.Equal(got, tc.wantLast) {
			t.Errorf("%s: the last release() returned %d tokens, want %d", tc.name, len(got), len(tc.wantLast))
		}
	}
}

func TestRelease_OtherUserWasKilled(t *testing.T) {
	killed, last := openTwice(t)
	if err := killed.file.Close(); err != nil {
		t.Fatal(err)
	}
	if got := last.release("shared"); len(got) != 1 {
		t.Errorf("release() returned %d tokens, want the shared one", len(got))
	}
}

func TestRelease_AtTheSameTime(t *testing.T) {
	for range 200 {
		a, b := openTwice(t)
		var fromA, fromB []logging.Secret
		var both sync.WaitGroup
		both.Go(func() { fromA = a.release("shared") })
		both.Go(func() { fromB = b.release("shared") })
		both.Wait()
		if len(fromA)+len(fromB) == 0 {
			t.Fatal("SAFETY: neither user logs the token out")
		}
	}
}

func TestOpen_WithoutFile(t *testing.T) {
	token, err := openShared(filepath.Join(t.TempDir(), SharedFile))
	if err != nil || token.Secret() != "" {
		t.Fatalf("openShared() = %q, %v, want no token", token.Secret().Reveal(), err)
	}
	if got := token.release("own"); !slices.Equal(got, []logging.Secret{"own"}) {
		t.Errorf("release() returned %d tokens, want the own one", len(got))
	}
}
