// Package sharedtoken passes the token of mesh-init to the other containers of a task without a client agent, so that
// the task logs in once. Each user of the token holds a shared lock on its file, and the last one to stop logs it out
// (decision 78).
package sharedtoken

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
)

// FileName is the name of the token's file in bootstrapDir.
const FileName = "task-token"

const maxSize = 1024 // bytes

// Write stores a token, and on a second line the time of its first renewal or check. The containers may run as different users,
// so all users of the volume can read the file.
func Write(path string, secret logging.Secret, due time.Time) error {
	return atomicfile.Write(path, 0o444, false, strings.NewReader(secret.Reveal()+"\n"+due.UTC().Format(time.RFC3339Nano)+"\n"))
}

// Remove deletes the file if it exists.
func Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Token is the shared token, in use by this process. A nil Token has no secret.
type Token struct {
	secret logging.Secret
	due    time.Time
	file   *os.File
}

// Open reads the token, and counts this process as its user until Release or the end of the process. It returns nil
// without a file, and works on a read-only mount.
func Open(path string) (*Token, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSize))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	_ = flock(f, syscall.LOCK_SH) // without the lock another user may log the token out, and this one logs in again
	secret, second, _ := strings.Cut(string(text), "\n")
	due, _ := time.Parse(time.RFC3339Nano, strings.TrimSpace(second)) // without a time, the token is checked at once
	return &Token{secret: logging.Secret(strings.TrimSpace(secret)), due: due, file: f}, nil
}

// UntilDue returns the time until the token's first renewal or check, 0 once it is due and for a nil Token.
func (t *Token) UntilDue() time.Duration {
	if t == nil {
		return 0
	}
	return max(time.Until(t.due), 0)
}

// Secret returns the token's secret, "" for a nil Token.
func (t *Token) Secret() logging.Secret {
	if t == nil {
		return ""
	}
	return t.secret
}

// Release ends the use of the token and of own, the last token of this process, which may be the same one. It returns
// the tokens that the caller has to log out: its own, and the shared one unless another process uses it.
func (t *Token) Release(own logging.Secret) (unused []logging.Secret) {
	if own != "" && own != t.Secret() {
		unused = append(unused, own)
	}
	if t == nil {
		return unused
	}
	defer t.file.Close()
	// Of users that stop at the same time, at least one gets the exclusive lock, since each unlocks first.
	_ = flock(t.file, syscall.LOCK_UN)
	if err := flock(t.file, syscall.LOCK_EX); !errors.Is(err, syscall.EWOULDBLOCK) && t.secret != "" {
		unused = append(unused, t.secret) // also on a file system without locks
	}
	return unused
}

func flock(f *os.File, how int) error {
	return syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
}
