package tasktoken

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

// SharedFile is the name of the token's file in bootstrapDir.
const SharedFile = "task-token"

const maxSize = 1024 // bytes

// writeShared stores a token, and on a second line the time of its first renewal or check. The containers may run as different users,
// so all users of the volume can read the file.
func writeShared(path string, secret logging.Secret, due time.Time) error {
	return atomicfile.Write(path, 0o444, false, strings.NewReader(secret.Reveal()+"\n"+due.UTC().Format(time.RFC3339Nano)+"\n"))
}

// removeShared deletes the file if it exists.
func removeShared(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// sharedToken is the token of mesh-init, in use by this process. Each user holds a shared lock on its file, and the last one to
// stop logs it out (decision 48). A nil sharedToken has no secret.
type sharedToken struct {
	secret logging.Secret
	due    time.Time
	file   *os.File
}

// openShared reads the token, and counts this process as its user until release or the end of the process. It returns nil
// without a file, and works on a read-only mount.
func openShared(path string) (*sharedToken, error) {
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
	return &sharedToken{secret: logging.Secret(strings.TrimSpace(secret)), due: due, file: f}, nil
}

// Secret returns the token's secret, "" for a nil sharedToken.
func (t *sharedToken) Secret() logging.Secret {
	if t == nil {
		return ""
	}
	return t.secret
}

// release ends the use of the token and of own, the last token of this process, which may be the same one. It returns
// the tokens that the caller has to log out: its own, and the shared one unless another process uses it.
func (t *sharedToken) release(own logging.Secret) (unused []logging.Secret) {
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
