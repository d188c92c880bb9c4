// Package logins keeps the tokens of lictor login in files, and finds them for other commands.
package logins

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/atomicfile"
)

// Login is the token for one cluster.
type Login struct {
	ServerID string
	Address  string // see Server.URL; "" for a tunnel, whose address leads to any cluster

	AccessorID, SecretID string
	Description          string
	ExpirationTime       time.Time
}

// Store is a directory with a file for each cluster.
type Store string

// NewStore returns the user's store. It need not exist.
func NewStore(getenv func(string) string) Store {
	if dir := getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return Store(filepath.Join(dir, "lictor", "logins"))
	}
	if info, err := os.Stat(getenv("HOME")); err == nil && info.IsDir() && isOwn(info) {
		return Store(filepath.Join(getenv("HOME"), ".local", "state", "lictor", "logins"))
	}
	return Store(filepath.Join(cmp.Or(getenv("TMPDIR"), "/tmp"), "lictor-logins-"+strconv.Itoa(os.Geteuid())))
}

func isOwn(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// check fails for a directory in which another user could have put a login.
func (s Store) check() error {
	info, err := os.Lstat(string(s))
	if err == nil && (!info.IsDir() || !isOwn(info) || info.Mode().Perm()&0o022 != 0) {
		return fmt.Errorf("%s must be a directory that only you can write: fix it, or set XDG_STATE_HOME", s)
	}
	return err
}

// File returns the path of a cluster's login.
func (s Store) File(serverID string) string {
	sum := sha256.Sum256([]byte(serverID))
	return filepath.Join(string(s), fmt.Sprintf("%x.json", sum[:12]))
}

// Find returns a login that matches, or nil. Unreadable files count as no login; the next one replaces them.
func (s Store) Find(match func(*Login) bool) *Login {
	if s.check() != nil {
		return nil
	}
	files, _ := os.ReadDir(string(s))
	for _, file := range files {
		path, l := filepath.Join(string(s), file.Name()), &Login{}
		if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, l) == nil && path == s.File(l.ServerID) && match(l) {
			return l
		}
	}
	return nil
}

// Of returns the login for a cluster, or nil.
func (s Store) Of(serverID string) *Login {
	return s.Find(func(l *Login) bool { return l.ServerID == serverID })
}

// At returns the latest login that was made at an address, or nil.
func (s Store) At(address string) *Login {
	return s.Find(func(l *Login) bool { return address != "" && l.Address == address })
}

// Save replaces the login for l's cluster. The login of another cluster at the same address loses its address.
func (s Store) Save(l *Login) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return fmt.Errorf("%w: set XDG_STATE_HOME to a directory that you can write", err)
	}
	if other := s.At(l.Address); other != nil && other.ServerID != l.ServerID {
		other.Address = ""
		if err := s.Save(other); err != nil {
			return err
		}
	}
	data, err := json.Marshal(l)
	if err := cmp.Or(err, s.check()); err != nil {
		return err
	}
	return atomicfile.Write(s.File(l.ServerID), 0o600, false, bytes.NewReader(data))
}

// Remove deletes the file of a login.
func (s Store) Remove(l *Login) error {
	if err := os.Remove(s.File(l.ServerID)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
