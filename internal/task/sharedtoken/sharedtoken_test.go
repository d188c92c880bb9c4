package sharedtoken

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// openTwice returns two users of the token "shared".
func openTwice(t *testing.T) (first, second *Token) {
	t.Helper()
	path := filepath.Join(t.TempDir(), FileName)
	if err := Write(path, "shared", time.Time{}); err != nil {
		t.Fatal(err)
	}
	open := func() *Token {
		token, err := Open(path)
		if err != nil || token.Secret() != "shared" {
			t.Fatalf("Open() = %q, %v", token.Secret().Reveal(), err)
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
		if got := first.Release(tc.own); !slices.Equal(got, tc.wantFirst) {
			t.Errorf("%s: the first Release() returned %d tokens, want %d", tc.name, len(got), len(tc.wantFirst))
		}
		if got := last.Release(tc.own); !slices.Equal(got, tc.wantLast) {
			t.Errorf("%s: the last Release() returned %d tokens, want %d", tc.name, len(got), len(tc.wantLast))
		}
	}
}

func TestRelease_OtherUserWasKilled(t *testing.T) {
	killed, last := openTwice(t)
	if err := killed.file.Close(); err != nil {
		t.Fatal(err)
	}
	if got := last.Release("shared"); len(got) != 1 {
		t.Errorf("Release() returned %d tokens, want the shared one", len(got))
	}
}

func TestRelease_AtTheSameTime(t *testing.T) {
	for range 200 {
		a, b := openTwice(t)
		var fromA, fromB []logging.Secret
		var both sync.WaitGroup
		both.Go(func() { fromA = a.Release("shared") })
		both.Go(func() { fromB = b.Release("shared") })
		both.Wait()
		if len(fromA)+len(fromB) == 0 {
			t.Fatal("SAFETY: neither user logs the token out")
		}
	}
}

func TestOpen_WithoutFile(t *testing.T) {
	token, err := Open(filepath.Join(t.TempDir(), FileName))
	if err != nil || token.Secret() != "" {
		t.Fatalf("Open() = %q, %v, want no token", token.Secret().Reveal(), err)
	}
	if got := token.Release("own"); !slices.Equal(got, []logging.Secret{"own"}) {
		t.Errorf("Release() returned %d tokens, want the own one", len(got))
	}
}
